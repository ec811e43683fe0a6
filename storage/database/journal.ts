/**
 * The file `journal` of a database: the latest commits, which LevelDB does not have yet. A copy of it is in memory.
 *
 *   file    frame frame ... and the remains of earlier generations
 *   frame   [stamp 12 bytes][bytes of changes u32][crc32 of stamp and changes u32] change change ...
 *   change  [key bytes u16][value bytes u32, 0 for a deletion] key value
 *   stamp   [generation u48][6 random bytes], so that no message body can look like a frame
 *
 * Each generation overwrites the file from its beginning. A sync then changes no metadata of the file system.
 */
import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { type FileHandle, open, truncate } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { ByteWriter } from '../../proto/base/byte-writer.ts';
import type { WriteBatch } from './key-value.ts';

export const STAMP_BYTES = 12;
const FRAME_HEAD_BYTES = STAMP_BYTES + 8;
const CHANGE_HEAD_BYTES = 6;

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
  private syncedBytes = 0;
  private lastFrameAt = 0;
  /** The offset of the latest change of each key. The text of a key has one character per byte. */
  private readonly offsets = new Map<string, number>();

  constructor(path: string) {
    this.path = path;
  }

  get bytes(): number {
    return this.frames.at;
  }

  get keyCount(): number {
    return this.offsets.size;
  }

  /** The first change of the last frame. The journal must not be empty. */
  get lastTrace(): Change {
    return this.changeAt(this.lastFrameAt + FRAME_HEAD_BYTES);
  }

  /** Takes over the intact frames with this stamp. The traces of the commits reveal a missing one (commit-record.ts). */
  recover(file: Buffer, stamp: Buffer): void {
    for (let at = file.indexOf(stamp); at >= 0; ) {
      const end = frameEnd(file, at);
      if (end >= 0) {
        const start = this.frames.at;
        this.frames.raw(file, at, end);
        this.index(start);
      }
      at = file.indexOf(stamp, end < 0 ? at + 1 : end);
    }
  }

  /** Writes a frame. A sync includes all earlier frames. @throws the error of the system; do not append after it */
  async append(stamp: Buffer, batch: WriteBatch, isSync: boolean): Promise<void> {
    this.files ??= {
      plain: await open(this.path, constants.O_WRONLY),
      synced: await open(this.path, constants.O_WRONLY | constants.O_DSYNC),
    };
    const start = this.frames.at;
    writeFrame(this.frames, stamp, batch);
    const { bytes, at: end } = this.frames;
    const file = isSync ? this.files.synced : this.files.plain;
    for (let at = isSync ? this.syncedBytes : start; at < end; ) {
      at += (await file.write(bytes, at, end - at, at)).bytesWritten;
    }
    if (isSync) this.syncedBytes = end;
    this.index(start);
  }

  /**
   * Returns the latest change of each key, as views that are valid until `clear`.
   * @param range if given, only these keys are returned, in ascending order
   */
  changes(range?: { readonly from: Buffer; readonly until: Buffer }): Change[] {
    if (range === undefined) return Array.from(this.offsets.values(), (at) => this.changeAt(at));
    const [from, until] = [range.from.toString('latin1'), range.until.toString('latin1')];
    const keys: string[] = [];
    for (const key of this.offsets.keys()) if (key >= from && key < until) keys.push(key);
    return keys.sort().map((key) => this.changeAt(this.offsets.get(key)!));
  }

  /** Begins the next generation. @param keepsViews uses new memory, so that the results of `changes` stay valid */
  clear(keepsViews: boolean): void {
    if (keepsViews) this.frames = new ByteWriter(0);
    this.frames.at = 0;
    this.syncedBytes = 0;
    this.offsets.clear();
  }

  /** Frees the disk space and the memory of an empty journal. */
  async shrink(): Promise<void> {
    this.clear(true);
    await truncate(this.path);
  }

  async close(): Promise<void> {
    await this.files?.plain.close();
    await this.files?.synced.close();
    this.files = null;
  }

  /** Notes the changes of the last frame, which begins at `start`. */
  private index(start: number): void {
    const { bytes, at: end } = this.frames;
    this.lastFrameAt = start;
    for (let at = start + FRAME_HEAD_BYTES; at < end; ) {
      const keyEnd = at + CHANGE_HEAD_BYTES + bytes.readUInt16BE(at);
      this.offsets.set(bytes.toString('latin1', at + CHANGE_HEAD_BYTES, keyEnd), at);
      at = keyEnd + bytes.readUInt32BE(at + 2);
    }
  }

  private changeAt(at: number): Change {
    const { bytes } = this.frames;
    const keyEnd = at + CHANGE_HEAD_BYTES + bytes.readUInt16BE(at);
    const end = keyEnd + bytes.readUInt32BE(at + 2);
    const key = bytes.subarray(at + CHANGE_HEAD_BYTES, keyEnd);
    return { key, value: end === keyEnd ? null : bytes.subarray(keyEnd, end) };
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
  for (let i = 0; i < batch.length; i++) {
    const [key, value] = [batch.keys[i]!, batch.values[i]!];
    at = bytes.writeUInt16BE(key.length, at);
    at = bytes.writeUInt32BE(value?.length ?? 0, at);
    bytes.set(key, at);
    if (value !== null) bytes.set(value, at + key.length);
    at += key.length + (value?.length ?? 0);
  }
  const changes = bytes.subarray(start + FRAME_HEAD_BYTES, at);
  bytes.set(stamp, start);
  bytes.writeUInt32BE(changes.length, start + STAMP_BYTES);
  bytes.writeUInt32BE(crc32(changes, crc32(stamp)), start + STAMP_BYTES + 4);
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
