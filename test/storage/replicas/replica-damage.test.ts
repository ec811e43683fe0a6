/**
 * Damaged records in the log of a replica (rule damage-repair): they are reported, only they are deleted, their
 * messages can be inserted again, and the counts are exact afterwards.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PositionSet } from '../../../proto/base/collections/position-set.ts';
import { Prefix } from '../../../storage/database/message-keys.ts';
import { until } from '../support.ts';
import { entryOf, LevelReplicaDisk, NOTHING, publish, turns } from './replica-support.ts';

const range = (first: number, last: number): number[] => Array.from({ length: last - first + 1 }, (_, i) => first + i);

/** Messages 0 to 19 with bodies of 10 bytes, in four records of five. */
async function filled(): Promise<LevelReplicaDisk> {
  const disk = await LevelReplicaDisk.open();
  disk.listener.isRepairable = true;
  for (let at = 0; at < 20; at++) {
    disk.log.append(publish(at));
    if (at % 5 === 4) await disk.written();
  }
  disk.log.commit(19, []);
  await disk.written();
  return disk;
}

function damage({ kv }: LevelReplicaDisk, record: number, how: 'flipped' | 'lost'): void {
  const index = range(0, kv.size - 1).filter((i) => kv.keyAt(i)[0] === Prefix.records)[record]!;
  if (how === 'flipped') kv.flip(index, 40);
  else kv.lose(index);
}

async function drop(disk: LevelReplicaDisk): Promise<number[]> {
  const answers: PositionSet[] = [];
  disk.log.dropDamaged({ isWanted: () => true, onDropped: (lost) => answers.push(lost) });
  await until(() => answers.length > 0, 'the damaged records are dropped');
  await disk.written();
  return answers[0]!.toRanges();
}

async function positionsOf(disk: LevelReplicaDisk, first = 0, last = 100): Promise<number[]> {
  return (await disk.read(first, last, 1e9)).entries.map(({ position }) => position);
}

for (const how of ['flipped', 'lost'] as const) {
  for (const [record, isCrashed] of [0, 1, 3].flatMap((index) => [[index, false] as const, [index, true] as const])) {
    test(`record ${record} is ${how}: only its messages are missing${isCrashed ? ', also after a crash,' : ''} until they are inserted`, async () => {
      const disk = await filled();
      const [first, last] = [record * 5, record * 5 + 4];
      damage(disk, record, how);
      disk.log.read(0, 100, 1e9, null);
      await until(() => disk.listener.failedReads === 1, 'the read fails');
      assert.equal(disk.listener.damage.length, 1);
      assert.deepEqual(await positionsOf(disk, 10, 14), range(10, 14), 'other records can still be read');

      assert.deepEqual(await drop(disk), [first, last]);
      const one = isCrashed ? await disk.crash(true) : disk;
      const { holes, sync } = one.log.recovered;
      if (isCrashed) assert.deepEqual([holes.toRanges(), sync?.position], [[first, last], 19]);
      assert.deepEqual(await one.lanes(), [[0, 15, 150, 15, 150]]);
      for (const position of range(first, last)) {
        one.log.insert({ position, isPersistent: true, entry: entryOf(position) });
      }
      one.log.endSync(NOTHING);
      assert.deepEqual([await positionsOf(one), await one.lanes()], [range(0, 19), [[0, 20, 200, 20, 200]]]);
    });
  }

  test(`a ${how} record makes the store fail if the replica cannot be repaired`, async () => {
    const disk = await filled();
    disk.listener.isRepairable = false;
    damage(disk, 1, how);
    await assert.rejects(positionsOf(disk), {
      name: 'DamageError',
      message: /queue 7: .*(record .* is damaged|message .* is missing)/,
    });
  });
}

// A follower must be able to fetch other messages. It may have the only intact copy of the damaged record.
for (const { name, settled, first, last, read } of [
  { name: 'a transient message after it', settled: null, first: 26, last: 26, read: [26] },
  { name: 'a range in which its messages are settled', settled: [21, 25], first: 19, last: 26, read: [19, 20, 26] },
] as const) {
  test(`a damaged record is reported, but does not prevent reading ${name}`, async () => {
    const disk = await filled();
    for (const at of range(20, 26)) disk.log.append(publish(at, at > 20 && at < 26));
    await disk.written();
    disk.log.append(publish(27));
    await disk.written();
    if (settled !== null) disk.log.settle(settled[0], settled[1]);
    damage(disk, 4, 'flipped');
    disk.log.read(first, last, 1e9, null);
    await until(() => disk.listener.damage.length > 0, 'the damage is reported');
    assert.equal(disk.listener.failedReads, 0);
    assert.deepEqual(await positionsOf(disk, first, last), read);
  });
}

test('a damaged record beyond the requested range is not read', async () => {
  const disk = await filled();
  for (const at of range(20, 26)) disk.log.append(publish(at, at > 20));
  await disk.written();
  damage(disk, 4, 'flipped');
  assert.deepEqual([await positionsOf(disk, 20, 20), disk.listener.damage.length], [[20], 0]);
  disk.log.read(20, 21, 1e9, null);
  await until(() => disk.listener.damage.length > 0, 'the damage is reported');
});

test('a truncation that needs a damaged record is written after that record was dropped', async () => {
  const disk = await filled();
  disk.log.settle(1, 2);
  damage(disk, 2, 'flipped');
  disk.log.truncate(12);
  disk.log.append(publish(13, true, 2));
  await until(() => disk.listener.damage.length > 0, 'the damage is reported');
  await turns(20);
  assert.equal(disk.listener.stored.at(-1), 19, 'no part of the change is written');
  assert.deepEqual(await drop(disk), [10, 12]);
  for (const isCrashed of [false, true]) {
    const one = isCrashed ? await disk.crash(true) : disk;
    assert.deepEqual([await positionsOf(one), await one.lanes()], [[0, ...range(3, 9), 13], [[0, 9, 90, 9, 90]]]);
  }
});

test('a damaged record without live messages is dropped without a sync', async () => {
  const disk = await (await filled()).crash(false);
  disk.log.settle(5, 9);
  damage(disk, 1, 'flipped');
  assert.deepEqual(await drop(disk), []);
  assert.deepEqual(await disk.lanes(), [[0, 15, 150, 15, 150]]);
  assert.equal((await disk.crash(true)).log.recovered.sync, null);
});

test('nothing is dropped if the request is withdrawn during the scan', async () => {
  const disk = await filled();
  damage(disk, 1, 'flipped');
  let asked = 0;
  disk.log.dropDamaged({ isWanted: () => ++asked === 1, onDropped: () => assert.fail('dropped') });
  await until(() => asked === 2, 'the scan ends');
  await disk.written();
  assert.deepEqual((await disk.crash(true)).log.live(100, 0).toRanges(), [0, 19]);
});
