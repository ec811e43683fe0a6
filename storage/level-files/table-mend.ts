/**
 * Removes from a damaged table the blocks that LevelDB must not read. LevelDB does not check checksums when
 * it rewrites tables. If a flipped byte has changed the order of keys, an assertion ends the process, and does so again
 * after every restart.
 *
 *   before  data blocks ... [filter][metaindex][index]                     [footer]
 *   after   the same blocks [empty metaindex][index of usable blocks] 0    [footer]
 *
 * Blocks whose keys are in order stay, even if values are damaged, because the readers of records detect
 * that. The file keeps its size, which the MANIFEST contains. The exception is a compressed index whose
 * uncompressed replacement does not fit.
 */
import { readFile } from 'node:fs/promises';
import { writeFileSynced } from '../database/synced-file.ts';
import { VarintReader, varints } from '../database/varint.ts';
import { maskedCrc, StretchChecksums } from './crc32c.ts';
import {
  type BlockHandle,
  compareTagged,
  contentOf,
  FOOTER_BYTES,
  HANDLES_BYTES,
  type IndexEntry,
  isBlockRight,
  KEY_TAG_BYTES,
  MAGIC,
  readEntries,
  readHandle,
  readIndex,
  restartsAt,
  TRAILER_BYTES,
} from './table-blocks.ts';

/** The type in the tag of a key. 0 is a deletion. */
const PUT = 1;
/** A block without entries. It has one restart, at 0. */
const EMPTY_BLOCK = Buffer.from([0, 0, 0, 0, 1, 0, 0, 0]);

/**
 * Repairs the table file if necessary.
 *
 * @param bytes the size with which it was written
 * @returns whether it has this size. Otherwise, LevelDB must repair the database, which creates a new
 *   MANIFEST
 */
export async function mendTable(path: string, bytes: number): Promise<boolean> {
  const found = await readFile(path);
  const mended = mendedTable(found, bytes);
  if (mended !== null) await writeFileSynced(path, mended);
  return mended === null || mended.length === bytes;
}

/** Returns the repaired table, or null if LevelDB can use the file as it is. */
export function mendedTable(found: Buffer, bytes: number): Buffer | null {
  const written = indexOf(found, bytes);
  const entries = written ?? blocksOf(found);
  const sound: IndexEntry[] = [];
  for (const entry of entries) if (isSound(found, entry, sound.at(-1)?.last ?? null)) sound.push(entry);
  if (written !== null && sound.length === written.length) return null;
  const index = indexBlock(sound);
  const table = Buffer.alloc(Math.max(bytes, tableBytes(sound, index)));
  const end = endOf(sound);
  found.copy(table, 0, 0, end);
  putFooter(table, putBlock(table, end, EMPTY_BLOCK), putBlock(table, end + EMPTY_BLOCK.length + TRAILER_BYTES, index));
  return table;
}

/** Returns the offset after the last of these blocks. */
function endOf(entries: readonly IndexEntry[]): number {
  const last = entries.at(-1)?.handle;
  return last === undefined ? 0 : last.offset + last.bytes + TRAILER_BYTES;
}

function tableBytes(entries: readonly IndexEntry[], index: Buffer): number {
  return endOf(entries) + EMPTY_BLOCK.length + TRAILER_BYTES + index.length + TRAILER_BYTES + FOOTER_BYTES;
}

/** Returns the entries of the table's index, or null if the index is damaged. */
function indexOf(file: Buffer, bytes: number): readonly IndexEntry[] | null {
  if (file.length !== bytes || !file.subarray(-MAGIC.length).equals(MAGIC)) return null;
  try {
    const reader = new VarintReader(file, bytes - FOOTER_BYTES);
    readHandle(reader);
    const { offset, bytes: length } = readHandle(reader);
    const block = file.subarray(offset, offset + length + TRAILER_BYTES);
    if (block.length !== length + TRAILER_BYTES || !isBlockRight(block)) return null;
    return [...readIndex(contentOf(block))];
  } catch (error) {
    if (error instanceof RangeError) return null; // expected: damaged there
    throw error;
  }
}

/**
 * Finds the data blocks of a table whose index is lost. The blocks are adjacent, and each ends where its checksum is
 * correct.
 */
function blocksOf(file: Buffer): readonly IndexEntry[] {
  const blocks: IndexEntry[] = [];
  const sums = new StretchChecksums(file, 0, file.length);
  for (let start = 0; start < file.length;) {
    const handle = blockAt(file, sums, start);
    const last = handle === null ? null : lastKey(blockBytes(file, handle));
    if (handle === null || last === null) return blocks; // the filter, the metaindex, or damage
    blocks.push({ last, handle });
    start += handle.bytes + TRAILER_BYTES;
  }
  return blocks;
}

function blockAt(file: Buffer, sums: StretchChecksums, start: number): BlockHandle | null {
  for (let bytes = EMPTY_BLOCK.length; start + bytes + TRAILER_BYTES <= file.length; bytes++) {
    const crcAt = start + bytes + 1;
    if (sums.isMasked(file.readUInt32LE(crcAt), start, crcAt)) return { offset: start, bytes };
  }
  return null;
}

/** Returns the block with its trailer. */
function blockBytes(file: Buffer, { offset, bytes }: BlockHandle): Buffer {
  return file.subarray(offset, offset + bytes + TRAILER_BYTES);
}

function lastKey(bytes: Buffer): Buffer | null {
  try {
    let last: Buffer | null = null;
    for (const { key } of readEntries(contentOf(bytes))) last = key;
    return last;
  } catch (error) {
    if (error instanceof RangeError) return null; // expected: not a data block
    throw error;
  }
}

/**
 * Returns whether the keys of a block are in order, above `after`, at most its last key in the index, and
 * consistent with the restarts.
 */
function isSound(file: Buffer, { handle, last }: IndexEntry, after: Buffer | null): boolean {
  if (handle.offset + handle.bytes + TRAILER_BYTES > file.length) return false;
  try {
    const block = contentOf(blockBytes(file, handle));
    const restarts = new Set<number>();
    for (let at = restartsAt(block); at < block.length - 4; at += 4) restarts.add(block.readUInt32LE(at));
    let before = after;
    for (const { at, isRestart, key } of readEntries(block)) {
      if (key.at(-KEY_TAG_BYTES)! > PUT || (before !== null && compareTagged(key, before) <= 0)) return false;
      if (restarts.delete(at) && !isRestart) return false;
      before = key;
    }
    return restarts.size === 0 && before !== null && compareTagged(before, last) <= 0;
  } catch (error) {
    if (error instanceof RangeError) return false; // expected: damaged
    throw error;
  }
}

/**
 * Returns a new index block. Each key omits the prefix that it shares with the previous key, so the block is not longer
 * than an uncompressed index of LevelDB.
 */
function indexBlock(entries: readonly IndexEntry[]): Buffer {
  const parts: Buffer[] = [];
  let before: Buffer = Buffer.alloc(0);
  for (const { last, handle } of entries) {
    let shared = 0;
    while (shared < Math.min(before.length, last.length) && before[shared] === last[shared]) shared++;
    const value = varints(handle.offset, handle.bytes);
    parts.push(varints(shared, last.length - shared, value.length), last.subarray(shared), value);
    before = last;
  }
  return Buffer.concat([...parts, EMPTY_BLOCK]);
}

function putBlock(table: Buffer, offset: number, block: Buffer): BlockHandle {
  block.copy(table, offset);
  const crcAt = offset + block.length + 1;
  table.writeUInt32LE(maskedCrc(table, offset, crcAt), crcAt);
  return { offset, bytes: block.length };
}

function putFooter(table: Buffer, metaIndex: BlockHandle, index: BlockHandle): void {
  const at = table.length - FOOTER_BYTES;
  varints(metaIndex.offset, metaIndex.bytes, index.offset, index.bytes).copy(table, at);
  MAGIC.copy(table, at + HANDLES_BYTES);
}
