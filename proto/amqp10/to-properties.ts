/**
 * Converts the sections of a published message to AMQP 0-9-1 properties, which the broker and all other protocols use.
 *
 * Hot path: texts are copied from bytes to bytes. Only other values are decoded.
 *
 * Source: AMQP 1.0, 3.2.1 to 3.2.5; the conversion tables of RabbitMQ 4.2.
 */

import { AmqpError } from '../amqp091/errors.ts';
import { writeFieldValue } from '../amqp091/field-table-codec.ts';
import { findHeader, HeaderWalk } from '../amqp091/header-walk.ts';
import { flagOf, PropertyPlace } from '../amqp091/property-layout.ts';
import { ByteWriter } from '../base/bytes/byte-writer.ts';
import { copyBytes } from '../base/bytes/copy-bytes.ts';
import { equalsRange } from '../base/bytes/equals-range.ts';
import { readU32BE } from '../base/bytes/integers.ts';
import { DELIVERY_TIME_HEADER, ENCODED_TYPE, NO_KEYS } from '../entry/message.ts';
import { DELIVERY_ANNOTATIONS, reservedKey } from './annotate.ts';
import { Amqp10Error, decodeError } from './errors.ts';
import {
  deliveryTimeHeaderOf,
  headerValueOf,
  KEY_HEADER,
  messageHeaderOf,
  SHORT_STRING_BYTES_MAX,
  urnOf,
} from './header-values.ts';
import type { MessageLayout } from './message-layout.ts';
import { enterMap } from './stored-sections.ts';
import { type ValueReader, wrongCode } from './value-reader.ts';
import type { Value } from './values.ts';

export const QUEUE_PREFIX = '/queues/';
export const OFFSET_HEADER = 'x-stream-offset';
/** The annotation of a message in a stream that has its other headers, as a table of AMQP 0-9-1. */
export const NESTED_HEADERS = 'x-basic-headers';

/** The places in the properties section. `type` is ours, for the annotation x-basic-type. */
export const Field = {
  messageId: 0,
  userId: 1,
  to: 2,
  subject: 3,
  replyTo: 4,
  correlationId: 5,
  contentType: 6,
  contentEncoding: 7,
  absoluteExpiryTime: 8,
  creationTime: 9,
  groupId: 10,
  groupSequence: 11,
  replyToGroupId: 12,
  type: 13,
} as const;

const STRING = [0xa1, 0xb1];
const TEXT = [...STRING, 0xa3, 0xb3];
const BINARY = [0xa0, 0xb0];
const TIME = [0x83];
const UINT = [0x43, 0x52, 0x70];
/** The format codes that each field may have. Clients use more types for ids than the specification allows. */
const FIELD_CODES = [null, BINARY, TEXT, TEXT, TEXT, null, TEXT, TEXT, TIME, TIME, TEXT, UINT, TEXT];

const bytesOf = (text: string) => Buffer.from(text);
const ENCODED_TYPE_BYTES = bytesOf(ENCODED_TYPE);
const KEY_NAME = bytesOf(KEY_HEADER);
const DELIVERY_TIME_NAME = bytesOf(DELIVERY_TIME_HEADER);
const X_CC = bytesOf('x-cc');
const X_BASIC_TYPE = bytesOf('x-basic-type');
/** Up to 3.12, RabbitMQ has stored these properties of a message in a stream as annotations and application properties. */
const FORMER_NAMES = ['delivery-mode', 'priority', 'expiration', 'app-id', 'type'].map((name) =>
  bytesOf(`x-basic-${name}`),
);
const OFFSET_NAME = bytesOf(OFFSET_HEADER);
/** The name and the tag of the header. */
const OFFSET_FIELD = Buffer.from([OFFSET_NAME.length, ...OFFSET_NAME, 0x6c]);
const NESTED_NAME = bytesOf(NESTED_HEADERS);
const DELIVERY_NAMES = DELIVERY_ANNOTATIONS.map(bytesOf);
/** As headers, these application properties would route the message. */
const ROUTING_NAMES = ['CC', 'BCC'].map(bytesOf);
/** A larger buffer is not kept for the next message. */
const KEPT_BYTES_MAX = 2048;

export class PropertyConverter {
  /** The result is [0, out.at). */
  out = newWriter();
  /** True if the message has annotations that each delivery must replace. */
  hasDeliveryAnnotations = false;
  /** For a message from a stream: where `out` has the value of x-stream-offset. */
  offsetAt = 0;
  /** The keys in x-cc. If it is repeated, the last one counts, as for the header CC. */
  extraRoutingKeys = NO_KEYS;
  private readonly layout: MessageLayout;
  private readonly reader: ValueReader;
  /** For each field in the bit set `present`: the offset of its format code. */
  private readonly offsets = new Int32Array(Field.type + 1);
  private present = 0;
  private flags = 0;
  isDurable = false;
  priority = -1;
  ttlMs = -1;
  private streamOffset = -1;

  constructor(layout: MessageLayout) {
    this.layout = layout;
    this.reader = layout.reader;
  }

  /**
   * Converts the message that the layout has read.
   * @param streamOffset -1 unless the message is from a stream. Its annotations can then have any keys
   * @param isDurable applies if the message does not say whether it is
   * @throws Amqp10Error
   */
  convert(streamOffset = -1, isDurable = false): void {
    const { out } = this;
    this.streamOffset = streamOffset;
    this.extraRoutingKeys = NO_KEYS;
    out.at = 2;
    this.flags = 0;
    this.isDurable = isDurable;
    this.readHeader();
    this.findFields();
    this.copyText(PropertyPlace.contentType, Field.contentType);
    this.copyText(PropertyPlace.contentEncoding, Field.contentEncoding);
    this.writeHeaders();
    this.begin(PropertyPlace.deliveryMode).u8(this.isDurable ? 2 : 1);
    if (this.priority >= 0) this.begin(PropertyPlace.priority).u8(this.priority);
    if (this.has(Field.correlationId)) this.writeId(PropertyPlace.correlationId, Field.correlationId);
    if (this.has(Field.replyTo)) this.writeReplyTo();
    if (this.ttlMs >= 0) this.begin(PropertyPlace.expiration).shortString(String(this.ttlMs));
    if (this.has(Field.messageId)) this.writeId(PropertyPlace.messageId, Field.messageId);
    if (this.has(Field.creationTime)) this.writeTimestamp();
    if (this.layout.isEncoded) writeShort(this.begin(PropertyPlace.type), ENCODED_TYPE_BYTES, 0, ENCODED_TYPE.length);
    else this.copyText(PropertyPlace.type, Field.type);
    this.copyText(PropertyPlace.userId, Field.userId);
    this.copyText(PropertyPlace.appId, Field.groupId);
    out.bytes[0] = this.flags >> 8;
    out.bytes[1] = this.flags;
  }

  text(field: number): string | null {
    return this.has(field) ? this.reader.bytes.toString('utf8', this.content(field), this.reader.at) : null;
  }

  release(): void {
    this.present = 0;
    this.extraRoutingKeys = NO_KEYS;
    this.reader.reset();
    if (this.out.bytes.length > KEPT_BYTES_MAX) this.out = newWriter();
  }

  private readHeader(): void {
    this.priority = this.ttlMs = -1;
    if (this.layout.headerAt < 0) return;
    const reader = this.seek(this.layout.headerAt);
    reader.enter('list', 'header');
    if (reader.hasField()) this.isDurable = reader.boolean('header.durable');
    if (reader.hasField()) {
      const code = reader.code();
      if (code !== 0x50) throw wrongCode('header.priority', code, 'ubyte');
      this.priority = reader.code();
    }
    this.ttlMs = reader.uint('header.ttl');
  }

  private findFields(): void {
    this.present = 0;
    if (this.layout.propertiesAt < 0) return;
    const reader = this.seek(this.layout.propertiesAt);
    const count = Math.min(reader.enter('list', 'properties'), FIELD_CODES.length);
    for (let field = 0; field < count; field++) {
      if (!reader.hasField()) continue;
      const { at } = reader;
      const code = reader.code();
      if (!(FIELD_CODES[field]?.includes(code) ?? (code !== 0 && code < 0xc0))) throw wrongField(field, code);
      // Some clients write an empty user id instead of none.
      if (reader.content(code) < reader.at || field !== Field.userId) this.note(field, at);
    }
  }

  private writeHeaders(): void {
    const { out, layout } = this;
    const sizeAt = out.reserve(4);
    this.hasDeliveryAnnotations = false;
    if (layout.applicationAt >= 0) this.writeApplicationProperties();
    if (layout.annotationsAt >= 0) this.writeAnnotations();
    if (this.has(Field.messageId)) this.writeLongId('x-message-id', Field.messageId);
    if (this.has(Field.correlationId)) this.writeLongId('x-correlation-id', Field.correlationId);
    if (this.streamOffset >= 0) {
      const at = out.reserve(OFFSET_FIELD.length);
      this.offsetAt = copyBytes(out.bytes, at, OFFSET_FIELD, 0, OFFSET_FIELD.length);
      out.u64(this.streamOffset);
    }
    if (out.at === sizeAt + 4) out.at = sizeAt;
    else this.begin(PropertyPlace.headers).bytes.writeUInt32BE(out.at - sizeAt - 4, sizeAt);
  }

  private writeApplicationProperties(): void {
    const reader = this.seek(this.layout.applicationAt);
    for (let left = enterMap(reader); left > 0; left--) {
      const code = reader.code();
      if (!isText(code)) throw wrongCode('the key of an application property', code, 'string');
      const start = reader.content(code);
      if (isOneOf(ROUTING_NAMES, reader.bytes, start, reader.at)) reader.value();
      else this.writeOther(start);
    }
  }

  private writeAnnotations(): void {
    const reader = this.seek(this.layout.annotationsAt);
    const { bytes } = reader;
    const isStored = this.streamOffset >= 0;
    for (let left = enterMap(reader); left > 0; left--) {
      const keyAt = reader.at;
      const code = reader.code();
      const start = (code | 0x10) === 0xb3 || (isStored && isText(code)) ? reader.content(code) : reader.at;
      const end = reader.at;
      if (end - start < 2 || bytes[start] !== 0x78 || bytes[start + 1] !== 0x2d) {
        if (!isStored) throw reservedKey(this.seek(keyAt).value());
        reader.at = keyAt;
        reader.skip();
        reader.skip();
      } else if (isStored && equalsRange(NESTED_NAME, bytes, start, end)) {
        this.writeTable(start);
      } else if (equalsRange(X_CC, bytes, start, end)) {
        const copies = reader.value();
        this.extraRoutingKeys = keysOf(copies);
        this.writeNamed('CC', copies);
      } else if (equalsRange(X_BASIC_TYPE, bytes, start, end) && isText(bytes[end]!)) {
        this.note(Field.type, end);
        reader.skip();
      } else if (isOneOf(DELIVERY_NAMES, bytes, start, end)) {
        this.hasDeliveryAnnotations = true;
        if (isText(bytes[end]!)) reader.skip();
        else reader.value();
      } else this.writeOther(start);
    }
  }

  private writeOther(nameStart: number): void {
    const { bytes, at } = this.reader;
    if (this.streamOffset >= 0 && isOneOf(FORMER_NAMES, bytes, nameStart, at)) this.readFormer(nameStart);
    else this.writeHeader(nameStart);
  }

  /** Takes the value at the reader as its property. A value of another type becomes an ordinary header. */
  private readFormer(nameStart: number): void {
    const { reader } = this;
    const { bytes, at } = reader;
    const is = (index: number): boolean => equalsRange(FORMER_NAMES[index]!, bytes, nameStart, at);
    const value = reader.value();
    if (value?.type === 'ubyte' && is(0)) this.isDurable = value.value === 2;
    else if (value?.type === 'ubyte' && is(1)) this.priority = value.value;
    else if (value?.type === 'string' && is(2) && /^\d{1,9}$/.test(value.value)) this.ttlMs = Number(value.value);
    else if (value?.type === 'string' && is(3)) this.note(Field.groupId, at);
    else if (value?.type === 'string' && is(4)) this.note(Field.type, at);
    else {
      reader.at = at;
      this.writeHeader(nameStart);
    }
  }

  /** Adds the fields of the table in the binary or base64 string at the reader. Any other value becomes an ordinary header. */
  private writeTable(nameStart: number): void {
    const { reader } = this;
    const { bytes, at } = reader;
    const wide = bytes[at]! | 0x10;
    const start = wide === 0xb0 || wide === 0xb1 ? reader.content(reader.code()) : at;
    const content = bytes.subarray(start, reader.at);
    const table = wide === 0xb1 ? Buffer.from(content.toString('latin1'), 'base64') : content;
    if (isTable(table) && findHeader(table, 0, OFFSET_NAME) < 0) {
      this.out.raw(table, 4, table.length);
      return;
    }
    reader.at = at;
    this.writeHeader(nameStart);
  }

  /** Converts the value at the reader. Its name lies directly before it. */
  private writeHeader(nameStart: number): void {
    const { reader, out } = this;
    const { bytes, at } = reader;
    const isReplaced = this.streamOffset >= 0 && equalsRange(OFFSET_NAME, bytes, nameStart, at);
    const isKept = at - nameStart <= SHORT_STRING_BYTES_MAX && !isReplaced;
    if (isKept && isText(bytes[at]!)) {
      writeShort(out, bytes, nameStart, at);
      const start = reader.content(reader.code());
      const tagAt = out.reserve(5 + reader.at - start);
      out.bytes[tagAt] = 0x53;
      copyBytes(out.bytes, out.bytes.writeUInt32BE(reader.at - start, tagAt + 1), bytes, start, reader.at);
      return;
    }
    const value = reader.value();
    if (!isKept) return;
    writeShort(out, bytes, nameStart, at);
    if (equalsRange(DELIVERY_TIME_NAME, bytes, nameStart, at)) writeFieldValue(out, deliveryTimeHeaderOf(value));
    else writeFieldValue(out, messageHeaderOf(value, equalsRange(KEY_NAME, bytes, nameStart, at)));
  }

  private writeNamed(name: string, value: Value): void {
    this.out.shortString(name);
    writeFieldValue(this.out, headerValueOf(value) ?? { t: 'V' });
  }

  /** Writes a header for an id that is binary, or too long for a property. */
  private writeLongId(name: string, field: number): void {
    const start = this.content(field);
    const { bytes, at } = this.reader;
    if ((this.codeOf(field) | 0x10) === 0xb0) {
      this.out.shortString(name);
      writeFieldValue(this.out, { t: 'x', v: bytes.toString('latin1', start, at) });
    } else if (at - start > SHORT_STRING_BYTES_MAX) this.writeNamed(name, this.decode(field));
  }

  private writeId(place: number, field: number): void {
    const id = isText(this.codeOf(field)) ? null : this.decode(field);
    if (id === null) this.copyText(place, field);
    else if (id.type === 'uuid') this.begin(place).shortString(urnOf(id.value));
    else if (typeof id.value !== 'object') this.begin(place).shortString(String(id.value));
  }

  private writeReplyTo(): void {
    const address = this.text(Field.replyTo) ?? '';
    const name = address.startsWith(QUEUE_PREFIX) ? percentDecode(address.slice(QUEUE_PREFIX.length)) : address;
    if (Buffer.byteLength(name) <= SHORT_STRING_BYTES_MAX) this.begin(PropertyPlace.replyTo).shortString(name);
  }

  private writeTimestamp(): void {
    const { bytes } = this.reader;
    const at = this.content(Field.creationTime);
    const ms = bytes.readInt32BE(at) * 2 ** 32 + bytes.readUInt32BE(at + 4);
    if (ms >= 0 && Number.isSafeInteger(ms)) this.begin(PropertyPlace.timestamp).u64(Math.floor(ms / 1000));
  }

  private copyText(place: number, field: number): void {
    if (!this.has(field)) return;
    const start = this.content(field);
    const { bytes, at } = this.reader;
    if (at - start <= SHORT_STRING_BYTES_MAX) writeShort(this.begin(place), bytes, start, at);
    else if (field === Field.userId) {
      // A move checks the property, so it must not be left out.
      throw new Amqp10Error('invalid-field', `user-id has ${at - start} bytes, expected at most 255`);
    }
  }

  private begin(place: number): ByteWriter {
    this.flags |= flagOf(place);
    return this.out;
  }

  private note(field: number, at: number): void {
    this.present |= 1 << field;
    this.offsets[field] = at;
  }

  private has(field: number): boolean {
    return (this.present & (1 << field)) !== 0;
  }

  private codeOf(field: number): number {
    return this.seek(this.offsets[field]!).code();
  }

  private decode(field: number): Value {
    return this.seek(this.offsets[field]!).value();
  }

  /** Returns the start of a field's content, which ends at `reader.at`. */
  private content(field: number): number {
    return this.reader.content(this.codeOf(field));
  }

  private seek(at: number): ValueReader {
    this.reader.at = at;
    this.reader.end = this.layout.bodyStart;
    return this.reader;
  }
}

/** The buffer lives as long as the connection, so it must not keep a slab of Node's pool in memory. */
function newWriter(): ByteWriter {
  const out = new ByteWriter(0);
  out.bytes = Buffer.allocUnsafeSlow(512);
  return out;
}

/** Returns whether this is the format code of a string or a symbol. */
export function isText(code: number): boolean {
  return (code | 0x12) === 0xb3;
}

function isTable(bytes: Buffer): boolean {
  if (bytes.length < 4 || readU32BE(bytes, 0) !== bytes.length - 4) return false;
  try {
    new HeaderWalk().walk(bytes, 0, bytes.length);
    return true;
  } catch (error) {
    // A refusal: a publisher can set any annotation.
    if (error instanceof AmqpError) return false;
    throw error;
  }
}

function isOneOf(names: readonly Buffer[], bytes: Buffer, start: number, end: number): boolean {
  for (let i = 0; i < names.length; i++) if (equalsRange(names[i]!, bytes, start, end)) return true;
  return false;
}

function writeShort(out: ByteWriter, bytes: Buffer, start: number, end: number): void {
  const at = out.reserve(1 + end - start);
  out.bytes[at] = end - start;
  copyBytes(out.bytes, at + 1, bytes, start, end);
}

/** Unlike decodeURIComponent, it accepts any text. */
function percentDecode(text: string): string {
  if (!text.includes('%')) return text;
  const escaped = Buffer.from(text).toString('latin1');
  const plain = escaped.replace(/%[\da-f]{2}/gi, (code) => String.fromCharCode(Number.parseInt(code.slice(1), 16)));
  return Buffer.from(plain, 'latin1').toString();
}

function keysOf(copies: Value): readonly string[] {
  if (copies?.type === 'list' && copies.value.every((key) => key?.type === 'string')) {
    return copies.value.map((key) => key.value);
  }
  throw new Amqp10Error('invalid-field', "bad value for 'x-cc' message-annotation, expected a list of strings");
}

function wrongField(field: number, code: number): Amqp10Error {
  const expected = FIELD_CODES[field]?.map((known) => `0x${known.toString(16)}`).join(' or ') ?? 'a simple type';
  const name = Object.keys(Field)[field];
  return decodeError(`properties.${name} has the format code 0x${code.toString(16)}, expected ${expected}`);
}
