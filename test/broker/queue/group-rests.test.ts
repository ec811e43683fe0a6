/** The storage, the memory and the end of the rests of groups in one queue. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { REST_BYTES } from '../../../node/broker/base/limits.ts';
import type { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import { RETURN_ROW_LENGTH } from '../../../proto/entry/return-row.ts';
import { Random } from '../../fuzz/core/random.ts';
import { BY_KEY, Scene } from './group-scene.ts';

const HOUR_MS = 3_600_000;
const every = (ms: number) => ({ ...BY_KEY, 'message-group-rate': 1, 'delivery-rate-period': ms });
const HOURLY = every(HOUR_MS);
const AUTO = { isAutoAck: true };
const contentsOf = (scene: Scene) => (scene.queue as LocalQueue).contents;
const rowCount = (scene: Scene): number => contentsOf(scene).log.rests().flat().length / RETURN_ROW_LENGTH;
const jobs = (count: number, from = 0): string => Array.from({ length: count }, (_, i) => `k${from + i}x1`).join(' ');

/** Lets time pass, sends jobs, and returns the deliveries. */
function after(scene: Scene, ms: number, names = ''): string {
  scene.advance(ms);
  if (names !== '') scene.send(names);
  return scene.got();
}

function restart(scene: Scene): void {
  scene.restart();
  scene.consume(AUTO);
}

const events: Readonly<Record<string, (scene: Scene) => unknown>> = {
  'a restart': restart,
  'a change of the order': (scene) => scene.setPolicy({ ...HOURLY, 'message-group-order': 'fair' }),
  'a purge': (scene) => scene.purge(),
};

for (const [name, strike] of Object.entries(events)) {
  test(`after ${name}, exactly the groups that were served rest, for the rest of their interval`, () => {
    const scene = new Scene(HOURLY).consume(AUTO);
    assert.deepEqual([after(scene, 0, 'a1'), after(scene, HOUR_MS / 2, 'b1')], ['a1', 'b1']);
    scene.advance(HOUR_MS / 2);
    strike(scene);
    assert.equal(after(scene, 0, 'a2 b2 c1'), 'a2 c1');
    assert.equal(scene.queue.status().work?.blockedByRate, 1);
    assert.deepEqual([after(scene, HOUR_MS / 2 - 1), after(scene, 1)], ['', 'b2']);
  });
}

test('a group under another key does not rest, even if its value is the same', () => {
  const scene = new Scene(HOURLY).consume(AUTO);
  assert.equal(after(scene, 0, 'a1'), 'a1');
  scene.setPolicy({ ...HOURLY, 'message-group-by': 'correlation-id' }).send('a2 a3', { correlationId: 'a' });
  assert.equal(scene.got(), 'a2');
});

test('a resting group without messages is no object, counts in the share, and leaves nothing after its interval', () => {
  const scene = new Scene(HOURLY).consume(AUTO);
  const { groups, share } = contentsOf(scene);
  const cost = () => [groups!.table.byHash.size + groups!.rate.resting.length, share.heldBytes, rowCount(scene)];
  after(scene, 0, jobs(200));
  after(scene, HOUR_MS / 2, jobs(100, 200));
  assert.deepEqual(cost(), [0, 300 * REST_BYTES, 300]);
  after(scene, HOUR_MS / 2);
  assert.deepEqual(cost(), [0, 100 * REST_BYTES, 100]);
  after(scene, HOUR_MS / 2);
  assert.deepEqual(cost(), [0, 0, 0]);
});

for (const [name, policy] of Object.entries({ rate: BY_KEY, groups: null })) {
  test(`the rows end with the ${name} of their queue`, () => {
    const scene = new Scene(HOURLY).consume(AUTO);
    after(scene, 0, jobs(100));
    scene.setPolicy(policy).settle();
    assert.equal(rowCount(scene), 0);
  });
}

test('a queue that opens without groups deletes the rows of its former ones', () => {
  const policy: Record<string, string | number> = { ...HOURLY };
  const scene = new Scene(policy).consume(AUTO);
  after(scene, 0, 'a1');
  delete policy['message-group-by'];
  scene.restart();
  assert.equal(rowCount(scene), 0);
});

for (const limits of [{ restsMax: 100 }, { sharedBytesMax: 20_000, ownAsideMax: 1 }]) {
  test(`at ${Object.keys(limits)[0]}, the oldest rests are forgotten and counted, and no new group waits`, () => {
    const scene = new Scene({ ...HOURLY, 'message-group-order': 'fair' }, { limits }).consume(AUTO);
    for (let from = 0; from < 1000; from += 10) assert.equal(after(scene, 1, jobs(10, from)), jobs(10, from));
    const keptCount = 1000 - scene.context.meters.forgottenRestCount;
    assert.ok(keptCount >= 80 && keptCount < 200 && rowCount(scene) < keptCount + 64, `${keptCount} rests`);
    assert.equal(after(scene, 0, 'k0x2 k999x2'), 'k0x2');
  });
}

const unstored = [
  { intervalMs: 250, missingFeature: null, waitMs: 250 },
  { intervalMs: 1000, missingFeature: 'stored_rests', waitMs: 1000 },
  { intervalMs: 1001, missingFeature: 'stored_rests', waitMs: 0 },
] as const;

for (const { intervalMs, missingFeature, waitMs } of unstored) {
  const flag = missingFeature === null ? '' : ' without the flag';
  test(`an interval of ${intervalMs} ms has no rows${flag}, and all groups wait ${waitMs} ms after a restart`, () => {
    const scene = new Scene(every(intervalMs)).consume(AUTO);
    scene.missingFeature = missingFeature;
    assert.deepEqual([after(scene, 0, 'a1 a2'), rowCount(scene)], ['a1', 0]);
    restart(scene);
    scene.send('b1');
    if (waitMs > 0) assert.deepEqual([scene.got(), after(scene, waitMs - 1)], ['', '']);
    assert.equal(after(scene, Math.min(waitMs, 1)), 'a2 b1');
  });
}

test('the rests from before the flag are stored when it is enabled', () => {
  const scene = new Scene(HOURLY).consume(AUTO);
  scene.missingFeature = 'stored_rests';
  after(scene, 0, jobs(5000));
  scene.missingFeature = null;
  after(scene, HOUR_MS / 2, 'a1');
  restart(scene);
  assert.deepEqual([rowCount(scene), after(scene, 0, 'k0x2 k4999x2 a2')], [5001, '']);
  assert.deepEqual([after(scene, HOUR_MS / 2 - 1), after(scene, 1)], ['', 'k0x2 k4999x2']);
});

test('with random keys, pauses and restarts, a job runs exactly when its group has rested', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const random = new Random(seed, 4);
    const scene = new Scene(every(10_000)).consume(AUTO);
    const servedAtMs = new Map<string, number>();
    for (let step = 0; step < 600; step++) {
      scene.advance(random.oneIn(200) ? 9000 : random.below(60));
      if (random.oneIn(50)) restart(scene);
      const name = jobs(1, random.below(400));
      const isRested = scene.clock.nowMs - (servedAtMs.get(name) ?? -Infinity) >= 10_000;
      assert.equal(after(scene, 0, name), isRested ? name : '', `seed ${seed}, step ${step}`);
      if (isRested) servedAtMs.set(name, scene.clock.nowMs);
      else scene.purge();
      assert.ok(rowCount(scene) < contentsOf(scene).groups!.rate.rests.count + 64);
    }
  }
});
