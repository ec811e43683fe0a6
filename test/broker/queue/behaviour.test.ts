/** The rules that `quorum_queue_behaviour` selects, in one queue with a controlled clock and store. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BEHAVIOUR_PARAMETER, type BehaviourName } from '../../../cluster/metadata/quorum-behaviour.ts';
import type { Place, Slice } from '../../../node/broker/queue/inspection/browser.ts';
import { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import { SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { type BenchOptions, bodyOf, SUBSCRIBE_DEFAULTS, TestBench } from '../../support/queues/test-bench.ts';

const SINGLE = { 'x-single-active-consumer': true };

function quorum(name: BehaviourName, { policy, definition, ...options }: BenchOptions = {}): TestBench {
  const selected = { ...policy, [BEHAVIOUR_PARAMETER]: name };
  return new TestBench({ ...options, definition: { type: 'quorum', ...definition }, policy: selected });
}

function change(bench: TestBench, name: BehaviourName): void {
  bench.queue.onDefinition(bench.queue.definition, { [BEHAVIOUR_PARAMETER]: name });
  bench.settle();
}

/** Publishes words such as `a7`, which has priority 7. A word without a number has no priority. */
function publish(bench: TestBench, words: string): void {
  for (const word of words.split(' ')) bench.publish(word, { priority: word.length > 1 ? Number(word.slice(1)) : -1 });
  bench.settle();
}

function settleAll(bench: TestBench, { consumer, holder }: ReturnType<TestBench['subscribe']>): void {
  for (const { epoch, position } of consumer.deliveries)
    bench.queue.settle(holder, epoch, position, SettleOutcome.accept);
  bench.settle();
}

test('the default delivery limit applies to the quorum queues of applications that have none', () => {
  const limitOf = (name: BehaviourName, options: BenchOptions = {}) =>
    quorum(name, options).queue.settings.deliveryLimit;
  assert.deepEqual([limitOf('3.13'), limitOf('4.0'), limitOf('4.3')], [null, 20, 20]);
  assert.equal(limitOf('4.0', { arguments: { 'x-delivery-limit': 50 } }), 50);
  assert.equal(limitOf('4.0', { policy: { 'delivery-limit': -1 } }), null);
  assert.equal(limitOf('4.0', { definition: { type: 'classic' } }), null);
  assert.equal(limitOf('4.0', { definition: { name: 'mqtt-subscription-aqos1' } }), null);
});

for (const [name, expected] of [
  ['3.13', 'a0 b c3 d4 e5 f31 g200 h9 i5'],
  ['4.0', 'e5 f31 a0 g200 h9 b i5 c3 d4'],
  ['4.3', 'f31 g200 h9 e5 i5 b d4 c3 a0'],
] as const) {
  test(`${name} delivers ${expected}, also after a restart`, () => {
    for (const isRestarted of [false, true]) {
      const bench = quorum(name);
      publish(bench, 'a0 b c3 d4 e5 f31 g200 h9 i5');
      if (isRestarted) bench.restart();
      assert.equal(bench.drain().join(' '), expected);
    }
  });
}

test('4.0 delivers no normal message before an older high one, and a returned message first', () => {
  const bench = quorum('4.0');
  publish(bench, 'a5 b5 c5 d5 e');
  assert.equal(bench.drain().join(' '), 'a5 b5 c5 d5 e');
  publish(bench, 'f');
  const holder = bench.newHolder();
  bench.get(holder);
  publish(bench, 'g5 h5');
  bench.queue.release(holder);
  assert.equal(bench.drain().join(' '), 'f g5 h5');
});

test('a backlog has the normal priority when priorities begin, and its order of arrival when they end', () => {
  const bench = quorum('3.13');
  publish(bench, 'a9 b0');
  change(bench, '4.3');
  publish(bench, 'c1 d e5 f0');
  const browsed: string[] = [];
  let from: Place | null = { lane: 255, position: 0 };
  for (; from !== null; bench.settle()) {
    assert.ok(bench.queue instanceof LocalQueue);
    bench.queue.browse({
      ...{ from, until: 99, countMax: 2, shouldRemove: () => false },
      done(slice: Slice | null) {
        browsed.push(...slice!.messages.map(({ message }) => bodyOf(message)));
        from = slice!.next;
      },
    });
  }
  assert.equal(browsed.join(' '), 'e5 a9 b0 d c1 f0');
  change(bench, '3.13');
  publish(bench, 'g9');
  assert.equal(bench.drain().join(' '), 'a9 b0 c1 d e5 f0 g9');
});

test('any changes of the behaviour with a backlog on disk deliver each message once, in the order of its lane', () => {
  for (let seed = 1; seed <= 20; seed++) {
    let state = seed;
    const below = (limit: number): number => (state = (state * 48_271) % 0x7fff_ffff) % limit;
    const bench = quorum('4.3', { limits: { windowBytesMax: 8000 } });
    const { consumer, holder } = bench.subscribe({ isAutoAck: true });
    const published: string[] = [];
    for (let round = 0; round < 8; round++) {
      change(bench, (['3.13', '4.0', '4.3'] as const)[below(3)]!);
      bench.queue.setFlow(holder, false);
      for (let left = below(60); left > 0; left--) {
        const priority = below(8) - 1;
        published.push(`${round}/${priority} ${1000 + published.length}`);
        bench.publish(published.at(-1)!, { priority });
      }
      bench.settle();
      bench.queue.setFlow(holder, below(2) === 0);
      bench.turn();
      bench.queue.setFlow(holder, false);
    }
    bench.queue.setFlow(holder, true);
    bench.settle();
    const byKind = (a: string, b: string): number => a.split(' ')[0]!.localeCompare(b.split(' ')[0]!);
    assert.deepEqual(consumer.bodies.toSorted(byKind), published.toSorted(byKind), `seed ${seed}`);
  }
});

test('a higher priority replaces the single active consumer when that has settled its messages', () => {
  const bench = quorum('4.0', { arguments: SINGLE });
  const low = bench.subscribe({ consumerTag: 'low' });
  publish(bench, 'a');
  const [middle, high] = [bench.subscribe({ priority: 1 }), bench.subscribe({ priority: 2, consumerTag: 'high' })];
  publish(bench, 'b');
  const state = () => [
    bench.queue.status().singleActiveConsumerTag,
    ...[low, middle, high].map((it) => it.consumer.bodies.join('')),
  ];
  assert.deepEqual(state(), ['low', 'a', '', '']);
  settleAll(bench, low);
  assert.deepEqual(state(), ['high', 'a', '', 'b']);
  bench.queue.release(high.holder);
  bench.settle();
  assert.deepEqual(state(), ['tag', 'a', 'b', 'b']);
});

test('the single active consumer continues if its successor leaves, and yields only while the behaviour says so', () => {
  const bench = quorum('3.13', { arguments: SINGLE });
  const low = bench.subscribe();
  const high = bench.subscribe({ priority: 1 });
  publish(bench, 'a');
  change(bench, '4.3');
  publish(bench, 'b');
  assert.deepEqual([low.consumer.bodies, high.consumer.bodies], [['a'], []]);
  bench.queue.release(high.holder);
  bench.settle();
  assert.deepEqual(low.consumer.bodies, ['a', 'b']);
  settleAll(bench, low);
  const [equal, next] = [bench.subscribe(), bench.subscribe({ priority: 1 })];
  publish(bench, 'c');
  assert.deepEqual([equal.consumer.bodies, next.consumer.bodies], [[], ['c']]);
});

test('the timeout of a consumer overrides that of its queue, in both directions', () => {
  for (const [own, expected] of [
    [50, [50]],
    [5000, [5000]],
    [0, []],
    [undefined, [1000]],
  ] as const) {
    const bench = quorum('3.13', { arguments: { 'x-consumer-timeout': 1000 } });
    const description = { ...SUBSCRIBE_DEFAULTS.description, arguments: { 'x-consumer-timeout': own } };
    const { consumer } = bench.subscribe({ description, ackTimeoutMs: 70 });
    publish(bench, 'a');
    bench.advance(10_000);
    assert.deepEqual(consumer.timeouts, expected);
  }
});

for (const [name, limit, isFailed, expected, deaths] of [
  ['3.13', -1, false, 'abababab', 0],
  ['4.0', -1, false, 'abababab', 0],
  ['4.3', -1, false, 'aaaaaaaa', 0],
  ['4.0', 4, false, 'aaaaabbb', 1],
  ['4.3', 4, false, 'aaaaaaaa', 0],
  ['4.3', 4, true, 'aaaaabbb', 1],
] as const) {
  test(`${name} with a limit of ${limit} delivers ${expected} if each delivery ${isFailed ? 'fails' : 'returns'}`, () => {
    const bench = quorum(name, { arguments: { 'x-delivery-limit': limit, 'x-dead-letter-exchange': '' } });
    publish(bench, 'a b');
    const { consumer, holder } = bench.subscribe({ prefetch: 1 });
    bench.settle();
    for (let count = 1; count < expected.length; count++) {
      const { epoch, position } = consumer.deliveries.at(-1)!;
      bench.queue.settle(holder, epoch, position, SettleOutcome.requeue, { isFailed, annotations: null });
      bench.settle();
    }
    assert.deepEqual([consumer.bodies.join(''), bench.deadLetters.deaths.length], [expected, deaths]);
  });
}

test('with 4.3, the end of a channel counts against the limit, and a timeout does not', () => {
  const bench = quorum('4.3', { arguments: { 'x-delivery-limit': 0 } });
  publish(bench, 'a');
  bench.subscribe({ ackTimeoutMs: 10 });
  bench.settle();
  bench.advance(20);
  const { consumer, holder } = bench.subscribe();
  bench.settle();
  bench.queue.release(holder);
  assert.deepEqual([consumer.deliveries.map((it) => it.deliveryCount), bench.drain()], [[1], []]);
});
