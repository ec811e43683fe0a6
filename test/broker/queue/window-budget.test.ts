/** The queues of a node share one budget for their memory windows. Idle queues give theirs up first. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IDLE_MS, WindowBudget } from '../../../node/broker/queue/pager/window-budget.ts';
import { SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { type BenchOptions, TestBench } from '../../support/queues/test-bench.ts';

const WINDOW = 200_000;
const BUDGET = 500_000;

/** Queues with their own stores, on one budget. */
class Node {
  readonly benches: TestBench[] = [];
  unwrittenBytes = 0;
  private readonly windows = new WindowBudget(WINDOW, BUDGET, this);

  add(bodies: readonly string[], isPersistent: boolean, options: BenchOptions = {}): TestBench {
    const bench = new TestBench({ ...options, limits: { windowBytesMax: WINDOW }, windows: this.windows });
    bench.clock.nowMs = this.benches[0]?.clock.nowMs ?? bench.clock.nowMs;
    this.benches.push(bench);
    for (const body of bodies) bench.publish(body, { isPersistent });
    this.settle();
    return bench;
  }

  settle(): void {
    for (const bench of [...this.benches, ...this.benches]) bench.settle();
  }

  advance(ms: number): void {
    for (const bench of this.benches) bench.advance(ms);
    this.settle();
  }

  get memoryBytes(): number {
    return this.benches.reduce((sum, { queue }) => sum + queue.status().memoryBytes, 0);
  }
}

const bodiesOf = (count: number, bytes: number) => Array.from({ length: count }, (_, i) => String(i).padEnd(bytes));

for (const isPersistent of [true, false]) {
  for (const [count, bytes] of [
    [100, 1000],
    [400, 1000],
    [2, 60_000],
  ] as const) {
    const kind = `${count} ${isPersistent ? 'persistent' : 'transient'} messages of ${bytes} bytes`;
    test(`40 idle backlogs of ${kind} fit into the budget, and come out whole and in order`, () => {
      const node = new Node();
      const bodies = bodiesOf(count, bytes);
      for (let i = 0; i < 40; i++) node.add(bodies, isPersistent);
      assert.ok(node.memoryBytes <= BUDGET, `${node.memoryBytes} bytes are in memory`);
      for (const bench of node.benches) assert.deepEqual(bench.drain(), bodies);
    });
  }
}

test('while the disk is behind by the whole budget, only a queue in use keeps new transient messages', () => {
  const node = new Node();
  const [idle, used] = [node.add([], false), node.add(['first'], false)];
  used.get(used.newHolder(), true);
  node.settle();
  node.unwrittenBytes = BUDGET + 1;
  for (const bench of [idle, used]) bench.publish('x'.repeat(100_000));
  node.settle();
  assert.deepEqual([idle.queue.status().inMemory, used.queue.status().inMemory], [0, 1]);
});

test('a queue in use keeps its window while idle queues give up theirs', () => {
  const node = new Node();
  const used = node.add(bodiesOf(100, 1000), true);
  used.get(used.newHolder(), true);
  node.settle();
  for (let i = 0; i < 20; i++) node.add(bodiesOf(100, 1000), true);
  assert.equal(used.queue.status().inMemory, 99);
  node.advance(IDLE_MS);
  for (let i = 0; i < 5; i++) node.add(bodiesOf(100, 1000), true).get(1, true);
  node.settle();
  assert.equal(used.queue.status().inMemory, 1);
});

test('queues in use share the budget, and read ahead again when the others have become idle', () => {
  const node = new Node();
  for (let i = 0; i < 40; i++) node.add(bodiesOf(400, 1000), true);
  const take = (bench: TestBench, count: number): void => {
    for (let i = 0; i < count; i++) {
      bench.get(1, true);
      node.settle();
    }
  };
  for (const bench of node.benches) take(bench, 3);
  assert.ok(node.memoryBytes <= BUDGET, `${node.memoryBytes} bytes are in memory`);
  const [first] = node.benches as [TestBench];
  const sharedCount = first.queue.status().inMemory;
  node.advance(IDLE_MS);
  take(first, 2);
  assert.ok(first.queue.status().inMemory > 2 * sharedCount);
});

test('a first message that has left memory is not read again until it expires', () => {
  const node = new Node();
  const bench = node.add(bodiesOf(2, 60_000), true, { arguments: { 'x-message-ttl': 60_000 } });
  for (let i = 0; i < 10; i++) node.add(bodiesOf(2, 60_000), true);
  node.advance(59_000);
  const { inMemory, ready, oldestReadyMs } = bench.queue.status();
  assert.deepEqual([inMemory, ready, oldestReadyMs, bench.queue.counters.diskReads], [0, 2, 59_000, 0]);
  node.advance(1001);
  assert.equal(bench.queue.status().ready, 0);
});

const BY_KEY = { 'message-group-by': 'routing-key' };
const RETRY = { 'delayed-retry-type': 'all', 'delayed-retry-min': 60_000 };
const take = (bench: TestBench, outcome?: SettleOutcome): void => {
  const { consumer, holder } = bench.subscribe({ prefetch: 2 });
  bench.settle();
  bench.queue.setFlow(holder, false);
  if (outcome === undefined) return;
  for (const { epoch, position } of consumer.deliveries) bench.queue.settle(holder, epoch, position, outcome);
};

for (const isPersistent of [true, false]) {
  for (const [kind, options, prepare] of [
    ['first messages under a length limit', { arguments: { 'x-max-length': 5 } }, () => {}],
    ['first messages of a queue that expires', { arguments: { 'x-expires': 600_000 } }, () => {}],
    ['messages of a paused queue with a consumer', { definition: { isPaused: true } }, (bench) => bench.subscribe()],
    ['messages of a fair queue', { policy: { ...BY_KEY, 'message-group-order': 'fair' } }, () => {}],
    ['unacknowledged messages', {}, take],
    ['messages behind an unacknowledged one of their group', { policy: BY_KEY }, take],
    ['returned messages', {}, (bench) => take(bench, SettleOutcome.requeue)],
    ['delayed messages', { policy: RETRY }, (bench) => take(bench, SettleOutcome.requeue)],
  ] as [string, BenchOptions, (bench: TestBench) => void][]) {
    test(`${isPersistent ? 'persistent' : 'transient'} ${kind} leave memory, and are not read again and again`, () => {
      const node = new Node();
      for (let i = 0; i < 20; i++) prepare(node.add(bodiesOf(2, 90_000), isPersistent, options));
      const readCount = () => node.benches.reduce((sum, { queue }) => sum + queue.counters.diskReads, 0);
      node.advance(1000);
      const before = readCount();
      for (let i = 0; i < 10; i++) node.advance(1000);
      assert.ok(node.memoryBytes <= BUDGET, `${node.memoryBytes} bytes are in memory`);
      assert.equal(readCount(), before);
    });
  }
}

test('a length limit drops a first message that has left memory', () => {
  const node = new Node();
  const bench = node.add(bodiesOf(2, 90_000), true, { arguments: { 'x-max-length': 2 } });
  for (let i = 0; i < 10; i++) node.add(bodiesOf(2, 90_000), true);
  assert.equal(bench.queue.status().inMemory, 0);
  bench.publish('last');
  node.settle();
  assert.deepEqual(bench.drain(), [bodiesOf(2, 90_000)[1], 'last']);
});
