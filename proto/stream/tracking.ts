/**
 * The stored offsets of a stream and the highest ids of its named publishers. Both follow from the entries of its log,
 * beginning with the latest snapshot or checkpoint. Their payloads have all rows, and those of other entries the changes.
 *
 *   row          [type u8][nameBytes u8] name [value u64]       type 1: offset, 2: deleted offset, 3: publisher, 4: BEFORE_FIRST
 *   checkpoint   [segmentAt u48][segmentBytes u48][lastChunkId + 1 u48][timestampMs u48] rows
 *
 * A checkpoint is a snapshot that does not begin a segment.
 */
import { ByteReader } from '../base/bytes/byte-reader.ts';
import { ByteWriter } from '../base/bytes/byte-writer.ts';
import { lastIdOf, writerOf } from './batch.ts';
import { EntryKind } from './entry.ts';

/** Maximum number of names in each table. A further name replaces the one that has been unchanged longest. */
export const TRACKED_NAMES_MAX = 10_000;

/** The stored offset of a consumer that begins at offset 0, and has settled nothing. */
export const BEFORE_FIRST = -1n;

const Row = { offset: 1, deleted: 2, writer: 3, beforeFirst: 4 } as const;

/** What a checkpoint says besides its rows. */
export interface Checkpoint {
  /** The position of the snapshot that began the segment, and the size of the entries since. */
  readonly segmentAt: number;
  readonly segmentBytes: number;
  /** The first offset and the timestamp of the last chunk. */
  readonly lastChunkId: number;
  readonly timestampMs: number;
}

const CHECKPOINT_HEAD_BYTES = 24;

export function readCheckpoint(payload: Buffer): Checkpoint {
  const field = (index: number): number => payload.readUIntBE(6 * index, 6);
  return { segmentAt: field(0), segmentBytes: field(1), lastChunkId: field(2) - 1, timestampMs: field(3) };
}

export class Tracking {
  readonly offsets = new Map<string, bigint>();
  readonly writers = new Map<string, bigint>();

  apply(kind: EntryKind, payload: Buffer): void {
    if (kind === EntryKind.chunk) {
      if (payload[0] !== 0) put(this.writers, writerOf(payload), lastIdOf(payload));
      return;
    }
    readRows(payload.subarray(kind === EntryKind.checkpoint ? CHECKPOINT_HEAD_BYTES : 0), (type, name, value) => {
      if (type === Row.deleted) this.offsets.delete(name);
      else put(type === Row.writer ? this.writers : this.offsets, name, value);
    });
  }

  /** Returns a batch of offsets without the changes that would lower the offset of a name for which `isKept` is true. */
  forward(batch: Buffer, isKept: (name: string) => boolean): Buffer {
    const changes = new Map<string, bigint | null>();
    const writers = new Map<string, bigint>();
    readRows(batch.subarray(1), (type, name, value) => {
      if (type === Row.deleted) changes.set(name, null);
      else if (type === Row.writer) writers.set(name, value);
      else if (value >= (this.offsets.get(name) ?? BEFORE_FIRST) || !isKept(name)) changes.set(name, value);
    });
    return offsetsBatch(changes, writers);
  }

  checkpoint({ segmentAt, segmentBytes, lastChunkId, timestampMs }: Checkpoint): Buffer {
    const head = Buffer.allocUnsafe(CHECKPOINT_HEAD_BYTES);
    for (const [i, value] of [segmentAt, segmentBytes, lastChunkId + 1, timestampMs].entries())
      head.writeUIntBE(value, 6 * i, 6);
    return Buffer.concat([head, this.snapshot()]);
  }

  snapshot(): Buffer {
    const writer = new ByteWriter();
    for (const [name, offset] of this.offsets) writeRow(writer, Row.offset, name, offset);
    for (const [name, id] of this.writers) writeRow(writer, Row.writer, name, id);
    return writer.finish();
  }
}

/** Returns a batch for the leader: the kind, and the payload. @param changes null deletes an offset */
export function offsetsBatch(
  changes: ReadonlyMap<string, bigint | null>,
  writers: Iterable<[string, bigint]> = [],
): Buffer {
  const writer = new ByteWriter();
  writer.u8(EntryKind.offsets);
  for (const [name, offset] of changes)
    writeRow(writer, offset === null ? Row.deleted : Row.offset, name, offset ?? 0n);
  for (const [name, id] of writers) writeRow(writer, Row.writer, name, id);
  return writer.finish();
}

/** A kind of batch that is stored as `EntryKind.offsets`. It lets the next message of a copy get at least an offset. */
export const SKIP = 0x80 | EntryKind.offsets;

/** @param name the publisher of the copy. As with its messages, its id is the last offset that is passed */
export function skipBatch(name: string, offset: number): Buffer {
  return offsetsBatch(new Map(), [[name, BigInt(offset - 1)]]).fill(SKIP, 0, 1);
}

/** Returns the offset of a `skipBatch`. */
export function skipOffsetOf(batch: Buffer): number {
  return Number(batch.readBigUInt64BE(batch.length - 8)) + 1;
}

function readRows(payload: Buffer, onRow: (type: number, name: string, value: bigint) => void): void {
  const reader = new ByteReader(payload, 0, payload.length);
  while (reader.remaining > 0) {
    const type = reader.u8();
    const name = reader.text(reader.u8());
    const value = payload.readBigUInt64BE(reader.take(8));
    onRow(type, name, type === Row.beforeFirst ? BEFORE_FIRST : value);
  }
}

function writeRow(writer: ByteWriter, type: number, name: string, value: bigint): void {
  writer.u8(type === Row.offset && value === BEFORE_FIRST ? Row.beforeFirst : type);
  writer.shortString(name);
  const at = writer.reserve(8);
  writer.bytes.writeBigUInt64BE(BigInt.asUintN(64, value), at);
}

function put(table: Map<string, bigint>, name: string, value: bigint): void {
  if (!table.delete(name) && table.size >= TRACKED_NAMES_MAX) table.delete(table.keys().next().value!);
  table.set(name, value);
}
