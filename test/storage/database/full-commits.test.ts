/** A commit for very many queues is divided, unless a transaction may depend on it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Replica } from '../../../cluster/replication/replica.ts';
import { COMMIT_BYTES_MAX, COMMIT_SOURCES_MAX, type CommitSource } from '../../../storage/database/database.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { LevelReplicaDisk, publish, QUEUE } from '../replicas/replica-support.ts';
import { until } from '../support.ts';

const LARGE_PER_COMMIT = 128;
const LARGE_BYTES = COMMIT_BYTES_MAX / LARGE_PER_COMMIT;

async function openDisk(): Promise<LevelReplicaDisk> {
  const disk = await LevelReplicaDisk.open(new SimDatabase((run) => void setImmediate(run)));
  await disk.written();
  return disk;
}

/** Gives each of many replicas a message in one turn. `commits` gets the commit that stores it, counted from 1. */
function publishToAll(disk: LevelReplicaDisk, count: number, bodyBytes: number, isSole: (index: number) => boolean) {
  const { database } = disk.store;
  const before = database.commits;
  const commits = Array.from({ length: count }, () => 0);
  for (const index of commits.keys()) {
    const replica = new Replica(QUEUE + 1 + index, disk.replicas, 0);
    const onStored = (): void => {
      commits[index] ||= database.commits - before;
    };
    replica.owner = { isSole: false, isShared: !isSole(index), onStored, onRead: () => {}, onReadFailed: () => {} };
    replica.append(publish(0, true, 1, 0, bodyBytes));
  }
  return { commits, stored: () => until(() => !commits.includes(0)) };
}

for (const [limit, perCommit, bodyBytes] of [
  ['queues', COMMIT_SOURCES_MAX, 10],
  ['bytes', LARGE_PER_COMMIT, LARGE_BYTES],
] as const) {
  test(`above the limit of ${limit}, replicas are stored by later commits, in order`, async () => {
    const { commits, stored } = publishToAll(await openDisk(), 2 * perCommit + 1, bodyBytes, () => false);
    await stored();
    assert.deepEqual(commits, [...Array(perCommit).fill(1), ...Array(perCommit).fill(2), 3]);
  });

  test(`above the limit of ${limit}, queues without other replicas stay in one commit`, async () => {
    const { commits, stored } = publishToAll(await openDisk(), perCommit + 2, bodyBytes, (index) => index > perCommit);
    await stored();
    assert.deepEqual(commits, [...Array(perCommit).fill(1), 2, 1]);
  });
}

test('a stop stores all replicas together with its record', async () => {
  const disk = await openDisk();
  const { commits } = publishToAll(disk, COMMIT_SOURCES_MAX + 1, 10, () => false);
  await disk.store.close();
  assert.deepEqual(new Set(commits), new Set([1]));
});

test('a large body keeps its place at the start of each commit, and does not use up the share of the replicas', async () => {
  const disk = await openDisk();
  const keysBeforeParts: number[] = [];
  const largeBody: CommitSource = {
    isCommitDirty: false,
    writeInto: (batch) => {
      if (keysBeforeParts.push(batch.length) < 3) disk.store.database.markDirty(largeBody);
      batch.put(Buffer.from('part'), Buffer.alloc(COMMIT_BYTES_MAX));
    },
    onCommitted: () => {},
  };
  disk.store.database.markDirty(largeBody);
  const { commits, stored } = publishToAll(disk, 2 * LARGE_PER_COMMIT + 1, LARGE_BYTES, () => false);
  await stored();
  assert.deepEqual([commits[0], commits.at(-1)], [1, 3]);
  assert.deepEqual(keysBeforeParts, [1, 1, 1]);
});
