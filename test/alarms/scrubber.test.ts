/** The scrub finds damage in a real LevelDB that is in use, keeps its schedule across restarts, and can be stopped. */
import assert from 'node:assert/strict';
import { truncateSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Scrubber, type ScrubberParts } from '../../node/alarms/scrubber.ts';
import { Warnings } from '../../node/alarms/warnings.ts';
import { silentLog as log } from '../../node/logging/log.ts';
import { WriteBatch } from '../../storage/database/key-value.ts';
import { LevelDatabase } from '../../storage/database/level-database.ts';
import { KeySpace, Prefix } from '../../storage/database/message-keys.ts';
import { writeNow } from '../../storage/database/write-now.ts';
import { closeDatabase } from '../../storage/directory/data-lock.ts';
import { flipText, tableWith } from '../support/storage/table-files.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { waitFor } from '../support/wait-for.ts';

const WEEK_MS = 7 * 86_400_000;
const RECORDS = 300;
const keys = KeySpace.persistent(Prefix.records, 5, 0);

async function setUp(context: TestContext) {
  const dataDir = temporaryFolder('scrub');
  const path = join(dataDir, 'messages');
  const database = await LevelDatabase.open(path, { writeBufferBytes: 4 * 1024 * 1024, createIfMissing: true });
  const scrubbers: Scrubber[] = [];
  context.after(async () => {
    for (const scrubber of scrubbers) await scrubber.stop();
    await closeDatabase(database);
  });
  /** Writes the records, or deletes them, and rewrites the tables. */
  const store = async (positions: readonly number[], isDeleted = false): Promise<void> => {
    const batch = new WriteBatch();
    for (const at of positions) {
      if (isDeleted) batch.delete(keys.key(at));
      else batch.put(keys.key(at), Buffer.alloc(2000, `record ${at} `));
    }
    await writeNow(database, batch);
    await new Promise((resolve) => database.compact(keys.key(0), keys.end(), resolve));
  };
  await store(Array.from({ length: RECORDS }, (_, i) => i));
  const clock = { wallMs: 1000 };
  const warnings = new Warnings(log);
  const open = async (changes: Partial<ScrubberParts> = {}): Promise<Scrubber> => {
    const scrubber = await Scrubber.open({
      streams: null,
      dataDir,
      databases: [database],
      intervalMs: WEEK_MS,
      bytesPerSecond: 1e12,
      warnings,
      log,
      wallMs: () => clock.wallMs,
      nameOf: (queueId) => `queue number ${queueId}`,
      repair: () => {},
      ...changes,
    });
    scrubbers.push(scrubber);
    return scrubber;
  };
  return { path, store, clock, warnings, open };
}

test('a scrub names the damaged file and record, and warns until they are gone', async (context) => {
  const { path, store, warnings, open } = await setUp(context);
  const scrubber = await open();
  await scrubber.start();
  assert.deepEqual([scrubber.status().damage, warnings.list()], [[], []]);
  assert.ok(scrubber.status().readBytes > 2 * RECORDS * 2000);

  const table = flipText(path, 'record 250 ');
  const record = `record ${keys.key(250).toString('hex')} of ${path} is damaged (queue number 5)`;
  await scrubber.start();
  const [file, ...others] = scrubber.status().damage;
  assert.ok(file!.startsWith(`table ${table} is damaged`), file);
  assert.deepEqual(others, [record]);

  await store([1]); // the compaction gives the damaged block a correct checksum
  await scrubber.tick();
  assert.deepEqual(warnings.list(), [`the scrub has found damaged data: ${record}; see scrub_status`]);
  await scrubber.start();
  assert.deepEqual(scrubber.status().damage, [record]);

  await store([250], true);
  await scrubber.tick();
  assert.deepEqual([scrubber.status().damageCount, warnings.list()], [0, []]);
});

test('a scrub names a truncated table without making LevelDB read it', async (context) => {
  const { path, open } = await setUp(context);
  const table = tableWith(path, 'record 1 ');
  truncateSync(table, 100);
  const scrubber = await open();
  await scrubber.start();
  const { damage } = scrubber.status();
  assert.deepEqual([damage.length, damage[0]!.startsWith(`table ${table} has 100 bytes`)], [1, true]);
});

test('a scrub lists 100 findings and counts the others', async (context) => {
  const { path, open } = await setUp(context);
  for (let at = 0; at < 120; at++) flipText(path, `record ${at} `);
  const scrubber = await open();
  await scrubber.start();
  assert.deepEqual([scrubber.status().damage.length, scrubber.status().damageCount], [100, 121]);
});

test('the scrub is due one interval after the first start or the last scrub, whatever restarts there were', async (context) => {
  const { clock, open } = await setUp(context);
  await (await open()).tick();
  clock.wallMs += WEEK_MS - 1;
  const restarted = await open();
  await restarted.tick();
  assert.deepEqual([restarted.status().isRunning, restarted.status().completedAtMs], [false, 0]);
  clock.wallMs++;
  const unscheduled = await open({ intervalMs: 0 });
  await unscheduled.tick();
  assert.deepEqual([unscheduled.status().isRunning, unscheduled.status().nextAtMs], [false, 0]);
  await restarted.tick();
  assert.equal(restarted.status().isRunning, true);
  await restarted.start();
  const { completedAtMs, nextAtMs } = (await open()).status();
  assert.deepEqual([completedAtMs, nextAtMs], [clock.wallMs, clock.wallMs + WEEK_MS]);
});

test('a clock that was ahead does not postpone the next scrub', async (context) => {
  const { clock, open } = await setUp(context);
  clock.wallMs += 100 * WEEK_MS;
  const scrubber = await open();
  clock.wallMs -= 100 * WEEK_MS;
  await scrubber.tick();
  assert.equal(scrubber.status().nextAtMs, clock.wallMs + WEEK_MS);
});

test('a scrub waits for its rate, and a stop ends it without completing it', async (context) => {
  const scrubber = await (await setUp(context)).open({ bytesPerSecond: 1 });
  void scrubber.start();
  await waitFor(() => scrubber.status().readBytes > 0);
  await scrubber.stop();
  const { isRunning, completedAtMs, failure } = scrubber.status();
  assert.deepEqual([isRunning, completedAtMs, failure], [false, 0, '']);
});

test('a scheduled scrub that fails is repeated after an hour', async (context) => {
  const { clock, open } = await setUp(context);
  const closed: ScrubberParts['databases'][number] = {
    path: 'closed',
    tables: () => [],
    read: (_range, done) => done(new Error('not open'), [], false),
  };
  const scrubber = await open({ databases: [closed] });
  clock.wallMs += WEEK_MS;
  await scrubber.start();
  assert.deepEqual([scrubber.status().failure, scrubber.status().nextAtMs], ['not open', clock.wallMs + 3_600_000]);
});
