/**
 * Decompresses blocks of LevelDB tables. This node writes no compressed blocks, but LevelDB's repair
 * compresses all tables that it writes, and they remain until they are rewritten.
 *
 *   block     [uncompressed length, varint] element ...
 *   element   literal: [length][bytes]; or copy: [length][distance], of data that is already decompressed
 *
 * Source: Snappy format_description.txt.
 */
import { VarintReader } from '../database/varint.ts';

/**
 * Maximum size of a decompressed block. It exceeds any real block, because LevelDB ends a block after the entry with
 * which it reaches 4 KiB.
 */
const UNPACKED_BYTES_MAX = 2 ** 30;
/** Limit of the compression factor: an element of three bytes produces at most 64 bytes. */
const GROWTH_MAX = 32;
const LITERAL = 0;
const NEAR_COPY = 1;

/**
 * Decompresses a block.
 * @throws RangeError if `packed` is not exactly one compressed block
 */
export function unpackSnappy(packed: Buffer): Buffer {
  const reader = new VarintReader(packed, 0);
  const length = reader.number();
  if (length > UNPACKED_BYTES_MAX || length > packed.length * GROWTH_MAX) {
    throw new RangeError(`${packed.length} compressed bytes can not be ${length}`);
  }
  const unpacked = Buffer.alloc(length);
  let at = 0;
  while (!reader.isEnd) {
    const tag = reader.byte();
    const type = tag & 3;
    if (type === LITERAL) {
      const bytes = literalBytes(reader, tag >> 2);
      const start = reader.offset;
      reader.skip(bytes);
      if (reader.offset > packed.length || at + bytes > length) throw new RangeError(`literal of ${bytes} at ${start}`);
      packed.copy(unpacked, at, start, start + bytes);
      at += bytes;
      continue;
    }
    const bytes = type === NEAR_COPY ? ((tag >> 2) & 7) + 4 : (tag >> 2) + 1;
    const distance = type === NEAR_COPY ? (tag >> 5) * 256 + reader.byte() : littleEndian(reader, type === 2 ? 2 : 4);
    if (distance === 0 || distance > at || at + bytes > length)
      throw new RangeError(`copy of ${bytes} from ${distance}`);
    // Copy byte by byte, because the source may overlap the bytes that are being written.
    for (const end = at + bytes; at < end; at++) unpacked[at] = unpacked[at - distance]!;
  }
  if (at !== length) throw new RangeError(`${at} bytes where ${length} were compressed`);
  return unpacked;
}

/**
 * Reads the length of a literal. A length up to 60 is in the tag itself. A greater length is in the next 1 to 4 bytes.
 */
function literalBytes(reader: VarintReader, field: number): number {
  return (field < 60 ? field : littleEndian(reader, field - 59)) + 1;
}

function littleEndian(reader: VarintReader, bytes: number): number {
  let value = 0;
  for (let i = 0; i < bytes; i++) value += reader.byte() * 256 ** i;
  return value;
}
