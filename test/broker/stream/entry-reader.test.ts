/** A search in the files stops at a damaged record, although the latest entries can still be read from memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EntryReader } from '../../../node/broker/stream/entry-reader.ts';
import { ENTRY_HEAD_BYTES, EntryKey } from '../../../proto/stream/entry.ts';
import type { StreamLog } from '../../../storage/segments/stream-log.ts';

/** Each entry has three messages, except for the empty one at position 1. */
const entries = [3, null, 6].map((endOffset) => {
  const entry = Buffer.alloc(endOffset === null ? 0 : ENTRY_HEAD_BYTES);
  if (endOffset !== null) entry.writeUIntBE(endOffset, EntryKey.endOffset, 6);
  return entry;
});
const log: Pick<StreamLog, 'find' | 'readEntries'> = {
  find: (_key, _value, _last, done) => done(0),
  readEntries: (position, _last, _bytesMax, done) => done([{ position, entry: entries[position]! }] as never),
};

for (const [offset, position] of [
  [2, 0],
  [3, 2],
  [6, 3],
] as const) {
  test(`a reader of offset ${offset} begins at position ${position}, although the first record is damaged`, async () => {
    assert.equal(await new EntryReader(log as StreamLog, 's').find(EntryKey.endOffset, offset + 1, 2), position);
  });
}
