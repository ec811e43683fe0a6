/**
 * The binary format of an entry (a message and its place in a queue), on disk and between nodes, and of a
 * record, which contains the entries of one lane and commit.
 *
 *   record  [version u8][checksum u32][count u32] entry entry ...
 *   entry   [bytes u32][flags u16][lane u8][epoch u32][position u48][previousGap u48][arrivedAt u48]
 *           [headBytes u32][inlineBodyBytes u32]
 *           flags:  [publisherId u48][sequence u48]  [expiresAt u48]  [expiration f64]  [priority u8]
 *                   [deliveryCount u32]  [failedCount u32]  [origin: lane u8, epoch u32, position u48, arrivedAt u48]
 *                   [deaths u8]  [sectionsBytes u32]  [bodyBytes u48]
 *           [exchange short string][routingKey short string]  [count u16 and as many short strings: extra keys]
 *           (of extra keys above 255 bytes: count u16, then length u32 and bytes of each)
 *           head (properties, AMQP 1.0 sections), inline body
 *
 * Everything is little endian except the short strings. `bytes` does not include itself. The caller sets the
 * checksum. If the body is in parts (see `hasParts`), the entry contains only its size. Pure; writes once
 * into a buffer whose size was computed before.
 */
import { isUtf8Range } from '../base/bytes/byte-reader.ts';
import { copyBytes } from '../base/bytes/copy-bytes.ts';
import { readU16LE, readU32LE, readU48LE, writeU16LE, writeU32LE, writeU48LE } from '../base/bytes/integers.ts';
import type { Address } from './address.ts';
import type { AddressCache } from './address-cache.ts';
import { Message, NO_KEYS, NO_PARTS } from './message.ts';
import { type Origin, QueuedMessage } from './queued-message.ts';

export const RECORD_VERSION = 1;
/** Version, checksum, count. */
export const RECORD_HEADER_BYTES = 9;
/** Larger bodies are stored and sent in separate parts. */
export const INLINE_BODY_BYTES_MAX = 64 * 1024;

const COUNT_AT = 5;
const FIXED_BYTES = 37;

const FLAG_PERSISTENT = 1;
const FLAG_REDELIVERED = 2;
/** The message was published as persistent, even if the queue does not store it. */
const FLAG_MESSAGE_PERSISTENT = 4;
const FLAG_PUBLISHER = 8;
const FLAG_EXPIRES = 16;
const FLAG_EXPIRATION = 32;
const FLAG_PRIORITY = 64;
const FLAG_DELIVERY_COUNT = 128;
const FLAG_EXTRA_KEYS = 256;
const FLAG_PARTS = 512;
/** An extra routing key is too long for a short string: CC and BCC are long strings. */
const FLAG_LONG_KEYS = 1024;
const FLAG_REPEATED = 2048;
const FLAG_DEATHS = 4096;
/** Only clients of AMQP 1.0 cause it. */
const FLAG_SECTIONS = 8192;
const FLAG_FAILED_COUNT = 16_384;
/** It needs the feature `message_marks`. */
const FLAG_ORIGIN = 32_768;
const ORIGIN_BYTES = 17;
const SHORT_KEY_BYTES_MAX = 255;

/** A record or entry that is truncated, has another version, or contains impossible sizes. */
export class EntryError extends Error {
  constructor(text: string) {
    super(text);
    this.name = 'EntryError';
  }
}

/** Returns whether a body of this size is stored outside of the record. */
export function hasParts(bodyBytes: number): boolean {
  return bodyBytes > INLINE_BODY_BYTES_MAX;
}

/** Returns the size of this entry in a record. @param message the content of `item` (not null). */
export function entryBytes(item: QueuedMessage, message: Message): number {
  let bytes = FIXED_BYTES + message.address.bytes.length + message.headBytes;
  if (message.publisherId !== 0 || message.sequence !== 0) bytes += 12;
  if (item.expiresAtMs !== 0) bytes += 6;
  if (message.expirationMs >= 0) bytes += 8;
  if (message.priority >= 0) bytes += 1;
  if (item.deliveryCount !== 0) bytes += 4;
  if (item.failedCount !== 0) bytes += 4;
  if (item.origin !== null) bytes += ORIGIN_BYTES;
  if (message.deaths !== 0) bytes += 1;
  if (message.sectionsBytes !== 0) bytes += 4;
  if (message.extraRoutingKeys.length > 0) bytes += extraKeysBytes(message.extraRoutingKeys);
  return bytes + (hasParts(message.bodyBytes) ? 6 : message.bodyBytes);
}

/** Writes the header of a record with `count` entries, with an empty checksum. */
export function writeRecordHeader(target: Buffer, count: number): void {
  target[0] = RECORD_VERSION;
  writeU32LE(target, 1, 0);
  writeU32LE(target, COUNT_AT, count);
}

/** @returns the number of entries in the record. @throws EntryError */
export function recordCount(record: Buffer): number {
  if (record.length < RECORD_HEADER_BYTES) throw cutOff('record header', RECORD_HEADER_BYTES, record.length);
  if (record[0] !== RECORD_VERSION) {
    throw new EntryError(`record format version ${record[0]}, this version reads ${RECORD_VERSION}`);
  }
  return readU32LE(record, COUNT_AT);
}

/**
 * Writes one entry at `at` and returns the offset after it: `at + entryBytes(item, message)`.
 *
 * @param previousGap distance to the previous entry of the lane, in a chain that the caller maintains.
 */
export function writeEntry(
  target: Buffer,
  at: number,
  item: QueuedMessage,
  message: Message,
  previousGap: number,
): number {
  const start = at;
  const { propertiesStart, headBytes } = message;
  const inParts = hasParts(message.bodyBytes);
  writeU16LE(target, at + 4, flagsOf(item, message));
  target[at + 6] = item.lane;
  writeU32LE(target, at + 7, item.epoch);
  writeU48LE(target, at + 11, item.position);
  writeU48LE(target, at + 17, previousGap);
  writeU48LE(target, at + 23, item.arrivedAtMs);
  writeU32LE(target, at + 29, headBytes);
  writeU32LE(target, at + 33, inParts ? 0 : message.bodyBytes);
  at = writeOptional(target, at + FIXED_BYTES, item, message);
  at = copyBytes(target, at, message.address.bytes, 0, message.address.bytes.length);
  if (message.extraRoutingKeys.length > 0) at = writeExtraKeys(target, at, message.extraRoutingKeys);
  at = copyBytes(target, at, message.bytes, propertiesStart, propertiesStart + headBytes);
  if (!inParts) {
    at = copyBytes(target, at, message.bytes, message.bodyStart, message.bodyEnd);
    const tail = message.bodyTail;
    for (let i = 0; i < tail.length; i++) at = copyBytes(target, at, tail[i]!, 0, tail[i]!.length);
  }
  writeU32LE(target, start, at - start - 4);
  return at;
}

/** Returns the publisher of an encoded entry. Both numbers are 0 if it has none. */
export function publisherOf(entry: Buffer): Pick<Message, 'publisherId' | 'sequence'> {
  const hasPublisher = entry.length >= FIXED_BYTES + 12 && (readU16LE(entry, 4) & FLAG_PUBLISHER) !== 0;
  if (!hasPublisher) return { publisherId: 0, sequence: 0 };
  return { publisherId: readU48LE(entry, FIXED_BYTES), sequence: readU48LE(entry, FIXED_BYTES + 6) };
}

function flagsOf(item: QueuedMessage, message: Message): number {
  let flags = item.isPersistent ? FLAG_PERSISTENT : 0;
  if (item.isRedelivered) flags |= FLAG_REDELIVERED;
  if (item.isRepeated) flags |= FLAG_REPEATED;
  if (message.isPersistent) flags |= FLAG_MESSAGE_PERSISTENT;
  if (message.publisherId !== 0 || message.sequence !== 0) flags |= FLAG_PUBLISHER;
  if (item.expiresAtMs !== 0) flags |= FLAG_EXPIRES;
  if (message.expirationMs >= 0) flags |= FLAG_EXPIRATION;
  if (message.priority >= 0) flags |= FLAG_PRIORITY;
  if (item.deliveryCount !== 0) flags |= FLAG_DELIVERY_COUNT;
  if (item.failedCount !== 0) flags |= FLAG_FAILED_COUNT;
  if (item.origin !== null) flags |= FLAG_ORIGIN;
  if (message.deaths !== 0) flags |= FLAG_DEATHS;
  if (message.sectionsBytes !== 0) flags |= FLAG_SECTIONS;
  if (message.extraRoutingKeys.length > 0) {
    flags |= hasLongKey(message.extraRoutingKeys) ? FLAG_EXTRA_KEYS | FLAG_LONG_KEYS : FLAG_EXTRA_KEYS;
  }
  if (hasParts(message.bodyBytes)) flags |= FLAG_PARTS;
  return flags;
}

function writeOptional(target: Buffer, at: number, item: QueuedMessage, message: Message): number {
  if (message.publisherId !== 0 || message.sequence !== 0) {
    writeU48LE(target, at, message.publisherId);
    writeU48LE(target, at + 6, message.sequence);
    at += 12;
  }
  if (item.expiresAtMs !== 0) at = target.writeUIntLE(item.expiresAtMs, at, 6);
  if (message.expirationMs >= 0) at = target.writeDoubleLE(message.expirationMs, at);
  if (message.priority >= 0) at = target.writeUInt8(message.priority, at);
  if (item.deliveryCount !== 0) at = writeU32LE(target, at, item.deliveryCount);
  if (item.failedCount !== 0) at = writeU32LE(target, at, item.failedCount);
  if (item.origin !== null) at = writeOrigin(target, at, item.origin);
  if (message.deaths !== 0) at = target.writeUInt8(message.deaths, at);
  if (message.sectionsBytes !== 0) at = writeU32LE(target, at, message.sectionsBytes);
  if (hasParts(message.bodyBytes)) at = writeU48LE(target, at, message.bodyBytes);
  return at;
}

function writeOrigin(target: Buffer, at: number, { lane, epoch, position, arrivedAtMs }: Origin): number {
  target[at] = lane;
  writeU32LE(target, at + 1, epoch);
  writeU48LE(target, at + 5, position);
  return writeU48LE(target, at + 11, arrivedAtMs);
}

function readOrigin(record: Buffer, at: number): Origin {
  const epoch = readU32LE(record, at + 1);
  return { lane: record[at]!, epoch, position: readU48LE(record, at + 5), arrivedAtMs: readU48LE(record, at + 11) };
}

function hasLongKey(keys: readonly string[]): boolean {
  for (const key of keys) {
    if (key.length * 3 > SHORT_KEY_BYTES_MAX && Buffer.byteLength(key) > SHORT_KEY_BYTES_MAX) return true;
  }
  return false;
}

function extraKeysBytes(keys: readonly string[]): number {
  const lengthBytes = hasLongKey(keys) ? 4 : 1;
  let bytes = 2;
  for (const key of keys) bytes += lengthBytes + Buffer.byteLength(key);
  return bytes;
}

function writeExtraKeys(target: Buffer, at: number, keys: readonly string[]): number {
  const areLong = hasLongKey(keys);
  at = target.writeUInt16LE(keys.length, at);
  for (const key of keys) {
    const start = at + (areLong ? 4 : 1);
    const bytes = target.write(key, start, 'utf8');
    if (areLong) writeU32LE(target, at, bytes);
    else target[at] = bytes;
    at = start + bytes;
  }
  return at;
}

/**
 * Iterates over the entries of one record. `next` reads only position and sizes of the next entry; `decode`
 * creates the objects. So an entry that is not needed costs little.
 */
export class RecordReader {
  /** The record. Decoded messages point into it and keep it in memory, so it must never change. */
  readonly record: Buffer;
  readonly count: number;
  position = -1;
  previousGap = 0;
  bodyBytes = 0;
  private sectionsBytes = 0;
  private index = 0;
  private start = 0;
  private end = RECORD_HEADER_BYTES;
  private flags = 0;

  /**
   * @param isBare true if `record` is a single entry without a record header, as in a publish
   * @throws EntryError if it is not a record of a supported version
   */
  constructor(record: Buffer, isBare = false) {
    this.record = record;
    this.count = isBare ? 1 : recordCount(record);
    if (isBare) this.end = 0;
  }

  get lane(): number {
    return this.record[this.start + 6]!;
  }

  /** Offsets of the first and last byte of the current entry within the record. */
  get entryStart(): number {
    return this.start;
  }

  get entryEnd(): number {
    return this.end;
  }

  get epoch(): number {
    return readU32LE(this.record, this.start + 7);
  }

  get isPersistent(): boolean {
    return (this.flags & FLAG_PERSISTENT) !== 0;
  }

  /** True if the body is in parts outside of the record. */
  get isInParts(): boolean {
    return (this.flags & FLAG_PARTS) !== 0;
  }

  /**
   * Moves to the next entry.
   * @returns false after the last one.
   * @throws EntryError if it is truncated or contains impossible sizes.
   */
  next(): boolean {
    if (this.index === this.count) {
      if (this.end !== this.record.length) throw tooLong(this.record.length - this.end, this.count);
      return false;
    }
    const record = this.record;
    this.start = this.end;
    if (this.start + FIXED_BYTES > record.length) throw cutOff('entry', this.start + FIXED_BYTES, record.length);
    const bytes = readU32LE(record, this.start);
    this.end = this.start + 4 + bytes;
    if (this.end > record.length) throw cutOff('entry', this.end, record.length);
    this.flags = readU16LE(record, this.start + 4);
    this.position = readU48LE(record, this.start + 11);
    this.previousGap = readU48LE(record, this.start + 17);
    this.index++;
    this.checkSizes();
    return true;
  }

  /** Checks that all parts of the entry are inside it, so that `decode` can't read beyond its end. */
  private checkSizes(): void {
    const record = this.record;
    let at = this.start + FIXED_BYTES + optionalBytes(this.flags);
    if (at > this.end) throw cutOff('entry fields', at, this.end);
    const inline = readU32LE(record, this.start + 33);
    this.bodyBytes = this.isInParts ? readU48LE(record, at - 6) : inline;
    const headBytes = readU32LE(record, this.start + 29);
    this.sectionsBytes = (this.flags & FLAG_SECTIONS) === 0 ? 0 : readU32LE(record, at - (this.isInParts ? 10 : 4));
    if (this.sectionsBytes > headBytes) throw cutOff('the range of sections', this.sectionsBytes, headBytes);
    for (let i = 0; i < 2; i++) at = this.stringEnd(at, false);
    if ((this.flags & FLAG_EXTRA_KEYS) !== 0) {
      if (at + 2 > this.end) throw cutOff('extra routing keys', at + 2, this.end);
      const keys = readU16LE(record, at);
      at += 2;
      const areLong = (this.flags & FLAG_LONG_KEYS) !== 0;
      for (let i = 0; i < keys; i++) at = this.stringEnd(at, areLong);
    }
    at += headBytes + inline;
    if (at !== this.end)
      throw new EntryError(`entry of ${this.end - this.start} bytes, its parts say ${at - this.start}`);
  }

  private stringEnd(at: number, isLong: boolean): number {
    const start = at + (isLong ? 4 : 1);
    if (start > this.end) throw cutOff('text', start, this.end);
    const end = start + (isLong ? readU32LE(this.record, at) : this.record[at]!);
    if (end > this.end) throw cutOff('text', end, this.end);
    return end;
  }

  /**
   * Creates the objects of the current entry.
   *
   * @param parts the body, if `isInParts`; else NO_PARTS.
   * @throws EntryError if a name in it is not UTF-8
   */
  decode(addresses: AddressCache, parts: readonly Buffer[] = NO_PARTS): QueuedMessage {
    const record = this.record;
    const flags = this.flags;
    const start = this.start;
    let at = start + FIXED_BYTES;
    let publisherId = 0;
    let sequence = 0;
    if ((flags & FLAG_PUBLISHER) !== 0) {
      publisherId = readU48LE(record, at);
      sequence = readU48LE(record, at + 6);
      at += 12;
    }
    const expiresAtMs = (flags & FLAG_EXPIRES) === 0 ? 0 : readU48LE(record, at);
    if ((flags & FLAG_EXPIRES) !== 0) at += 6;
    const expirationMs = (flags & FLAG_EXPIRATION) === 0 ? -1 : record.readDoubleLE(at);
    if ((flags & FLAG_EXPIRATION) !== 0) at += 8;
    const priority = (flags & FLAG_PRIORITY) === 0 ? -1 : record.readUInt8(at);
    if ((flags & FLAG_PRIORITY) !== 0) at += 1;
    const deliveryCount = (flags & FLAG_DELIVERY_COUNT) === 0 ? 0 : readU32LE(record, at);
    if ((flags & FLAG_DELIVERY_COUNT) !== 0) at += 4;
    const failedCount = (flags & FLAG_FAILED_COUNT) === 0 ? 0 : readU32LE(record, at);
    if ((flags & FLAG_FAILED_COUNT) !== 0) at += 4;
    const origin = (flags & FLAG_ORIGIN) === 0 ? null : readOrigin(record, at);
    if (origin !== null) at += ORIGIN_BYTES;
    const message = this.decodeMessage(
      start + FIXED_BYTES + optionalBytes(flags),
      addresses,
      parts,
      priority,
      expirationMs,
    );
    message.publisherId = publisherId;
    message.sequence = sequence;
    if ((flags & FLAG_DEATHS) !== 0) message.deaths = record.readUInt8(at);
    const epoch = readU32LE(record, start + 7);
    const arrivedAtMs = readU48LE(record, start + 23);
    const lane = record.readUInt8(start + 6);
    const item = new QueuedMessage(
      epoch,
      this.position,
      message,
      lane,
      this.isPersistent,
      this.bodyBytes,
      arrivedAtMs,
      expiresAtMs,
    );
    item.deliveryCount = deliveryCount;
    item.failedCount = failedCount;
    item.origin = origin;
    item.isRedelivered = (flags & FLAG_REDELIVERED) !== 0;
    item.isRepeated = (flags & FLAG_REPEATED) !== 0;
    item.previousGap = this.previousGap;
    return item;
  }

  private decodeMessage(
    at: number,
    addresses: AddressCache,
    parts: readonly Buffer[],
    priority: number,
    expirationMs: number,
  ): Message {
    const record = this.record;
    const keyAt = at + 1 + record[at]!;
    const addressEnd = keyAt + 1 + record[keyAt]!;
    const address: Address = addresses.get(record, at, addressEnd);
    const areLong = (this.flags & FLAG_LONG_KEYS) !== 0;
    const extraKeys = (this.flags & FLAG_EXTRA_KEYS) === 0 ? NO_KEYS : readExtraKeys(record, addressEnd, areLong);
    const headBytes = readU32LE(record, this.start + 29);
    const inlineBytes = readU32LE(record, this.start + 33);
    const bodyStart = this.end - inlineBytes;
    return new Message(
      address,
      extraKeys,
      (this.flags & FLAG_MESSAGE_PERSISTENT) !== 0,
      priority,
      expirationMs,
      record,
      bodyStart - headBytes,
      bodyStart - this.sectionsBytes,
      bodyStart,
      this.end,
      parts,
      this.bodyBytes,
      false,
    );
  }
}

function optionalBytes(flags: number): number {
  let bytes = (flags & FLAG_PUBLISHER) === 0 ? 0 : 12;
  if ((flags & FLAG_EXPIRES) !== 0) bytes += 6;
  if ((flags & FLAG_EXPIRATION) !== 0) bytes += 8;
  if ((flags & FLAG_PRIORITY) !== 0) bytes += 1;
  if ((flags & FLAG_DELIVERY_COUNT) !== 0) bytes += 4;
  if ((flags & FLAG_FAILED_COUNT) !== 0) bytes += 4;
  if ((flags & FLAG_ORIGIN) !== 0) bytes += ORIGIN_BYTES;
  if ((flags & FLAG_DEATHS) !== 0) bytes += 1;
  if ((flags & FLAG_SECTIONS) !== 0) bytes += 4;
  return bytes + ((flags & FLAG_PARTS) === 0 ? 0 : 6);
}

function readExtraKeys(record: Buffer, at: number, areLong: boolean): readonly string[] {
  const count = readU16LE(record, at);
  const keys: string[] = [];
  at += 2;
  for (let i = 0; i < count; i++) {
    const start = at + (areLong ? 4 : 1);
    const end = start + (areLong ? readU32LE(record, at) : record[at]!);
    if (!isUtf8Range(record, start, end)) throw new EntryError('an extra routing key of an entry is not UTF-8');
    keys.push(record.toString('utf8', start, end));
    at = end;
  }
  return keys;
}

function cutOff(what: string, needed: number, have: number): EntryError {
  return new EntryError(`${what} is cut off: it needs bytes up to ${needed}, there are ${have}`);
}

function tooLong(bytes: number, count: number): EntryError {
  return new EntryError(`${bytes} bytes follow the last of ${count} entries in a record`);
}
