/**
 * Converts what an MQTT client publishes into a Message. AMQP consumers see the properties and headers that RabbitMQ
 * 3.13 gives them, and also `reply_to`. Additional headers keep the information that this form would lose, so that
 * from-message.ts can restore it for MQTT subscribers.
 *
 * Hot path: a PUBLISH that has nothing but a QoS gets constant properties, and its payload stays in place.
 */
import { isUtf8 } from 'node:buffer';
import type { FieldTable, FieldValue } from '../../../../proto/amqp091/field-table.ts';
import { encodeProperties, PROPERTIES_BYTES_MAX } from '../../../../proto/amqp091/properties.ts';
import { EXPIRATION_MS_MAX } from '../../../../proto/amqp091/property-scan.ts';
import { copyBytes } from '../../../../proto/base/bytes/copy-bytes.ts';
import type { Address } from '../../../../proto/entry/address.ts';
import { bodyTailOf, contentBytesOf } from '../../../../proto/entry/body-layout.ts';
import { type Message, plainMessage, TAIL_PART_BYTES } from '../../../../proto/entry/message.ts';
import { MqttError, ReasonCode } from '../../../../proto/mqtt/errors.ts';
import type { PublishView, Will } from '../../../../proto/mqtt/packets.ts';
import { encodeMqttProperties, type MqttProperties, NO_MQTT_PROPERTIES } from '../../../../proto/mqtt/properties.ts';
import { REPLY_NAME } from '../../../broker/front-end/reply-to.ts';
import { Header, isMappingHeader, PLAIN_PROPERTIES, QOS_2_HEADER } from './headers.ts';
import { KEY_BYTES_MAX, TopicMapping } from './topic-mapping.ts';

export type ApplicationMessage = Omit<Will, 'topic'>;
type Envelope = Omit<ApplicationMessage, 'payload'>;
type Field = FieldTable[number];

/** The smallest fixed header, and the length of the topic. */
const BYTES_BEFORE_TOPIC_MIN = 4;
/** Headers that the broker interprets, and that must not be texts. */
const BROKER_HEADERS = ['CC', 'BCC', 'x-death'];
/** Sparkplug has no response topics, so its setting does not apply to them. */
const RESPONSE_TOPICS = new TopicMapping(false);

/**
 * Converts a PUBLISH. This may overwrite the bytes of the packet before its payload, including the topic.
 *
 * @param exactTopic the result of `TopicMapping.exactTopicOf`.
 * @param origin the client identifier, if the publisher has a subscription with "no local".
 * @param nowMs the `expiryTimeMs`; like `wallMs`, only used if the message expires.
 * @throws MqttError if the properties exceed PROPERTIES_BYTES_MAX.
 */
export function messageOfPublish(
  address: Address,
  view: PublishView,
  exactTopic: string | null,
  origin: string | null,
  nowMs: number,
  wallMs = nowMs,
): Message {
  const { bytes, payloadStart: start, payloadEnd: end } = view;
  const properties = propertiesOf(view, exactTopic, origin, nowMs, wallMs);
  const isPersistent = view.qos > 0;
  const expirationMs = expirationOf(view.properties);
  const at = start - properties.length;
  if (at < view.topicStart - BYTES_BEFORE_TOPIC_MIN || end - at > TAIL_PART_BYTES) {
    return assemble(address, isPersistent, expirationMs, properties, bytes, start, end);
  }
  copyBytes(bytes, at, properties, 0, properties.length);
  return plainMessage(address, isPersistent, expirationMs, bytes, at, start, end);
}

/** Like `messageOfPublish`, for a will. */
export function messageOf(
  address: Address,
  source: ApplicationMessage,
  exactTopic: string | null,
  origin: string | null,
  nowMs: number,
  wallMs = nowMs,
): Message {
  const { qos, payload } = source;
  const properties = propertiesOf(source, exactTopic, origin, nowMs, wallMs);
  return assemble(address, qos > 0, expirationOf(source.properties), properties, payload, 0, payload.length);
}

function assemble(
  address: Address,
  isPersistent: boolean,
  expirationMs: number,
  properties: Buffer,
  body: Buffer,
  start: number,
  end: number,
): Message {
  const bytes = contentBytesOf(properties, body, start, end);
  const tail = bodyTailOf(body, start, end);
  return plainMessage(address, isPersistent, expirationMs, bytes, 0, properties.length, bytes.length, tail);
}

function expirationOf({ messageExpirySeconds }: MqttProperties): number {
  return messageExpirySeconds === undefined ? -1 : Math.min(messageExpirySeconds * 1000, EXPIRATION_MS_MAX);
}

/**
 * Returns the header with the expiry time. With an interval of 0, a message still has one second to reach the
 * subscribers that are ready for it.
 */
function expiryHeader(intervalMs: number, nowMs: number): Field {
  return [Header.expiresAt, { t: 'l', v: Math.floor(nowMs) + Math.max(intervalMs, 1000) }];
}

function propertiesOf(
  source: Envelope,
  exactTopic: string | null,
  origin: string | null,
  nowMs: number,
  wallMs: number,
): Buffer {
  const isPlain =
    source.properties === NO_MQTT_PROPERTIES && !source.isRetain && exactTopic === null && origin === null;
  return isPlain ? PLAIN_PROPERTIES[source.qos] : encode(source, exactTopic, origin, nowMs, wallMs);
}

function encode(
  source: Envelope,
  exactTopic: string | null,
  origin: string | null,
  nowMs: number,
  wallMs: number,
): Buffer {
  const { headers, contentType, correlationId, replyTo } = convert(source.properties);
  const { messageExpirySeconds } = source.properties;
  if (source.qos === 2) headers.push(QOS_2_HEADER);
  if (source.isRetain) headers.push([Header.retain, { t: 't', v: true }]);
  if (exactTopic !== null) headers.push([Header.topic, { t: 'S', v: exactTopic }]);
  if (origin !== null) headers.push([Header.origin, { t: 'S', v: origin }]);
  if (messageExpirySeconds !== undefined) headers.push(expiryHeader(messageExpirySeconds * 1000, nowMs));
  const bytes = encodeProperties({
    contentType,
    correlationId,
    replyTo,
    headers: headers.length === 0 ? null : headers,
    deliveryMode: source.qos === 0 ? 1 : 2,
    expiration: messageExpirySeconds === undefined ? null : String(expirationOf(source.properties)),
    timestamp: messageExpirySeconds === undefined ? null : Math.floor(wallMs / 1000),
  });
  if (bytes.length <= PROPERTIES_BYTES_MAX) return bytes;
  const problem = `the properties of the message need ${bytes.length} bytes, the limit is ${PROPERTIES_BYTES_MAX}`;
  throw new MqttError(ReasonCode.packetTooLarge, problem);
}

/** Converts the properties that subscribers must receive unchanged. */
function convert(source: MqttProperties) {
  const { responseTopic, correlationData, userProperties } = source;
  const headers = userHeaders(source);
  const contentType =
    source.contentType !== undefined && /^\p{ASCII}{0,255}$/u.test(source.contentType) ? source.contentType : null;
  const replyKey = responseTopic === undefined ? null : RESPONSE_TOPICS.routingKeyOf(responseTopic);
  const inexact = encodeMqttProperties({
    payloadFormat: source.payloadFormat,
    contentType: contentType === null ? source.contentType : undefined,
    responseTopic: replyKey === null || /\.|___/.test(responseTopic ?? '') ? responseTopic : undefined,
    userProperties: headers.length === userProperties?.length ? undefined : userProperties,
  });
  if (inexact.length > 0) headers.push([Header.properties, { t: 'x', v: inexact.toString('latin1') }]);
  if (replyKey !== null) headers.push([Header.replyToTopic, { t: 'S', v: replyKey }]);
  const correlationId =
    correlationData !== undefined && isShortText(correlationData) ? correlationData.toString() : null;
  if (correlationData !== undefined && correlationId === null) {
    headers.push([Header.correlationId, { t: 'S', v: correlationData.toString('latin1'), isBinary: true }]);
  }
  return { headers, contentType, correlationId, replyTo: replyKey === REPLY_NAME ? null : replyKey };
}

/** Returns the user properties that can be headers. If a name is repeated, its first value is used. */
function userHeaders({ userProperties = [] }: MqttProperties): Field[] {
  const headers = new Map<string, FieldValue>();
  for (const [name, value] of userProperties) {
    if (headers.has(name) || isMappingHeader(name) || BROKER_HEADERS.includes(name)) continue;
    if (Buffer.byteLength(name) <= KEY_BYTES_MAX) headers.set(name, { t: 'S', v: value });
  }
  return [...headers];
}

function isShortText(bytes: Buffer): boolean {
  return bytes.length <= KEY_BYTES_MAX && !bytes.includes(0) && isUtf8(bytes);
}
