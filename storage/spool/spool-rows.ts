/**
 * The rows of the spool. Numbers are big endian, and all values but the last begin with a version and a checksum.
 *
 *   key of a record or part   reference: [place u48][stored bytes u32][original bytes u32], with the version `REFERENCE`
 *   y | that key              a copy of the reference. A deletion looks here, because the key itself may have a large value
 *   v                         the next free place: [place u48]
 *   v | section               [live values u32][live bytes u48][dead bytes u48]
 *   z | place | that key      the record or part, exactly as it would be stored under its own key
 *
 * A place counts the KiB that were spooled before a value. A section is a range of places.
 */
import { isSealed, VALUE_HEADER_BYTES, VALUE_VERSION } from '../database/checksum.ts';
import { Prefix } from '../database/message-keys.ts';

/** Stands in place of the version of a record. */
const REFERENCE = 0xc7;
const REFERENCE_WIDTHS = [6, 4, 4];
const SECTION_WIDTHS = [4, 6, 6];
const NEXT_WIDTHS = [6];
/** Offset of the position in the key of a record or part. */
const POSITION_AT = 8;
const NUMBERED_KEY_BYTES = 7;

export const PLACE_BYTES = 1024;
export const SECTION_PLACES = 8 * 1024;
export const NEXT_KEY = Buffer.of(Prefix.spoolSections);
/** Exists during a repair. Its value has no checksum, so older releases also refuse to start, and their repair deletes it. */
export const REPAIR_KEY = Buffer.of(Prefix.spoolSections, 0);
export const SPOOL_START = Buffer.of(Prefix.spool);
/** The copies of one lane have these first bytes in common. */
export const COPY_HEAD_BYTES = 1 + POSITION_AT;

export interface Reference {
  readonly place: number;
  readonly storedBytes: number;
  readonly originalBytes: number;
}

export interface Section {
  liveCount: number;
  liveBytes: number;
  /** The size of the values that were deleted since LevelDB has rewritten the section. */
  deadBytes: number;
}

/** Returns whether the key is that of a persistent record or part. */
export function canBeSpooled(key: Buffer): boolean {
  return (key[0] === Prefix.records || key[0] === Prefix.parts) && key.length >= POSITION_AT + 6;
}

export function positionOf(key: Buffer): number {
  return key.readUIntBE(POSITION_AT, 6);
}

export function copyKey(key: Buffer): Buffer {
  const copy = Buffer.allocUnsafe(1 + key.length);
  copy[0] = Prefix.spoolCopies;
  copy.set(key, 1);
  return copy;
}

export function valueKey(place: number, key: Buffer): Buffer {
  return Buffer.concat([placeKey(place), key]);
}

/** Returns the key of the reference to a value. */
export function ownerOf(keyOfValue: Buffer): Buffer {
  return keyOfValue.subarray(NUMBERED_KEY_BYTES);
}

/** Returns a key directly before the value at this place. */
export function placeKey(place: number): Buffer {
  return numberedKey(Prefix.spool, place);
}

export function sectionKey(section: number): Buffer {
  return numberedKey(Prefix.spoolSections, section);
}

/** Returns the place or the section in a key, or -1 if the key is damaged. */
export function numberOf(key: Buffer): number {
  return key.length >= NUMBERED_KEY_BYTES ? key.readUIntBE(1, 6) : -1;
}

/** Returns the keys of a section that are in use. */
export function sectionRange(section: number, nextPlace: number): readonly [from: Buffer, until: Buffer] {
  const first = section * SECTION_PLACES;
  return [placeKey(first), placeKey(Math.max(first, Math.min(first + SECTION_PLACES, nextPlace)))];
}

export function referenceValue({ place, storedBytes, originalBytes }: Reference): Buffer {
  return encode(REFERENCE, REFERENCE_WIDTHS, [place, storedBytes, originalBytes]);
}

/** Returns null for any other value, and for a damaged reference. */
export function readReference(key: Buffer, value: Buffer): Reference | null {
  if (value[0] !== REFERENCE || !isSealed(key, value)) return null;
  const [place, storedBytes, originalBytes] = decode(REFERENCE_WIDTHS, value);
  return { place: place!, storedBytes: storedBytes!, originalBytes: originalBytes! };
}

export function sectionValue({ liveCount, liveBytes, deadBytes }: Section): Buffer {
  return encode(VALUE_VERSION, SECTION_WIDTHS, [liveCount, liveBytes, deadBytes]);
}

export function readSection(value: Buffer): Section {
  const [liveCount, liveBytes, deadBytes] = decode(SECTION_WIDTHS, value);
  return { liveCount: liveCount!, liveBytes: liveBytes!, deadBytes: deadBytes! };
}

export function nextValue(place: number): Buffer {
  return encode(VALUE_VERSION, NEXT_WIDTHS, [place]);
}

export function readNext(value: Buffer): number {
  return decode(NEXT_WIDTHS, value)[0]!;
}

function numberedKey(prefix: Prefix, number: number): Buffer {
  const key = Buffer.allocUnsafe(NUMBERED_KEY_BYTES);
  key[0] = prefix;
  key.writeUIntBE(number, 1, 6);
  return key;
}

function encode(version: number, widths: readonly number[], numbers: readonly number[]): Buffer {
  const value = Buffer.allocUnsafe(widths.reduce((sum, width) => sum + width, VALUE_HEADER_BYTES));
  value[0] = version;
  for (let i = 0, at = VALUE_HEADER_BYTES; i < widths.length; i++) at = value.writeUIntBE(numbers[i]!, at, widths[i]!);
  return value;
}

function decode(widths: readonly number[], value: Buffer): number[] {
  let end = VALUE_HEADER_BYTES;
  return widths.map((width) => {
    end += width;
    return value.readUIntBE(end - width, width);
  });
}
