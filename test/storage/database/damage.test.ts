/**
 * Goal: a flipped byte anywhere in the files of a database is reported and never served, and no confirmed
 * message disappears silently.
 *
 * Method: a killed process leaves a database with several tables and a write-ahead log of many commits. One
 * byte is flipped at many places in each kind of file. Then the database is opened and read completely. Only
 * the loss of the very last commit may remain unnoticed.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { cp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { DamageError } from '../../../storage/database/key-value.ts';
import { LevelDatabase } from '../../../storage/database/level-database.ts';
import { checkLevelFiles } from '../../../storage/level-files/check-files.ts';
import { tidyManifest } from '../../../storage/level-files/tidy-manifest.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import { caseCount } from '../../support/case-count.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import {
  DATABASE_OPTIONS,
  Events,
  Listener,
  queued,
  readWhole,
  Space,
  settledDown,
  turnQueue,
  until,
} from '../support.ts';

const WRITE_BUFFER_BYTES = 64 * 1024;
const COMMITS = 150;
const PER_COMMIT = 10;
const PLACES_PER_END = caseCount({ short: 1, long: 4 });
const PLACES_PER_FILE = caseCount({ short: 2, long: 14 });
/** Compresses to about half. */
const FILLERS = Array.from({ length: PER_COMMIT }, () => Buffer.alloc(3000, randomBytes(1500)));

const base = temporaryFolder('damage');
const original = join(base, 'original');
/** Live positions of the two queues when the process was killed. */
const expected: number[][] = [[], []];

before(async () => {
  const path = join(base, 'live');
  const kv = await LevelDatabase.open(path, { writeBufferBytes: WRITE_BUFFER_BYTES, createIfMissing: true });
  kv.enableCompression();
  const store = await LevelMessageStore.open(kv, turnQueue(), new Events(), new Space(), options());
  const listeners = [new Listener(), new Listener()];
  const logs = listeners.map((listener, i) => store.open(i + 1, 1, listener));
  for (let commit = 0; commit < COMMITS; commit++) {
    for (let i = 0; i < PER_COMMIT; i++) {
      const queue = i % 2;
      const item = queued(commit * PER_COMMIT + i, { body: bodyOf(commit * PER_COMMIT + i) });
      logs[queue]!.append(item);
      if (commit < COMMITS - 1) expected[queue]!.push(item.position);
    }
    await settledDown(logs[0]!, listeners[0]!);
  }
  await copyQuiet(path, original);
  await store.close();
});

/** Copies an open database. Retries if LevelDB's background thread changes a file meanwhile. */
async function copyQuiet(from: string, to: string): Promise<void> {
  for (let attempt = 0; attempt < 1000; attempt++) {
    const listed = await listing(from);
    try {
      await cp(from, to, { recursive: true });
      if ((await listing(from)) === listed) return;
    } catch (error) {
      // a table was deleted meanwhile
      if (!(error instanceof Error && 'code' in error && error.code === 'ENOENT')) throw error;
    }
    await rm(to, { recursive: true, force: true });
  }
  throw new Error('the database never came to rest');
}

async function listing(path: string): Promise<string> {
  const names = (await readdir(path)).filter((name) => name !== 'LOG');
  const sizes = await Promise.all(
    names.map(async (name) => (await stat(join(path, name)).catch(() => null))?.size ?? 0),
  );
  return JSON.stringify([names, sizes]);
}

function options() {
  return { ...DATABASE_OPTIONS, writeBufferBytes: WRITE_BUFFER_BYTES };
}

function bodyOf(position: number): Buffer {
  const body = Buffer.from(FILLERS[position % PER_COMMIT]!);
  body.writeUInt32BE(position, 100);
  return body;
}

const LAST_COMMIT = Array.from({ length: PER_COMMIT }, (_, i) => (COMMITS - 1) * PER_COMMIT + i);

/** Opens the database and reads everything. Returns the reported damage, or null if all data is correct. */
async function inspect(path: string): Promise<string | null> {
  const damage = await checkLevelFiles(path, false);
  if (damage.length > 0) return damage.join('; ');
  await tidyManifest(path);
  let kv: LevelDatabase | null = null;
  try {
    kv = await LevelDatabase.open(path, { writeBufferBytes: WRITE_BUFFER_BYTES, createIfMissing: false });
    return await readEverything(kv);
  } catch (error) {
    if (error instanceof DamageError) return error.message;
    throw error;
  } finally {
    await new Promise<void>((resolve) => (kv === null ? resolve() : kv.close(() => resolve())));
  }
}

async function readEverything(kv: LevelDatabase): Promise<string | null> {
  const events = new Events();
  const store = await LevelMessageStore.open(kv, turnQueue(), events, new Space(), options());
  for (const queue of [0, 1]) {
    const listener = new Listener();
    const log = store.open(queue + 1, 2, listener);
    const reading = readWhole(log, listener);
    let items: Awaited<typeof reading> | null = null;
    reading.then(
      (found) => {
        items = found;
      },
      () => {},
    );
    await until(() => items !== null || events.fatal.length > 0, 'read or damage');
    if (events.fatal.length > 0) {
      listener.onRead(0, [], true); // ends `reading`, which would poll until its time limit
      assert.ok(events.fatal[0] instanceof DamageError, String(events.fatal[0]));
      return events.fatal[0].message;
    }
    const found = await reading;
    for (const item of found) assert.deepEqual(item.message!.body(), bodyOf(item.position), 'wrong bytes were served');
    const positions = new Set(found.map((item) => item.position));
    const lost = expected[queue]!.filter((position) => !positions.has(position));
    assert.deepEqual(lost, [], 'confirmed messages are silently gone');
    const unknown = found.filter(
      (item) => !expected[queue]!.includes(item.position) && !LAST_COMMIT.includes(item.position),
    );
    assert.deepEqual(unknown, []);
    const counted = log.recovered.lanes[0]?.count ?? 0;
    assert.equal(counted, found.length, 'counts are exact');
  }
  return null;
}

test('an undamaged database returns all messages', async () => {
  const path = join(base, 'whole');
  await cp(original, path, { recursive: true });
  assert.equal(await inspect(path), null);
  const names = await readdir(original);
  assert.ok(names.filter((name) => name.endsWith('.ldb')).length >= 2, names.join(' '));
});

for (const kind of ['.log', '.ldb', 'MANIFEST', 'CURRENT'] as const) {
  test(`a flipped byte in a ${kind} file is reported, or has no effect`, async () => {
    const names = (await readdir(original)).filter((name) => name.endsWith(kind) || name.startsWith(kind));
    assert.ok(names.length > 0);
    let named = 0;
    for (const name of names.slice(0, 6)) {
      const bytes = await readFile(join(original, name));
      for (const place of places(bytes.length)) {
        const path = join(base, 'damaged');
        await cp(original, path, { recursive: true });
        const damaged = Buffer.from(bytes);
        damaged[place]! ^= 1 << (place % 8);
        await writeFile(join(path, name), damaged);
        const damage = await inspect(path);
        if (damage !== null) named++;
        await rm(path, { recursive: true });
      }
    }
    assert.ok(named > 0, 'none of the flips was noticed');
  });
}

/**
 * Returns the offsets at which a byte is flipped: every offset near both ends of the file, where headers and footers
 * are, and a sample in between.
 */
function places(bytes: number): number[] {
  const found = new Set<number>();
  for (let i = 0; i < PLACES_PER_END; i++) found.add(i * 2).add(bytes - 1 - i * 11);
  for (let i = 1; i <= PLACES_PER_FILE; i++) found.add(Math.floor((bytes * i * 0.618) % bytes));
  return [...found].filter((place) => place >= 0 && place < bytes);
}
