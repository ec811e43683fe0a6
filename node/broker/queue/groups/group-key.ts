/**
 * Finds the key of a message's group in its raw bytes, and hashes it. Hot path: nothing is decoded.
 *
 * An integer is the same key as its decimal digits, because clients choose different types for one value. A missing or
 * empty value is no key. Other protocols put a correlation id that does not fit the property into a header.
 */

import { isUtf8 } from 'node:buffer';
import { hash } from 'node:crypto';
import { exactKeyOf } from '../../../../proto/amqp10/from-properties.ts';
import { findField } from '../../../../proto/amqp091/field-table.ts';
import { findHeader } from '../../../../proto/amqp091/header-walk.ts';
import { plainValue } from '../../../../proto/amqp091/plain-table.ts';
import { headersOf } from '../../../../proto/amqp091/properties.ts';
import { endOfValue, flagOf, PropertyPlace, readFlags } from '../../../../proto/amqp091/property-layout.ts';
import { ownBytes } from '../../../../proto/base/bytes/copy-bytes.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import type { GroupSettings } from '../settings/work-settings.ts';

export const NO_KEY = -1;
const TEXT_BYTES_MAX = 255;
/** Timestamps, arrays and tables. Their AMQP 1.0 form can say more, such as milliseconds. */
const LOSSY_TAGS = [0x54, 0x41, 0x46];
/** Booleans, arrays and tables. */
const JSON_TAGS = [0x74, 0x41, 0x46];
const CORRELATION_HEADER = 'x-correlation-id';

type KeySettings = Pick<GroupSettings, 'by' | 'header'>;

export class GroupKey {
  private readonly settings: KeySettings;
  private readonly header: Buffer;
  private readonly seed: number;
  private readonly digits = Buffer.alloc(32);
  /** The key that was found last. */
  private bytes: Buffer = this.digits;
  private start = 0;
  private end = 0;
  /** True if that key is the value of a header with one of the `JSON_TAGS`. */
  private isJson = false;

  /** @param seed a random number, so that a publisher cannot choose keys that collide */
  constructor(settings: KeySettings, seed: number) {
    this.settings = settings;
    this.header = ownBytes(Buffer.from(settings.header ?? CORRELATION_HEADER));
    this.seed = seed;
  }

  isDefinedBy({ by, header }: KeySettings): boolean {
    return by === this.settings.by && header === this.settings.header;
  }

  /** Returns 52 bits, or `NO_KEY`. A collision only makes two groups share their slots. */
  hashOf(message: Message): number {
    this.find(message);
    const { bytes, start, end } = this;
    this.bytes = this.digits;
    if (start === end) return NO_KEY;
    let low = this.seed | 0;
    let high = ~this.seed;
    for (let at = start; at < end; at++) {
      low = Math.imul(low ^ bytes[at]!, 0x9e3779b1);
      high = Math.imul(high ^ low, 0x85ebca6b);
      low ^= high >>> 15;
      high ^= low >>> 13;
    }
    return (high >>> 12) * 2 ** 32 + (low >>> 0);
  }

  /** Returns 48 bits of the key and its definition, never 0. They are part of the stored format. */
  stableHashOf(message: Message): number {
    const input = Buffer.concat([Buffer.from(`${this.settings.by}:${this.header}\0`), this.bytesOf(message)]);
    return hash('sha256', input, 'buffer').readUIntBE(0, 6) || 1;
  }

  /** Returns the beginning of the key for operators: as text, as JSON, or in hexadecimal. */
  shownKey(message: Message): string {
    const bytes = this.bytesOf(message);
    const headers =
      this.isJson && bytes.length > 0 && headersOf(message.bytes, message.propertiesStart, message.propertiesEnd);
    const value = headers && findField(headers, String(this.header));
    const key = value ? Buffer.from(JSON.stringify(plainValue(value))) : bytes;
    return key.toString(isUtf8(key) ? 'utf8' : 'hex', 0, TEXT_BYTES_MAX);
  }

  private bytesOf(message: Message): Buffer {
    this.find(message);
    const key = this.bytes.subarray(this.start, this.end);
    this.bytes = this.digits;
    return key;
  }

  private find(message: Message): void {
    const { by } = this.settings;
    this.found(message.bytes, 0, 0);
    this.isJson = false;
    if (by === 'routing-key') {
      const { bytes } = message.address;
      this.found(bytes, bytes[0]! + 2, bytes.length);
    } else if (by === 'group-id') this.findProperty(message, PropertyPlace.appId);
    else if (by === 'header' || !this.findProperty(message, PropertyPlace.correlationId)) this.findInHeaders(message);
  }

  private found(bytes: Buffer, start: number, end: number): void {
    this.bytes = bytes;
    this.start = start;
    this.end = end;
  }

  private findProperty(message: Message, place: number): boolean {
    const at = offsetOf(message, place);
    if (at >= 0) this.found(message.bytes, at + 1, at + 1 + message.bytes[at]!);
    return at >= 0;
  }

  private findInHeaders(message: Message): void {
    const { bytes } = message;
    const tableAt = offsetOf(message, PropertyPlace.headers);
    const tagAt = tableAt < 0 ? -1 : findHeader(bytes, tableAt, this.header);
    if (tagAt < 0) return;
    const exact =
      message.sectionsBytes > 0 && LOSSY_TAGS.includes(bytes[tagAt]!) ? exactKeyOf(message, String(this.header)) : null;
    const value = numberAt(bytes, tagAt);
    this.isJson = exact === null && JSON_TAGS.includes(bytes[tagAt]!);
    if (exact !== null) this.found(exact, 0, exact.length);
    else if (value !== null) this.writeDigits(value);
    else if (bytes[tagAt] === 0x44)
      this.found(bytes, tagAt + 1, tagAt + 6); // decimal
    else if (bytes[tagAt] !== 0x56) this.found(bytes, tagAt + 5, tagAt + 5 + bytes.readUInt32BE(tagAt + 1)); // not void
  }

  private writeDigits(value: number | bigint): void {
    const { digits } = this;
    if (typeof value === 'bigint' || value < 0 || !Number.isSafeInteger(value)) {
      this.found(digits, 0, digits.write(String(value), 'latin1'));
      return;
    }
    let at = digits.length;
    for (let rest = value; rest > 0 || at === digits.length; rest = Math.floor(rest / 10)) {
      digits[--at] = 0x30 + (rest % 10);
    }
    this.found(digits, at, digits.length);
  }
}

/** Returns the offset of a property's value, or -1 if the message does not have it. */
export function offsetOf({ bytes, propertiesStart, propertiesEnd }: Message, place: number): number {
  const flags = readFlags(bytes, propertiesStart, propertiesEnd);
  if ((flags & flagOf(place)) === 0) return -1;
  let at = propertiesStart + 2;
  for (let before = 0; before < place; before++) {
    if ((flags & flagOf(before)) !== 0) at = endOfValue(before, bytes, at, propertiesEnd);
  }
  return at;
}

/** Returns the value of a field that is a number, a timestamp or a boolean. Otherwise null. */
export function numberAt(bytes: Buffer, tagAt: number): number | bigint | null {
  const at = tagAt + 1;
  switch (String.fromCharCode(bytes[tagAt]!)) {
    case 'b':
      return bytes.readInt8(at);
    case 'B':
    case 't':
      return bytes.readUInt8(at);
    case 's':
      return bytes.readInt16BE(at);
    case 'u':
      return bytes.readUInt16BE(at);
    case 'I':
      return bytes.readInt32BE(at);
    case 'i':
      return bytes.readUInt32BE(at);
    case 'l':
    case 'L':
    case 'T':
      return bytes.readUInt16BE(at) === 0 ? bytes.readUIntBE(at + 2, 6) : bytes.readBigInt64BE(at);
    case 'f':
      return bytes.readFloatBE(at);
    case 'd':
      return bytes.readDoubleBE(at);
    default:
      return null;
  }
}
