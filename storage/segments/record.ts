/**
 * The records in a segment file. Each one is an operation (proto/entry/operation.ts), and their positions rise by one.
 *
 *   [marker u48][crc32 u32][version u8][flags u8][position u48][epoch u48] operation
 *
 *   marker   a random number, the same in the whole file. A reader finds the next record from any byte by it
 *   crc32    of everything after it. It starts from the record's place in the file, so a copy in a message is invalid
 *   flags    1: everything before this record was synced before it was written
 *
 * Big endian. Source: docs/decisions/0047-stream-segments.md.
 */
import { crc32 } from '../../proto/base/bytes/crc32.ts';
import { readU32BE, readU48BE, writeU32BE, writeU48BE } from '../../proto/base/bytes/integers.ts';
import {
  OPERATION_BYTES_MAX,
  type Operation,
  OperationKind,
  operationBytes,
  PUBLISH_HEAD_BYTES,
  readOperations,
} from '../../proto/entry/operation.ts';

const VERSION = 1;
export const MARKER_BYTES = 6;
const Field = { crc: 6, version: 10, flags: 11, position: 12, epoch: 18, operation: 24 } as const;
/** The bytes that a reader needs to know the size of a record. */
const SIZED_BYTES = Field.operation + 4;
const RECORD_BYTES_MAX = Field.operation + PUBLISH_HEAD_BYTES + OPERATION_BYTES_MAX;
/** Size of the reads of a long walk. Their checksums are calculated on the event loop. */
export const WINDOW_BYTES_MAX = 1024 * 1024;
const WINDOW_BYTES_MIN = 4096;

export interface StoredRecord {
  readonly operation: Operation;
  /** Its place in the file. */
  readonly start: number;
  readonly end: number;
  readonly followsSync: boolean;
}

export interface FileRange {
  readonly name: string;
  readonly at: number;
  readonly bytes: number;
}

/** Work that yields the ranges that it needs, and gets their bytes. A failed read gives no bytes. */
export type Reading<Result> = Generator<FileRange, Result, Buffer>;

/** Returns the record without `operation.entry`, which follows it in the file. */
export function recordHead(operation: Operation, marker: number, at: number, followsSync: boolean): Buffer {
  const { kind, entry } = operation;
  const other = kind === OperationKind.publish ? null : operationBytes(operation);
  const head = Buffer.allocUnsafe(Field.operation + (other?.length ?? PUBLISH_HEAD_BYTES));
  writeU48BE(head, 0, marker);
  head[Field.version] = VERSION;
  head[Field.flags] = followsSync ? 1 : 0;
  writeU48BE(head, Field.position, operation.position);
  writeU48BE(head, Field.epoch, operation.epoch);
  if (other === null) {
    // Like `writeOperation`, which would copy the entry.
    writeU32BE(head, Field.operation, PUBLISH_HEAD_BYTES - 4 + entry.length);
    head[SIZED_BYTES] = kind;
    head[SIZED_BYTES + 1] = operation.isPersistent ? 1 : 0;
    writeU48BE(head, SIZED_BYTES + 2, operation.publisherId);
    writeU48BE(head, SIZED_BYTES + 8, operation.sequence);
  } else head.set(other, Field.operation);
  const crc = crc32(head.subarray(Field.version), at);
  writeU32BE(head, Field.crc, entry.length === 0 ? crc : crc32(entry, crc));
  return head;
}

/**
 * Visits the intact records from byte `from` to byte `until`, until `visit` returns false. Damaged bytes are skipped,
 * so the caller must check the positions.
 * @param expectedBytes the size of the first read
 * @param mayRead asked before each read
 */
export function* walk(
  file: { readonly name: string; readonly marker: number },
  from: number,
  until: number,
  expectedBytes: number,
  visit: (record: StoredRecord) => boolean,
  mayRead = (): boolean => true,
): Reading<void> {
  let size = Math.max(WINDOW_BYTES_MIN, Math.ceil(expectedBytes));
  for (let at = from; at + SIZED_BYTES <= until && mayRead();) {
    const wanted = Math.min(size, until - at);
    const bytes = yield { name: file.name, at, bytes: wanted };
    const isLast = bytes.length < wanted || at + wanted === until;
    size = Math.min(2 * size, WINDOW_BYTES_MAX);
    let i = nextMarker(bytes, 0, file.marker);
    while (i + SIZED_BYTES <= bytes.length) {
      const end = i + SIZED_BYTES + readU32BE(bytes, i + Field.operation);
      if (end > bytes.length && end - i <= RECORD_BYTES_MAX && !isLast) {
        size = Math.max(size, end - i);
        break;
      }
      const record = end > bytes.length ? null : readRecord(bytes, i, end, at);
      if (record !== null && !visit(record)) return;
      i = nextMarker(bytes, record === null ? i + 1 : end, file.marker);
    }
    at += isLast ? wanted : i;
  }
}

/** Returns the first place from `from` on where a record may begin. Its marker may continue after these bytes. */
function nextMarker(bytes: Buffer, from: number, marker: number): number {
  if (from + MARKER_BYTES > bytes.length || readU48BE(bytes, from) === marker) return from;
  const pattern = Buffer.allocUnsafe(MARKER_BYTES);
  writeU48BE(pattern, 0, marker);
  const found = bytes.indexOf(pattern, from);
  return found < 0 ? bytes.length - MARKER_BYTES + 1 : found;
}

/** @param base the place of `bytes` in the file */
function readRecord(bytes: Buffer, at: number, end: number, base: number): StoredRecord | null {
  if (readU32BE(bytes, at + Field.crc) !== crc32(bytes.subarray(at + Field.version, end), base + at)) return null;
  if (bytes[at + Field.version] !== VERSION) return null;
  const epoch = readU48BE(bytes, at + Field.epoch);
  const position = readU48BE(bytes, at + Field.position);
  try {
    const operation = readOperations(bytes, at + Field.operation, end, epoch, position, 1)[0]!;
    return { operation, start: base + at, end: base + end, followsSync: bytes[at + Field.flags] === 1 };
  } catch (error) {
    if (error instanceof RangeError) return null; // a fault: damage that has a correct checksum
    throw error;
  }
}
