/** Splits the payload of a backup's frame `messages` into its messages, and joins such messages again. Pure. */
import { EntryError, RECORD_HEADER_BYTES, RecordReader, writeRecordHeader } from '../entry/entry-codec.ts';

export interface Entry {
  readonly lane: number;
  readonly position: number;
  readonly epoch: number;
  /** The entry, and its body if that is in parts. They point into the payload. */
  readonly parts: readonly Buffer[];
}

/** @param payload may be empty. @throws EntryError */
export function splitEntries(payload: Buffer): Entry[] {
  if (payload.length === 0) return [];
  let at = 4 + payload.readUInt32BE(0);
  const reader = new RecordReader(payload.subarray(4, at));
  const entries: Entry[] = [];
  while (reader.next()) {
    const { lane, position, epoch, record } = reader;
    const parts = [record.subarray(reader.entryStart, reader.entryEnd)];
    if (reader.isInParts) parts.push(payload.subarray(at, (at += reader.bodyBytes)));
    entries.push({ lane, position, epoch, parts });
  }
  if (at !== payload.length) throw new EntryError(`the messages have ${at} bytes, and their payload ${payload.length}`);
  return entries;
}

/** @param messages the joined `parts` of each message */
export function joinEntries(messages: readonly Buffer[]): Buffer {
  const entries = messages.map((message) => message.subarray(0, 4 + message.readUInt32LE(0)));
  const bodies = messages.flatMap((message, i) =>
    message.length > entries[i]!.length ? [message.subarray(entries[i]!.length)] : [],
  );
  const start = Buffer.allocUnsafe(4 + RECORD_HEADER_BYTES);
  start.writeUInt32BE(entries.reduce((sum, entry) => sum + entry.length, RECORD_HEADER_BYTES));
  writeRecordHeader(start.subarray(4), messages.length);
  return Buffer.concat([start, ...entries, ...bodies]);
}
