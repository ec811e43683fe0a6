/**
 * Reads a file in LevelDB's log format (write-ahead log, MANIFEST) more strictly than LevelDB. LevelDB skips
 * the rest of a 32 KiB block after a wrong checksum, and treats a record that extends beyond the end of the file as an
 * incomplete write. This scan also finds every later intact fragment. So it can distinguish damage in the middle of a
 * file from an incomplete end.
 *
 *   block      fragment fragment ... (less than 7 bytes: filled with zeros)
 *   fragment   [masked crc u32][length u16][type u8][bytes]     types: full 1, first 2, middle 3, last 4
 *
 * Source: LevelDB doc/log_format.md, db/log_reader.cc.
 */
import type { FileHandle } from 'node:fs/promises';
import { isMaskedCrc, maskedCrc, StretchChecksums } from './crc32c.ts';

const BLOCK_BYTES = 32 * 1024;
const PIECE_BYTES = 32 * BLOCK_BYTES;
const HEADER_BYTES = 7;
const FULL = 1;
const FIRST = 2;
const MIDDLE = 3;
const LAST = 4;

export interface LogRecord {
  /** The record, or only its beginning with `headBytesMax`. */
  readonly bytes: Buffer;
  /** False if the end of the record is missing or damaged. */
  readonly isWhole: boolean;
  /** Offset in the file at which its last fragment begins. */
  readonly at: number;
  /** Offset at which its last fragment ends, or at which an incomplete record was abandoned. */
  readonly end: number;
}

/** A damaged part of the file: from its first byte to the next intact fragment, or to the end of the file. */
export interface BadSpan {
  readonly start: number;
  readonly end: number;
}

export interface LogScan {
  readonly records: readonly LogRecord[];
  readonly bad: readonly BadSpan[];
}

/**
 * Returns the records and the damaged parts of a log file.
 * @param headBytesMax number of bytes of each record that are kept
 */
export function scanLog(file: Buffer, headBytesMax: number): LogScan {
  const records: LogRecord[] = [];
  const scan = new Scan(headBytesMax, (record) => records.push(record));
  scan.add(file);
  return { records, bad: scan.end() };
}

/** Like `scanLog`, for a file of any size. Returns the damaged parts. `onRecord` must copy the bytes that it keeps. */
export async function scanLogFile(
  file: FileHandle,
  onRecord: (record: LogRecord) => void,
): Promise<readonly BadSpan[]> {
  const scan = new Scan(Infinity, onRecord);
  const { size } = await file.stat();
  for (let at = 0; at < size; at += PIECE_BYTES) {
    const piece = Buffer.alloc(Math.min(PIECE_BYTES, size - at));
    await file.read(piece, 0, piece.length, at);
    scan.add(piece);
  }
  return scan.end();
}

/** Returns a log file with one record. */
export function logOf(record: Buffer): Buffer {
  const fragments: Buffer[] = [];
  for (let at = 0; at < record.length; at += BLOCK_BYTES - HEADER_BYTES) {
    const bytes = record.subarray(at, at + BLOCK_BYTES - HEADER_BYTES);
    const isLast = at + bytes.length === record.length;
    const fragment = Buffer.concat([Buffer.alloc(HEADER_BYTES), bytes]);
    fragment.writeUInt16LE(bytes.length, 4);
    fragment[6] = at === 0 ? (isLast ? FULL : FIRST) : isLast ? LAST : MIDDLE;
    fragment.writeUInt32LE(maskedCrc(fragment, 6, fragment.length));
    fragments.push(fragment);
  }
  return Buffer.concat(fragments);
}

/** Returns whether only the end is damaged, with nothing intact after it. */
export function isTornAtEnd(bad: readonly BadSpan[], fileBytes: number): boolean {
  let tail = fileBytes;
  for (const { start, end } of bad.toReversed()) {
    if (end !== tail) return false;
    tail = start;
  }
  return true;
}

class Scan {
  private readonly bad: BadSpan[] = [];
  private readonly onRecord: (record: LogRecord) => void;
  /** The current piece of the file, and its offset. */
  private file: Buffer = Buffer.alloc(0);
  private base = 0;
  private readonly headBytesMax: number;
  private parts: Buffer[] = [];
  private partBytes = 0;
  private isInside = false;

  constructor(headBytesMax: number, onRecord: (record: LogRecord) => void) {
    this.headBytesMax = headBytesMax;
    this.onRecord = onRecord;
  }

  /** @param piece whole blocks, unless it is the last one */
  add(piece: Buffer): void {
    this.base += this.file.length;
    this.file = piece;
    for (let start = 0; start < piece.length; start += BLOCK_BYTES) {
      this.block(start, Math.min(start + BLOCK_BYTES, piece.length));
    }
  }

  private block(start: number, end: number): void {
    let at = start;
    while (at + HEADER_BYTES <= end) {
      if (this.isFragment(at, end)) at = this.fragment(at);
      else {
        const next = this.nextFragment(at + 1, end);
        if (this.isZero(at, next)) return; // padding at the end of a block
        this.abandon(at, next);
        at = next;
      }
    }
    if (at < end && !this.isZero(at, end)) this.abandon(at, end);
  }

  private isFragment(at: number, end: number): boolean {
    const stop = this.fragmentEnd(at, end);
    return stop > 0 && isMaskedCrc(this.file.readUInt32LE(at), this.file, at + 6, stop);
  }

  /** Returns the end of the fragment at `at`, or 0 if its length or type is invalid. */
  private fragmentEnd(at: number, end: number): number {
    const type = this.file[at + 6]!;
    if (type < FULL || type > LAST) return 0;
    const stop = at + HEADER_BYTES + this.file.readUInt16LE(at + 4);
    return stop > end ? 0 : stop;
  }

  private nextFragment(from: number, end: number): number {
    if (from + HEADER_BYTES > end) return end;
    const checksums = new StretchChecksums(this.file, from, end);
    for (let at = from; at + HEADER_BYTES <= end; at++) {
      const stop = this.fragmentEnd(at, end);
      if (stop > 0 && checksums.isMasked(this.file.readUInt32LE(at), at + 6, stop)) return at;
    }
    return end;
  }

  /** Returns whether this is the padding of a complete block: less than a header, filled with zeros. */
  private isZero(start: number, end: number): boolean {
    if (end % BLOCK_BYTES !== 0 || end - start >= HEADER_BYTES) return false;
    for (let i = start; i < end; i++) if (this.file[i] !== 0) return false;
    return true;
  }

  private fragment(at: number): number {
    const length = this.file.readUInt16LE(at + 4);
    const type = this.file[at + 6]!;
    const start = at + HEADER_BYTES;
    const bytes = this.file.subarray(start, start + length);
    if (type === FULL || type === FIRST) {
      if (this.isInside) this.finish(false, at, at);
      this.isInside = true;
    }
    if (this.isInside) this.keep(bytes);
    if (this.isInside && (type === FULL || type === LAST)) this.finish(true, at, start + length);
    return start + length;
  }

  private keep(bytes: Buffer): void {
    if (this.partBytes >= this.headBytesMax) return;
    this.parts.push(bytes);
    this.partBytes += bytes.length;
  }

  private finish(isWhole: boolean, at: number, end: number): void {
    const bytes = this.parts.length === 1 ? this.parts[0]! : Buffer.concat(this.parts);
    this.onRecord({ bytes, isWhole, at: this.base + at, end: this.base + end });
    this.parts = [];
    this.partBytes = 0;
    this.isInside = false;
  }

  /** Notes a damaged part, which ends the current record. */
  private abandon(start: number, end: number): void {
    if (this.isInside) this.finish(false, this.file.length, this.file.length);
    this.bad.push({ start: this.base + start, end: this.base + end });
  }

  /** Handles a record whose end is missing, and returns the damaged parts. */
  end(): readonly BadSpan[] {
    if (this.isInside) this.abandon(this.file.length, this.file.length);
    return this.bad;
  }
}
