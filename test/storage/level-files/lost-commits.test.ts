/**
 * Goal: a start distinguishes a synced commit that is missing in a write-ahead log from one that a power
 * failure may have removed.
 *
 * Method: a table describes logs with intact and damaged commits. Another test flips a byte at many places of
 * a real log, in which all commits except one were synced.
 */
import assert from 'node:assert/strict';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  COMMIT_KEY_BYTES,
  COMMIT_VALUE_BYTES,
  COMMIT_VALUE_BYTES_MIN,
  writeCommitKey,
  writeCommitValue,
} from '../../../storage/database/commit-record.ts';
import { type CommitSource, Database } from '../../../storage/database/database.ts';
import type { WriteBatch } from '../../../storage/database/key-value.ts';
import { LevelDatabase } from '../../../storage/database/level-database.ts';
import { maskedCrc } from '../../../storage/level-files/crc32c.ts';
import { checkLostCommits } from '../../../storage/level-files/lost-commits.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { DATABASE_OPTIONS, Events, finished, Space, turnQueue, until } from '../support.ts';

const base = temporaryFolder('ahead');

/** Returns a batch with only its commit number, as one fragment of a log. */
function logged(number: number, isAfterSync: boolean, syncedThrough: number, valueBytes: number): Buffer {
  const key = Buffer.alloc(COMMIT_KEY_BYTES);
  const value = Buffer.alloc(COMMIT_VALUE_BYTES);
  writeCommitKey(key, number);
  writeCommitValue(value, { syncedThrough, oldestKept: 1, isAfterSync }, 0);
  const batch = [Buffer.alloc(12), Buffer.of(1, key.length), key, Buffer.of(valueBytes), value.subarray(0, valueBytes)];
  const fragment = Buffer.concat([Buffer.alloc(7), ...batch]);
  fragment.writeUInt16LE(fragment.length - 7, 4);
  fragment[6] = 1;
  fragment.writeUInt32LE(maskedCrc(fragment, 6, fragment.length), 0);
  return fragment;
}

/**
 * Writes the logs that `text` describes. `7` is a commit, `7s` a commit which records that the previous one was synced,
 * and `7x` a damaged commit. `|` begins the next log.
 */
async function written(
  text: string,
  syncedThrough: number,
  valueBytes = COMMIT_VALUE_BYTES,
): Promise<readonly string[]> {
  const logs = text.split('|').map((log) => log.trim().split(' '));
  const paths = logs.map((_, i) => join(base, `${i}.log`));
  for (const [i, words] of logs.entries()) {
    const fragments = words.map((word) => {
      const fragment = logged(Number.parseInt(word, 10), word.endsWith('s'), syncedThrough, valueBytes);
      if (word.endsWith('x')) fragment[20]! ^= 1;
      return fragment;
    });
    await writeFile(paths[i]!, Buffer.concat(fragments));
  }
  return paths;
}

const CASES: readonly { logs: string; syncedThrough?: number; lost: string | null }[] = [
  { logs: '5 6 7 8', lost: null },
  { logs: '5 6 7x 8 9', lost: null },
  { logs: '5 6 7x 8 9', syncedThrough: 7, lost: '7' },
  { logs: '5 6 7x 8s 9', lost: '7' },
  { logs: '5 6 7x 8 9s', lost: '7' },
  { logs: '5x 6 7s', lost: '5' },
  { logs: '5 6s 7x', lost: null },
  { logs: '5 6 7x | 8 9', lost: null },
  { logs: '5 6 7x | 8 9s', lost: null },
  { logs: '5 6 7x | 8s 9', lost: '7' },
  { logs: '5 6x 7 8s | 9', lost: '6' },
  { logs: '5 6 | 7x 8 9s', lost: '7' },
  // 6 to 8 went to the journal.
  { logs: '5 9s 10x', syncedThrough: 8, lost: null },
  { logs: '5 9s 10x | 11 12s', syncedThrough: 9, lost: null },
  { logs: '5 9x 14s', syncedThrough: 13, lost: '6 to 13' },
];

for (const { logs, syncedThrough = 0, lost } of CASES) {
  const known = syncedThrough === 0 ? '' : `, synced through ${syncedThrough}`;
  test(`${logs}${known}: ${lost === null ? 'nothing is known to be lost' : `${lost} is lost`}`, async () => {
    const damage = await checkLostCommits(await written(logs, syncedThrough));
    if (lost === null) assert.deepEqual(damage, []);
    else assert.match(damage.join(), new RegExp(`: the synced (commit ${lost} is|commits ${lost} are) missing$`));
  });
}

test('a lost commit is found among traces without a count', async () => {
  const damage = await checkLostCommits(await written('5 6 7x 8s 9', 0, COMMIT_VALUE_BYTES_MIN));
  assert.match(damage.join(), /: the synced commit 7 is missing$/);
});

class Rows implements CommitSource {
  isCommitDirty = false;
  isSync = true;
  written = 0;

  writeInto(batch: WriteBatch): void {
    batch.put(Buffer.from(`row ${this.written}`), Buffer.alloc(500));
    batch.isSync = this.isSync;
  }

  onCommitted(): void {
    this.written++;
  }
}

test('one unsynced commit does not hide damage in later ones', async () => {
  const path = join(base, 'database');
  const kv = await LevelDatabase.open(path, { writeBufferBytes: 1024 * 1024, createIfMissing: true });
  const database = await Database.open(kv, turnQueue(), new Events(), new Space(), DATABASE_OPTIONS);
  const rows = new Rows();
  for (let i = 0; i < 50; i++) {
    rows.isSync = i !== 5;
    database.markDirty(rows);
    await until(() => rows.written > i, 'commit');
  }
  const name = (await readdir(path)).find((found) => found.endsWith('.log'))!;
  const log = await readFile(join(path, name));
  await finished((done) => kv.close(done));
  const copy = join(base, 'copy.log');
  for (let place = 0; place < 40; place++) {
    const damaged = Buffer.from(log);
    damaged[Math.floor((log.length * place) / 50)]! ^= 4;
    await writeFile(copy, damaged);
    assert.match((await checkLostCommits([copy])).join(), /the synced commits? .* missing/, `place ${place} of 50`);
  }
});
