/** Workers that restart or crash, in a queue with retries or groups. Only the message that is at fault reaches the limit. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ReleaseCause, SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { type BenchOptions, TestBench } from '../../support/queues/test-bench.ts';

const RETRY = { 'delayed-retry-type': 'all', 'delayed-retry-min': 500 };
const GROUPS = { 'message-group-by': 'routing-key', 'message-group-concurrency': 1000 };
const STEP_MS = 250;
const names = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

function benchOf(type: 'classic' | 'quorum', policy: object, bodies: readonly string[], more: BenchOptions = {}) {
  const bench = new TestBench({ definition: { type }, policy: { ...policy, 'dead-letter-exchange': 'x' }, ...more });
  for (const body of bodies) bench.publish(body, { isPersistent: true });
  bench.settle();
  return bench;
}

const deathsOf = (bench: TestBench): string[] => bench.deadLetters.deaths.map(({ body }) => body).sort();

/** Runs one job at a time. It holds `countdown` jobs for ever, and restarts a second after a `poison` job. */
class Worker {
  readonly done: string[] = [];
  crashCount = 0;
  private readonly bench: TestBench;
  private readonly name: string;
  private readonly channelCount: number;
  private readonly poisonMs: number;
  private channels: (ReturnType<TestBench['subscribe']> & { next: number })[] = [];
  private busyMs = 0;

  constructor(bench: TestBench, name: string, channelCount = 1, poisonMs = 0) {
    this.bench = bench;
    this.name = name;
    this.channelCount = channelCount;
    this.poisonMs = poisonMs;
  }

  get held(): string[] {
    return this.channels.flatMap(({ consumer }) => consumer.deliveries.map(({ body }) => body));
  }

  step(): void {
    const { bench } = this;
    this.busyMs += STEP_MS;
    if (this.channels.length === 0) {
      if (this.busyMs < 1000) return;
      const description = {
        connectionName: `${this.name} ${this.crashCount}`,
        channelNumber: 1,
        user: '',
        arguments: {},
      };
      const request = { prefetch: this.channelCount === 1 ? 40 : 1, description };
      this.channels = names('', this.channelCount).map(() => ({ ...bench.subscribe(request), next: 0 }));
      this.busyMs = 0;
      return;
    }
    for (const channel of this.channels) {
      const { deliveries } = channel.consumer;
      while (deliveries[channel.next]?.body.startsWith('countdown')) channel.next++;
      const job = deliveries[channel.next];
      if (job === undefined) continue;
      if (job.body.startsWith('poison')) {
        if (this.busyMs < this.poisonMs) return;
        this.crashCount++;
        for (const { holder } of this.channels.splice(0)) bench.queue.release(holder);
      } else {
        channel.next++;
        this.done.push(job.body);
        bench.queue.settle(channel.holder, job.epoch, job.position, SettleOutcome.accept);
      }
      break;
    }
    this.busyMs = 0;
  }
}

function work(bench: TestBench, workers: readonly Worker[], seconds: number): void {
  for (let ms = 0; ms < seconds * 1000; ms += STEP_MS) {
    for (const worker of workers) worker.step();
    bench.advance(STEP_MS);
    bench.settle();
  }
}

/** Gives all ready messages to a consumer and releases it. Returns their delivery counts. */
function hold(bench: TestBench, cause: ReleaseCause): number[] {
  const { consumer, holder } = bench.subscribe({ prefetch: 20 });
  bench.settle();
  bench.queue.release(holder, cause);
  bench.settle();
  return consumer.deliveries.map(({ deliveryCount }) => deliveryCount);
}

for (const [type, kind, keys] of [
  ['classic', 'retries', RETRY],
  ['quorum', 'retries', RETRY],
  ['classic', 'groups', GROUPS],
  ['quorum', 'groups', GROUPS],
] as const) {
  test(`50 orderly restarts neither count nor delay, in a ${type} queue with ${kind}`, () => {
    const bench = benchOf(type, { ...keys, 'delivery-limit': 0 }, names('job', 20));
    for (let i = 0; i < 50; i++) assert.deepEqual(hold(bench, i % 2 ? 'closed' : 'spared'), Array(20).fill(0));
    assert.deepEqual(deathsOf(bench), []);
  });

  test(`only poison jobs reach the limit, in a ${type} queue with ${kind}`, () => {
    for (const limit of [0, 1, 10]) {
      for (const [workerCount, channelCount, countdowns, poisons, poisonMs] of [
        [1, 1, 0, 1, 0],
        [3, 1, 0, 1, 0],
        [1, 4, 0, 1, 0],
        [1, 1, 15, 1, 0],
        [3, 1, 15, 1, 0],
        [2, 1, 15, 3, 0],
        [1, 1, 5, 1, 20_000],
      ] as const) {
        const what = JSON.stringify({ limit, workerCount, channelCount, countdowns, poisons, poisonMs });
        const [healthy, poison, held] = [names('job', 19), names('poison', poisons), names('countdown', countdowns)];
        const bodies = [...held, ...healthy.slice(0, 3), ...poison, ...healthy.slice(3)];
        const bench = benchOf(type, { ...keys, 'delivery-limit': limit }, bodies);
        const workers = names('w', workerCount).map((name) => new Worker(bench, name, channelCount, poisonMs));
        for (let i = 0; i < 100 && deathsOf(bench).length < poisons; i++) work(bench, workers, 10);
        work(bench, workers, 90);
        assert.deepEqual(deathsOf(bench), poison, what);
        assert.deepEqual(workers.flatMap(({ done }) => done).sort(), healthy.sort(), what);
        assert.equal(workers.flatMap((it) => it.held).filter((body) => held.includes(body)).length, countdowns, what);
        const crashes = workers.reduce((sum, { crashCount }) => sum + crashCount, 0);
        assert.ok(
          crashes > limit * poisons && crashes <= (limit + (poisonMs > 0 ? 10 : poisons > 1 ? 8 : 5)) * poisons,
          `${what} ${crashes}`,
        );
      }
    }
  });
}

test('the crashes that were counted survive a restart of the queue', () => {
  const bench = benchOf('quorum', { ...GROUPS, 'delivery-limit': 5 }, ['poison', ...names('job', 19)]);
  const worker = new Worker(bench, 'w');
  while (worker.crashCount < 5) work(bench, [worker], STEP_MS / 1000);
  bench.restart();
  assert.deepEqual(hold(bench, 'closed'), [3, ...Array(19).fill(0)]);
});

test('a poison job is found behind countdown jobs whose content has left memory', () => {
  const bodies = [...names('countdown', 15), 'poison'].map((name) => name.padEnd(3000));
  const bench = benchOf('quorum', { ...RETRY, 'delivery-limit': 1 }, bodies, { limits: { windowBytesMax: 20_000 } });
  work(bench, [new Worker(bench, 'w')], 600);
  assert.deepEqual(deathsOf(bench), bodies.slice(-1));
});

test('two crashes without a poison job delay other jobs for at most 15 s, and the status says why', () => {
  const bench = benchOf('quorum', { ...GROUPS, 'delivery-limit': 5 }, names('countdown', 20));
  for (let i = 0; i < 2; i++) hold(bench, 'abandoned');
  bench.publish('job', { isPersistent: true });
  const worker = new Worker(bench, 'w');
  work(bench, [worker], 2);
  assert.equal(bench.queue.status().work?.heldBy, 'crashes');
  work(bench, [worker], 15);
  assert.deepEqual([worker.done, bench.queue.status().work?.heldBy], [['job'], null]);
});

test('an ack timeout counts only for the oldest delivery', () => {
  const bench = benchOf('quorum', { ...GROUPS, 'delivery-limit': 0, 'consumer-timeout': 1000 }, ['a', 'b', 'c']);
  bench.subscribe({ prefetch: 20 });
  work(bench, [], 2);
  assert.deepEqual(deathsOf(bench), ['a']);
});

test('another quorum queue counts every end of a channel, unless the broker has caused it', () => {
  const bench = benchOf('quorum', { 'delivery-limit': 5 }, ['a', 'b']);
  const counts = (['closed', 'abandoned', 'spared', 'closed'] as const).map((cause) => hold(bench, cause).join());
  assert.deepEqual(counts, ['0,0', '1,1', '2,2', '2,2']);
});
