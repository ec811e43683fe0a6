/**
 * The protocols that the clients of an AMQP port may speak, chosen by their first
 * eight bytes. Protocols with their own ports are in `ports/registry.ts`.
 */
import { amqp091 } from '../amqp091/protocol.ts';
import type { Protocol } from '../network/protocol.ts';

export const protocols: readonly Protocol[] = [amqp091];
