/**
 * Packs the entries of a replica's chain into records of at most `RECORD_BYTES_MAX`. The key of a record is the
 * position of its first entry. A part of a body has a record of its own, so that queues can share it (storage/bodies).
 */
import { RECORD_HEADER_BYTES, RecordReader, writeRecordHeader } from '../../proto/entry/entry-codec.ts';
import { HEAD_BYTES, PART_LANE, partBody } from '../../proto/entry/part-entry.ts';
import type { WriteBatch } from '../database/key-value.ts';
import type { KeySpace } from '../database/message-keys.ts';
import { RECORD_BYTES_MAX } from '../messages/chain.ts';
import { type ChainEntry, copyEntry } from '../messages/chain-entry.ts';
import type { RecentRecords } from '../messages/recent-records.ts';

/**
 * Adds the records to the batch.
 * @param recent if given, it remembers the new records
 */
export function putRecords(
  batch: WriteBatch,
  keys: KeySpace,
  entries: readonly ChainEntry[],
  recent: RecentRecords | null = null,
): void {
  const isParts = keys.lane === PART_LANE;
  const bytesMax = isParts ? 0 : RECORD_BYTES_MAX;
  let start = 0;
  while (start < entries.length) {
    let bytes = RECORD_HEADER_BYTES;
    let end = start;
    while (end < entries.length && (end === start || bytes + entries[end]!.bytes.length <= bytesMax)) {
      bytes += entries[end++]!.bytes.length;
    }
    const record = batch.alloc(bytes);
    writeRecordHeader(record, end - start);
    const first = entries[start]!;
    if (isParts) {
      copyEntry(record, RECORD_HEADER_BYTES, first, first.bytes.subarray(0, HEAD_BYTES));
      batch.putWithPiece(keys.key(first.position), record, partBody(first.bytes));
    } else {
      for (let i = start, at = RECORD_HEADER_BYTES; i < end; i++) at = copyEntry(record, at, entries[i]!);
      batch.put(keys.key(first.position), record);
    }
    recent?.add(entries, start, end);
    start = end;
  }
}

/** Returns the position of a record's last entry. */
export function lastOf(record: Buffer): number {
  const reader = new RecordReader(record);
  while (reader.next());
  return reader.position;
}
