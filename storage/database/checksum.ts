/**
 * The checksum in every stored value. LevelDB, with the options that are used here, does not notice flipped
 * bytes in a table. The checksum covers key and value, so a value under a wrong key is noticed too.
 *
 *   value   [format version u8][crc32 u32][...]
 *
 * Source: crc32 of zlib (IEEE polynomial).
 */
import { crc32 } from '../../proto/base/bytes/crc32.ts';
import { readU32LE, writeU32LE } from '../../proto/base/bytes/integers.ts';

/** Version and checksum: the first bytes of every value. The creator of a value must leave them free. */
export const VALUE_HEADER_BYTES = 5;
export const VALUE_VERSION = 1;
/** Up to this size, a loop in JavaScript is faster than a view and a call of zlib. */
const SHORT_BYTES = 128;
const CRC_TABLE = Int32Array.from({ length: 256 }, (_, byte) => ~crc32(Buffer.of(byte), 0xffffffff));
const POLYNOMIAL = 0xedb88320 | 0;
/** At index i: x^(8 * 2^i). */
const BYTE_SHIFTS = byteShifts();

/** Writes the checksum into a complete value whose version byte is set. */
export function sealValue(key: Buffer, value: Buffer): void {
  writeU32LE(value, 1, checksum(key, value));
}

/** Returns the checksum that a sealed value has in its header. */
export function checksumOf(value: Buffer): number {
  return readU32LE(value, 1);
}

export function isSealed(key: Buffer, value: Buffer): boolean {
  return value.length >= VALUE_HEADER_BYTES && readU32LE(value, 1) === checksum(key, value);
}

function checksum(key: Buffer, value: Buffer): number {
  const ofKey = shortCrc32(key, 0, value[0]!);
  if (value.length <= SHORT_BYTES) return shortCrc32(value, VALUE_HEADER_BYTES, ofKey);
  return crc32(value.subarray(VALUE_HEADER_BYTES), ofKey);
}

/** Returns the same as zlib's `crc32(bytes.subarray(start), before)`. */
export function shortCrc32(bytes: Buffer, start: number, before: number): number {
  let sum = ~before;
  for (let at = start; at < bytes.length; at++) sum = CRC_TABLE[(sum ^ bytes[at]!) & 255]! ^ (sum >>> 8);
  return ~sum >>> 0;
}

/** Like `sealValue`, without reading the value from `start` on. @param restSum the `crc32` of those bytes */
export function sealWithSum(key: Buffer, value: Buffer, start: number, restSum: number): void {
  writeU32LE(value, 1, restarted(restSum, checksum(key, value.subarray(0, start)), value.length - start));
}

/** Returns `crc32(value.subarray(start), before)` for a sealed value, without reading it again. */
export function crc32OfSealed(key: Buffer, value: Buffer, before: number, start = VALUE_HEADER_BYTES): number {
  return restarted(readU32LE(value, 1), before ^ checksum(key, value.subarray(0, start)), value.length - start);
}

/** A CRC is linear: another start value changes the sum of some bytes by the difference times x^(number of bits). */
function restarted(sum: number, difference: number, bytes: number): number {
  for (let i = 0; bytes > 0; bytes >>>= 1, i++) if (bytes & 1) difference = product(difference, BYTE_SHIFTS[i]!);
  return (sum ^ difference) >>> 0;
}

/** Multiplies two polynomials modulo that of the CRC. The highest bit is x^0. */
function product(a: number, b: number): number {
  let sum = 0;
  for (; a !== 0; a <<= 1) {
    sum ^= b & (a >> 31);
    b = (b >>> 1) ^ (POLYNOMIAL & -(b & 1));
  }
  return sum;
}

function byteShifts(): Int32Array {
  const powers = new Int32Array(32).fill(1 << (31 - 8));
  for (let i = 1; i < powers.length; i++) powers[i] = product(powers[i - 1]!, powers[i - 1]!);
  return powers;
}
