/**
 * The file `journal` of a database: the latest commits, which LevelDB does not have yet. A copy of it is in memory.
 *
 *   file    frame frame ... and the remains of earlier generations
 *   frame   [stamp 12 bytes][bytes of changes u32][crc32 of stamp and changes u32] change change ...
 *   change  see journal-index.ts
 *   stamp   [generation u48][6 random bytes], so that no message body can look like a frame
 *
 * Each generation overwrites the file from its beginning, and the file grows in steps of zeros. So most syncs change no
 * metadata of the file system, which would double their time.
 */

import { randomBytes } from 'node:crypto';
import { constants, write } from 'node:fs';
import { type FileHandle, open, truncate } from 'node:fs/promises';
import { ByteWriter } from '../../proto/base/bytes/byte-writer.ts';
import { copyBytes } from '../../proto/base/bytes/copy-bytes.ts';
import { crc32 } from '../../proto/base/bytes/crc32.ts';
import { writeU32BE } from '../../proto/base/bytes/integers.ts';
import { poison } from '../../proto/base/bytes/poison.ts';
import { crc32OfSealed, shortCrc32, VALUE_HEADER_BYTES } from './checksum.ts';
import { CHANGE_HEAD_BYTES, changeEnd, compareKey, JournalIndex, keyEnd } from './journal-index.ts';
import type { WriteBatch, WriteDone } from './key-value.ts';

export const STAMP_BYTES = 12;
const FRAME_HEAD_BYTES = STAMP_BYTES + 8;
/** From this size on, the checksum of a value is reused for that of its frame. */
const REUSED_BYTES_MIN = 8 * 1024;
/** A file of at least this size grows to a multiple of it. */
const GROWTH_BYTES = 64 * 1024;

export interface Change {
  readonly key: Buffer;
  /** Null for a deletion. */
  readonly value: Buffer | null;
}

export function generationOf(stamp: Buffer | null): number {
  return stamp === null ? 0 : stamp.readUIntBE(0, 6);
}

export function stampAfter(stamp: Buffer | null): Buffer {
  const next = randomBytes(STAMP_BYTES);
  next.writeUIntBE(generationOf(stamp) + 1, 0, 6);
  return next;
}

/** Returns the stamp of the first frame, which is the newest generation of the file. Null if that frame is invalid. */
export function firstStamp(file: Buffer): Buffer | null {
  return frameEnd(file, 0) < 0 ? null : Buffer.from(file.subarray(0, STAMP_BYTES));
}

export class Journal {
  private readonly path: string;
  /** The file is opened twice. A write to `synced` returns when its bytes are on disk. */
  private files: { readonly plain: FileHandle; readonly synced: FileHandle } | null = null;
  private frames = new ByteWriter(0);
  private fileBytes = 0;
  private syncedBytes = 0;
  private lastFrameAt = 0;
  private readonly index = new JournalIndex();
  /** The running `append`: where its frame begins, and the offset up to which the file is written. */
  private appendedAt = 0;
  private writtenTo = 0;
  private isSync = false;
  private onAppended: WriteDone = () => {};

  constructor(path: string) {
    this.path = path;
  }

  get bytes(): number {
    return this.frames.at;
  }

  /** The size of the changes that a checkpoint would write. */
  get liveBytes(): number {
    return this.index.liveBytes;
  }

  get keyCount(): number {
    return this.index.offsets.length;
  }

  /** The first change of the last frame. The journal must not be empty. */
  get lastTrace(): Change {
    return this.changeAt(this.lastFrameAt + FRAME_HEAD_BYTES);
  }

  /** Takes over the intact frames with this stamp. The traces of the commits reveal a missing one (commit-record.ts). */
  recover(file: Buffer, stamp: Buffer): void {
    for (let at = file.indexOf(stamp); at >= 0;) {
      const end = frameEnd(file, at);
      if (end >= 0) {
        const start = this.frames.at;
        this.frames.raw(file, at, end);
        this.indexFrame(start);
      }
      at = file.indexOf(stamp, end < 0 ? at + 1 : end);
    }
  }

  /** Forgets the last recovered frame. */
  dropLast(stamp: Buffer): void {
    const earlier = this.frames.bytes.subarray(0, this.lastFrameAt);
    this.clear(true);
    this.recover(earlier, stamp);
  }

  /** Returns the latest change of a key, as views that are valid until `clear`. */
  find(key: Buffer, where: 'anywhere' | 'last-frame' = 'anywhere'): Change | null {
    const at = this.index.find(this.frames.bytes, key);
    return at < (where === 'anywhere' ? 0 : this.lastFrameAt) ? null : this.changeAt(at);
  }

  /** Opens the file for `append`. @throws the error of the system */
  async open(): Promise<void> {
    if (this.files !== null) return;
    const plain = await open(this.path, constants.O_WRONLY);
    try {
      this.fileBytes = (await plain.stat()).size;
      this.files = { plain, synced: await open(this.path, constants.O_WRONLY | constants.O_DSYNC) };
    } finally {
      if (this.files === null) await plain.close();
    }
  }

  /** Writes a frame. A sync includes all earlier frames. Do not append again before `accept`. */
  append(stamp: Buffer, batch: WriteBatch, isSync: boolean, done: WriteDone): void {
    this.appendedAt = this.frames.at;
    this.writtenTo = isSync ? this.syncedBytes : this.appendedAt;
    this.isSync = isSync;
    this.onAppended = done;
    writeFrame(this.frames, stamp, batch);
    this.writeRest();
  }

  private writeRest(): void {
    const { frames, writtenTo } = this;
    const { at } = frames;
    const zeros = at > Math.max(this.fileBytes, GROWTH_BYTES) ? GROWTH_BYTES - (at % GROWTH_BYTES) : 0;
    if (zeros > 0) {
      frames.reserve(zeros);
      frames.bytes.fill(0, at, at + zeros);
      frames.at = at;
    }
    const { fd } = this.isSync ? this.files!.synced : this.files!.plain;
    write(fd, frames.bytes, writtenTo, at + zeros - writtenTo, writtenTo, this.onWritten);
  }

  private readonly onWritten = (error: Error | null, bytes: number): void => {
    if (error !== null) {
      this.onAppended(error);
      return;
    }
    this.writtenTo += bytes;
    this.fileBytes = Math.max(this.fileBytes, this.writtenTo);
    if (this.writtenTo < this.frames.at) {
      this.writeRest();
      return;
    }
    if (this.isSync) this.syncedBytes = this.frames.at;
    this.onAppended(null);
  };

  /** Makes the appended frame visible to reads and to the checkpoint. */
  accept(): void {
    this.indexFrame(this.appendedAt);
  }

  /** Returns the latest change of each key in a range, in ascending order, as views that are valid until `clear`. */
  changesIn({ from, until }: { readonly from: Buffer; readonly until: Buffer }): Change[] {
    const { bytes } = this.frames;
    // All keys of the range share the beginning of its bounds. The last byte of that part rules out most other keys.
    let shared = 0;
    while (shared < from.length && from[shared] === until[shared]) shared++;
    const found = this.index.offsets.filter(
      (at) =>
        (shared === 0 || bytes[at + CHANGE_HEAD_BYTES + shared - 1] === from[shared - 1]) &&
        compareKey(bytes, at, from, 0, from.length) >= 0 &&
        compareKey(bytes, at, until, 0, until.length) < 0,
    );
    found.sort((a, b) => compareKey(bytes, a, bytes, b + CHANGE_HEAD_BYTES, keyEnd(bytes, b)));
    return found.map((at) => this.changeAt(at));
  }

  /** Adds the latest change of each key to `batch`, except for the `replaced` keys. They are valid until `clear`. */
  addChanges(batch: WriteBatch, replaced: readonly Buffer[]): void {
    const skipped = new Set(replaced.map((key) => this.index.find(this.frames.bytes, key)));
    for (const at of this.index.offsets) {
      if (skipped.has(at)) continue;
      const { key, value } = this.changeAt(at);
      batch.add(key, value);
    }
  }

  /** Begins the next generation. @param keepsViews uses new memory, so that the results of `changesIn` stay valid */
  clear(keepsViews: boolean): void {
    if (keepsViews) this.frames = new ByteWriter(0);
    poison(this.frames.bytes, this.frames.at);
    this.frames.at = 0;
    this.syncedBytes = 0;
    this.index.clear();
  }

  /** Frees the disk space and the memory of an empty journal. */
  async shrink(): Promise<void> {
    this.clear(true);
    await truncate(this.path);
    this.fileBytes = 0;
  }

  async close(): Promise<void> {
    await this.files?.plain.close();
    await this.files?.synced.close();
    this.files = null;
  }

  /** Notes the changes of the last frame, which begins at `start`. */
  private indexFrame(start: number): void {
    const { bytes, at: end } = this.frames;
    this.lastFrameAt = start;
    for (let at = start + FRAME_HEAD_BYTES; at < end; at = changeEnd(bytes, at)) this.index.add(bytes, at);
  }

  private changeAt(at: number): Change {
    const { bytes } = this.frames;
    const valueAt = keyEnd(bytes, at);
    const end = changeEnd(bytes, at);
    const key = bytes.subarray(at + CHANGE_HEAD_BYTES, valueAt);
    return { key, value: end === valueAt ? null : bytes.subarray(valueAt, end) };
  }
}

/** Returns the size of the frame for a batch. */
export function frameBytes(batch: WriteBatch): number {
  return FRAME_HEAD_BYTES + CHANGE_HEAD_BYTES * batch.length + batch.bytes;
}

function writeFrame(out: ByteWriter, stamp: Buffer, batch: WriteBatch): void {
  const start = out.reserve(frameBytes(batch));
  const { bytes } = out;
  let at = start + FRAME_HEAD_BYTES;
  let sum = shortCrc32(stamp, 0, 0);
  let summedTo = at;
  for (let i = 0; i < batch.length; i++) {
    const key = batch.keys[i]!;
    const value = batch.values[i]!;
    bytes[at] = key.length >>> 8;
    bytes[at + 1] = key.length;
    at = copyBytes(bytes, writeU32BE(bytes, at + 2, value?.length ?? 0), key, 0, key.length);
    if (value === null) continue;
    const piece = batch.hollow?.[i];
    if (piece === undefined) bytes.set(value, at);
    else bytes.set(piece, at + value.copy(bytes, at, 0, value.length - piece.length));
    if (value.length >= REUSED_BYTES_MIN) {
      sum = crc32OfSealed(key, value, crc32(bytes.subarray(summedTo, at + VALUE_HEADER_BYTES), sum));
      summedTo = at + value.length;
    }
    at += value.length;
  }
  const sumAt = writeU32BE(bytes, copyBytes(bytes, start, stamp, 0, STAMP_BYTES), at - start - FRAME_HEAD_BYTES);
  writeU32BE(bytes, sumAt, crc32(bytes.subarray(summedTo, at), sum));
}

/** Returns the end of the frame at `at`, or -1 if it is incomplete or damaged. */
function frameEnd(file: Buffer, at: number): number {
  const start = at + FRAME_HEAD_BYTES;
  if (start > file.length) return -1;
  const end = start + file.readUInt32BE(at + STAMP_BYTES);
  if (end > file.length) return -1;
  const sum = crc32(file.subarray(start, end), crc32(file.subarray(at, at + STAMP_BYTES)));
  return sum === file.readUInt32BE(at + STAMP_BYTES + 4) ? end : -1;
}
