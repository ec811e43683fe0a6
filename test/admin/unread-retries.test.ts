/** Retries and the age of the oldest message, for messages that are only on disk. The tests control time and commits. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { LeaderReads } from '../../node/admin/messages/leader-reads.ts';
import { countsByPriority, oldestMessageMs } from '../../node/broker/queue/inspection/backlog-figures.ts';
import { LocalQueue } from '../../node/broker/queue/local-queue.ts';
import { type Modification, SettleOutcome } from '../../node/broker/queue/queue.ts';
import type { Topology } from '../../node/broker/topology/topology.ts';
import { type BenchOptions, TestBench } from '../support/queues/test-bench.ts';

const RETRY = { 'delayed-retry-type': 'all', 'delayed-retry-min': 3_600_000 };
/** The map `x-a: 1`, which makes a quorum queue copy the message to its tail. */
const ANNOTATED = { isFailed: true, annotations: Buffer.from([0xc1, 8, 2, 0xa3, 3, ...Buffer.from('x-a'), 0x50, 1]) };

class Scene extends TestBench {
  constructor(count: number, options: BenchOptions = {}) {
    super({ policy: RETRY, limits: { windowBytesMax: 20_000 }, ...options });
    for (let i = 0; i < count; i++) this.publish(String(i), { isPersistent: true });
    this.settle();
  }

  /** Takes messages, and returns them unless `outcome` is null. */
  take(count: number, outcome: SettleOutcome | null, change?: Modification): void {
    const { consumer, holder } = this.subscribe({ prefetch: count });
    this.settle();
    this.queue.setFlow(holder, false);
    if (outcome === null) return;
    for (const { epoch, position } of consumer.deliveries) this.queue.settle(holder, epoch, position, outcome, change);
    this.settle();
  }

  /** Restarts the node with so many queues that this one does not read at once. */
  restartUnread(): void {
    this.otherQueues = 200;
    this.restart();
    this.settle();
  }

  get ageMs(): number | null {
    assert.ok(this.queue instanceof LocalQueue);
    return oldestMessageMs(this.queue, this.clock.wallMs());
  }

  async retry(reads = this.reads()): Promise<unknown> {
    const answers: unknown[] = [];
    void reads.answer(1, { type: 'retry', id: 'a' }).then((answer) => answers.push(answer));
    for (; answers.length === 0; await nextTurn()) this.settle();
    return answers[0];
  }

  reads(): LeaderReads {
    return new LeaderReads({ queuesById: new Map([[1, { queue: this.queue }]]) } as unknown as Topology);
  }
}

test('a retry stores the release of messages that the queue has not read, also behind 100,000 ready ones', async () => {
  for (const readyCount of [0, 100_001]) {
    const scene = new Scene(readyCount + 700, { limits: { windowBytesMax: 1_000_000 } });
    if (readyCount > 0) scene.take(readyCount, null);
    scene.take(700, SettleOutcome.requeue);
    scene.restartUnread();
    assert.equal(scene.queue.status().work?.delayed, 0);
    const reads = scene.reads();
    let answer = await scene.retry(reads);
    while (JSON.stringify(answer) === '{"count":null}') answer = await scene.retry(reads);
    assert.deepEqual(answer, { count: 700 });
    assert.deepEqual(await scene.retry(reads), { count: 700 }, 'a repeated question gets the same answer');
    scene.restart();
    assert.ok(scene.queue instanceof LocalQueue);
    assert.equal(scene.queue.contents.requeuer.delayedBelow(0), 0, 'no due time is left on disk');
  }
});

test('a retry reaches a delayed copy behind a backlog, and later returns are delayed again', async () => {
  const scene = new Scene(300, { definition: { type: 'quorum' } });
  scene.take(2, SettleOutcome.requeue, ANNOTATED);
  assert.equal(scene.queue.status().work?.delayed, 0);
  assert.deepEqual(await scene.retry(), { count: 2 });
  scene.take(1, SettleOutcome.requeue);
  scene.restart();
  assert.equal(scene.drain().length, 299);
});

test('a retry has no result if the leadership ends before it is stored', async () => {
  const scene = new Scene(1);
  scene.take(1, SettleOutcome.requeue);
  const answer = scene.reads().answer(1, { type: 'retry', id: 'a' });
  assert.ok(scene.queue instanceof LocalQueue);
  scene.queue.stopLeading();
  const keepAlive = setInterval(() => {}, 1000); // the timers of the code do not keep the process running
  assert.equal(await answer.finally(() => clearInterval(keepAlive)), null);
});

const STATES: Readonly<Record<string, (scene: Scene) => void>> = {
  ready: () => {},
  unacknowledged: (scene) => scene.take(1, null),
  delayed: (scene) => scene.take(1, SettleOutcome.requeue),
  requeued: (scene) => scene.take(1, SettleOutcome.restore),
  recovered: (scene) => scene.restart(),
};

for (const [state, arrange] of Object.entries(STATES)) {
  test(`the age of a queue is that of its oldest message, which is ${state}`, () => {
    const scene = new Scene(1);
    scene.advance(700);
    scene.publish('new', { isPersistent: true });
    arrange(scene);
    scene.settle();
    assert.equal(scene.ageMs, 700);
  });
}

test('the age and the counts by priority include blocked messages', () => {
  const scene = new Scene(2, { definition: { type: 'quorum' }, policy: { 'message-group-by': 'routing-key' } });
  const { consumer, holder } = scene.subscribe();
  scene.settle();
  scene.advance(700);
  const [{ epoch, position } = assert.fail()] = consumer.deliveries;
  scene.queue.settle(holder, epoch, position, SettleOutcome.accept);
  assert.deepEqual([scene.queue.status().work?.blocked, scene.ageMs], [1, 700]);
  assert.ok(scene.queue instanceof LocalQueue);
  assert.deepEqual(countsByPriority(scene.queue), { 4: 1 });
});

test('the age is unknown before the first read, and known while a consumer waits for the disk', () => {
  const scene = new Scene(10_000);
  scene.advance(700);
  scene.restartUnread();
  assert.equal(scene.ageMs, null);
  scene.subscribe({ isAutoAck: true });
  const ages = new Set<number | null>();
  while (scene.queue.status().ready > 0) {
    scene.commit();
    scene.turn();
    if (scene.queue.status().ready < 10_000) ages.add(scene.ageMs);
  }
  assert.deepEqual([...ages], [700, 0]);
});
