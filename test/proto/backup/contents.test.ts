/** The limits for the number of objects that one frame of a backup becomes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  CHUNKS_AND_ENTRIES_MAX,
  decodeChunks,
  decodeMessages,
  encodeMessages,
  MESSAGES_MAX,
} from '../../../proto/backup/contents.ts';
import { Address } from '../../../proto/entry/address.ts';
import { AddressCache } from '../../../proto/entry/address-cache.ts';
import { plainMessage } from '../../../proto/entry/message.ts';
import { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { CHUNK_HEADER_BYTES, ChunkField } from '../../../proto/stream/chunk.ts';

test('a frame with too many messages is refused', () => {
  const message = plainMessage(new Address('x', 'key'), true, 1000, Buffer.from('\0\0body'), 0, 2, 6);
  const item = new QueuedMessage(1, 7, message, 0, true, 4, 0, 0);
  const decoded = (count: number) => decodeMessages(encodeMessages(Array(count).fill(item)), new AddressCache());
  assert.equal(decoded(MESSAGES_MAX).length, MESSAGES_MAX);
  assert.throws(() => decoded(MESSAGES_MAX + 1), /more than 65536 messages/);
});

test('a frame with too many chunks and entries is refused', () => {
  const entryCount = CHUNKS_AND_ENTRIES_MAX / 10 - 1;
  const chunk = Buffer.alloc(1 + CHUNK_HEADER_BYTES + 4 * entryCount);
  chunk.writeUInt16BE(entryCount, 1 + ChunkField.entries);
  const full = Buffer.concat(Array(10).fill(chunk));
  assert.equal(decodeChunks(full).length, 10);
  assert.throws(() => decodeChunks(Buffer.concat([full, Buffer.alloc(1 + CHUNK_HEADER_BYTES)])), /more than 400000/);
});
