/** The ids and counts that nodes exchange about a queue, at their edges (test/counters.md). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Claim } from '../../../node/broker/base/claim.ts';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { Share } from '../../../node/broker/base/shares.ts';
import { DeliveryWindow } from '../../../node/broker/serving/delivery-window.ts';
import { publisherIdOf } from '../../../node/broker/serving/publisher-id.ts';
import { BOUND_ID_MIN } from '../../../proto/entry/message.ts';
import { NUMBER_MAX } from '../../../proto/peer/queue-frames.ts';
import { messageOf } from '../../support/queues/test-bench.ts';
import { RecordingSink, World } from '../support/world.ts';

test('rule publisher-id: an id that fits is the one that release 0.13.0 computes', () => {
  const cases = [
    [{}, 1, 0x1_0001],
    [{ joinedAt: 7 }, 0xffff, 0x8_ffff],
    [{ joinedAt: 2 ** 31 - 2 }, 0xfeff, BOUND_ID_MIN - 1],
  ] as const;
  for (const [node, incarnation, id] of cases) assert.equal(publisherIdOf(node, incarnation), id);
});

test('rule publisher-id: nodes and incarnations beyond the edges get ids of their own, below those of bounds and keys', () => {
  const ids: number[] = [];
  for (const joinedAt of [0, 1, 2 ** 31 - 2, 2 ** 31 - 1, 2 ** 31, 3 * 2 ** 30, 2 ** 32, 2 ** 39]) {
    for (const incarnation of [1, 2, 0xff00, 0xffff, 0x1_0000, 0x1_0001, 2 ** 31 + 1, 2 ** 32 + 1]) {
      ids.push(publisherIdOf({ joinedAt }, incarnation));
    }
  }
  assert.equal(new Set(ids).size, ids.length);
  assert.ok(ids.every((id) => Number.isInteger(id) && id > 0 && id < BOUND_ID_MIN));
});

test('rule publisher-id: a node that the metadata lacks does not get the id of the founder', () => {
  assert.equal(publisherIdOf(null, 1), 0);
});

test('a channel uses up no publisher id, and removes that of a former queue', () => {
  const publisher = new World().session().createPublisher(new RecordingSink(), 1);
  const route = publisher.route('amq.topic', 'a');
  assert.ok(!(route instanceof Refusal));
  const message = Object.assign(messageOf('body'), { publisherId: 0x1_0001, sequence: 9 });
  publisher.publish(route, message, 1);
  assert.deepEqual([message.publisherId, message.sequence], [0, 0]);
});

test('checkpoints wrap within the numbers of a frame, and free exactly their bytes', () => {
  const shared = new Claim(new Share(null));
  const window = new DeliveryWindow(shared);
  const send = (bytes: number): number => {
    window.add(bytes);
    return window.checkpoint();
  };
  window.release(send(NUMBER_MAX - 300));
  const checkpoints = [100, 200, 400].map(send);
  assert.deepEqual(checkpoints, [NUMBER_MAX - 200, NUMBER_MAX, 400]);
  const left = [...checkpoints, checkpoints[0]].map((checkpoint) => {
    window.release(checkpoint);
    return shared.bytes;
  });
  assert.deepEqual(left, [600, 400, 0, 0]);
});
