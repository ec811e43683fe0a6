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
import { isMaskedCrc, StretchChecksums } from './crc32c.ts';

const BLOCK_BYTES = 32 * 1024;
const HEADER_BYTES = 7;
const FULL = 1;
const FIRST = 2;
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
  const scan = new Scan(file, headBytesMax);
  for (let start = 0; start < file.length; start += BLOCK_BYTES) {
    scan.block(start, Math.min(start + BLOCK_BYTES, file.length));
  }
  scan.end();
  return scan;
}

class Scan implements LogScan {
  readonly records: LogRecord[] = [];
  readonly bad: BadSpan[] = [];
  private readonly file: Buffer;
  private readonly headBytesMax: number;
  private parts: Buffer[] = [];
  private partBytes = 0;
  private isInside = false;

  constructor(file: Buffer, headBytesMax: number) {
    this.file = file;
    this.headBytesMax = headBytesMax;
  }

  block(start: number, end: number): void {
    let at = start;
    while (at + HEADER_BYTES <= end) {
      if (this.isFragment(at, end)) at = this.fragment(at);
      else {
        const next = this.nextFragment(at + 1, end);
        if (this.isZero(at, next)) return; // padding at the end of a block
        this.abandon();
        this.bad.push({ start: at, end: next });
        at = next;
      }
    }
    if (at < end && !this.isZero(at, end)) {
      this.abandon();
      this.bad.push({ start: at, end });
    }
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
    this.records.push({ bytes, isWhole, at, end });
    this.parts = [];
    this.partBytes = 0;
    this.isInside = false;
  }

  private abandon(): void {
    if (this.isInside) this.finish(false, this.file.length, this.file.length);
  }

  /** Handles a record whose end is missing. */
  end(): void {
    if (!this.isInside) return;
    this.finish(false, this.file.length, this.file.length);
    this.bad.push({ start: this.file.length, end: this.file.length });
  }
}
