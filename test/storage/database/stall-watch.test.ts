/**
 * Detects a disk that completes no writes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StallWatch } from '../../../storage/database/stall-watch.ts';

test('a commit that does not complete is distinguished from many completed ones, and from a pause of the process', () => {
  const database = { commits: 7, isWriting: false };
  const other = { commits: 0, isWriting: false };
  const watch = new StallWatch([other, database]);
  let nowMs = 1000;
  const look = (afterMs: number): number => watch.look((nowMs += afterMs));
  const steps: [change: Partial<typeof database>, afterMs: number, expected: number][] = [
    [{}, 0, 0],
    [{ isWriting: true }, 50, 50],
    [{}, 50, 100],
    [{ commits: 8 }, 50, 0],
    [{}, 50, 50],
    [{}, 60_000, 150], // the process was paused, so most of this time does not count
    [{ isWriting: false }, 50, 0],
    [{}, 50, 0],
  ];
  for (const [index, [change, afterMs, expected]] of steps.entries()) {
    Object.assign(database, change);
    assert.equal(look(afterMs), expected, `step ${index}`);
  }
});

test('two slow syncs in a row count from the start of the first to the end of the second, and only once', () => {
  const database = { commits: 0, isWriting: false, syncedCommits: 0, syncMs: 0 };
  const unmeasured = { commits: 0, isWriting: false, syncedCommits: 0, syncMs: null };
  const watch = new StallWatch([database, unmeasured]);
  let nowMs = 0;
  const steps: [tookMs: number | null, afterMs: number, syncMs: number | null, lastedMs: number][] = [
    [null, 50, null, 0],
    [2, 50, 2, 0],
    [300, 300, 2, 302],
    [400, 1000, 300, 1300],
    [null, 50, 300, 0], // a commit without a sync
    [400, 6000, 400, 0],
  ];
  for (const [index, [tookMs, afterMs, ...expected]] of steps.entries()) {
    database.commits++;
    unmeasured.syncedCommits++;
    if (tookMs !== null) Object.assign(database, { syncMs: tookMs, syncedCommits: database.syncedCommits + 1 });
    watch.look((nowMs += afterMs));
    assert.deepEqual([watch.syncMs, watch.syncsLastedMs], expected, `step ${index}`);
  }
});

test('one slow sync at the start says nothing about the disk', () => {
  const database = { commits: 1, isWriting: false, syncedCommits: 1, syncMs: 450 };
  const watch = new StallWatch([database]);
  watch.look(0);
  assert.equal(watch.syncMs, null);
  database.syncedCommits++;
  watch.look(500);
  assert.equal(watch.syncMs, 450);
});
