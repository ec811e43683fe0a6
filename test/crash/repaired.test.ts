/**
 * Goal: accepting damage loses only the damaged data. LevelDB writes compressed
 * tables when it repairs a database whose list of files is missing. Later starts
 * must accept these tables and lose nothing more.
 *
 * Method: a node with many queues loses a file that contains no messages. It is
 * started with `--accept-damage`, then without it, and then with it again.
 */
import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { WriteBatch } from '../../storage/database/key-value.ts';
import { LevelDatabase } from '../../storage/database/level-database.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { sampleOf } from '../support/case-count.ts';
import type { RawChannel } from '../support/raw-client/channel.ts';
import { connect } from '../support/raw-client/connect.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const QUEUES = 200;
const MESSAGES = 900;

const DATABASES = ['messages', 'raft'];

const whyNot = process.env['WARREN_ORACLE'] === '1' ? 'the files of the original are not ours to damage' : false;
const original = join(temporaryFolder('repaired'), 'original');
/** For each database: the files that can be lost without losing data. */
const unusedTables = new Map<string, string>();

before(async () => {
  if (whyNot !== false) return;
  const empty = await start(original, false);
  assert.equal(await empty.stop(), 0);
  for (const database of DATABASES) unusedTables.set(database, await addUnusedTable(join(original, database)));
  const warren = await start(original, false);
  const channel = await channelOf(warren);
  for (let i = 0; i < QUEUES; i++) await channel.declareQueue({ queue: nameOf(i), durable: true });
  await channel.call('confirm.select');
  for (let i = 0; i < MESSAGES; i++) {
    channel.publish({ routingKey: nameOf(i % 3), properties: { deliveryMode: 2 }, body: bodyOf(i) });
  }
  await channel.expectAcks(MESSAGES);
  await channel.connection.close();
  assert.equal(await warren.stop(), 0);
});

const nameOf = (i: number): string => `orders of customer ${i}`;
const bodyOf = (i: number): Buffer => Buffer.alloc(1000, `order ${i} `);

function start(dataDir: string, acceptDamage: boolean): Promise<WarrenProcess> {
  return WarrenProcess.start({ dataDir, settings: { 'warren.accept_damage': String(acceptDamage) } });
}

async function channelOf(warren: WarrenProcess): Promise<RawChannel> {
  return (await connect(warren.address)).openChannel();
}

/** Writes a table that contains only an unused key. @returns its path */
async function addUnusedTable(path: string): Promise<string> {
  const database = await LevelDatabase.open(path, { writeBufferBytes: 4 * 1024 * 1024, createIfMissing: false });
  const before = readdirSync(path);
  const batch = new WriteBatch();
  batch.put(Buffer.from('~'), Buffer.alloc(100));
  await new Promise<void>((resolve) => database.write(batch, true, () => resolve()));
  await new Promise<void>((resolve) => database.compact(Buffer.from('~'), Buffer.from('~~'), () => resolve()));
  await new Promise<void>((resolve) => database.close(() => resolve()));
  const made = readdirSync(path).filter((name) => name.endsWith('.ldb') && !before.includes(name));
  assert.equal(made.length, 1);
  return made[0]!;
}

const MISSING: readonly { readonly what: string; readonly nameIn: (path: string, database: string) => string }[] = [
  { what: 'CURRENT', nameIn: () => 'CURRENT' },
  { what: 'its MANIFEST', nameIn: (path) => readFileSync(join(path, 'CURRENT'), 'utf8').trim() },
  { what: 'a table', nameIn: (_path, database) => unusedTables.get(database)! },
];

for (const database of DATABASES) {
  for (const { what, nameIn } of sampleOf(MISSING)) {
    test(`${database}/ without ${what}: no data is lost with --accept-damage or at any later start`, {
      skip: whyNot,
    }, async () => {
      const data = temporaryFolder('data');
      cpSync(original, data, { recursive: true });
      rmSync(join(data, database, nameIn(join(data, database), database)));
      await assert.rejects(start(data, false), /--accept-damage starts the node without the lost data/);
      for (const acceptDamage of [true, false, true]) {
        const warren = await start(data, acceptDamage);
        assert.equal(await warren.stop(), 0);
        assert.doesNotMatch(warren.output, /on this node (is|are) lost|table .* is damaged/);
      }
      const last = await start(data, false);
      const channel = await channelOf(last);
      for (let i = 0; i < QUEUES; i++) {
        assert.equal((await channel.inspect(nameOf(i))).messages, i < 3 ? MESSAGES / 3 : 0, nameOf(i));
      }
      for (let queue = 0; queue < 3; queue++) {
        const expected = Array.from({ length: MESSAGES / 3 }, (_, i) => bodyOf(i * 3 + queue).toString());
        assert.deepEqual(await channel.drain(nameOf(queue)), expected);
      }
      await channel.connection.close();
      assert.equal(await last.stop(), 0);
    });
  }
}
