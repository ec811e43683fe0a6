/** Groups that take turns, and rates per group, in one queue. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PositionChunks } from '../../../node/broker/queue/collections/position-chunks.ts';
import { SortedPositions } from '../../../node/broker/queue/collections/sorted-positions.ts';
import type { Place, Slice } from '../../../node/broker/queue/inspection/browser.ts';
import type { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import { SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { Random } from '../../fuzz/core/random.ts';
import { bodyOf } from '../../support/queues/test-bench.ts';
import { BY_KEY, RETRY, Scene } from './group-scene.ts';

const FAIR = { ...BY_KEY, 'message-group-order': 'fair' };
const SMALL = { limits: { windowBytesMax: 20_000 } };
const { accept, requeue } = SettleOutcome;
const series = (key: string, count: number): string => Array.from({ length: count }, (_, i) => key + i).join(' ');
const keyOf = (name: string): string => name.replace(/\d+$/, '');

for (const type of ['classic', 'quorum'] as const) {
  test(`${type}: groups take turns, messages without a key are one group, and a lone group uses all workers`, () => {
    const scene = new Scene(null, {
      definition: { type },
      arguments: { 'x-message-group-by': 'routing-key', 'x-message-group-order': 'fair' },
    }).consume();
    scene.send('a1 a2 a3 a4 1 2 b1 b2 c1');
    assert.equal(scene.got(), 'a1 1 b1 c1 a2 2 b2 a3 a4');
  });
}

test('a free worker goes to the group with the fewest running jobs, counted over all priorities', () => {
  const scene = new Scene(FAIR, { arguments: { 'x-max-priority': 1 } }).consume({ prefetch: 4 });
  scene.send(series('slow', 9));
  assert.equal(scene.got(), 'slow0 slow1 slow2 slow3');
  scene.send(series('quick', 9));
  scene.settle();
  assert.equal(scene.answer('slow0').got(), 'quick0');
  assert.equal(scene.answer('quick0').got(), 'quick1');
  assert.equal(scene.answer('quick1').got(), 'quick2');
  assert.equal(scene.answer('slow1').got(), 'quick3');
  assert.equal(scene.answer('quick2').got(), 'quick4');
  assert.equal(scene.answer('slow2').got(), 'slow4');

  scene.send('quick10 quick11', { priority: 1 });
  scene.settle();
  assert.equal(scene.answer('quick3').answer('quick4').answer('slow3').got(), 'quick10 quick11 slow5');
});

test('a higher priority goes first, and one slot keeps the order of a fair group', () => {
  const scene = new Scene({ ...FAIR, 'message-group-concurrency': 1 }, { arguments: { 'x-max-priority': 1 } });
  scene.send('a1 a2 a3 b1 b2');
  scene.send('c1 c2', { priority: 1 });
  scene.settle();
  assert.equal(scene.consume({ prefetch: 2 }).got(), 'c1 a1');
  assert.equal(scene.answer('a1', requeue).got(), 'b1');
  assert.equal(scene.answer('b1').got(), 'a1');
  assert.equal(scene.answer('c1').got(), 'b2'); // the slot of c1 is free only after a commit
  assert.equal(scene.answer('b2').got(), 'c2');
});

test('a job behind imports on disk waits for one round, also under a delivery rate', () => {
  const scene = new Scene({ ...FAIR, 'delivery-rate': 10 }, SMALL).consume();
  for (const key of 'abc') scene.send(series(key, 2000));
  const next = (count: number): string[] =>
    Array.from({ length: count }, () => {
      scene.advance(100);
      return scene.got();
    });
  scene.settle();
  next(7);
  scene.send('small1');
  scene.settle();
  assert.ok(next(4).includes('small1'));
  assert.ok(scene.queue.status().inMemory < 100);
});

test('after a restart, a new job does not wait until the backlog has been read, and a purge spares it', () => {
  const scene = new Scene(FAIR, SMALL);
  scene.send(series('a', 5000));
  scene.settle();
  scene.restart('stop');
  scene.consume({ prefetch: 0 });
  scene.queue.setFlow(scene.holder, false);
  scene.send('b1');
  for (let i = 0; i < 4; i++) {
    scene.turn();
    scene.commit();
  }
  scene.queue.setFlow(scene.holder, true);
  scene.turn();
  scene.queue.setFlow(scene.holder, false);
  assert.ok(scene.consumer.bodies.includes('b1') && scene.consumer.bodies.length < 500, `${scene.consumer.bodies}`);
  assert.ok(scene.consumer.deliveries.every(({ isRedelivered }) => !isRedelivered));
  scene.setPolicy(null).send(series('c', 100));
  for (let i = 0; i < 3; i++) {
    scene.turn();
    scene.commit();
  }
  const held = scene.consumer.bodies.sort();
  assert.deepEqual(scene.purge(), { type: 'purged', count: 5101 - held.length });
  scene.restart();
  assert.deepEqual(scene.drain().sort(), held);
});

for (const order of ['oldest', 'fair']) {
  test(`${order}: a job that waits for its retry frees its slot, unless the concurrency is 1`, () => {
    const policy = { ...BY_KEY, ...RETRY, 'message-group-order': order };
    const scene = new Scene({ ...policy, 'message-group-concurrency': 2 }).consume();
    scene.send('a1 a2 a3 a4');
    assert.equal(scene.got(), 'a1 a2');
    assert.equal(scene.answer('a1', requeue).got(), 'a3');
    assert.equal(scene.setPolicy({ ...policy, 'message-group-concurrency': 1 }).got(), '');
    assert.equal(scene.answer('a2').answer('a3').got(), '');
    scene.advance(100);
    assert.equal(scene.got(), 'a1');
  });

  test(`${order}: a rate holds when a group becomes empty, for redeliveries, and across a restart`, () => {
    const rate = { 'message-group-rate': 2, 'delivery-rate-period': 400 };
    const scene = new Scene({ ...BY_KEY, ...rate, 'message-group-order': order }).consume();
    const after = (ms: number): string => {
      scene.settle();
      scene.advance(ms);
      return scene.got();
    };
    scene.send('a1');
    assert.equal(scene.got(), 'a1');
    scene.answer('a1').settle();
    scene.send('a2 b1');
    assert.equal(after(199), 'b1');
    assert.equal(scene.queue.status().work?.blockedByRate, 1);
    assert.equal(after(1), 'a2');
    scene.answer('a2', requeue).answer('b1');
    assert.deepEqual([after(199), after(1)], ['', 'a2']);
    scene.restart();
    scene.consume();
    assert.deepEqual([after(199), after(1)], ['', 'a2']);
  });
}

test('at the limit of groups, later messages wait in their order, and all are delivered', () => {
  const scene = new Scene(FAIR, { limits: { sharedBytesMax: 0, ownAsideMax: 2 } });
  scene.send('a1 a2 b1 b2 c1 d1');
  scene.settle();
  assert.deepEqual(scene.queue.status().work?.asideLimit, { culprit: null });
  assert.deepEqual(scene.drain().sort(), ['a1', 'a2', 'b1', 'b2', 'c1', 'd1']);
});

test('the retries of an import stop only its own group', () => {
  const policy = { ...FAIR, ...RETRY, 'message-group-concurrency': 5 };
  const scene = new Scene(policy, { limits: { sharedBytesMax: 40_000, ownAsideMax: 5 } }).consume({ prefetch: 1 });
  scene.send(series('a', 200));
  for (let name = scene.got(); name !== ''; name = scene.answer(name, requeue).got());
  const { delayed, heldBy } = scene.queue.status().work!;
  assert.ok(delayed > 50 && delayed < 100 && heldBy === 'set-aside', `${delayed} ${heldBy}`);
  scene.send('b1 c1');
  assert.deepEqual([scene.got(), scene.answer('b1').got(), scene.answer('c1').got()], ['b1', 'c1', '']);
});

test('the retries of a long import stop only its own group, also after other queues have taken the free memory', () => {
  const scene = new Scene({ ...FAIR, ...RETRY }, { limits: { sharedBytesMax: 400_000, ownAsideMax: 3 } });
  scene.consume({ prefetch: 1 }).send(series('a', 5000));
  for (let name = scene.got(); name !== ''; name = scene.answer(name, requeue).got());
  const { shares } = scene.context;
  shares.ofVhost('other').add(shares.roomBytes);
  scene.send('a5000 b1 a5001 c1');
  assert.deepEqual([scene.got(), scene.answer('b1').got(), scene.answer('c1').got()], ['b1', 'c1', '']);

  scene.send(Array.from({ length: 600 }, (_, i) => `${String.fromCodePoint(0x4e00 + i)}1`).join(' '));
  for (let name = scene.got(); name !== ''; name = scene.answer(name, requeue).got());
  assert.ok(shares.roomBytes > -400_000 / 4, `groups that fail too have taken ${-shares.roomBytes} bytes more`);
});

test('a backlog of groups without consumers takes little of the memory, and is sorted for the first one', () => {
  const scene = new Scene(FAIR, { limits: { sharedBytesMax: 400_000, ownAsideMax: 5 } });
  scene.send(Array.from({ length: 600 }, (_, i) => `${String.fromCodePoint(0x4e00 + i)}1`).join(' '));
  const { groups } = (scene.queue as LocalQueue).contents;
  scene.settle();
  assert.ok(groups!.table.byHash.size < 100, `${groups!.table.byHash.size} groups`);
  scene.consume({ prefetch: 1 }).got();
  assert.equal(groups!.table.byHash.size, 600);
});

for (const workers of ['no worker', 'a busy worker']) {
  test(`a backlog with more groups than the memory allows pauses no publisher, with ${workers}`, () => {
    const limits = { sharedBytesMax: 100_000, ownAsideMax: 5, windowBytesMax: 20_000, unwrittenBytesMax: 5000 };
    const scene = new Scene(FAIR, { limits });
    if (workers !== 'no worker') scene.consume({ prefetch: 1 });
    for (let i = 0; i < 400; i++) {
      scene.send(`${String.fromCodePoint(0x4e00 + i)}1`);
      scene.settle();
      assert.equal((scene.queue as LocalQueue).contents.flow.isFull, false, `after ${i} messages`);
    }
  });
}

test('at the limit of delayed messages, only retries are delivered', () => {
  const scene = new Scene({ ...FAIR, ...RETRY }, { limits: { queueAsideMax: 3 } }).consume({
    prefetch: 3,
  });
  scene.send(series('a', 5));
  assert.equal(scene.got(), 'a0 a1 a2');
  assert.equal(scene.answer('a0', requeue).answer('a1', requeue).answer('a2', requeue).got(), '');
  assert.equal(scene.queue.status().work?.heldBy, 'set-aside');
  scene.advance(100);
  assert.equal(scene.got(), 'a0 a1 a2');
  assert.equal(scene.answer('a0').answer('a1').got(), 'a3 a4');
});

test('waiting messages on disk can be read, removed, dropped, and found as duplicates', () => {
  const policy = { ...FAIR, 'max-length': 600 };
  const scene = new Scene(policy, SMALL);
  const names = [series('a', 300), series('b', 300)].join(' ').split(' ');
  for (const name of names) scene.send(name, { headers: [['x-deduplication-header', { t: 'S', v: name }]] });
  scene.settle();
  const seen: string[] = [];
  let from: Place | null = { lane: 0, position: 0 };
  for (; from !== null; scene.settle()) {
    (scene.queue as LocalQueue).browse({
      from,
      until: 1000,
      countMax: 50,
      shouldRemove: (_, content) => seen.push(bodyOf(content)) % 2 === 0,
      done: (slice: Slice | null) => void (from = slice!.next),
    });
  }
  assert.deepEqual(seen, names);
  scene.setPolicy({ ...policy, 'max-length': 200, 'message-deduplication': true }).settle();
  scene.send('b100', { headers: [['x-deduplication-header', { t: 'S', v: 'b100' }]] });
  scene.settle();
  const left = names.filter((_, i) => i % 2 === 0).slice(100);
  assert.deepEqual(scene.drain().sort(), left.sort());
});

/**
 * Each delivery is checked against a model. A group that may deliver is passed at most twice by each other one, and by as
 * many new groups again.
 */
test('with random traffic and little memory, no group starves or exceeds its rate or concurrency', () => {
  for (let seed = 1; seed <= 40; seed++) {
    const random = new Random(seed, 2);
    const [rate, concurrency] = [random.pick([0, 10, 50, 500]), random.pick([0, 1, 3])];
    const policy = {
      ...FAIR,
      ...(rate > 0 && { 'message-group-rate': rate }),
      ...(concurrency > 0 && { 'message-group-concurrency': concurrency }),
    };
    const scene = new Scene(policy, { limits: { windowBytesMax: random.pick([1500, 20_000]) } });
    scene.consume({ prefetch: random.pick([1, 4]) });
    const groups = new Map(
      [...'abcde', ''].map((key) => [key, { waiting: [] as string[], times: [] as number[], passed: 0 }]),
    );
    const held: string[] = [];
    const runningOf = (key: string): number => held.filter((name) => keyOf(name) === key).length;
    /** The groups whose settles or messages the queue may not have committed. */
    const unsettled = new Set<string>();
    scene.consumer.deliveries.push = (delivery) => {
      const { nowMs } = scene.clock;
      const key = keyOf(delivery.body);
      const { waiting, times } = groups.get(key)!;
      const index = waiting.indexOf(delivery.body);
      assert.ok(concurrency === 1 ? index === 0 : index >= 0, `seed ${seed}: order`);
      waiting.splice(index, 1);
      assert.ok(concurrency === 0 || runningOf(key) < concurrency, `seed ${seed}: concurrency`);
      times.push(nowMs);
      const savedMs = Math.max(0, 10 - 1000 / rate);
      const isSpaced = (ms: number, i: number) => nowMs - ms >= ((times.length - 1 - i) * 1000) / rate - savedMs;
      assert.ok(rate === 0 || times.every(isSpaced), `seed ${seed}: rate of '${key}'`);
      for (const [other, group] of groups) {
        const isRested = rate === 0 || nowMs - (group.times.at(-1) ?? 0) > 1000 / rate;
        const isFree = !unsettled.has(other) && (concurrency === 0 || runningOf(other) < concurrency);
        group.passed = other !== key && group.waiting.length > 0 && isRested && isFree ? group.passed + 1 : 0;
        assert.ok(group.passed <= 3 * groups.size, `seed ${seed}: '${other}' starves`);
      }
      held.push(delivery.body);
      return Array.prototype.push.call(scene.consumer.deliveries, delivery);
    };
    const numberOf = (name: string): number => Number(name.slice(keyOf(name).length));
    const answer = (outcome: SettleOutcome): void => {
      const [name] = held.splice(random.below(held.length), 1) as [string];
      const { waiting } = groups.get(keyOf(name))!;
      if (outcome === requeue)
        waiting.splice(0, waiting.length, ...[...waiting, name].sort((a, b) => numberOf(a) - numberOf(b)));
      unsettled.add(keyOf(name));
      scene.answer(name, outcome);
    };
    let sent = 0;
    for (let step = 0; step < 300; step++) {
      const choice = random.below(10);
      if (choice < 2) {
        const key = random.pick([...groups.keys()]);
        for (let left = random.oneIn(6) ? 60 : 1; left > 0; left--) {
          groups.get(key)!.waiting.push(key + sent);
          scene.send(key + sent++, { deliveryMode: 1 + random.below(2) });
        }
        unsettled.add(key);
      } else if (choice < 8 && held.length > 0) answer(random.oneIn(5) ? requeue : accept);
      else scene.advance(random.pick([1, 7, 30]));
      scene.settle();
      unsettled.clear();
    }
    for (let round = 0; held.length > 0 || scene.queue.status().ready > 0; round++) {
      assert.ok(round < 2 * sent + 10, `seed ${seed}: the queue has stopped`);
      while (held.length > 0) answer(accept);
      scene.advance(100);
      scene.settle();
      unsettled.clear();
    }
    scene.advance(100);
    scene.settle();
    const left = [...groups.values()].flatMap(({ waiting }) => waiting);
    const { groups: own, share } = (scene.queue as LocalQueue).contents;
    const { byHash } = own!.table;
    assert.deepEqual(
      [left, scene.queue.status().memoryBytes, byHash.size, share.heldBytes],
      [[], 0, 0, 0],
      `seed ${seed}`,
    );
  }
});

test('a stream of new groups does not starve an import', () => {
  const scene = new Scene(FAIR).consume({ prefetch: 1 });
  scene.send(series('a', 100));
  let name = scene.got();
  for (let i = 0; i < 60; i++) {
    scene.send(`new${i}x1`);
    scene.settle();
    name = scene.answer(name).got();
  }
  assert.ok(scene.consumer.bodies.filter((body) => keyOf(body) === 'a').length >= 5, `${scene.consumer.bodies}`);
});

test('sorted positions agree with a sorted array', () => {
  const random = new Random(1, 3);
  const list = new SortedPositions(new PositionChunks());
  let model: number[] = [];
  for (let step = 0; step < 4000; step++) {
    const position = random.oneIn(2)
      ? (step < 3000 ? 5000 : 2 ** 40) + step
      : random.oneIn(4)
        ? (model[0] ?? 0)
        : random.below(3000);
    if (model.includes(position)) list.delete(position);
    else list.add(position);
    model = model.includes(position)
      ? model.filter((each) => each !== position)
      : [...model, position].sort((a, b) => a - b);
    if (model.length === 0) continue;
    const [index, count] = [random.below(model.length), 1 + random.below(model.length)];
    assert.deepEqual(
      [list.count, list.first, list.isAmongFirst(model[index]!, count)],
      [model.length, model[0], index < count],
    );
  }
});
