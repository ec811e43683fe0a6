/**
 * The protocols that the clients of an AMQP port may speak, chosen by their first
 * eight bytes. Protocols with their own ports are plugins.
 */
import { amqp091 } from '../amqp091/protocol.ts';
import type { Protocol } from '../network/accept/protocol.ts';
import type { FrontEndContext } from '../network/front-end-context.ts';

export function protocolsOf(context: FrontEndContext): readonly Protocol[] {
  return [amqp091(context)];
}
