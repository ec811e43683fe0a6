/** Rates, histories and totals from counters that the test sets, with a clock that it advances. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { historyTimes, noTimes } from '../../../node/admin/statistics/history-times.ts';
import { layouts } from '../../../node/admin/statistics/layouts.ts';
import { LocalStatistics } from '../../../node/admin/statistics/local-statistics.ts';
import { type Measured, statisticsOf } from '../../../node/admin/statistics/measured.ts';
import { Sampler } from '../../../node/admin/statistics/sampler.ts';
import { FakeBroker } from './fake-broker.ts';

const INTERVAL_MS = 5000;
const RETENTION = [
  { ageSeconds: 60, intervalSeconds: 5 },
  { ageSeconds: 3600, intervalSeconds: 60 },
];

class World {
  nowMs = 1_700_000_000_000;
  readonly broker = new FakeBroker();
  readonly sampler = new Sampler(this.broker, {
    intervalMs: INTERVAL_MS,
    viewedHistoryMs: 600_000,
    retention: RETENTION,
  });
  private readonly view = {
    get: (_table: string, key: string) => {
      for (const { queue } of this.broker.topology.queuesById.values()) {
        if (queue.definition.name === key) return queue.definition;
      }
      return null;
    },
  } as unknown as MetadataView; // only queues are looked up, by their plain name
  readonly local = new LocalStatistics(this.broker, this.view, this.sampler);

  constructor() {
    this.broker.connections.endedCounters = this.sampler;
  }

  /** Advances by one interval and samples everything. Returns the number of slices. */
  pass(isMemoryLow = false): number {
    this.nowMs += INTERVAL_MS;
    return [...this.sampler.pass(this.nowMs, isMemoryLow)].length + 1;
  }

  queue(name: string, ageSeconds = 0) {
    const range = { ageSeconds, incrementSeconds: 5 };
    const times =
      ageSeconds === 0
        ? noTimes
        : historyTimes({ lengths: range, messageRates: range, dataRates: null, nodeStats: null }, this.nowMs);
    const [[, measured] = []] = this.local.objects('queues', [name], times);
    return statisticsOf(layouts.queues, measured as Measured, times);
  }

  vhost(vhosts: readonly string[] | null) {
    const { messageStats, counters } = statisticsOf(layouts.vhosts, this.local.totals(vhosts, noTimes), noTimes);
    return { ...messageStats, ...counters };
  }
}

test('a rate is the change between the last two samples, and a value is the current one', () => {
  const world = new World();
  const queue = world.broker.addQueue('/', 'q');
  world.pass();
  queue.counters.publish = 50;
  queue.readyCount = 50;
  world.pass();
  queue.counters.publish = 51;
  queue.readyCount = 30;
  const { messageStats, counters } = world.queue('q');
  assert.deepEqual(messageStats, { publish: { value: 51, rate: 10 } });
  assert.deepEqual(counters['messages'], { value: 30, rate: 10 });
  world.pass();
  assert.deepEqual(world.queue('q').counters['messages_ready'], { value: 30, rate: -4 });
  world.pass();
  assert.deepEqual(world.queue('q').messageStats, { publish: { value: 51, rate: 0 } });
});

test('a history has the samples of the last minute, newest first, with their averages', () => {
  const world = new World();
  const queue = world.broker.addQueue('/', 'q');
  world.pass();
  for (let i = 1; i <= 20; i++) {
    queue.counters.publish = 10 * i;
    world.pass();
  }
  const publish = world.queue('q', 20).messageStats!['publish'];
  assert.deepEqual(publish, {
    value: 200,
    rate: 2,
    samples: [200, 190, 180, 170, 160].map((sample, i) => ({ sample, timestamp: world.nowMs - i * 5000 })),
    avg: 180,
    avgRate: 2,
  });
  assert.equal(world.queue('q', 600).messageStats!['publish']!.samples!.length, 13, 'the rest is not known');
  // The request above has made the sampler keep a longer history for this queue.
  for (let i = 0; i < 10; i++) {
    queue.counters.publish += 5;
    world.pass();
  }
  assert.equal(world.queue('q', 600).messageStats!['publish']!.samples!.length, 23);
});

test('the length of a queue under its former leader is unknown, but a new queue was empty', () => {
  const world = new World();
  world.pass();
  for (const [name, epoch] of Object.entries({ new: 1, taken: 2 }))
    world.broker.addQueue('/', name, epoch).readyCount = 9;
  const lengths = (name: string) =>
    world.queue(name, 15).counters['messages_ready']!.samples!.map(({ sample }) => sample);
  assert.deepEqual(lengths('taken'), []);
  world.pass();
  world.pass();
  assert.deepEqual(lengths('taken'), [9, 9]);
  assert.deepEqual(lengths('new'), [9, 9, 0, 0]);
});

test('an idle queue has a constant value, also after its samples were dropped', () => {
  const world = new World();
  const queue = world.broker.addQueue('/', 'q');
  world.pass();
  queue.counters.publish = 7;
  for (let i = 0; i < 30; i++) world.pass();
  const { samples, rate } = world.queue('q', 60).messageStats!['publish']!;
  assert.deepEqual([rate, samples!.map(({ sample }) => sample)], [0, Array(13).fill(7)]);
  queue.counters.publish = 17;
  world.pass();
  assert.equal(world.queue('q').messageStats!['publish']!.rate, 2);
});

test('totals include the work of channels, connections and vhosts that no longer exist', () => {
  const world = new World();
  const first = world.broker.connect('a');
  const channel = first.open();
  const brief = first.open();
  world.broker.connect('b').open().counters.publish = 1000;
  world.pass();
  channel.counters.publish = 10;
  world.pass();
  channel.counters.publish = 15;
  brief.counters.publish = 3;
  first.counters.receivedBytes = 500;
  assert.equal(world.vhost(['a'])['publish']!.value, 18, 'up to this moment');
  first.closeChannel(brief);
  world.broker.connections.remove(first);
  first.closeChannel(channel); // the registry has counted it already
  assert.equal(world.vhost(['a'])['publish']!.value, 18);
  for (let i = 0; i < 3; i++) world.pass();
  assert.deepEqual([world.vhost(['a'])['publish']!.value, world.vhost(['a'])['recv_oct']!.value], [18, 500]);
  assert.equal(world.vhost(['a', 'b'])['publish']!.value, 1018);
  world.broker.topology.vhosts.delete('a');
  world.pass();
  assert.equal(world.vhost(null)['publish']!.value, 1018);
});

test('when memory is low, objects keep two samples: enough for a rate', () => {
  const world = new World();
  const queues = Array.from({ length: 3000 }, (_, i) => world.broker.addQueue('/', `q${i}`));
  const publish = (): void => {
    for (const { counters } of queues) counters.publish += 5;
  };
  for (let i = 0; i < 15; i++, publish()) world.pass();
  const before = world.sampler.queues.bytes;
  for (let i = 0; i < 2; i++, publish()) world.pass(true);
  assert.ok(world.sampler.queues.bytes < before / 4, `${world.sampler.queues.bytes} of ${before} bytes`);
  assert.equal(world.queue('q2999').messageStats!['publish']!.rate, 1);
  assert.equal(world.queue('q2999', 60).messageStats!['publish']!.samples!.length, 2);
});

test('ten thousand queues are sampled in many slices, and those that were never used take no memory', () => {
  const world = new World();
  for (let i = 0; i < 10_000; i++) world.broker.addQueue('/', `q${i}`);
  assert.ok(world.pass() >= 10);
  assert.deepEqual([world.sampler.queues.count, world.sampler.queues.bytes], [0, 0]);
});

test('a deleted queue leaves no samples', () => {
  const world = new World();
  world.broker.addQueue('/', 'q').counters.publish = 1;
  world.pass();
  assert.equal(world.sampler.queues.count, 1);
  world.broker.topology.queuesById.clear();
  world.pass();
  assert.deepEqual([world.sampler.queues.count, world.sampler.queues.bytes], [0, 0]);
});
