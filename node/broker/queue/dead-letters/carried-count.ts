/**
 * Carries the delivery count of a dead letter to its next queue, in a header.
 *
 * In RabbitMQ 4.3, a dead letter has the number of its failures, including a final reject, and a quorum queue counts on
 * from there, also towards its own limit. Queues with that behaviour do the same. Other queues take the count only if
 * they merely show it, so a message has all attempts there.
 */
import { type FieldTable, findField } from '../../../../proto/amqp091/field-table.ts';
import { decodeProperties } from '../../../../proto/amqp091/properties.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { DeathReason } from '../../meters/drops.ts';
import type { QueueSettings } from '../settings/arguments.ts';

const HEADER = 'x-death-delivery-count';
/** The header has 32 bits with a sign. */
const COUNT_MAX = 2 ** 31 - 1;

/** Returns the count that a dead letter takes along. It is 0 for queues that behave as before RabbitMQ 4.3. */
export function countAtDeath(item: QueuedMessage, reason: DeathReason, settings: QueueSettings): number {
  const last = reason === 'rejected' ? 1 : 0;
  if (settings.behaviour.countsOnlyFailures) return item.failedCount + last;
  return settings.retry === null && settings.groups === null ? 0 : item.deliveryCount + last;
}

/** Sets the header. A count of 0 keeps that of an earlier death, but not one that a publisher has copied. */
export function withCount(headers: FieldTable, count: number, message: Message): FieldTable {
  if (count === 0 && message.deaths > 0) return headers;
  const others = headers.filter(([name]) => name !== HEADER);
  return count === 0 ? others : [...others, [HEADER, { t: 'I', v: Math.min(count, COUNT_MAX) }]];
}

/** Gives its count to a dead letter that arrives in a queue which counts returns. */
export function inheritCount(item: QueuedMessage, message: Message, settings: QueueSettings): void {
  const { countsOnlyFailures } = settings.behaviour;
  if (!countsOnlyFailures && (settings.deliveryLimit !== null || settings.retry !== null)) return;
  const { headers } = decodeProperties(message.bytes, message.propertiesStart, message.propertiesEnd);
  const count = findField(headers ?? [], HEADER);
  if (count?.t !== 'I' || count.v <= 0) return;
  item.deliveryCount = item.failedCount = count.v;
  if (countsOnlyFailures) item.isRedelivered = true;
}
