/** What a queue remembers of a message with an idempotency key that is retried every half hour. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DuplicatePublishes } from '../../../node/broker/queue/publishes/duplicate-publishes.ts';
import type { Queue } from '../../../node/broker/queue/queue.ts';
import { Address } from '../../../proto/entry/address.ts';
import { plainMessage } from '../../../proto/entry/message.ts';
import { keyedIdOf, keyedSequenceOf } from '../../../proto/entry/recent-keys.ts';
import type { QueueLog } from '../../../storage/messages/message-store.ts';

function messageAt(minutes: number, isRepeated: boolean) {
  const key = Buffer.alloc(10, 7);
  const message = plainMessage(new Address('', ''), true, -1, Buffer.alloc(2), 0, 2, 2);
  return Object.assign(message, {
    publisherId: keyedIdOf(key),
    sequence: keyedSequenceOf(key, minutes * 60_000),
    isRepeated,
  });
}

for (const isRepeated of [true, false]) {
  test(`a retry that is ${isRepeated ? 'marked renews' : 'not marked does not renew'} an accepted key`, () => {
    const duplicates = new DuplicatePublishes({} as Queue, {} as QueueLog); // only `confirm` uses them
    duplicates.add(messageAt(0, false));
    const known = [30, 60, 90].map((minutes) => duplicates.has(messageAt(minutes, isRepeated)));
    assert.deepEqual(known, [true, true, isRepeated]);
  });
}

test('a refused key is remembered for as long as it is retried', () => {
  const duplicates = new DuplicatePublishes({} as Queue, {} as QueueLog);
  const known = [0, 30, 60, 90].map((minutes) => duplicates.wasRefused(messageAt(minutes, false)));
  assert.deepEqual(known, [false, true, true, true]);
});
