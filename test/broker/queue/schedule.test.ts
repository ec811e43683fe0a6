/** Messages with `x-opt-delivery-time` on one leader. The tests control the clock and the commits. */
import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { NodeShares } from '../../../node/broker/base/shares.ts';
import type { Place, Slice } from '../../../node/broker/queue/inspection/browser.ts';
import { SCHEDULED_LANE } from '../../../node/broker/queue/lanes/ready-lanes.ts';
import type { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import { WindowBudget } from '../../../node/broker/queue/pager/window-budget.ts';
import { PublishOutcome, SettleOutcome } from '../../../node/broker/queue/queue.ts';
import type { FieldTable, FieldValue } from '../../../proto/amqp091/field-table.ts';
import { Message } from '../../../proto/entry/message.ts';
import { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { type BenchOptions, bodyOf } from '../../support/queues/test-bench.ts';
import type { MessageOptions } from '../support/messages.ts';
import { BY_KEY, RETRY, Scene } from './group-scene.ts';

const HOUR_MS = 3_600_000;
const DEAD = { 'dead-letter-exchange': 'dead' };
const LARGE = { body: 'x'.repeat(100_000) };
const SMALL = { limits: { windowBytesMax: 4000 } };
/** An idle queue keeps this window. */
const roomy = (bytes: number): BenchOptions => ({
  windows: new WindowBudget(bytes, 1e9, { unwrittenBytes: 0 }),
  limits: { windowBytesMax: bytes },
});
const timeHeader = (value: FieldValue): FieldTable => [['x-opt-delivery-time', value]];
const many = (count: number): string => Array.from({ length: count }, (_, i) => `far${i}`).join(' ');

class Jobs extends Scene {
  constructor(policy: BenchOptions['policy'] = {}, options: BenchOptions = {}) {
    super(policy, options);
  }

  plan(names: string, inMs: number, options: MessageOptions = {}): this {
    const headers = [...timeHeader({ t: 'l', v: this.clock.wallMs() + inMs }), ...(options.headers ?? [])];
    this.send(names, { ...options, headers });
    this.settle();
    return this;
  }

  /** Lets time pass. Reads and commits take none. */
  pass(ms: number): this {
    const untilMs = this.clock.nowMs + ms;
    this.settle();
    for (let next = this.deadlines.next(untilMs); next !== null; next = this.deadlines.next(untilMs)) {
      this.advance(Math.max(0, next.deadlineAtMs - this.clock.nowMs));
      this.settle();
    }
    this.clock.nowMs = untilMs;
    return this;
  }

  get counts(): [ready: number, delayed: number] {
    const { ready, work } = this.queue.status();
    return [ready, work?.delayed ?? 0];
  }

  get deaths(): string[] {
    return this.deadLetters.deaths.map(({ body, reason }) => `${body} ${reason}`);
  }

  browseAll(removed = ''): string[] {
    const bodies: string[] = [];
    for (let from: Place | null = { lane: 255, position: 0 }; from !== null;) {
      const slices: (Slice | null)[] = [];
      const done = (slice: Slice | null) => slices.push(slice);
      const queue = this.queue as LocalQueue;
      queue.browse({ from, until: 1e9, countMax: 7, shouldRemove: (_, it) => bodyOf(it) === removed, done });
      this.settle();
      bodies.push(...slices[0]!.messages.map(({ message }) => bodyOf(message)));
      from = slices[0]!.next;
    }
    return bodies;
  }
}

/** Other queues keep the disk of the node busy from now on. */
function behindDisk(jobs: Jobs): Jobs {
  mock.getter(jobs.store, 'unwrittenBytes', () => 1e9);
  return jobs;
}

test('only a future time delays a message', () => {
  const timeMs = new Jobs().clock.wallMs() + 5000;
  const cases: readonly [FieldValue, boolean][] = [
    [{ t: 'l', v: timeMs }, true],
    [{ t: 'T', v: timeMs / 1000 }, true],
    [{ t: 'l', v: '9223372036854775807' }, true],
    [{ t: 'l', v: timeMs - 5000 }, false],
    [{ t: 'l', v: -timeMs }, false],
    [{ t: 'I', v: 5000 }, false],
    [{ t: 'd', v: timeMs - 0.25 }, true],
    [{ t: 'd', v: 1e300 }, true],
    [{ t: 'S', v: String(timeMs) }, true],
    [{ t: 'S', v: `${timeMs - 1}.75` }, true],
    [{ t: 'S', v: timeMs.toExponential().toUpperCase().replace('+', '') }, true],
    [{ t: 'x', v: String(timeMs) }, true],
    [{ t: 'V' }, false],
  ];
  for (const [value, isDelayed] of cases) {
    const jobs = new Jobs();
    jobs.send('a', { headers: timeHeader(value) });
    assert.deepEqual(jobs.pass(4999).counts, isDelayed ? [0, 1] : [1, 0], JSON.stringify(value));
    assert.equal(jobs.publisher.outcomes.get(1), PublishOutcome.accepted);
  }
});

test('without the feature, a scheduled message is ready at once. That is counted, and logged once', () => {
  const old = new Jobs();
  old.missingFeature = 'scheduled_messages';
  assert.deepEqual(old.plan('a b', 5000).plan('past', -1).counts, [3, 0]);
  assert.equal(old.context.meters.unscheduledCount, 2);
  assert.match(old.owner.notes.join('\n'), /^a message is ready before .* flag scheduled_messages: [^\n]*$/);
});

test('due messages overtake the backlog and all priorities, by due time and then by arrival', () => {
  for (const options of [{ arguments: { 'x-max-priority': 9 } }, { definition: { type: 'quorum' } }] as const) {
    const jobs = new Jobs({}, options);
    jobs.send('high', { priority: 9 });
    jobs.plan('third', 300).plan('first second', 200).plan('far', HOUR_MS);
    assert.deepEqual(jobs.pass(199).counts, [1, 4]);
    assert.equal(jobs.pass(101).consume().got(), 'first second third high');
    assert.ok(jobs.consumer.deliveries.every(({ isRedelivered }) => !isRedelivered));
    assert.equal(jobs.pass(HOUR_MS - 301).got(), '');
    assert.equal(jobs.pass(1).got(), 'far');
  }
});

test('a due message that a quorum queue returns to its tail lets the backlog pass', () => {
  const jobs = new Jobs({}, { definition: { type: 'quorum' } });
  jobs.send('plain');
  assert.equal(jobs.plan('due', 10).pass(10).consume({ prefetch: 1 }).got(), 'due');
  assert.equal(jobs.answer('due', SettleOutcome.requeue).got(), 'plain');
});

test('a scheduled message takes no slot, and joins the end of its group when it is due', () => {
  const jobs = new Jobs(BY_KEY).plan('a1', 100).consume();
  jobs.send('a2 a3');
  assert.equal(jobs.got(), 'a2');
  assert.equal(jobs.pass(100).got(), '');
  assert.equal(jobs.answer('a2').got(), 'a3');
  assert.equal(jobs.answer('a3').got(), 'a1');
});

test('many due messages of one group leave the other groups of a fair queue their turns', () => {
  const jobs = new Jobs({ ...BY_KEY, 'message-group-order': 'fair' }).plan(many(50), 100).pass(100);
  jobs.send('b1');
  jobs.settle();
  assert.equal(jobs.consume({ prefetch: 2 }).got(), 'far0 b1');
});

test('a scheduled message holds its key until it is acknowledged, also after a restart', () => {
  const jobs = new Jobs({ 'message-deduplication': true }, SMALL);
  const keyed: MessageOptions = { headers: [['x-deduplication-header', { t: 'S', v: 'k' }]] };
  jobs.plan('a', 1000, keyed).plan(many(30), HOUR_MS).restart('stop');
  assert.deepEqual(jobs.plan('b', 500, keyed).pass(1000).plan('c', 0, keyed).counts, [1, 30]);
  assert.equal(jobs.consume().got(), 'a');
  assert.equal(jobs.answer('a').plan('d', 0, keyed).got(), 'd');
});

test('a TTL runs from the arrival, but is checked only when the message is due', () => {
  const jobs = new Jobs({ ...DEAD, 'message-ttl': 1000 }).plan('kept', 600).plan('expired', 2000);
  assert.deepEqual(jobs.pass(999).counts, [1, 1]);
  assert.deepEqual(jobs.pass(1).deaths, ['kept expired']);
  assert.equal(jobs.consume().pass(1000).got(), '');
  assert.deepEqual(jobs.deaths, ['kept expired', 'expired expired']);
});

test('length limits count scheduled messages, and drop-head takes ready ones before the one that is due first', () => {
  const jobs = new Jobs({ ...DEAD, 'max-length': 32 }, SMALL).plan('soonest', HOUR_MS - 1).plan(many(30), HOUR_MS);
  jobs.send('ready');
  assert.deepEqual(jobs.plan('x y z', 2 * HOUR_MS).deaths, ['ready maxlen', 'soonest maxlen', 'far0 maxlen']);
  assert.deepEqual(jobs.counts, [0, 32]);

  const refusing = new Jobs({ 'max-length-bytes': 5, overflow: 'reject-publish' }).plan('12345', HOUR_MS);
  assert.equal(refusing.publish('6'), PublishOutcome.rejected);
});

test('after a drop-head, messages that are due earlier are still read many at a time', () => {
  const turnsAfter = (dropCount: number): number => {
    const jobs = new Jobs({ 'max-length': 500 }, roomy(40_000)).plan(many(500), HOUR_MS);
    // The job that the limit drops leaves room for one more in the window.
    if (dropCount > 0) jobs.plan('dropped', HOUR_MS - 1);
    jobs.setPolicy(null).plan(many(500), 2000).consume({ isAutoAck: true });
    const turn = mock.method(jobs, 'turn');
    assert.equal(jobs.pass(2000).got(), many(500));
    return turn.mock.callCount();
  };
  const [usual, afterDrop] = [turnsAfter(0), turnsAfter(1)];
  assert.ok(usual > 0 && afterDrop < 2 * usual, `${afterDrop} turns instead of ${usual}`);
});

test('an operator sees scheduled messages after the ready ones, and removes or purges them, also after a restart', () => {
  const jobs = new Jobs({}, SMALL);
  for (const name of many(40).split(' ')) jobs.plan(name, HOUR_MS).send('ready');
  jobs.settle();
  jobs.restart();
  assert.deepEqual(jobs.counts, [40, 40]);
  assert.deepEqual(jobs.browseAll('far7'), [...Array(40).fill('ready'), ...many(40).split(' ')]);
  assert.ok(!jobs.browseAll().includes('far7'));
  jobs.restart();
  assert.deepEqual(jobs.purge(), { type: 'purged', count: 79 });
  assert.deepEqual(jobs.plan('new', 10).pass(HOUR_MS).drain(), ['new']);
  assert.equal(jobs.store.logs.get(jobs.queue.id)!.disk.records.size, 0);
});

test('a clock that is set forward, as after a suspension, is noticed within a minute', () => {
  const jobs = new Jobs().plan('a', HOUR_MS);
  jobs.clock.wallOffsetMs += HOUR_MS;
  assert.deepEqual(jobs.pass(60_000).counts, [1, 0]);
});

test('the end of retries releases no scheduled message', () => {
  assert.deepEqual(new Jobs(RETRY).plan('a', 1000).setPolicy(null).pass(999).counts, [0, 1]);
});

test('after a restart, ready messages and those that are due soon do not wait until the schedule is read', () => {
  const jobs = new Jobs().plan(many(12_000), HOUR_MS).plan('soon', 70_000).pass(69_900);
  jobs.send('ready');
  jobs.settle();
  jobs.restart();
  jobs.clock.nowMs += 100;
  jobs.consume();
  while (jobs.consumer.deliveries.length < 2) {
    jobs.turn();
    jobs.commit();
  }
  assert.deepEqual(jobs.consumer.bodies, ['ready', 'soon']);
  assert.ok(jobs.queue.counters.diskReads < 7000, `${jobs.queue.counters.diskReads} were read`);
  assert.deepEqual(jobs.counts, [0, 12_000]);
});

test('a crash marks only those scheduled messages as redelivered whose time had come', () => {
  const jobs = new Jobs().plan('missed', 100).plan('later', 300);
  jobs.clock.nowMs += 200;
  jobs.restart();
  assert.equal(jobs.consume().pass(100).got(), 'missed later');
  assert.deepEqual(
    jobs.consumer.deliveries.map(({ isRedelivered }) => isRedelivered),
    [true, false],
  );
});

test('a message in the lane of the schedule that has no time, as of priority 253 in level 20, is ready at once', () => {
  const jobs = new Jobs({}, { arguments: { 'x-max-priority': 255 } });
  jobs.send('a b', { priority: 255 });
  jobs.settle();
  for (const item of jobs.store.logs.get(jobs.queue.id)!.disk.records.values())
    Object.assign(item, { lane: SCHEDULED_LANE });
  jobs.restart();
  assert.equal(jobs.consume().got(), 'a b');
});

test('a client keeps such a message in a failover', () => {
  const jobs = new Jobs({}, { arguments: { 'x-max-priority': 255 } });
  jobs.send('a b', { priority: 255 });
  jobs.settle();
  const items = [...jobs.store.logs.get(jobs.queue.id)!.disk.records.values()];
  for (const item of items) Object.assign(item, { lane: SCHEDULED_LANE });
  jobs.restart();
  const queue = jobs.queue as LocalQueue;
  queue.beginOpening();
  queue.claim(99, Object.assign(Object.create(QueuedMessage.prototype), items[0]));
  queue.startServing();
  assert.equal(jobs.consume().got(), 'b');
  queue.release(99);
  assert.equal(jobs.got(), 'a');
});

test('the queue of a link does not schedule, and passes on the messages that its log has as scheduled', () => {
  for (const [options, isLink] of [
    [{ definition: { name: 'federation: news -> there' } }, true],
    [{ definition: { name: 'shovel: s -> there:/ 0123abcd' } }, true],
    [{ arguments: { 'x-internal-purpose': 'shovel' } }, true],
    [{ definition: { name: 'shovel: jobs' } }, false],
  ] as const) {
    assert.deepEqual(new Jobs({}, options).plan('a', HOUR_MS).counts, isLink ? [1, 0] : [0, 1]);
  }
  const definition = { name: 'jobs' };
  const jobs = new Jobs({}, { definition }).plan('a b', HOUR_MS);
  definition.name = 'shovel: s -> there:/';
  jobs.restart();
  assert.equal(jobs.pass(100).consume().got(), 'a b');
});

test('beyond its share, a queue forgets far due times, and reads them again in time', () => {
  const shares = new NodeShares(4000);
  const jobs = new Jobs({}, { ...SMALL, shares: { shares, largeQueues: new Set() } });
  for (let i = 0; i < 60; i++) jobs.plan(many(100), HOUR_MS);
  jobs.plan('earlier', HOUR_MS / 2).consume({ isAutoAck: true });
  assert.ok((jobs.queue as LocalQueue).contents.schedule!.indexBytes < 45_000);
  assert.equal(jobs.pass(HOUR_MS / 2).got(), 'earlier');
  assert.equal(jobs.pass(HOUR_MS / 2).got(), Array(60).fill(many(100)).join(' '));
});

test('each message is delivered exactly at its time, whatever leaves memory or restarts', async () => {
  const step = fc.record({
    inMs: fc.oneof(fc.integer({ min: 1, max: 2000 }), fc.integer({ min: 1, max: 200_000 })),
    passMs: fc.constantFrom(0, 0, 0, 300, 30_000),
    restarts: fc.nat(9),
  });
  const property = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), fc.boolean(), (steps, isPersistent) => {
    const jobs = new Jobs({}, SMALL).consume({ isAutoAck: true });
    let planned: { readonly name: string; readonly atMs: number }[] = [];
    const pass = (ms: number): void => {
      const got = jobs.pass(ms).got();
      const due = planned.filter(({ atMs }) => atMs <= jobs.clock.nowMs).sort((a, b) => a.atMs - b.atMs);
      assert.equal(got, due.map(({ name }) => name).join(' '));
      planned = planned.filter((job) => !due.includes(job));
      assert.deepEqual(jobs.counts, [0, planned.length]);
    };
    for (const [i, { inMs, passMs, restarts }] of steps.entries()) {
      planned.push({ name: `j${i}`, atMs: jobs.clock.nowMs + inMs });
      jobs.plan(`j${i}`, inMs, { deliveryMode: isPersistent ? 2 : 1 });
      pass(passMs);
      if (restarts > 0 || !isPersistent) continue;
      jobs.restart();
      jobs.consume({ isAutoAck: true });
    }
    pass(200_000);
  });
  await fc.assert(property, { seed: 50, numRuns: 30 });
});

test('a schedule whose positions alone fill the share is not read again and again', () => {
  const jobs = new Jobs({}, { ...SMALL, shares: { shares: new NodeShares(40_000), largeQueues: new Set() } });
  jobs.consume({ isAutoAck: true });
  const headers = timeHeader({ t: 'l', v: jobs.clock.wallMs() + HOUR_MS });
  for (const name of many(5000).split(' ')) {
    jobs.send(name, { headers });
    jobs.send('ready');
  }
  jobs.settle();
  jobs.restart();
  assert.equal(jobs.consume({ isAutoAck: true }).pass(60_000).got(), '');
  jobs.setPolicy({ 'max-length': 100 });
  assert.deepEqual(jobs.pass(60_000).counts, [0, 100]);
  assert.ok(jobs.queue.counters.diskReads < 50_000, `${jobs.queue.counters.diskReads} were read`);
  assert.equal(jobs.pass(HOUR_MS).got().split(' ').length, 100);
});

test('a queue gets its first replicas while it fetches scattered due messages', () => {
  const jobs = new Jobs({}, roomy(50_000));
  for (let i = 0; i < 6; i++) jobs.plan('near', 1000).plan(many(500), HOUR_MS);
  jobs.send(many(3000), { deliveryMode: 1 });
  jobs.advance(800);
  let [count, isDone] = [0, false];
  (jobs.queue as LocalQueue).closeForReplication(
    () => (isDone = true),
    (items, next) => {
      count += items.length;
      next();
    },
  );
  jobs.settle();
  assert.deepEqual([count, isDone], [3000, true]);
});

test('large messages among many small ones do not all come into memory before they are due', () => {
  const jobs = new Jobs({}, roomy(200_000)).plan(many(5000), HOUR_MS);
  for (let i = 0; i < 30; i++) jobs.plan('large', 1000, { body: 'x'.repeat(100_000) });
  const { pager } = (jobs.pass(999).queue as LocalQueue).contents;
  assert.ok(pager.memoryBytes < 400_000, `${pager.memoryBytes} bytes`);
  assert.deepEqual(jobs.pass(1).counts, [30, 5000]);
});

test('a large message is read only with a loan, and does not wait in memory for its time or for the disk', async () => {
  const jobs = new Jobs({}, SMALL).plan('large', 1000, { body: 'x'.repeat(1_000_000) });
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 50) await setImmediate(jobs.pass(50)); // a loan is granted asynchronously
    jobs.settle();
  };
  jobs.otherQueues = 10_000;
  jobs.restart();
  const { contents, counters } = jobs.queue as LocalQueue;
  const borrow = mock.method(jobs.context.largeReads, 'borrow');
  await pass(950);
  const { diskReads } = counters;
  assert.deepEqual([contents.pager.memoryBytes, borrow.mock.callCount()], [0, diskReads]);
  const earlier = behindDisk(new Jobs({}, { dueLine: jobs.context.dueLine }).plan('large', 10, LARGE));
  earlier.advance(10);
  behindDisk(jobs);
  await pass(1000);
  assert.deepEqual([jobs.counts, contents.pager.memoryBytes, counters.diskReads], [[0, 1], 0, diskReads + 1]);
  earlier.settle();
  await pass(100);
  assert.deepEqual(jobs.counts, [1, 0]);
});

test('small due messages are on time while the disk is behind with other queues', () => {
  const jobs = behindDisk(new Jobs()).consume();
  for (let i = 0; i < 200; i++) assert.equal(jobs.plan(`job${i}`, 100).pass(100).got(), `job${i}`);
});

test('while the disk is behind, a burst of due messages writes one batch for each commit', () => {
  const jobs = new Jobs({}, { ...roomy(1e7), limits: { windowBytesMax: 1e7, unwrittenBytesMax: 100_000 } });
  behindDisk(jobs.plan(many(100), 100, { body: 'x'.repeat(10_000) })).advance(1000);
  assert.deepEqual(jobs.counts, [10, 90]);
  jobs.commit();
  jobs.advance(1000);
  assert.deepEqual(jobs.counts, [20, 80]);
});

test('a burst of small due messages goes on while another queue is first in the line', () => {
  const options = { ...roomy(1e7), dueLine: new Set<never>() };
  behindDisk(new Jobs({}, options).plan('large', 100, LARGE)).advance(100);
  const jobs = behindDisk(new Jobs({}, options).plan(many(1000), 100));
  assert.deepEqual(jobs.pass(100).counts, [1000, 0]);
});

test('while the disk is behind, queues with large due messages take turns in the order of their arrival', () => {
  const options = { ...roomy(1e7), dueLine: new Set<never>() };
  const limits = { ...options.limits, unwrittenBytesMax: 1000 };
  const all = [1, 2, 3, 4].map(() => behindDisk(new Jobs({}, { ...options, limits }).plan('a b', 100, LARGE)));
  const [first, deleted, purged, last] = all as [Jobs, Jobs, Jobs, Jobs];
  const ready = (): number[] => {
    for (const jobs of all) jobs.turn();
    return [first, last].map(({ counts }) => counts[0]);
  };
  for (const jobs of all) jobs.advance(1000);
  assert.deepEqual(ready(), [1, 0]);
  first.commit();
  deleted.queue.onDeleted();
  purged.purge();
  assert.deepEqual(ready(), [1, 1]);
  last.commit();
  assert.deepEqual(ready(), [2, 1]);
});

test('the priorities 254 and 255 keep their lane of level 20, so new messages do not overtake a stored backlog', () => {
  const jobs = new Jobs({}, { arguments: { 'x-max-priority': 255 } });
  jobs.send('high1 high2', { priority: 255 });
  jobs.send('low', { priority: 253 });
  jobs.settle();
  for (const item of jobs.store.logs.get(jobs.queue.id)!.disk.records.values())
    if (item.position < 3) Object.assign(item, { lane: 254 });
  jobs.restart();
  jobs.send('high3', { priority: 255 });
  assert.equal(jobs.consume().got(), 'high1 high2 high3 low');
});

test('a fetched message does not keep the whole record in which it was read', () => {
  const jobs = new Jobs({}, roomy(20_000)).plan('near', 1000).plan(many(200), HOUR_MS);
  const own = mock.method(Message.prototype, 'own');
  jobs.pass(900);
  own.mock.restore();
  assert.deepEqual(
    own.mock.calls.map((call) => bodyOf(call.this as Message)),
    ['near'],
  );
});
