/**
 * The parts of an AMQP 1.0 message whose form in MQTT does not follow from their form in AMQP 0-9-1.
 *
 * Source: the conversion tables of RabbitMQ 4.2.
 */
import { isUtf8 } from 'node:buffer';
import { unescape as percentDecode } from 'node:querystring';
import { ENCODED_CONTENT_TYPE, type Message } from '../../../../proto/entry/message.ts';
import type { MqttProperties } from '../../../../proto/mqtt/properties.ts';

/** The descriptor of the section amqp-value. */
const AMQP_VALUE = 0x00_53_77;
const BINARY_32 = 0xb0;
const STRING_32 = 0xb1;

/** The payload of a string or binary is its content. Other bodies stay encoded. */
export function encodedPayloadOf(message: Message): { start: number; properties: MqttProperties } {
  const head = Buffer.concat(message.bodyParts(), 4);
  const code = head.readUIntBE(0, 3) === AMQP_VALUE ? head[3]! : 0;
  const wide = code | 0x10;
  if (wide !== BINARY_32 && wide !== STRING_32) return { start: 0, properties: { contentType: ENCODED_CONTENT_TYPE } };
  const start = code === wide ? 8 : 5;
  // The indicator is optional, and a large body is not worth a copy for each subscriber.
  const isText = wide === STRING_32 && message.bodyTail.length === 0 && isUtf8(message.body().subarray(start));
  return { start, properties: isText ? { payloadFormat: 1 } : {} };
}

/** Returns the key of the address `/exchanges/NAME/KEY`. Any other text is itself the key. */
export function replyKeyOf(replyTo: string): string {
  const key = /^\/exchanges\/[^/]+\/([^/]+)$/.exec(replyTo)?.[1];
  return key === undefined ? replyTo : percentDecode(key);
}
