/** Requests to a queue that is being deleted are answered when the deletion has succeeded or failed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueueReply } from '../../../node/broker/queue/queue.ts';
import { SUBSCRIBE_DEFAULTS, TestBench } from '../../support/queues/test-bench.ts';

/** An auto-delete queue whose last consumer has cancelled. */
function ending() {
  const bench = new TestBench({ definition: { isAutoDelete: true, isDurable: false } });
  const { holder } = bench.subscribe();
  const replies: QueueReply[] = [];
  const sink = { onQueueReply: (_queue: unknown, _token: number, reply: QueueReply) => replies.push(reply) };
  bench.queue.cancel(holder, sink, 1);
  const [request] = bench.owner.requests;
  return { bench, sink, replies, end: request!.onEnd };
}

test('75: the cancel of the last consumer is answered when the deletion has succeeded or failed', () => {
  for (const failure of [null, 'no majority']) {
    const { bench, replies, end } = ending();
    assert.deepEqual(replies, []);
    if (failure === null) bench.queue.onDeleted();
    assert.deepEqual(replies, [], 'other nodes may have it still');
    end(failure);
    assert.deepEqual(replies, [{ type: 'cancelled' }]);
  }
});

test('75: the cancel is answered after five seconds if the metadata log does not respond', () => {
  const { bench, replies } = ending();
  bench.advance(4999);
  assert.deepEqual(replies, []);
  bench.advance(1);
  assert.deepEqual(replies, [{ type: 'cancelled' }]);
});

test('75: a request during a deletion is answered with gone, or served if the deletion fails', () => {
  const counts = { ready: 0, unsettled: 0, consumers: 1 };
  const cases: readonly (readonly [string | null, readonly QueueReply[]])[] = [
    [null, [{ type: 'cancelled' }, { type: 'gone' }, { type: 'gone' }]],
    ['no majority', [{ type: 'cancelled' }, { type: 'subscribed' }, { type: 'counts', counts }]],
  ];
  for (const [failure, expected] of cases) {
    const { bench, sink, replies, end } = ending();
    const consumer = { onDelivery: () => {}, onCancelled: () => assert.fail('cancelled'), onAckTimeout: () => {} };
    bench.queue.subscribe({ ...SUBSCRIBE_DEFAULTS, holder: bench.newHolder() }, consumer, sink, 2);
    bench.queue.counts(sink, 3);
    if (failure === null) bench.queue.onDeleted();
    end(failure);
    assert.deepEqual(replies, expected);
    bench.advance(10_000);
    assert.equal(bench.owner.requests.length, 1, 'it has a consumer again, or is gone');
  }
});

test('75: a failed deletion is repeated, unless a client has declared the queue since it was proposed', () => {
  for (const [isDeclared, when, attempts] of [
    [true, 'before the failure', 1],
    [true, 'after the failure', 1],
    [false, 'before the failure', 2],
    [false, 'after the failure', 2],
  ] as const) {
    const { bench, end } = ending();
    if (when === 'before the failure') bench.queue.touch(isDeclared);
    end('no majority');
    bench.turn();
    if (when === 'after the failure') bench.queue.touch(isDeclared);
    bench.turn();
    bench.advance(10_000);
    assert.equal(bench.owner.requests.length, attempts, `${isDeclared ? 'a' : 'a passive'} declaration ${when}`);
    if (!isDeclared) continue;
    bench.queue.release(bench.subscribe().holder);
    bench.owner.requests[1]!.onEnd('no majority');
    bench.turn();
    bench.advance(10_000);
    assert.equal(bench.owner.requests.length, 3, 'the deletion after its next consumer is repeated');
  }
});

test('a channel that closes while its consumer waits for the end of a deletion does not consume afterwards', () => {
  const { bench, sink, replies, end } = ending();
  const holder = bench.newHolder();
  const consumer = { onDelivery: () => {}, onCancelled: () => {}, onAckTimeout: () => {} };
  bench.queue.subscribe({ ...SUBSCRIBE_DEFAULTS, holder }, consumer, sink, 2);
  bench.queue.release(holder);
  end('no majority');
  assert.deepEqual(replies, [{ type: 'cancelled' }]);
  assert.equal(bench.queue.consumerCount, 0);
});
