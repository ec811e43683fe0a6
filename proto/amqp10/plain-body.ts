/**
 * Removes the encoding from the body of an AMQP 1.0 message, for readers of other protocols. The stored message keeps
 * its sections, because AMQP 1.0 consumers get them byte for byte. A result is only for reading: it has no sections.
 *
 * Source: RabbitMQ 4.2.5 joins data sections, and leaves every other body encoded.
 */

import { decodeProperties, type Properties, rewriteProperties } from '../amqp091/properties.ts';
import { ByteWriter } from '../base/bytes/byte-writer.ts';
import { joinedMessage, type Message } from '../entry/message.ts';
import { SHORT_STRING_BYTES_MAX } from './header-values.ts';
import { MessageLayout } from './message-layout.ts';
import { CHECKED_BODY_BYTES_MAX, markerOf } from './outgoing-message.ts';
import { storedEntries } from './stored-sections.ts';
import { isText } from './to-properties.ts';
import { ValueReader } from './value-reader.ts';
import { Descriptor, stringOrSymbol } from './values.ts';

/** This many bytes of a body include the longest descriptor, and the format code and size that follow it. */
const HEAD_BYTES = 40;
/** Larger contents are views, so that all consumers of a large message share its memory. */
const COPIED_BYTES_MAX = 1024;
const SMALL_ULONG = 0x53;
const NULL = 0x40;
const BINARY_32 = 0xb0;

/**
 * For consumers of protocols that RabbitMQ has: several data sections become one body. Hot path: any other
 * message is returned itself.
 */
export function withJoinedData(message: Message): Message {
  if (!message.hasEncodedBody) return message;
  const { bytes, bodyStart, bodyEnd } = message;
  const isUsual = bodyEnd > bodyStart + 2 && bytes[bodyStart + 1] === SMALL_ULONG;
  const kind = isUsual ? bytes[bodyStart + 2] : headOf(message).descriptor();
  return kind === Descriptor.data ? withBody(message, joinedData(message), 'type') : message;
}

/**
 * For plugins and HTTP consumers, which have no decoder: an amqp-value with text, a binary or null also becomes its
 * content. This includes an encoded body that came through another protocol, for example from a shovel.
 */
export function withPlainBody(message: Message): Message {
  const marker = message.hasEncodedBody ? 'type' : checkedMarkerOf(message);
  if (marker === null) return message;
  const head = headOf(message);
  const kind = head.descriptor();
  if (kind === Descriptor.data) return withBody(message, joinedData(message), marker);
  const code = head.code();
  const hasContent = isText(code) || (code | 0x10) === BINARY_32 || code === NULL;
  if (kind !== Descriptor['amqp-value'] || !hasContent) return message;
  let skipped = head.content(code);
  const parts = message.bodyParts().map((part) => {
    const rest = part.subarray(skipped);
    skipped -= part.length - rest.length;
    return rest;
  });
  return withBody(message, parts, marker);
}

/** Returns the property that marks the body of another protocol as encoded, or null if it is not. */
function checkedMarkerOf(message: Message): keyof Properties | null {
  const { bytes, bodyStart, bodyEnd, bodyTail, bodyBytes } = message;
  const first = bodyStart < bodyEnd ? bytes[bodyStart] : bodyTail[0]?.[0];
  if (first !== 0 || message.sectionsBytes > 0 || bodyBytes > CHECKED_BODY_BYTES_MAX) return null;
  const marker = markerOf(decodeProperties(bytes, message.propertiesStart, message.propertiesEnd));
  return marker !== null && new MessageLayout().isBody(message.body()) ? marker : null;
}

/** Returns a reader of the first section. It can skip the content, but not read it. */
function headOf(message: Message): ValueReader {
  return new ValueReader().reset(Buffer.concat(message.bodyParts(), HEAD_BYTES), 0, Infinity);
}

/** Returns the contents of all sections. A section, and also its head, can span several parts. */
function joinedData(message: Message): Buffer[] {
  const parts = message.bodyParts();
  const reader = new ValueReader();
  const joined: Buffer[] = [];
  let copies = new ByteWriter();
  let headLeft = 0;
  let contentLeft = 0;
  for (const [index, part] of parts.entries()) {
    for (let at = 0; at < part.length;) {
      if (headLeft + contentLeft === 0) {
        if (at + HEAD_BYTES <= part.length) reader.reset(part, at, Infinity);
        else reader.reset(Buffer.concat([part.subarray(at), ...parts.slice(index + 1)], HEAD_BYTES), 0, Infinity);
        const sectionAt = reader.at;
        reader.descriptor();
        headLeft = reader.content(reader.code()) - sectionAt;
        contentLeft = reader.at - sectionAt - headLeft;
      }
      const start = Math.min(at + headLeft, part.length);
      headLeft -= start - at;
      at = Math.min(start + contentLeft, part.length);
      contentLeft -= at - start;
      if (at - start <= COPIED_BYTES_MAX) copies.raw(part, start, at);
      else {
        joined.push(copies.finish(), part.subarray(start, at));
        copies = new ByteWriter(0);
      }
    }
  }
  return [...joined, copies.finish()];
}

function withBody(message: Message, parts: readonly Buffer[], marker: keyof Properties): Message {
  // The marker has displaced the publisher's own type.
  const ownType = storedEntries(message, 'message-annotations').get('x-basic-type');
  const text =
    ownType !== undefined && isText(ownType[0]!) ? stringOrSymbol(new ValueReader().reset(ownType).value()) : null;
  const changes = { [marker]: text !== null && Buffer.byteLength(text) <= SHORT_STRING_BYTES_MAX ? text : null };
  const properties = rewriteProperties(message.bytes, message.propertiesStart, message.propertiesEnd, changes);
  const { address, extraRoutingKeys: keys, isPersistent, priority, expirationMs } = message;
  const end = properties.length;
  const tail = parts.filter((part) => part.length > 0);
  return joinedMessage(address, isPersistent, priority, expirationMs, properties, end, end, tail, keys);
}
