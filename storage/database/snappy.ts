/**
 * The Snappy format. It is used for stored messages (packed-values.ts), and by LevelDB's repair, which compresses the
 * blocks of all tables that it writes.
 *
 *   block     [uncompressed length, varint] element ...
 *   element   literal: [length][bytes]; or copy: [length][distance], of data that is already decompressed
 *
 * Most elements are short, so both directions move four bytes at a time instead of calling into native code.
 *
 * Source: Snappy format_description.txt.
 */
import { VarintReader } from './varint.ts';

/** Maximum size of decompressed data. It exceeds any real value or block. */
const UNPACKED_BYTES_MAX = 2 ** 30;
/** Limit of the compression factor: an element of three bytes produces at most 64 bytes. */
export const GROWTH_MAX = 32;
const LITERAL = 0;
const NEAR_COPY = 1;
const FAR_COPY = 2;
const COPY_BYTES_MAX = 64;
const DISTANCE_MAX = 0xffff;
/** The longest literal whose length fits into its tag. */
const SHORT_LITERAL_BYTES = 60;
/** Room for the tag and length of a literal, and for the last word of its bytes. */
const SLACK_BYTES = 16;
const HASH_BITS = 13;

export class SnappyPacker {
  /** The latest offset of each hash of four bytes. Offsets from earlier inputs are harmless, because bytes are compared. */
  private readonly offsets = new Int32Array(1 << HASH_BITS);

  /** Compresses `input` into `target`. Returns the size, or -1 if it does not fit with some bytes to spare. */
  pack(input: Buffer, target: Buffer): number {
    const { offsets } = this;
    const from = viewOf(input);
    const to = viewOf(target);
    const end = input.length;
    const room = target.length - SLACK_BYTES;
    if (room < 0) return -1;
    let out = 0;
    for (let left = end; out === 0 || left > 0; left >>>= 7) target[out++] = left > 127 ? left | 128 : left;
    let done = 0;
    // The steps grow while nothing matches, so that data which cannot be compressed costs little.
    for (let at = 0, misses = 32; at + 4 <= end;) {
      const word = from.getInt32(at, true);
      const hash = Math.imul(word, 0x9e3779b1) >>> (32 - HASH_BITS);
      const distance = at - offsets[hash]!;
      offsets[hash] = at;
      if (distance <= 0 || distance > DISTANCE_MAX || from.getInt32(at - distance, true) !== word) {
        at += misses++ >> 5;
        continue;
      }
      let until = at + 4;
      while (until + 4 <= end && from.getInt32(until, true) === from.getInt32(until - distance, true)) until += 4;
      while (until < end && input[until] === input[until - distance]) until++;
      if (out + (at - done) + ((until - at) >> 4) > room) return -1;
      if (at - done > SHORT_LITERAL_BYTES) out = putLiteral(input, done, at, target, out);
      else if (at > done) {
        target[out++] = (at - done - 1) << 2;
        for (let i = 0; done + i < at; i += 4) to.setInt32(out + i, from.getInt32(done + i, true), true);
        out += at - done;
      }
      out = putCopy(target, out, distance, until - at);
      at = done = until;
      misses = 32;
    }
    if (out + (end - done) > room) return -1;
    return done === end ? out : putLiteral(input, done, end, target, out);
  }
}

/** Writes a literal with a length of four bytes, and returns the offset after it. */
function putLiteral(input: Buffer, from: number, until: number, target: Buffer, out: number): number {
  target[out] = 63 << 2;
  target.writeUInt32LE(until - from - 1, out + 1);
  return out + 5 + input.copy(target, out + 5, from, until);
}

/** @param bytes at least 4 */
function putCopy(target: Buffer, out: number, distance: number, bytes: number): number {
  if (bytes < 12 && distance < 2048) {
    target[out] = NEAR_COPY | ((bytes - 4) << 2) | ((distance >> 8) << 5);
    target[out + 1] = distance;
    return out + 2;
  }
  for (; bytes > 0; bytes -= COPY_BYTES_MAX, out += 3) {
    target[out] = FAR_COPY | ((Math.min(bytes, COPY_BYTES_MAX) - 1) << 2);
    target[out + 1] = distance;
    target[out + 2] = distance >> 8;
  }
  return out;
}

/**
 * Decompresses a block into memory of its own.
 * @throws RangeError if `packed` is not exactly one compressed block
 */
export function unpackSnappy(packed: Buffer): Buffer {
  const reader = new VarintReader(packed, 0);
  const length = reader.number();
  const end = packed.length;
  if (length > UNPACKED_BYTES_MAX || length > end * GROWTH_MAX) {
    throw new RangeError(`${end} compressed bytes cannot expand to ${length} bytes`);
  }
  const unpacked = Buffer.allocUnsafeSlow(length);
  const from = viewOf(packed); // its reads beyond the end throw RangeError
  const to = viewOf(unpacked);
  let out = 0;
  for (let at = reader.offset; at < end;) {
    const tag = packed[at++]!;
    const type = tag & 3;
    let bytes = (tag >> 2) + 1;
    if (type === LITERAL) {
      if (bytes > SHORT_LITERAL_BYTES) {
        const lengthBytes = bytes - SHORT_LITERAL_BYTES;
        bytes = packed.readUIntLE(at, lengthBytes) + 1;
        at += lengthBytes;
      }
      if (at + bytes > end || out + bytes > length)
        throw new RangeError(`compressed data has an invalid literal of ${bytes} bytes at byte ${at}`);
      if (bytes > SHORT_LITERAL_BYTES || at + bytes + 3 > end || out + bytes + 3 > length) {
        packed.copy(unpacked, out, at, at + bytes);
      } else for (let i = 0; i < bytes; i += 4) to.setInt32(out + i, from.getInt32(at + i, true), true);
      at += bytes;
    } else {
      let distance: number;
      if (type === NEAR_COPY) {
        bytes = ((tag >> 2) & 7) + 4;
        distance = ((tag >> 5) << 8) | from.getUint8(at);
      } else distance = type === FAR_COPY ? from.getUint16(at, true) : from.getUint32(at, true);
      at += 1 << (type - 1);
      if (distance === 0 || distance > out || out + bytes > length) {
        throw new RangeError(`compressed data has an invalid copy of ${bytes} bytes at distance ${distance}`);
      }
      // The source may overlap the bytes that are being written.
      if (distance < 4 || out + bytes + 3 > length) {
        for (let i = out; i < out + bytes; i++) unpacked[i] = unpacked[i - distance]!;
      } else for (let i = out; i < out + bytes; i += 4) to.setInt32(i, to.getInt32(i - distance, true), true);
    }
    out += bytes;
  }
  if (out !== length) throw new RangeError(`compressed data expands to ${out} bytes, expected ${length}`);
  return unpacked;
}

function viewOf(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}
