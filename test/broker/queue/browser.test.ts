/** Browses and removes ready messages while the queue pages, delivers and requeues. A plain list is the reference. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type BrowseRequest,
  type Place,
  SLICE_BYTES_MAX,
  type Slice,
} from '../../../node/broker/queue/inspection/browser.ts';
import { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import { SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { bodyOf, TestBench } from '../../support/queues/test-bench.ts';

const HEAD: Place = { lane: 255, position: 0 };

/** Returns a list that receives the answer. */
function ask(bench: TestBench, request: Partial<BrowseRequest>): (Slice | null)[] {
  assert.ok(bench.queue instanceof LocalQueue);
  const answers: (Slice | null)[] = [];
  const defaults = { from: HEAD, until: 1e9, countMax: 7, shouldRemove: () => false };
  bench.queue.browse({ ...defaults, done: (slice: Slice | null) => answers.push(slice), ...request });
  return answers;
}

function browseAll(bench: TestBench, request: Partial<BrowseRequest>): { body: string; position: number }[] {
  const found = [];
  for (let from: Place | null = HEAD; from !== null;) {
    const answers = ask(bench, { ...request, from });
    bench.settle();
    const slice: Slice = answers[0]!;
    found.push(...slice.messages.map(({ item, message }) => ({ body: bodyOf(message), position: item.position })));
    from = slice.next;
  }
  return found;
}

function longQueue(): TestBench {
  const bench = new TestBench({ limits: { windowBytesMax: 8000 } });
  for (let i = 0; i < 200; i++) bench.publish(String(i), { isPersistent: true });
  bench.settle();
  bench.restart('stop');
  return bench;
}

test('a browser sees exactly the ready messages in order, and removes exactly the chosen ones', () => {
  for (let seed = 1; seed <= 30; seed++) {
    let state = seed;
    const below = (limit: number): number => (state = (state * 48_271) % 0x7fff_ffff) % limit;
    const bench = new TestBench({ limits: { windowBytesMax: 12_000 }, arguments: { 'x-max-priority': 2 } });
    // Bodies sort in the order of delivery.
    const ready = new Set<string>();
    let number = 10_000;
    for (let round = 0; round < 12; round++) {
      for (let left = below(80); left > 0; left--) {
        const priority = below(1 + (seed % 3));
        const body = `${2 - priority} ${number++}`;
        bench.publish(body, { priority, isPersistent: below(3) > 0 });
        ready.add(body);
      }
      const { consumer, holder } = bench.subscribe({ prefetch: 1 + below(90) });
      bench.settle();
      bench.ask((token) => bench.queue.cancel(holder, bench.replies, token));
      for (const { body, epoch, position } of below(2) === 0 ? consumer.deliveries : consumer.deliveries.reverse()) {
        if (below(5) === 0) ready.delete(body);
        else bench.queue.settle(holder, epoch, position, SettleOutcome.requeue);
      }
      const divisor = 1 + below(9);
      const shouldRemove = ({ position }: { position: number }): boolean => position % divisor === 0;
      const seen = browseAll(bench, { countMax: 1 + below(30), shouldRemove });
      assert.deepEqual(
        seen.map(({ body }) => body),
        [...ready].sort(),
        `seed ${seed}`,
      );
      for (const { body } of seen.filter(shouldRemove)) ready.delete(body);
      assert.deepEqual([bench.queue.status().ready, bench.queue.status().readyBytes], [ready.size, 7 * ready.size]);
    }
    assert.deepEqual(bench.drain(), [...ready].sort(), `seed ${seed}`);
    assert.ok(bench.queue instanceof LocalQueue);
    assert.deepEqual(bench.queue.contents.lanes.totals, { count: 0, bytes: 0, memoryCount: 0, memoryBytes: 0 });
  }
});

test('a slice ends at its size limit', () => {
  const bench = new TestBench({ limits: { windowBytesMax: 10 * SLICE_BYTES_MAX } });
  for (let i = 0; i < 3; i++) bench.publish('x'.repeat(SLICE_BYTES_MAX / 2));
  const answers = ask(bench, {});
  bench.settle();
  assert.equal(answers[0]?.messages.length, 2);
});

test('browsers and consumers take turns in reading the disk', () => {
  const bench = longQueue();
  const requests = Array.from({ length: 100 }, () => ask(bench, { from: { lane: 0, position: 195 } }));
  const { consumer } = bench.subscribe({ isAutoAck: true });
  for (let turn = 0; turn < 4; turn++) {
    bench.turn();
    bench.commit();
  }
  assert.ok(consumer.deliveries.length > 0 && requests[0]!.length === 1 && requests[99]!.length === 0);
});

test('messages that are purged during a read are not removed a second time', () => {
  const bench = longQueue();
  const answers = ask(bench, { shouldRemove: () => true });
  bench.turn();
  bench.ask((token) => bench.queue.purge(bench.replies, token));
  bench.settle();
  assert.deepEqual([answers[0]?.messages, bench.queue.readyCount], [[], 0]);
});

test('a request is answered with null if the queue is deleted during the read', () => {
  const bench = longQueue();
  const answers = ask(bench, {});
  bench.turn();
  bench.queue.onDeleted();
  assert.deepEqual(answers, [null]);
});
