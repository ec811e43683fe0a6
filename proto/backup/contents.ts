/**
 * The binary payloads of the frames of a backup. The others are JSON (node/admin/backup/header.ts).
 *
 *   messages   [recordBytes u32] record (entry-codec.ts), then the bodies that its entries do not contain
 *   chunks     for each chunk: [hasFilter u8] chunk (stream/chunk.ts)
 *
 * Decoded objects point into the payload. Decoding throws only EntryError and EndOfBytes. Pure.
 */
import { ByteReader } from '../base/bytes/byte-reader.ts';
import type { AddressCache } from '../entry/address-cache.ts';
import {
  EntryError,
  entryBytes,
  hasParts,
  RECORD_HEADER_BYTES,
  RecordReader,
  writeEntry,
  writeRecordHeader,
} from '../entry/entry-codec.ts';
import { type Message, NO_PARTS, partsOf } from '../entry/message.ts';
import { QueuedMessage } from '../entry/queued-message.ts';
import type { Run } from '../stream/batch.ts';
import { CHUNK_HEADER_BYTES, type Chunk, ChunkField, chunkEntryEnd } from '../stream/chunk.ts';

/**
 * Limits for one frame, because decoded objects are much larger than their bytes. A backup writes a few thousand messages,
 * or 1 MiB of chunks and one more chunk. An entry has at least 4 bytes, and a chunk at most 65535 entries.
 */
export const MESSAGES_MAX = 65_536;
export const CHUNKS_AND_ENTRIES_MAX = 400_000;

/** @param items with their content */
export function encodeMessages(stored: readonly QueuedMessage[]): Buffer {
  // A restore needs no origin, and version 0.17.0 could not read one.
  const items = stored.map((item) => {
    const { origin, epoch, position, message, lane, isPersistent, bodyBytes } = item;
    return origin === null ? item : new QueuedMessage(epoch, position, message, lane, isPersistent, bodyBytes, 0, 0);
  });
  const recordBytes = items.reduce((sum, item) => sum + entryBytes(item, item.message!), RECORD_HEADER_BYTES);
  const bodies = items.filter((item) => hasParts(item.bodyBytes)).flatMap((item) => item.message!.bodyParts());
  const payload = Buffer.allocUnsafe(bodies.reduce((sum, part) => sum + part.length, 4 + recordBytes));
  writeRecordHeader(payload.subarray(payload.writeUInt32BE(recordBytes)), items.length);
  let at = 4 + RECORD_HEADER_BYTES;
  for (const item of items) at = writeEntry(payload, at, item, item.message!, 0);
  for (const part of bodies) at += part.copy(payload, at);
  return payload;
}

export function decodeMessages(payload: Buffer, addresses: AddressCache): Message[] {
  const reader = new ByteReader(payload, 0, payload.length);
  const take = (bytes: number): Buffer => payload.subarray(reader.take(bytes), reader.at);
  const record = new RecordReader(take(reader.u32()));
  const messages: Message[] = [];
  while (record.next()) {
    if (messages.length === MESSAGES_MAX) throw new EntryError(`a frame has more than ${MESSAGES_MAX} messages`);
    messages.push(record.decode(addresses, record.isInParts ? partsOf(take(record.bodyBytes)) : NO_PARTS).message!);
  }
  return messages;
}

/** Returns the payload in parts, of which none is large. */
export function encodeChunks(chunks: readonly Chunk[]): Buffer[] {
  return chunks.flatMap(({ filter, bytes }) => [Buffer.of(Math.sign(filter.length)), ...partsOf(bytes)]);
}

export function decodeChunks(payload: Buffer): Run[] {
  const reader = new ByteReader(payload, 0, payload.length);
  const runs: Run[] = [];
  let count = 0;
  while (reader.remaining > 0) {
    const matchesAnyFilter = reader.u8() !== 0;
    const header = reader.take(CHUNK_HEADER_BYTES);
    const entryCount = payload.readUInt16BE(header + ChunkField.entries);
    count += 1 + entryCount;
    if (count > CHUNKS_AND_ENTRIES_MAX) {
      throw new EntryError(`a frame has more than ${CHUNKS_AND_ENTRIES_MAX} chunks and entries`);
    }
    const entries: Buffer[] = [];
    for (let left = entryCount; left > 0; left--) {
      const bytes = chunkEntryEnd(payload, reader.at) - reader.at || Infinity; // not a number beyond the end
      entries.push(payload.subarray(reader.take(bytes), reader.at));
    }
    const u48 = (field: number): number => payload.readUIntBE(header + field + 2, 6);
    const [firstOffset, timeMs] = [u48(ChunkField.firstOffset), u48(ChunkField.timeMs)];
    runs.push({ firstOffset, timeMs, entries, filterValues: null, matchesAnyFilter });
  }
  return runs;
}
