/**
 * The AMQP headers that carry the parts of an MQTT message for which AMQP has no property. Each is present only
 * if it is needed. They are stored with messages, so their names and types must not change.
 */
import { encodeProperties } from '../../../../proto/amqp091/properties.ts';

export const Header = {
  /** The response topic as a routing key, as in RabbitMQ. */
  replyToTopic: 'x-reply-to-topic',
  /** Correlation data that is not a short text, as in RabbitMQ. */
  correlationId: 'x-correlation-id',
  /** Only for QoS 2. The delivery mode distinguishes QoS 0 and 1. */
  qos: 'x-mqtt-publish-qos',
  retain: 'x-mqtt-retain',
  /** The topic, if it cannot be derived from the routing key. */
  topic: 'x-mqtt-topic',
  /** The publisher's client identifier, for the option "no local". */
  origin: 'x-mqtt-origin',
  /** Milliseconds since 1970, for the remaining expiry interval. */
  expiresAt: 'x-mqtt-expires-at',
  /** The properties whose AMQP form is missing or not exact, in the encoding of MQTT 5. */
  properties: 'x-mqtt-properties',
} as const;

/** Returns whether a header belongs to the mapping, and so is not a user property. */
export function isMappingHeader(name: string): boolean {
  return name.startsWith('x-mqtt-') || name === Header.replyToTopic || name === Header.correlationId;
}

export const QOS_2_HEADER = [Header.qos, { t: 'b', v: 2 }] as const;

/** The AMQP properties of a message that has nothing but a QoS, by QoS. */
export const PLAIN_PROPERTIES: readonly [Buffer, Buffer, Buffer] = [
  encodeProperties({ deliveryMode: 1 }),
  encodeProperties({ deliveryMode: 2 }),
  encodeProperties({ deliveryMode: 2, headers: [QOS_2_HEADER] }),
];
