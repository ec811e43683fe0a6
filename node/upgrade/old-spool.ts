/**
 * Moves the values of a spool (storage/bodies/spool-rows.ts) to their own keys, before any store reads them.
 *
 * One synced write replaces a reference by its value and deletes that value from the spool. So a conversion can end after
 * any write: the next start continues it, and the previous release can open the directory too. The space of the moved
 * values is freed after each step, so the conversion needs little free space, however large the spool is.
 */
import { count } from '../../proto/base/text/count-text.ts';
import type { Rows } from '../../storage/bodies/body-reads.ts';
import { intactRow, writePastJournal } from '../../storage/bodies/body-repair.ts';
import { numberOf } from '../../storage/bodies/number-rows.ts';
import { copyKey } from '../../storage/bodies/references.ts';
import { NEXT_KEY, ownerOf, placeIn, SPOOL_END, SPOOL_START } from '../../storage/bodies/spool-rows.ts';
import { loadCommits } from '../../storage/database/commit-history.ts';
import { DamageError, isNoSpace, type KeyValue, WriteBatch } from '../../storage/database/key-value.ts';
import { keysEnd, Prefix } from '../../storage/database/message-keys.ts';
import { unpackValue } from '../../storage/database/packed-values.ts';
import { firstKey, keyAfter, readAll, slicesOf } from '../../storage/database/read-all.ts';
import { called } from '../../storage/database/steps.ts';
import { DATA_DIR_DEFAULTS, type DataDir } from '../../storage/directory/data-dir.ts';

/** A step moves this share of the free space. Each step ends with a compaction, which also rewrites other tables. */
const FREE_SHARE = 1 / 8;
const STEP_BYTES_MAX = 512 * 1024 * 1024;
const COPIES_START = Buffer.of(Prefix.referenceCopies);

/** @throws DamageError, or the error of a write */
export async function convertSpool(dataDir: DataDir, acceptDamage: boolean, info: (text: string) => void) {
  const { journaled: rows, path } = dataDir.messages;
  const hasValues = (await firstKey(rows, SPOOL_START, SPOOL_END)) !== null;
  if (!hasValues && (await firstKey(rows, NEXT_KEY, keysEnd(NEXT_KEY))) === null) return;
  if (!acceptDamage) {
    // The values of lost commits have no references. They must stay until the repair has restored these.
    const witness = dataDir.witnesses.messages;
    await loadCommits(rows, { ...DATA_DIR_DEFAULTS, name: 'messages', witness, onLoss() {} });
  }
  if (hasValues) info('converting the backlogs that a release before 0.16.0 has stored. A large one can take minutes');
  let hasFailed = false;
  const attempt = async (): Promise<void> => {
    if (hasFailed) await called((done) => rows.reopen(done));
    hasFailed = true;
    await convert(rows, path, dataDir.reserve.freeBytes);
  };
  await dataDir.reserve.lendTo(attempt).catch((cause: unknown) => {
    if (!(cause instanceof Error && isNoSpace(cause))) throw cause; // damage, or another fault of the disk
    throw new Error(`${path} has no space to convert its backlogs: free 100 MB, and start again`, { cause });
  });
}

async function convert(rows: Rows, path: string, freeBytes: () => Promise<number>): Promise<void> {
  const batch = new WriteBatch();
  const compact = (last: Buffer) => called((done) => rows.compact(SPOOL_START, last, done));
  // With outdated counts, the previous release would report lost values.
  for (const { key } of await readAll(rows, keyAfter(NEXT_KEY), keysEnd(NEXT_KEY), true)) batch.delete(key);
  let roomBytes = 0;
  for await (const pairs of slicesOf(rows, SPOOL_START, SPOOL_END)) {
    if (roomBytes <= 0) {
      await compact(pairs[0]?.key ?? SPOOL_END);
      roomBytes = Math.min(FREE_SHARE * (await freeBytes()), STEP_BYTES_MAX);
    }
    await Promise.all(pairs.map((pair) => move(rows, pair, batch)));
    roomBytes -= batch.bytes;
    await writePastJournal(rows, batch);
  }
  await compact(SPOOL_END);
  let lostCount = 0;
  for await (const copies of slicesOf(rows, COPIES_START, keysEnd(COPIES_START))) {
    lostCount += copies.filter(({ key, value }) => placeIn(key, value) !== null).length;
  }
  if (lostCount > 0) {
    throw new DamageError(`${path} lacks ${count(lostCount, 'synced record')}; confirmed messages may be lost`);
  }
  batch.delete(NEXT_KEY); // last, because it makes the next start repeat that check
  await writePastJournal(rows, batch);
}

/** A value without a reference belongs to a commit that a crash has interrupted. A damaged value stays damaged. */
async function move(rows: Rows, { key: spooled, value }: KeyValue, batch: WriteBatch): Promise<void> {
  const key = ownerOf(spooled);
  const copy = copyKey(key);
  const row = await intactRow(rows, key);
  const place = row === null ? placeIn(copy, await intactRow(rows, copy)) : placeIn(key, row);
  batch.delete(spooled);
  if (place !== numberOf(spooled)) return;
  batch.add(key, unpackValue(key, value));
  batch.delete(copy);
}
