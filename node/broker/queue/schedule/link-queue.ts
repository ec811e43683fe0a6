/**
 * Recognises the queue in which the messages of an exchange wait for a federation link or a shovel. It never schedules:
 * the link passes a message on with its time, and the queues of the destination hold it.
 *
 * The link may run on another broker, so only the declaration shows what the queue is for.
 */
import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import { findField } from '../../../../proto/amqp091/field-table.ts';

/** A queue keeps the arguments of its first declaration, so a link's queue may lack the purpose. */
const LINK_NAME = /^(federation|shovel): .* -> /s;

export function isLinkQueue({ name, arguments: table }: Pick<QueueDefinition, 'name' | 'arguments'>): boolean {
  return LINK_NAME.test(name) || findField(table, 'x-internal-purpose') !== null;
}
