/**
 * Stores bodies that are too large for a record: in values of at most 256 KiB under their own keys. A very
 * large body is written over several commits. The message exists only once its record exists. The record is written in
 * the same commit as the last part, or later if a transaction has to wait for other bodies.
 *
 *   part         [version u8][crc32 u32][bytes of the body]
 *   unfinished   [version u8][crc32 u32]     from the first commit with parts to the one before the record
 *
 * If a start finds an `unfinished` mark, the message was interrupted and never confirmed, so its parts are
 * deleted.
 */
import { invariant } from '../../proto/base/invariant.ts';
import type { Message } from '../../proto/entry/message.ts';
import type { QueuedMessage } from '../../proto/entry/queued-message.ts';
import { VALUE_HEADER_BYTES, VALUE_VERSION } from '../database/checksum.ts';
import type { WriteBatch } from '../database/key-value.ts';
import { type KeySpace, Prefix } from '../database/message-keys.ts';

/** With its header, a value has exactly 256 KiB. */
export const PART_BYTES = 256 * 1024 - VALUE_HEADER_BYTES;
/**
 * A commit with at least this many bytes takes no further parts. Parts are copied and checksummed on the event loop,
 * which takes 2 to 4 ms per MiB and delays all other clients.
 */
export const COMMIT_PARTS_BYTES_MAX = 4 * 1024 * 1024;

export function partCount(bodyBytes: number): number {
  return Math.ceil(bodyBytes / PART_BYTES);
}

/** Writes one body to disk, part by part. */
export class BodyWriter {
  readonly item: QueuedMessage;
  private readonly parts: KeySpace;
  private readonly segments: readonly Buffer[];
  private segment = 0;
  private offset = 0;
  private part = 0;
  private left: number;
  private isMarked = false;

  constructor(item: QueuedMessage, message: Message, parts: KeySpace) {
    this.item = item;
    this.parts = parts;
    this.segments = message.bodyParts();
    this.left = message.bodyBytes;
  }

  /** Number of body bytes written so far. */
  get writtenBytes(): number {
    return this.item.bodyBytes - this.left;
  }

  /**
   * Adds as many parts as fit into the commit. Returns true if the body is complete.
   * @param isRecordNext true if the caller then adds the record to the same commit
   */
  writeInto(batch: WriteBatch, isRecordNext: boolean): boolean {
    const before = this.part;
    while (this.left > 0 && batch.bytes < COMMIT_PARTS_BYTES_MAX) this.writePart(batch);
    if (this.left === 0 && isRecordNext) this.unmark(batch);
    else if (this.part > before) this.mark(batch);
    return this.left === 0;
  }

  /** Deletes the written parts, because the message was settled before its record was written. */
  abandon(batch: WriteBatch): void {
    for (let part = this.part - 1; part >= 0; part--) batch.delete(this.parts.partKey(this.item.position, part));
    this.unmark(batch);
  }

  private writePart(batch: WriteBatch): void {
    const bytes = Math.min(this.left, PART_BYTES);
    const value = batch.alloc(VALUE_HEADER_BYTES + bytes);
    value[0] = VALUE_VERSION;
    let at = VALUE_HEADER_BYTES;
    while (at < value.length) {
      const from = this.segments[this.segment];
      invariant(from !== undefined, 'a body has as many bytes as its message says');
      const copied = from.copy(
        value,
        at,
        this.offset,
        this.offset + Math.min(from.length - this.offset, value.length - at),
      );
      at += copied;
      this.offset += copied;
      if (this.offset === from.length) {
        this.segment++;
        this.offset = 0;
      }
    }
    batch.put(this.parts.partKey(this.item.position, this.part++), value);
    this.left -= bytes;
  }

  /**
   * Marks the body as unfinished. Transient bodies need no mark, because the next start deletes all of them.
   * Every commit with persistent parts is synced. The later sync of the record would not be enough, because it may
   * cover only a newer write-ahead log (see CommitHistory).
   */
  private mark(batch: WriteBatch): void {
    if (!this.item.isPersistent) return;
    batch.isSync = true;
    if (this.isMarked) return;
    this.isMarked = true;
    const value = batch.alloc(VALUE_HEADER_BYTES);
    value[0] = VALUE_VERSION;
    batch.put(this.markKey(), value);
  }

  private unmark(batch: WriteBatch): void {
    if (!this.isMarked) return;
    this.isMarked = false;
    batch.delete(this.markKey());
  }

  private markKey(): Buffer {
    return this.parts.withPrefix(Prefix.unfinished).key(this.item.position);
  }
}

export function deleteParts(batch: WriteBatch, parts: KeySpace, position: number, bodyBytes: number): void {
  for (let part = partCount(bodyBytes) - 1; part >= 0; part--) batch.delete(parts.partKey(position, part));
}
