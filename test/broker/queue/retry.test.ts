/** Returns in place and delayed retries on one leader. The tests control the clock and the commits. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ENTRY_BYTES } from '../../../node/broker/base/limits.ts';
import { NodeShares } from '../../../node/broker/base/shares.ts';
import type { Place, Slice } from '../../../node/broker/queue/inspection/browser.ts';
import { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import {
  FAILURE,
  type Modification,
  PublishOutcome,
  type ReleaseCause,
  SettleOutcome,
} from '../../../node/broker/queue/queue.ts';
import { SeededRandom } from '../../../proto/base/random/seeded-random.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { type BenchOptions, bodyOf, type MessageOptions, TestBench } from '../../support/queues/test-bench.ts';

const QUORUM = { type: 'quorum' } as const;
const RETRY = { 'delayed-retry-type': 'all', 'delayed-retry-min': 500, 'delayed-retry-max': 1500 };
const HOUR_MS = 3_600_000;
const HOURLY = { 'delayed-retry-type': 'all', 'delayed-retry-min': HOUR_MS };
/** The map `x-a: 1`. */
const ANNOTATIONS = Buffer.from([0xc1, 8, 2, 0xa3, 3, ...Buffer.from('x-a'), 0x50, 1]);

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));

/** Returns the options of the queues of a node that has memory for this many delayed messages. */
function nodeFor(count: number, ownAsideMax: number): BenchOptions {
  return { shares: { shares: new NodeShares(count * ENTRY_BYTES), largeQueues: new Set() }, limits: { ownAsideMax } };
}

/** A queue with persistent messages, and a client that uses basic.get. */
class Scene extends TestBench {
  private holder = this.newHolder();
  private token = 1e6;

  constructor(options: BenchOptions, bodies: readonly string[] = ['a'], message: MessageOptions = {}) {
    super({ policy: RETRY, ...options });
    for (const body of bodies) this.publish(body, { isPersistent: true, ...message });
    this.settle();
  }

  /** Returns null if the queue answers that it is empty. */
  take() {
    this.queue.get(this.holder, false, this.replies, ++this.token);
    this.settle();
    const reply = this.replies.replies.get(this.token);
    assert.ok(reply?.type === 'got' || reply?.type === 'empty');
    return reply.type === 'got' ? { ...reply, body: bodyOf(reply.message) } : null;
  }

  end(got: ReturnType<Scene['take']>, outcome: SettleOutcome = SettleOutcome.requeue, change?: Modification): void {
    this.queue.settle(this.holder, got!.epoch, got!.position, outcome, change);
    this.settle();
  }

  nack(count = 1, change?: Modification): void {
    for (let i = 0; i < count; i++) this.end(this.take(), SettleOutcome.requeue, change);
  }

  close(cause?: ReleaseCause): void {
    this.queue.release(this.holder, cause);
    this.holder = this.newHolder();
    this.settle();
  }

  pass(ms: number): void {
    this.advance(ms);
    this.settle();
  }

  /** Waits for the next due time, and returns how long that took. Checks that the timer is neither early nor late. */
  awaitRetry(): number {
    const delayMs = (this.queue.status().work?.nextDelayedAtMs ?? this.clock.wallMs()) - this.clock.wallMs();
    if (delayMs === 0) return 0;
    const { readyCount } = this.queue;
    this.pass(delayMs - 1);
    assert.equal(this.queue.readyCount, readyCount);
    this.pass(1);
    assert.ok(this.queue.readyCount > readyCount);
    return delayMs;
  }

  /** Ready, unsettled and delayed messages. */
  get counts(): number[] {
    const { ready, unsettled, work } = this.queue.status();
    return [ready, unsettled, work?.delayed ?? 0];
  }

  browseAll(shouldRemove = (_body: string): boolean => false): string[] {
    assert.ok(this.queue instanceof LocalQueue);
    const bodies: string[] = [];
    for (let from: Place | null = { lane: 255, position: 0 }; from !== null;) {
      const slices: (Slice | null)[] = [];
      const done = (slice: Slice | null) => slices.push(slice);
      this.queue.browse({ from, until: 1e9, countMax: 7, shouldRemove: (_, it) => shouldRemove(bodyOf(it)), done });
      this.settle();
      bodies.push(...slices[0]!.messages.map(({ message }) => bodyOf(message)));
      from = slices[0]!.next;
    }
    return bodies;
  }
}

test('138: a quorum queue with a delivery limit or retries returns a message in place, and stores its count', () => {
  for (const policy of [{ 'delivery-limit': 5 }, { ...RETRY, 'delayed-retry-type': 'failed' }]) {
    const scene = new Scene({ definition: QUORUM, policy }, ['1', '2', '3']);
    scene.nack(2);
    scene.restart();
    const got = [scene.take(), scene.take(), scene.take()].map((it) => `${it?.body}:${it?.deliveryCount}`);
    assert.deepEqual(got, ['1:2', '2:0', '3:0']);
  }
});

const RETURNS: Readonly<Record<string, (scene: Scene) => void>> = {
  nack: (scene) => scene.nack(),
  reject: (scene) => scene.nack(1, FAILURE),
  close: (scene) => scene.take() && scene.close(),
  'broken link': (scene) => scene.take() && scene.close('spared'),
  restore: (scene) => scene.end(scene.take(), SettleOutcome.restore),
  unsent: (scene) => scene.end(scene.take(), SettleOutcome.unsent),
};

for (const type of ['classic', 'quorum'] as const) {
  const definition = { type };

  test(`the delay depends on the type of the retry and the kind of the return, in a ${type} queue`, () => {
    const [rising, constant, none] = [
      [500, 1000, 1500, 1500],
      [500, 500, 500, 500],
      [0, 0, 0, 0],
    ];
    for (const [retryType, ofFailures, ofOthers] of [
      ['all', rising, constant],
      ['failed', rising, none],
      ['returned', none, constant],
      ['disabled', none, none],
    ] as const) {
      const delays = Object.values(RETURNS).map((giveBack) => {
        const scene = new Scene({ definition, policy: { ...RETRY, 'delayed-retry-type': retryType } });
        return numbers(4).map(() => {
          giveBack(scene);
          return scene.awaitRetry();
        });
      });
      assert.deepEqual(delays, [ofOthers, ofFailures, ofFailures, none, none, none], retryType);
    }
  });

  test(`other messages pass a delayed one, which takes no prefetch and then comes first, in a ${type} queue`, () => {
    const scene = new Scene({ definition }, [...'abc']);
    const { consumer, holder } = scene.subscribe({ prefetch: 1 });
    for (const outcome of [SettleOutcome.requeue, SettleOutcome.accept, SettleOutcome.accept]) {
      scene.settle();
      if (consumer.deliveries.length === 2) scene.pass(500);
      const { epoch, position } = consumer.deliveries.at(-1)!;
      scene.queue.settle(holder, epoch, position, outcome);
    }
    scene.settle();
    assert.deepEqual(
      consumer.deliveries.map(({ body, deliveryCount }) => `${body}:${deliveryCount}`),
      ['a:0', 'b:0', 'a:1', 'c:0'],
    );
  });

  test(`the delivery limit is checked before the delay, and the TTL at the due time, in a ${type} queue`, () => {
    const policy = { ...RETRY, 'delivery-limit': 1, 'dead-letter-exchange': 'x' };
    const scene = new Scene({ definition, policy });
    const deaths = () => scene.deadLetters.deaths.map(({ body, reason }) => `${body} ${reason}`);
    scene.publish('b', { expirationMs: 100 });
    scene.nack(2);
    scene.pass(499);
    assert.deepEqual([scene.counts, deaths()], [[0, 0, 2], []]);
    scene.pass(1);
    scene.nack();
    assert.deepEqual([scene.counts, deaths().sort()].flat(), [0, 0, 0, 'a delivery_limit', 'b expired']);
  });

  test(`a delivery time overrides the delay, and needs no policy, in a ${type} queue`, () => {
    for (const policy of [RETRY, null]) {
      const scene = new Scene({ definition, policy });
      const at = (inMs: number) => ({ ...FAILURE, deliveryTimeMs: scene.clock.wallMs() + inMs });
      scene.nack(1, at(-5));
      assert.equal(scene.awaitRetry(), 0);
      scene.nack(1, at(9000));
      scene.restart();
      scene.settle();
      assert.equal(scene.awaitRetry(), 9000);
    }
  });

  test(`after a restart, delayed messages behind a backlog are counted and keep their times, in a ${type} queue`, () => {
    const scene = new Scene({ definition, limits: { windowBytesMax: 20_000 } }, numbers(300));
    const got = numbers(250).map(() => scene.take());
    for (const index of [0, 240, 100]) {
      scene.end(got[index]!, SettleOutcome.requeue, FAILURE);
      scene.pass(100);
    }
    scene.restart();
    scene.settle();
    assert.deepEqual(scene.counts, [297, 0, 3]);
    assert.deepEqual(
      scene.drain(),
      numbers(300).filter((body) => !['0', '100', '240'].includes(body)),
    );
    for (const expected of ['200 0', '100 240', '100 100']) {
      assert.equal(`${scene.awaitRetry()} ${scene.take()?.body}`, expected);
    }
    scene.close();
    assert.equal(scene.awaitRetry(), 1000, 'the count of failures was stored');
  });
}

test('an exponential delay doubles with every return, adds up to 20 %, and ends at the maximum', () => {
  const policy = { ...RETRY, 'delayed-retry-max': 5000, 'delayed-retry-backoff': 'exponential' };
  const scene = new Scene({ policy });
  const factors = [500, 1000, 2000, 4000].map((baseMs) => {
    scene.nack();
    return scene.awaitRetry() / baseMs;
  });
  assert.ok(factors.every((factor) => factor >= 1 && factor <= 1.2) && new Set(factors).size > 1, String(factors));
  for (let i = 0; i < 3; i++) {
    scene.nack();
    assert.equal(scene.awaitRetry(), 5000);
  }
});

test('an ack timeout is a plain return', () => {
  const scene = new Scene({ policy: { ...RETRY, 'delayed-retry-type': 'returned' } });
  scene.subscribe({ ackTimeoutMs: 100 });
  scene.settle();
  scene.pass(100);
  assert.equal(scene.awaitRetry(), 500);
});

test('a classic queue without retries ignores a delivery limit, and shows no count', () => {
  const scene = new Scene({ policy: { 'delivery-limit': 1 } });
  scene.nack(3, FAILURE);
  assert.equal(scene.take()?.deliveryCount, 0);
  assert.equal(scene.queue.status().work, undefined);
});

test('a copy with annotations is delayed too', () => {
  const scene = new Scene({ definition: QUORUM });
  scene.nack(1, { isFailed: true, annotations: ANNOTATIONS });
  assert.deepEqual(scene.counts, [0, 0, 1]);
  scene.restart();
  scene.settle();
  assert.equal(scene.awaitRetry(), 500);
  assert.ok(scene.take()?.message.bytes.includes('x-a'));
});

test('the status has the delayed messages apart from the ready ones', () => {
  const scene = new Scene({}, ['a', 'bb', 'cccc']);
  const startMs = scene.clock.wallMs();
  scene.nack();
  scene.pass(100);
  scene.nack();
  const { ready, readyBytes, persistent, inMemory, work } = scene.queue.status();
  assert.deepEqual([ready, readyBytes, persistent, inMemory, work?.delayed, work?.delayedBytes], [1, 4, 3, 3, 2, 3]);
  assert.deepEqual([work?.nextDelayedAtMs, work?.lastDelayedAtMs], [startMs + 500, startMs + 600]);
  assert.equal(scene.take()?.ready, 0);
});

test('length limits count delayed messages, and drop-head removes only ready ones', () => {
  for (const limit of [{ 'max-length': 3 }, { 'max-length-bytes': 3 }]) {
    const dropping = new Scene({ policy: { ...RETRY, ...limit } }, [...'abc']);
    dropping.nack(2);
    dropping.restart();
    dropping.publish('d');
    dropping.settle();
    dropping.pass(500);
    assert.deepEqual(dropping.drain(), [...'abd']);
    const refusing = new Scene({ policy: { ...RETRY, ...limit, overflow: 'reject-publish' } }, [...'abc']);
    refusing.nack(3);
    assert.equal(refusing.publish('d'), PublishOutcome.rejected);
  }
});

test('purge and if-empty include delayed messages', () => {
  const scene = new Scene({}, [...'abc']);
  scene.nack(3);
  const conditions = { ifEmpty: true, ifUnused: false };
  assert.equal(scene.ask((token) => scene.queue.remove(conditions, scene.replies, token))?.type, 'refused');
  scene.publish('d');
  assert.deepEqual(scene.purge(), { type: 'purged', count: 4 });
  scene.pass(500);
  assert.deepEqual([...scene.counts, scene.queue.status().persistent], [0, 0, 0, 0]);
  scene.restart();
  assert.deepEqual(scene.drain(), []);
});

test('a new delay leaves the due times unchanged, and the end of retries releases every message for good', () => {
  const scene = new Scene({ policy: HOURLY }, [...'abc']);
  scene.nack(2);
  scene.queue.onDefinition(scene.queue.definition, RETRY);
  scene.pass(2000);
  assert.deepEqual(scene.counts, [1, 0, 2]);
  scene.queue.onDefinition(scene.queue.definition, { ...RETRY, 'delayed-retry-type': 'disabled' });
  scene.settle();
  assert.deepEqual(scene.counts, [3, 0, 0]);
  scene.restart();
  scene.nack(3);
  scene.restart();
  scene.queue.onDefinition(scene.queue.definition, null); // before the messages are read
  assert.deepEqual(scene.drain(), [...'abc']);
});

test('at the limit of a queue, first deliveries stop with one warning, while retries of any priority go on', () => {
  const scene = new Scene({ limits: { queueAsideMax: 3 }, arguments: { 'x-max-priority': 2 } }, [...'abcde']);
  const held = scene.take();
  scene.nack();
  scene.pass(100);
  scene.nack(2);
  scene.end(held);
  scene.publish('high', { priority: 2 });
  assert.deepEqual([scene.take(), scene.counts, scene.queue.status().work?.heldBy], [null, [2, 0, 4], 'set-aside']);
  scene.pass(400);
  assert.deepEqual(scene.drain(), ['b']);
  scene.pass(100);
  assert.deepEqual(scene.drain(), ['high', ...'acde']);
  assert.equal(scene.owner.notes.length, 1);
  assert.match(scene.owner.notes[0]!, /has 3 delayed messages.*new messages are not delivered/);
});

test('at the limit of a node, a queue continues when another one has expired', () => {
  const node = nodeFor(2, 1);
  const expiring = new Scene({ ...node, policy: { ...HOURLY, expires: 1000 } }, [...'abc']);
  expiring.nack(3);
  const scene = new Scene({ ...node, policy: HOURLY }, [...'abc']);
  scene.nack(); // a queue without delayed messages is not held up
  const { consumer } = scene.subscribe();
  scene.settle();
  assert.deepEqual(consumer.bodies, []);
  expiring.pass(1000);
  assert.equal(expiring.owner.requests[0]?.reason, 'expired');
  expiring.queue.onDeleted();
  for (const bench of [expiring, scene]) bench.settle();
  assert.deepEqual(consumer.bodies, [...'bc']);
});

test('stuck queues leave a share to the others, the sum stays bounded, and the largest one is named', () => {
  const node = nodeFor(1024, 3);
  const fill = (name: string, vhost = '/'): Scene => {
    const scene = new Scene({ ...node, definition: { name, vhost } }, numbers(800));
    while (scene.queue.status().work?.heldBy !== 'set-aside') scene.nack();
    return scene;
  };
  const scenes = [fill('stuck'), fill('near'), fill('far', 'other'), ...numbers(40).map((name) => fill(name))];
  const counts = scenes.map(({ queue }) => queue.status().work!.delayed);
  assert.deepEqual([counts.slice(0, 4), counts.at(-1)], [[689, 95, 98, 14], 3]);
  assert.ok(counts.reduce((sum, count) => sum + count) <= 1024 + 3 * scenes.length);
  assert.deepEqual(
    scenes.slice(0, 3).map(({ queue }) => queue.status().work?.asideLimit?.culprit),
    [null, { name: 'stuck', count: 689 }, { name: null, count: 689 }],
  );
  assert.match(scenes[2]!.owner.notes[0]!, /has 97 delayed .* its share beside queue 'stuck' in vhost '.'/);
});

test('disabling retries releases many messages in slices, in order, and for good', () => {
  const scene = new Scene({ policy: HOURLY }, numbers(5000));
  scene.nack(5000);
  scene.queue.onDefinition(scene.queue.definition, null);
  assert.equal(scene.queue.status().work?.delayed, 904);
  scene.settle();
  assert.equal(scene.queue.status().work?.delayed, 0);
  scene.restart();
  assert.deepEqual(scene.drain(), numbers(5000));
});

test('delayed messages that an operator has removed never become due', () => {
  const scene = new Scene({}, numbers(100));
  scene.nack(100);
  const shouldRemove = (_: unknown, message: Message): boolean => ['0', '1', '50', '99'].includes(bodyOf(message));
  const from = { lane: 0, position: 0 };
  (scene.queue as LocalQueue).browse({ from, until: 1000, countMax: 1000, shouldRemove, done() {} });
  scene.settle();
  assert.equal(scene.queue.status().work?.delayed, 96);
  scene.pass(HOUR_MS);
  assert.deepEqual(
    scene.drain(),
    numbers(99).filter((name) => !['0', '1', '50'].includes(name)),
  );
});

test('delayed copies beyond twice the limit stay in their lane, and come neither early nor late', () => {
  const scene = new Scene({ definition: QUORUM, limits: { queueAsideMax: 2 } }, numbers(6));
  const inMs = (ms: number) => ({
    isFailed: true,
    annotations: ANNOTATIONS,
    deliveryTimeMs: scene.clock.wallMs() + ms,
  });
  scene.nack(4, inMs(HOUR_MS));
  scene.nack(2, inMs(700));
  assert.deepEqual([scene.take(), scene.counts], [null, [2, 0, 4]]);
  const { consumer } = scene.subscribe();
  scene.settle();
  scene.pass(699);
  assert.deepEqual(consumer.bodies, []);
  scene.pass(1);
  assert.deepEqual(consumer.bodies, ['4', '5']);
});

test('the content of delayed messages leaves memory, and is read in batches before they are due', () => {
  for (const isPersistent of [true, false]) {
    const bodies = numbers(2000).map((body) => body.padEnd(200));
    const scene = new Scene({ policy: HOURLY, limits: { windowBytesMax: 250_000 } }, bodies, { isPersistent });
    scene.nack(150);
    scene.pass(10_000);
    scene.nack(1850);
    assert.ok(scene.queue.status().memoryBytes <= 3 * 250_000);
    const log = scene.store.logs.get(scene.queue.id)!;
    const { readCount } = log;
    const { consumer } = scene.subscribe();
    scene.pass(HOUR_MS - 10_001);
    assert.deepEqual([log.readCount - readCount, consumer.bodies], [1, []]);
    scene.advance(1); // without a read
    assert.deepEqual(consumer.bodies, bodies.slice(0, 150));
  }
});

test('under random returns, removals and restarts, a message is ready exactly from its due time on', () => {
  for (let seed = 1; seed <= 15; seed++) {
    const random = new SeededRandom(seed);
    const scene = new Scene({ limits: { windowBytesMax: 6000 }, arguments: { 'x-max-priority': 1 } }, []);
    /** The due time of each message. Bodies sort in the order of delivery. */
    const dueTimes = new Map<string, number>();
    const ready = () => [...dueTimes].flatMap(([body, ms]) => (ms <= scene.clock.wallMs() ? [body] : [])).sort();
    for (let step = 0, number = 1000; step < 40; step++) {
      for (let left = random.below(12); left > 0; left--) {
        const [priority, isPersistent] = [random.below(2), random.below(3) > 0];
        const body = `${1 - priority} ${number++} ${isPersistent}`;
        scene.publish(body, { priority, isPersistent });
        dueTimes.set(body, 0);
      }
      scene.settle();
      const expected = ready().slice(0, random.below(20));
      const got = expected.map(() => scene.take()!);
      assert.deepEqual(
        got.map(({ body }) => body),
        expected,
        `seed ${seed}`,
      );
      for (const one of random.below(2) === 0 ? got : got.reverse()) {
        const deliveryTimeMs = scene.clock.wallMs() + random.below(2000);
        dueTimes.set(one.body, deliveryTimeMs);
        if (random.below(4) > 0) scene.end(one, SettleOutcome.requeue, { ...FAILURE, deliveryTimeMs });
        else if (dueTimes.delete(one.body)) scene.end(one, SettleOutcome.accept);
      }
      if (random.below(4) === 0) {
        const all = [...dueTimes.keys()].sort();
        assert.deepEqual(
          scene.browseAll((body) => random.below(5) === 0 && dueTimes.delete(body)),
          all,
          `seed ${seed}`,
        );
      } else if (random.below(10) === 0) {
        scene.restart();
        for (const body of dueTimes.keys()) if (body.endsWith('false')) dueTimes.delete(body);
      }
      scene.settle();
      scene.pass(random.below(400));
      assert.deepEqual(scene.counts, [ready().length, 0, dueTimes.size - ready().length], `seed ${seed}`);
    }
  }
});

test('the counts of a message stay at the highest value that an entry can store', () => {
  const scene = new Scene({ ...QUORUM, policy: { ...RETRY, 'delivery-limit': -1 } });
  const got = scene.take();
  for (const { items } of (scene.queue as LocalQueue).unsettled.all()) {
    for (const item of items.values()) item.deliveryCount = item.failedCount = 2 ** 32 - 2;
  }
  scene.end(got, SettleOutcome.requeue, FAILURE);
  scene.awaitRetry();
  scene.nack(1, FAILURE);
  scene.awaitRetry();
  const { deliveryCount, failedCount } = scene.take()!;
  assert.deepEqual([deliveryCount, failedCount], [2 ** 32 - 1, 2 ** 32 - 1]);
});
