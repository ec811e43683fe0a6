/**
 * The parts of a LevelDB table file.
 *
 *   table    data blocks ... [filter block][metaindex block][index block][footer 48 bytes]
 *   block    entries ... [restart u32 ...][restarts u32], perhaps compressed, then [compression u8][masked crc u32]
 *   entry    [shared][unshared][value bytes] as varints, [unshared bytes of the key][value]
 *   key      as written, then [sequence number and type u64]
 *   index    one entry per data block: a separator key, and the offset and size of the block
 *            (last key of the block <= separator < first key of the next block)
 *   footer   offset and size of metaindex and index, zeros, magic
 *
 * Source: LevelDB doc/table_format.md, table/format.cc, table/block_builder.cc.
 */

import { unpackSnappy } from '../database/snappy.ts';
import { VarintReader } from '../database/varint.ts';
import { isMaskedCrc } from './crc32c.ts';

export const FOOTER_BYTES = 48;
/** Bytes of the footer before its magic. */
export const HANDLES_BYTES = 40;
export const TRAILER_BYTES = 5;
export const MAGIC = Buffer.from('57fb808b247547db', 'hex');
/** Sequence number and type, after every key. */
export const KEY_TAG_BYTES = 8;

const NOT_COMPRESSED = 0;
const SNAPPY = 1;

export interface BlockHandle {
  readonly offset: number;
  /** Size without the trailer. */
  readonly bytes: number;
}

export interface IndexEntry {
  /** The block's key in the index, including its tag. No key of the block is greater. */
  readonly last: Buffer;
  readonly handle: BlockHandle;
}

interface BlockEntry {
  /** Offset in the block. */
  readonly at: number;
  readonly isRestart: boolean;
  /** The key, including its tag. */
  readonly key: Buffer;
  readonly value: Buffer;
}

/**
 * Returns whether the checksum of a block is correct.
 * @param bytes a block with its trailer
 */
export function isBlockRight(bytes: Buffer): boolean {
  const crcAt = bytes.length - TRAILER_BYTES + 1;
  return isMaskedCrc(bytes.readUInt32LE(crcAt), bytes, 0, crcAt);
}

/**
 * Returns the entries and restarts of a block, decompressed if necessary. LevelDB compresses everything that
 * its repair writes.
 *
 * @param bytes a block with its trailer
 * @throws RangeError if it can't be decompressed
 */
export function contentOf(bytes: Buffer): Buffer {
  const content = bytes.subarray(0, bytes.length - TRAILER_BYTES);
  const compression = bytes[content.length];
  if (compression === NOT_COMPRESSED) return content;
  if (compression === SNAPPY) return unpackSnappy(content);
  throw new RangeError(`a block of ${content.length} bytes has the unknown compression ${compression}`);
}

/**
 * Reads the offset and size of a block.
 * @throws RangeError if they are truncated
 */
export function readHandle(reader: VarintReader): BlockHandle {
  return { offset: reader.number(), bytes: reader.number() };
}

/**
 * Iterates over the entries of an index block.
 * @throws RangeError if the block is not an index
 */
export function* readIndex(block: Buffer): Generator<IndexEntry> {
  for (const { key, value } of readEntries(block)) yield { last: key, handle: readHandle(new VarintReader(value, 0)) };
}

/**
 * Iterates over the entries of a block.
 * @throws RangeError at the first invalid entry
 */
export function* readEntries(block: Buffer): Generator<BlockEntry> {
  const end = restartsAt(block);
  const reader = new VarintReader(block.subarray(0, end), 0);
  let key: Buffer = Buffer.alloc(0);
  while (!reader.isEnd) {
    const at = reader.offset;
    const shared = reader.number();
    const unshared = reader.number();
    const valueBytes = reader.number();
    const keyAt = reader.offset;
    const valueAt = keyAt + unshared;
    if (shared > key.length || shared + unshared < KEY_TAG_BYTES || valueAt + valueBytes > end) {
      throw new RangeError(`no entry at byte ${at} of a block of ${block.length}`);
    }
    key = Buffer.concat([key.subarray(0, shared), block.subarray(keyAt, valueAt)]);
    reader.skip(unshared + valueBytes);
    yield { at, isRestart: shared === 0, key, value: block.subarray(valueAt, valueAt + valueBytes) };
  }
}

/**
 * Returns the offset of the restarts: the list of entries that contain their whole key.
 * @throws RangeError
 */
export function restartsAt(block: Buffer): number {
  const at = block.length - 4 - 4 * (block.length < 8 ? 1 : block.readUInt32LE(block.length - 4));
  if (at < 0 || at > block.length - 8) throw new RangeError(`a block of ${block.length} bytes is malformed`);
  return at;
}

/** Compares keys with their tags, in the order of a table: of equal keys, the latest write comes first. */
export function compareTagged(a: Buffer, b: Buffer): number {
  const keys = a.subarray(0, a.length - KEY_TAG_BYTES).compare(b.subarray(0, b.length - KEY_TAG_BYTES));
  if (keys !== 0) return keys;
  const tagA = a.readBigUInt64LE(a.length - KEY_TAG_BYTES);
  const tagB = b.readBigUInt64LE(b.length - KEY_TAG_BYTES);
  return tagA === tagB ? 0 : tagA > tagB ? -1 : 1;
}
