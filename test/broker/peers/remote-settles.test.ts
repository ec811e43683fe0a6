/** Settles that wait for the answer of a queue's leader. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RemoteSettles } from '../../../node/broker/proxy/remote-settles.ts';
import { SettleOutcome, WAITING_ANNOTATIONS_BYTES_MAX } from '../../../node/broker/queue/queue.ts';
import type { QueueRequestHandler } from '../../../proto/peer/queue-frames.ts';

test('an answer for some settles of a range leaves the others pending', () => {
  const settles = new RemoteSettles(1);
  for (let position = 10; position < 20; position++) settles.add(3, 1, position, SettleOutcome.accept, null);
  settles.add(4, 1, 20, SettleOutcome.accept, null);
  settles.answer(7);
  assert.equal(settles.count, 4);
  assert.deepEqual(
    settles.of(3).map(({ position }) => position),
    [17, 18, 19],
  );
  settles.add(4, 1, 21, SettleOutcome.accept, null);
  settles.answer(11);
  assert.deepEqual(settles.of(3), []);
  assert.deepEqual(settles.of(4), [{ epoch: 1, position: 21 }]);
  settles.answer(12);
  assert.equal(settles.count, 0);
});

test('a closed channel is attached at the next leader only to resend its settles, and is then released', () => {
  const settles = new RemoteSettles(1);
  settles.add(3, 1, 10, SettleOutcome.accept, null);
  settles.add(4, 1, 11, SettleOutcome.accept, null);
  const said: unknown[] = [];
  const requests = {
    onAttach: (...what: unknown[]) => said.push(['attach', ...what]),
    onSettle: (_queueId: number, number: number, holder: number) => said.push(['settle', number, holder]),
    onRelease: (...what: unknown[]) => said.push(['release', ...what]),
  } as unknown as QueueRequestHandler;
  settles.repeat(requests, (holder) => holder === 4, true);
  assert.deepEqual(said, [
    ['attach', 1, 3, [{ epoch: 1, position: 10 }]],
    ['settle', 1, 3],
    ['settle', 2, 4],
    ['release', 1, 3],
  ]);
});

test('requeues are not resent, because the messages may have been delivered again', () => {
  const settles = new RemoteSettles(1);
  settles.add(3, 1, 10, SettleOutcome.accept, null);
  settles.add(3, 1, 11, SettleOutcome.requeue, null);
  settles.add(3, 1, 12, SettleOutcome.requeue, null);
  settles.add(3, 1, 11, SettleOutcome.reject, null);
  settles.forgetReturned(() => undefined);
  assert.deepEqual(
    settles.of(3).map(({ position }) => position),
    [10, 11],
  );
  assert.equal(settles.count, 2);
  settles.answer(4);
  assert.equal(settles.count, 0);
});

test('a settle keeps its number if it follows a forgotten requeue', () => {
  const settles = new RemoteSettles(1);
  settles.add(3, 1, 10, SettleOutcome.accept, null);
  settles.add(3, 1, 11, SettleOutcome.requeue, null);
  settles.forgetReturned(() => undefined);
  for (const position of [11, 12]) settles.add(3, 1, position, SettleOutcome.accept, null);
  settles.answer(3);
  assert.deepEqual(settles.of(3), [{ epoch: 1, position: 12 }]);
});

test('a settle is sent without its annotations while too many wait for the leader', () => {
  const settles = new RemoteSettles(1);
  const change = { isFailed: true, annotations: Buffer.alloc(WAITING_ANNOTATIONS_BYTES_MAX / 2) };
  const kept: boolean[] = [];
  const onSettle: QueueRequestHandler['onSettle'] = (...fields) =>
    kept.push(fields[7]?.annotations === change.annotations);
  const add = (position: number) =>
    settles.add(3, 1, position, SettleOutcome.requeue, { onSettle } as QueueRequestHandler, change);
  for (const position of [1, 2, 3]) add(position);
  settles.answer(1);
  add(4);
  assert.deepEqual(kept, [true, true, false, true]);
});

for (const namesCounts of [true, false]) {
  test(`a changed requeue is repeated ${namesCounts ? 'with' : 'without'} its count, unless the message came again`, () => {
    const settles = new RemoteSettles(1);
    const change = { isFailed: true, annotations: null };
    for (const position of [10, 11, 12]) settles.add(3, 1, position, SettleOutcome.requeue, null, change, 2);
    settles.add(3, 1, 11, SettleOutcome.requeue, null);
    settles.forgetReturned((_holder, position) => (position === 12 ? 1 : undefined));
    const said: unknown[] = [];
    const onSettle: QueueRequestHandler['onSettle'] = (...fields) => said.push([fields[4], fields[7]]);
    settles.repeat({ onSettle } as QueueRequestHandler, () => true, namesCounts);
    assert.deepEqual(said, [[10, namesCounts ? { ...change, deliveryCount: 2 } : change]]);
    assert.equal(settles.count, 1);
  });
}
