/** Pause, `max-unacked` and `delivery-rate` on the leader of a queue. The test controls the clock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { type BenchOptions, TestBench } from '../../support/queues/test-bench.ts';

function filled(count: number, options: BenchOptions): TestBench {
  const bench = new TestBench({ limits: { windowBytesMax: 1e9 }, ...options });
  for (let i = 1; i <= count; i++) bench.publish(String(i), { isPersistent: true });
  bench.settle();
  return bench;
}

function pause(bench: TestBench, isPaused: boolean): void {
  const { isPaused: _, ...running } = bench.queue.definition;
  bench.queue.onDefinition(isPaused ? { ...running, isPaused } : running, null);
  bench.settle();
}

function ack(bench: TestBench, { holder, consumer }: ReturnType<TestBench['subscribe']>, index: number): void {
  const { epoch, position } = consumer.deliveries[index]!;
  bench.queue.settle(holder, epoch, position, SettleOutcome.accept);
  bench.settle();
}

const heldBy = (bench: TestBench) => bench.queue.status().work?.heldBy;

for (const type of ['classic', 'quorum'] as const) {
  test(`a paused ${type} queue takes publishes and settles, and delivers nothing until it is resumed`, () => {
    const bench = filled(2, { definition: { type } });
    const worker = bench.subscribe({ prefetch: 1 });
    bench.settle();
    pause(bench, true);
    const other = bench.subscribe({ isAutoAck: true });
    bench.publish('3');
    ack(bench, worker, 0);
    const { state, ready, unsettled } = bench.queue.status();
    assert.deepEqual([state, heldBy(bench), ready, unsettled], ['paused', 'paused', 2, 0]);
    assert.deepEqual([bench.get(bench.newHolder(), true), worker.consumer.bodies], [{ type: 'empty' }, ['1']]);
    pause(bench, false);
    assert.deepEqual([...worker.consumer.bodies, ...other.consumer.bodies].sort(), ['1', '2', '3']);
    assert.deepEqual([bench.queue.status().state, bench.queue.status().work], ['running', undefined]);
  });
}

test('a pause suspends x-expires, but neither the TTL nor a length limit nor a purge', () => {
  const values = { 'x-expires': 1000, 'x-message-ttl': 100, 'x-max-length': 2 };
  const bench = filled(3, { definition: { isPaused: true }, arguments: values });
  assert.equal(bench.queue.readyCount, 2);
  bench.advance(5000);
  assert.deepEqual([bench.queue.readyCount, bench.owner.requests.length], [0, 0]);
  bench.publish('4');
  assert.deepEqual(bench.purge(), { type: 'purged', count: 1 });
  pause(bench, false);
  bench.advance(999);
  assert.equal(bench.owner.requests.length, 0);
  bench.advance(1);
  assert.equal(bench.owner.requests[0]?.reason, 'expired');
});

test('max-unacked counts all holders together, and lowering it recalls nothing', () => {
  const bench = filled(10, { policy: { 'max-unacked': 3 } });
  assert.equal(bench.get(bench.newHolder())?.type, 'got');
  const [first, second] = [bench.subscribe(), bench.subscribe()];
  bench.settle();
  assert.deepEqual([first.consumer.bodies, second.consumer.bodies, heldBy(bench)], [['2'], ['3'], 'max-unacked']);
  assert.equal(bench.get(bench.newHolder())?.type, 'empty');
  assert.equal(bench.get(bench.newHolder(), true)?.type, 'got');
  ack(bench, second, 0);
  assert.deepEqual(first.consumer.bodies, ['2', '5']);
  bench.queue.onDefinition(bench.queue.definition, { 'max-unacked': 2 });
  assert.equal(bench.queue.unsettledCount, 3);
  ack(bench, first, 0);
  assert.deepEqual([bench.queue.unsettledCount, second.consumer.bodies], [2, ['3']]);
  ack(bench, first, 1);
  assert.deepEqual(second.consumer.bodies, ['3', '6']);
});

test('max-unacked does not limit consumers without acknowledgements, even those of a lower priority', () => {
  const bench = filled(6, { policy: { 'max-unacked': 2 } });
  const requests = [{ priority: 1 }, { isAutoAck: true }, {}, { isAutoAck: true }];
  const consumers = requests.map((request) => bench.subscribe(request).consumer);
  bench.settle();
  assert.deepEqual(
    consumers.map(({ bodies }) => bodies.join()),
    ['1,2', '3,5', '', '4,6'],
  );
});

test('a rate is kept within 2 % with late timers, and deliveries are spaced evenly', () => {
  for (const [count, periodMs, forMs] of [
    [1, 60_000, 6_000_000],
    [7, 1000, 20_000],
    [100, 1000, 2000],
    [150, 1000, 2000],
    [1000, 1000, 1000],
    [20_000, 1000, 1000],
  ] as const) {
    const perMs = count / periodMs;
    const policy = { 'delivery-rate': count, 'delivery-rate-period': periodMs };
    const bench = filled(Math.ceil(perMs * forMs * 1.1), { policy });
    const { deliveries } = bench.subscribe({ isAutoAck: true }).consumer;
    bench.turn();
    const untilMs = bench.clock.nowMs + forMs;
    for (let round = 0; bench.clock.nowMs < untilMs; round++) {
      const before = deliveries.length;
      bench.clock.nowMs = bench.deadlines.next(Number.MAX_VALUE)!.deadlineAtMs + 1 + (round % 8); // 1 to 8 ms late
      bench.advance(0);
      assert.ok(deliveries.length - before <= 1 + 10 * perMs, `a burst at ${count} per ${periodMs} ms`);
      assert.equal(heldBy(bench), 'rate');
    }
    const share = deliveries.length / (perMs * forMs);
    assert.ok(share >= 0.98 && share <= 1.02, `${deliveries.length} deliveries at ${count} per ${periodMs} ms`);
  }
});

test('an idle queue saves one token or 10 ms of tokens', () => {
  for (const [rate, burst] of [
    [1, 1],
    [100, 1],
    [1000, 10],
  ] as const) {
    const bench = filled(30, { policy: { 'delivery-rate': rate } });
    bench.advance(60_000);
    const { consumer } = bench.subscribe();
    bench.settle();
    assert.equal(consumer.deliveries.length, burst);
  }
});

test('basic.get and redeliveries take tokens, a changed rate applies at once, and a new leader has no token', () => {
  const bench = filled(3, { arguments: { 'x-delivery-rate': 1 } });
  const holder = bench.newHolder();
  assert.deepEqual([bench.get(holder)?.type, bench.get(holder)?.type], ['got', 'empty']);
  bench.queue.release(holder);
  const { consumer } = bench.subscribe();
  bench.settle();
  bench.advance(999);
  assert.deepEqual(consumer.bodies, []);
  bench.advance(1);
  assert.deepEqual(consumer.bodies, ['1']);

  bench.advance(900);
  bench.restart();
  const next = bench.subscribe().consumer;
  bench.settle();
  bench.advance(999);
  assert.deepEqual(next.bodies, []);
  bench.advance(1);
  bench.queue.onDefinition(bench.queue.definition, { 'delivery-rate': 1, 'delivery-rate-period': 5000 });
  bench.advance(4999);
  assert.deepEqual(next.bodies, ['1']);
  bench.queue.onDefinition(bench.queue.definition, null);
  bench.settle();
  assert.deepEqual(next.bodies, ['1', '2']);
});

test('messages expire behind a throttle that waits for a token or a settle', () => {
  for (const limit of ['x-delivery-rate', 'x-max-unacked']) {
    const bench = filled(0, { arguments: { [limit]: 1, 'x-message-ttl': 0 } });
    const { consumer } = bench.subscribe();
    bench.publishAll('1', '2');
    bench.settle();
    assert.deepEqual([consumer.bodies, bench.queue.readyCount], [['1'], 0]);
  }
});
