/** The settings of single groups, and the length limit of groups, in one queue. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { OwnGroup } from '../../../cluster/metadata/definitions.ts';
import { GROUP_CEILING } from '../../../cluster/metadata/group-settings.ts';
import type { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import { PublishOutcome, SettleOutcome, startableOf } from '../../../node/broker/queue/queue.ts';
import { message } from '../support/messages.ts';
import { BY_KEY, RETRY, Scene } from './group-scene.ts';

type Policy = Readonly<Record<string, unknown>>;

const FAIR = { ...BY_KEY, 'message-group-order': 'fair' };

function setGroups(scene: Scene, policy: Policy, ...groups: OwnGroup[]): Scene {
  scene.queue.onDefinition({ ...scene.queue.definition, groups }, policy);
  return scene;
}

/** Publishes jobs of one key in one turn, and returns how many were not refused. */
function offer(scene: Scene, key: string, count: number, sourceId = 0): number {
  const outcomes = Array.from({ length: count }, (_, i) => {
    const content = Object.assign(message('', key, { deliveryMode: 2, body: key + i }), { sourceId });
    return scene.queue.publish(content, scene.publisher, scene.publisher.nextToken++);
  });
  scene.settle();
  return outcomes.filter((outcome) => outcome !== PublishOutcome.rejected).length;
}

for (const [order, policy] of Object.entries({ oldest: BY_KEY, fair: FAIR })) {
  test(`${order}: a paused group delivers nothing, not even a returned job, and stops no other group`, () => {
    const scene = new Scene(policy).consume();
    scene.send('a1');
    assert.equal(scene.got(), 'a1');
    setGroups(scene, policy, { key: 'a', paused: true }, { key: 'c', paused: true }).send('a2 b1 c1');
    assert.equal(scene.answer('a1', SettleOutcome.requeue).got(), 'b1');
    assert.deepEqual([scene.queue.status().work?.blockedByPause, scene.queue.status().work?.hotGroup], [3, null]);
    assert.equal(setGroups(scene, policy, { key: 'a', concurrency: 2 }, { key: 'c', paused: true }).got(), 'a1 a2');
    assert.equal(setGroups(scene, policy).got(), 'c1');
  });

  test(`${order}: a full group is refused alone, with and without consumers, and gets room as its jobs leave`, () => {
    const limited = { ...policy, 'message-group-max-length': 300 };
    const scene = setGroups(new Scene(limited, { limits: { windowBytesMax: 20_000 } }), limited, {
      key: 'big',
      'max-length': 400,
    });
    assert.deepEqual([offer(scene, 'a', 500), offer(scene, 'a', 1), offer(scene, 'big', 500)], [300, 0, 400]);
    assert.equal(offer(scene, 'b', 1), 1);
    assert.equal(scene.consume({ prefetch: 1 }).got(), 'a0');
    assert.equal(offer(scene, 'a', 5), 1);
    assert.equal(offer(scene, 'a', 5, 7), 5, 'dead letters pass');
    (scene.queue as LocalQueue).contents.purge();
    scene.settle();
    assert.equal(offer(scene, 'a', 500), 300);
  });
}

test('a new length limit counts the backlog on disk, and jobs that wait for their retry', () => {
  const policy = { ...FAIR, ...RETRY };
  const scene = new Scene(BY_KEY, { limits: { windowBytesMax: 20_000 } });
  offer(scene, 'a', 1000);
  setGroups(scene, BY_KEY, { key: 'a', 'max-length': 1002 }).settle();
  assert.equal(offer(scene, 'a', 5), 2);

  const failing = setGroups(new Scene(policy), policy, { key: 'a', 'max-length': 1 }).consume();
  failing.send('a1');
  assert.equal(failing.got(), 'a1');
  failing.answer('a1', SettleOutcome.requeue).settle();
  assert.deepEqual([offer(failing, 'a', 1), offer(failing, 'b', 3)], [0, 3]);
});

test('each group has its own rate, which a change replaces at once, and which outlasts an idle time', () => {
  const policy = { ...FAIR, 'message-group-rate': 2 };
  const rates = [
    { key: 'fast', rate: 10 },
    { key: 'slow', rate: 1 },
  ];
  const scene = setGroups(new Scene(policy), policy, ...rates).consume();
  const countsIn = (ms: number): number[] => {
    const names: string[] = [];
    for (let left = ms; left > 0; left -= 50) {
      scene.advance(50);
      names.push(...scene.got().split(' '));
    }
    return ['fast', 'usual', 'slow'].map((key) => names.filter((name) => name.startsWith(key)).length);
  };
  for (const key of ['fast', 'usual', 'slow']) offer(scene, key, 100);
  scene.got();
  assert.deepEqual(countsIn(2000), [20, 4, 2]);
  setGroups(scene, policy, { key: 'slow', rate: 20 });
  assert.deepEqual(countsIn(1000), [2, 2, 20]);

  const idle = setGroups(new Scene(FAIR), FAIR, { key: 'slow', rate: 1 }).consume();
  idle.send('slow1 other1');
  assert.equal(idle.got(), 'slow1 other1');
  idle.answer('slow1').answer('other1').advance(900);
  idle.send('slow2 other2');
  assert.equal(idle.got(), 'other2');
  idle.advance(100);
  assert.equal(idle.got(), 'slow2');
});

test('no group exceeds a limit of the operator policy', () => {
  const ceiling = { 'message-group-concurrency': 2, 'message-group-rate': 4, 'message-group-max-length': 9 };
  const policy = { ...FAIR, ...ceiling, [GROUP_CEILING]: ceiling };
  const high = { key: 'high', concurrency: 50, rate: 50, 'max-length': 50 };
  const scene = setGroups(new Scene(policy), policy, high, { key: 'low', concurrency: 1, rate: 1, 'max-length': 1 });
  assert.deepEqual(Object.fromEntries(scene.queue.settings.groups!.own), {
    high: { concurrency: 2, intervalMs: 250, maxLength: 9 },
    low: { concurrency: 1, intervalMs: 1000, maxLength: 1 },
  });
});

test('a burst beyond the count of unsorted jobs exceeds the length limit, which holds again afterwards', () => {
  const scene = new Scene({ ...FAIR, 'message-group-max-length': 65_537 });
  assert.deepEqual([offer(scene, 'a', 65_540), offer(scene, 'a', 1), offer(scene, 'b', 1)], [65_540, 0, 1]);
});

test('while all workers are busy, only the jobs with a free slot count as startable', () => {
  const scene = setGroups(new Scene(), BY_KEY, { key: 'paused', paused: true }, { key: 'wide', concurrency: 3 });
  const startable = () => startableOf(scene.queue.status());
  scene.consume({ prefetch: 1 });
  for (const key of ['running', 'a', 'b', 'paused', 'wide']) offer(scene, key, 10);
  offer(scene, '', 4);
  assert.equal(startable(), 1 + 1 + 3 + 4);
  offer(scene, 'a', 5000);
  assert.equal(startable(), 10, 'one stands for the jobs that are not examined');
  assert.equal(scene.consume().got().split(' ').length, 9);
  assert.equal(startable(), 0);

  const distinct = new Scene();
  distinct.send(Array.from({ length: 3000 }, (_, i) => `${i}-key`).join(' '));
  distinct.settle();
  assert.equal(startableOf(distinct.queue.status()), 3000);
});
