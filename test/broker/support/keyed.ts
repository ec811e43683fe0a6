/** Creates messages for queues with deduplication. */
import type { FieldTable, FieldValue } from '../../../proto/amqp091/field-table.ts';
import { IfDuplicate, type Message } from '../../../proto/entry/message.ts';
import { type MessageOptions, message } from './messages.ts';

/** Returns a persistent message as a channel with confirms publishes it. By default, its body is a text key. */
export function keyed(queue: string, key: string | FieldValue, options: MessageOptions = {}): Message {
  const isText = typeof key === 'string';
  const headers: FieldTable = [['x-deduplication-header', isText ? { t: 'S', v: key } : key]];
  const made = message('', queue, { deliveryMode: 2, headers, body: isText ? key : '', ...options });
  made.ifDuplicate = IfDuplicate.refuse;
  return made;
}
