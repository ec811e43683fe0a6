/**
 * A reference stands in place of a record or body part whose value is in a body file.
 *
 *   key of a record or part   [file u48][offset u32][stored bytes u32][original bytes u32][crc32 u32]
 *   y | that key              a copy of the reference. A deletion looks here, because the key itself may have a large value
 */
import { isSealed } from '../database/checksum.ts';
import type { WriteBatch } from '../database/key-value.ts';
import { Prefix, QUEUE_KEY_BYTES, queueIdOf } from '../database/message-keys.ts';
import { decodeNumbers, encodeNumbers } from './number-rows.ts';

/** Stands in place of the version of a record. */
const TO_FILE = 0xc8;
const TO_FILE_WIDTHS = [6, 4, 4, 4, 4];
/** Offset of the position in the key of a record or part. */
const POSITION_AT = 8;

/** Smaller values stay under their own keys, because a reference costs another row and a second read. */
export const VALUE_BYTES_MIN = 8 * 1024;
/** The copies of one lane have these first bytes in common. */
export const COPY_HEAD_BYTES = 1 + POSITION_AT;

export interface FileReference {
  readonly file: number;
  readonly offset: number;
  readonly storedBytes: number;
  /** The size before compression. */
  readonly originalBytes: number;
  /** That of the value. It lets a repair recognise the value in another file. */
  readonly checksum: number;
}

/** Returns whether the key is that of a persistent record, part or piece. */
export function canHaveReference(key: Buffer): boolean {
  const isMessage = key[0] === Prefix.records || key[0] === Prefix.parts || key[0] === Prefix.pieces;
  return isMessage && key.length >= POSITION_AT + 6;
}

export function copyKey(key: Buffer, prefix: Prefix = Prefix.referenceCopies): Buffer {
  const copy = Buffer.allocUnsafe(1 + key.length);
  copy[0] = prefix;
  copy.set(key, 1);
  return copy;
}

export function referenceValue({ file, offset, storedBytes, originalBytes, checksum }: FileReference): Buffer {
  return encodeNumbers(TO_FILE, TO_FILE_WIDTHS, [file, offset, storedBytes, originalBytes, checksum]);
}

/** Returns null for any other value, and for a damaged reference. */
export function readReference(key: Buffer, value: Buffer | null): FileReference | null {
  if (value?.[0] !== TO_FILE || !isSealed(key, value)) return null;
  const [file, offset, storedBytes, originalBytes, checksum] = decodeNumbers(TO_FILE_WIDTHS, value);
  return {
    file: file!,
    offset: offset!,
    storedBytes: storedBytes!,
    originalBytes: originalBytes!,
    checksum: checksum!,
  };
}

/** Knows which keys cannot have a reference, so that the commits of other queues need no lookup. */
export class ReferenceBounds {
  /** By queue id: the highest position that may have a reference. */
  private readonly lastPositions = new Map<number, number>();

  includes(key: Buffer): boolean {
    return canHaveReference(key) && positionOf(key) <= (this.lastPositions.get(queueIdOf(key)) ?? -1);
  }

  add(key: Buffer): void {
    if (canHaveReference(key) && !this.includes(key)) this.lastPositions.set(queueIdOf(key), positionOf(key));
  }

  isAffectedBy({ keys, values }: WriteBatch): boolean {
    return this.lastPositions.size > 0 && keys.some((key, i) => this.includes(key) || this.isRemoval(key, values[i]!));
  }

  noteRemoval(key: Buffer, value: Buffer | null): void {
    if (this.isRemoval(key, value)) this.lastPositions.delete(queueIdOf(key));
  }

  /** The record of a queue is deleted after its messages. */
  private isRemoval(key: Buffer, value: Buffer | null): boolean {
    return value === null && key[0] === Prefix.queue && key.length === QUEUE_KEY_BYTES;
  }
}

function positionOf(key: Buffer): number {
  return key.readUIntBE(POSITION_AT, 6);
}
