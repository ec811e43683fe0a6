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
import { decodeProperties, encodeProperties, type Properties } from '../../../proto/amqp091/properties.ts';
import { Address } from '../../../proto/entry/address.ts';
import { type Message, NO_KEYS, plainMessage } from '../../../proto/entry/message.ts';
import { isReadable } from '../base/readable-properties.ts';
import type { Matches } from '../exchange/matches.ts';
import type { Identity, PublisherSink } from '../front-end/session.ts';
import type { Router } from '../topology/router.ts';
import type { TracedMessage, Vhost } from '../topology/vhost.ts';
import { QueueWriter, type QueueWriterContext } from './queue-writer.ts';

export const TRACE_EXCHANGE = 'amq.rabbitmq.trace';
const SHORT_STRING_BYTES_MAX = 255;
/** Maximum length of a list in the headers of a copy that must be shortened. */
const LISTED_MAX = 1000;

/** Names of the properties in the header `properties`, as RabbitMQ writes them. */
const propertyNames: Readonly<Record<Exclude<keyof Properties, 'headers'>, string>> = {
  contentType: 'content_type',
  contentEncoding: 'content_encoding',
  deliveryMode: 'delivery_mode',
  priority: 'priority',
  correlationId: 'correlation_id',
  replyTo: 'reply_to',
  expiration: 'expiration',
  messageId: 'message_id',
  timestamp: 'timestamp',
  type: 'type',
  userId: 'user_id',
  appId: 'app_id',
  clusterId: 'cluster_id',
};

export class Firehose implements PublisherSink {
  private readonly router: Router;
  private readonly writer: QueueWriter;
  private readonly nodeName: string;
  private lastToken = 0;
  private isTracing = false;

  constructor(context: QueueWriterContext, router: Router, nodeName: string) {
    this.router = router;
    this.writer = new QueueWriter(context, this);
    this.nodeName = nodeName;
  }

  /**
   * Traces a published message.
   * @param queues names of the queues to which the message was routed
   */
  onPublished(
    identity: Identity,
    channelNumber: number,
    vhost: Vhost,
    message: Message,
    queues: readonly string[],
  ): void {
    const extra: FieldTable = [
      ...whoseHeaders(identity, channelNumber),
      ['routed_queues', { t: 'A', v: queues.map(longString) }],
    ];
    const key = `publish.${message.address.exchange}`;
    this.trace(vhost, { type: 'published', key, identity, channelNumber, message, queues }, extra);
  }

  onDelivered(
    identity: Identity,
    channelNumber: number,
    vhost: Vhost,
    message: Message,
    queueName: string,
    isRedelivered: boolean,
  ): void {
    const extra: FieldTable = [
      ['redelivered', { t: 'I', v: isRedelivered ? 1 : 0 }],
      ...whoseHeaders(identity, channelNumber),
    ];
    const key = `deliver.${queueName}`;
    this.trace(vhost, { type: 'received', key, identity, channelNumber, message, queues: [queueName] }, extra);
  }

  onPublishDone(): void {}

  onPublisherFlow(): void {}

  /** Copies for a blocked queue wait. */
  onBlocked(): void {}

  private trace(vhost: Vhost, traced: TracedMessage, extra: FieldTable): void {
    // Deliveries of trace copies, and deliveries that a copy causes, are not traced. That would be an endless loop.
    if (this.isTracing || traced.message.address.exchange === TRACE_EXCHANGE) return;
    const message = withJoinedData(traced.message);
    for (const tap of vhost.taps) tap.onMessage({ ...traced, message });
    if (vhost.definition.isTracing) this.send(vhost, traced.key, message, extra);
  }

  private send(vhost: Vhost, routingKey: string, message: Message, extra: FieldTable): void {
    const exchange = vhost.exchanges.get(TRACE_EXCHANGE);
    if (exchange === undefined) return;
    if (Buffer.byteLength(routingKey) > SHORT_STRING_BYTES_MAX) return;
    this.isTracing = true;
    const copy = this.copyOf(message, routingKey, extra);
    const matches: Matches = this.router.route(vhost, exchange, routingKey, NO_KEYS, copy);
    // Tracing pauses no publisher, so a blocked or stalled queue gets no copy once it has used its share.
    const lines = matches.queues
      .map((queue) => this.writer.lineTo(queue))
      .filter((it) => !(it.state === 'blocked' ? it.share.isUsedUp : it.isPaused && it.isStalled));
    if (lines.length > 0) this.writer.write(lines, copy, ++this.lastToken);
    this.isTracing = false;
  }

  private copyOf(message: Message, routingKey: string, extra: FieldTable): Message {
    const headers: FieldTable = [
      ['exchange_name', longString(message.address.exchange)],
      ['routing_keys', { t: 'A', v: [message.address.routingKey, ...message.extraRoutingKeys].map(longString) }],
      ['properties', { t: 'F', v: propertiesTable(message) }],
      ['node', longString(this.nodeName)],
      ...extra,
    ];
    const properties = propertiesOf(headers);
    const bytes = Buffer.concat([properties, message.body()]);
    return plainMessage(new Address(TRACE_EXCHANGE, routingKey), false, -1, bytes, 0, properties.length, bytes.length);
  }
}

/**
 * Encodes the properties of a copy. These properties contain the original headers, and can therefore exceed the limits
 * of a table. In that case, the original headers are omitted and long lists are cut.
 */
function propertiesOf(headers: FieldTable): Buffer {
  const whole = encodeProperties({ headers });
  return isReadable(whole)
    ? whole
    : encodeProperties({ headers: headers.map(([name, value]) => [name, short(value)]) });
}

function short(value: FieldValue): FieldValue {
  if (value.t === 'A') return { t: 'A', v: value.v.slice(0, LISTED_MAX) };
  return value.t === 'F' ? { t: 'F', v: value.v.filter(([name]) => name !== 'headers') } : value;
}

function whoseHeaders(identity: Identity, channelNumber: number): FieldTable {
  return [
    ['vhost', longString(identity.vhost)],
    ['connection', longString(identity.connectionName)],
    ['channel', { t: 'I', v: channelNumber }],
    ['user', longString(identity.user)],
  ];
}

/** Returns the properties of a message as a table with RabbitMQ's names. */
export function propertiesTable(message: Message): FieldTable {
  const properties = decodeProperties(message.bytes, message.propertiesStart, message.propertiesEnd);
  const table: (readonly [string, FieldValue])[] = [];
  if (properties.headers !== null) table.push(['headers', { t: 'F', v: properties.headers }]);
  for (const [key, name] of Object.entries(propertyNames)) {
    const value = properties[key as keyof typeof propertyNames]; // the record's own keys
    if (value === null) continue;
    const isNumber = typeof value === 'number' || key === 'timestamp';
    table.push([name, isNumber ? integer(value) : longString(value)]);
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
