/**
 * The firehose reports every publish and delivery of a traced vhost (behaviour 155). With `trace_on`, it publishes a
 * copy to the exchange amq.rabbitmq.trace, with the key `publish.EXCHANGE` or `deliver.QUEUE`. Trace files get the
 * messages directly (`FirehoseTap`).
 *
 * Copies are transient and unconfirmed, so a full queue loses them. The copies themselves are not traced.
 *
 * Source: RabbitMQ firehose documentation, rabbit_trace.
 */

import { withJoinedData } from '../../../proto/amqp10/plain-body.ts';
import type { FieldTable, FieldValue } from '../../../proto/amqp091/field-table.ts';
import { decodeProperties, encodeProperties } from '../../../proto/amqp091/properties.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { isReadable } from '../base/readable-properties.ts';
import type { Router } from '../topology/router.ts';
import type { TracedMessage, Vhost } from '../topology/vhost.ts';
import { ownPublisher } from './own-publisher.ts';
import type { PublishLine } from './publish-line.ts';
import { QueueWriter, type QueueWriterContext, UNHEARD_BLOCKED } from './queue-writer.ts';

export const TRACE_EXCHANGE = 'amq.rabbitmq.trace';
/** Maximum length of a list in the headers of a copy that must be shortened. */
const LISTED_MAX = 1000;

export class Firehose {
  private readonly publish: ReturnType<typeof ownPublisher>;
  private readonly nodeName: string;
  private isTracing = false;

  constructor(context: QueueWriterContext, router: Router, nodeName: string) {
    this.publish = ownPublisher(new QueueWriter(context, UNHEARD_BLOCKED), router, hasRoom);
    this.nodeName = nodeName;
  }

  /** Traces a publish or a delivery. */
  trace(vhost: Vhost, event: Omit<TracedMessage, 'key'>, isRedelivered = false): void {
    const source = event.message.address.exchange;
    // Deliveries of trace copies, and deliveries that a copy causes, are not traced. That would be an endless loop.
    if (this.isTracing || source === TRACE_EXCHANGE) return;
    const key = event.type === 'published' ? `publish.${source}` : `deliver.${event.queues[0]}`;
    const traced = { ...event, key, message: withJoinedData(event.message) };
    for (const tap of vhost.taps) tap.onMessage(traced);
    const exchange = vhost.exchanges.get(TRACE_EXCHANGE);
    if (!vhost.definition.isTracing || exchange === undefined) return;
    this.isTracing = true;
    this.publish(vhost, exchange, key, propertiesOf(this.headersOf(traced, isRedelivered)), traced.message.body());
    this.isTracing = false;
  }

  private headersOf({ type, identity, channelNumber, message, queues }: TracedMessage, isAgain: boolean): FieldTable {
    return [
      ['exchange_name', longString(message.address.exchange)],
      ['routing_keys', list([message.address.routingKey, ...message.extraRoutingKeys])],
      ['properties', { t: 'F', v: propertiesTable(message) }],
      ['node', longString(this.nodeName)],
      ['vhost', longString(identity.vhost)],
      ['connection', longString(identity.connectionName)],
      ['channel', integer(channelNumber)],
      ['user', longString(identity.user)],
      type === 'published' ? ['routed_queues', list(queues)] : ['redelivered', integer(isAgain ? 1 : 0)],
    ];
  }
}

/** A blocked or stalled queue gets copies until it has used its share. */
function hasRoom({ state, share, isPaused, isStalled }: PublishLine): boolean {
  return state === 'blocked' ? !share.isUsedUp : !(isPaused && isStalled);
}

/**
 * Encodes the properties of a copy. These properties contain the original headers, and can therefore exceed the limits
 * of a table. In that case, the original headers are omitted and long lists are cut.
 */
function propertiesOf(headers: FieldTable): Buffer {
  const whole = encodeProperties({ headers });
  if (isReadable(whole)) return whole;
  return encodeProperties({ headers: headers.map(([name, value]) => [name, short(value)]) });
}

function short(value: FieldValue): FieldValue {
  if (value.t === 'A') return { t: 'A', v: value.v.slice(0, LISTED_MAX) };
  return value.t === 'F' ? { t: 'F', v: value.v.filter(([name]) => name !== 'headers') } : value;
}

/** Returns the properties of a message as a table with RabbitMQ's names. */
export function propertiesTable(message: Message): FieldTable {
  const { headers, ...others } = decodeProperties(message.bytes, message.propertiesStart, message.propertiesEnd);
  const table: (readonly [string, FieldValue])[] = headers === null ? [] : [['headers', { t: 'F', v: headers }]];
  for (const [key, value] of Object.entries(others)) {
    if (value === null) continue;
    const name = key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
    table.push([name, typeof value === 'number' || key === 'timestamp' ? integer(value) : longString(value)]);
  }
  return table;
}

/**
 * Returns a number as a field value. RabbitMQ sends all numbers as signed 32-bit integers, even timestamps. Warren uses
 * 64 bits if a number does not fit. Type B is avoided because the Java client 5.0 closes the connection when it gets
 * one.
 */
function integer(value: number | string): FieldValue {
  return typeof value === 'number' && value === (value | 0) ? { t: 'I', v: value } : { t: 'l', v: value };
}

function longString(text: string): FieldValue {
  return { t: 'S', v: text };
}

function list(texts: readonly string[]): FieldValue {
  return { t: 'A', v: texts.map(longString) };
}
