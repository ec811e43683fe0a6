/**
 * The rows of a piece: the bytes of a body in one part, stored once for all queues that hold it.
 *
 *   key of a record or part   a share: [id 16 bytes][bytes of the piece u32], and the original value up to the piece
 *   h | that key              a copy of the share. A deletion looks here
 *   l | ff * 7 | id           [version u8][crc32 u32] piece. To the body files, this is a part of one more queue
 *   g | id                    [number of shares u48]
 *
 * A share keeps the checksum of the original value, so its reader notices a wrong or missing piece.
 */
import { hash } from 'node:crypto';
import { RECORD_HEADER_BYTES } from '../../proto/entry/entry-codec.ts';
import { HEAD_BYTES as PART_HEAD_BYTES, PART_LANE } from '../../proto/entry/part-entry.ts';
import { isSealed, VALUE_HEADER_BYTES, VALUE_VERSION } from '../database/checksum.ts';
import type { KeyValue, WriteBatch } from '../database/key-value.ts';
import { Prefix, QUEUE_KEY_BYTES } from '../database/message-keys.ts';
import { unpackValue } from '../database/packed-values.ts';
import { encodeNumbers } from './number-rows.ts';
import { canHaveReference, copyKey, VALUE_BYTES_MIN } from './references.ts';

/** Stands in place of the version of a record. */
const TO_PIECE = 0xc9;
const BYTES_AT = VALUE_HEADER_BYTES + 16;
const HEAD_AT = BYTES_AT + 4;
const HASHED_BYTES = 4096;

export interface Share {
  /** In hexadecimal. */
  readonly id: string;
  readonly pieceBytes: number;
  readonly head: Buffer;
}

export const pieceKey = (id: string): Buffer => Buffer.from(`${Prefix.pieces.toString(16)}ffffffffffffff${id}`, 'hex');
export const countKey = (id: string): Buffer => Buffer.from(`${Prefix.pieceCounts.toString(16)}${id}`, 'hex');
export const shareCopyKey = (key: Buffer): Buffer => copyKey(key, Prefix.shareCopies);

/** Returns the offset of the piece in a value, or 0 if it has none that is worth sharing. */
export function pieceStart(key: Buffer, value: Buffer | null): number {
  if (value === null || value.length < VALUE_BYTES_MIN || !canHaveReference(key)) return 0;
  if (key[0] === Prefix.parts) return VALUE_HEADER_BYTES;
  return key[0] === Prefix.records && key[QUEUE_KEY_BYTES] === PART_LANE ? RECORD_HEADER_BYTES + PART_HEAD_BYTES : 0;
}

/** Different pieces can have the same id, so a share needs a comparison. A hash of all bytes would cost seven checksums. */
export function idOf(piece: Buffer, checksum: number): string {
  return checksum.toString(16).padStart(8, '0') + hash('sha256', piece.subarray(0, HASHED_BYTES)).slice(0, 24);
}

export function shareValue({ id, pieceBytes, head }: Share): Buffer {
  const value = Buffer.concat([Buffer.alloc(HEAD_AT, TO_PIECE), head]);
  value.write(id, VALUE_HEADER_BYTES, 'hex');
  value.writeUInt32BE(pieceBytes, BYTES_AT);
  return value;
}

/** Returns null for any other value, and for a damaged share. */
export function readShare(key: Buffer, value: Buffer | null): Share | null {
  if (value?.[0] !== TO_PIECE || !isSealed(key, value)) return null;
  const id = value.toString('hex', VALUE_HEADER_BYTES, BYTES_AT);
  return { id, pieceBytes: value.readUInt32BE(BYTES_AT), head: value.subarray(HEAD_AT) };
}

/** Returns the original pair, given one with the stored value of the piece. */
export function joinShare({ head }: Share, { key, value }: KeyValue): KeyValue {
  return { key, value: Buffer.concat([head, unpackValue(key, value).subarray(VALUE_HEADER_BYTES)]) };
}

export function putCount(batch: WriteBatch, id: string, count: number): void {
  batch.put(countKey(id), encodeNumbers(VALUE_VERSION, [6], [count]));
}
