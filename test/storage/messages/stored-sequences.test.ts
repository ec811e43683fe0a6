/** A queue without replicas remembers its idempotent publishers across a crash (rule Q3 of decision 0034). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SEQUENCES_MAX } from '../../../proto/entry/last-sequences.ts';
import { IDEMPOTENT_ID_MIN as ID } from '../../../proto/entry/message.ts';
import { KEY_MINUTES, keyedIdOf, keyedSequenceOf } from '../../../proto/entry/recent-keys.ts';
import { WriteBatch } from '../../../storage/database/key-value.ts';
import { keysEnd, Prefix, persistentHead } from '../../../storage/database/message-keys.ts';
import { readAll } from '../../../storage/database/read-all.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { eventually } from '../../support/wait-for.ts';
import {
  DATABASE_OPTIONS,
  Events,
  finished,
  Listener,
  queued,
  Space,
  settledDown,
  turnQueue,
  until,
} from '../support.ts';

const HEAD = persistentHead(Prefix.sequences, 1);

async function open(disk: SimDatabase, acceptDamage = false) {
  const store = await LevelMessageStore.open(disk, turnQueue(), new Events(), new Space(), {
    ...DATABASE_OPTIONS,
    acceptDamage,
  });
  const listener = new Listener();
  const log = store.open(1, 1, listener);
  let position = log.recovered.nextPosition;
  const append = (publisherId: number, sequence: number, body = Buffer.alloc(1)) => {
    const item = queued(position++, { body });
    Object.assign(item.message!, { publisherId, sequence });
    log.append(item);
    return item;
  };
  return { log, listener, append, stored: () => settledDown(log, listener) };
}

const rowCount = async (disk: SimDatabase) => (await readAll(disk, HEAD, keysEnd(HEAD))).length;

test('a sequence survives a crash even if its message was settled before it was written', async () => {
  const disk = new SimDatabase(setImmediate);
  const first = await open(disk);
  first.append(ID, 4);
  await first.stored();
  first.log.settle(first.append(ID, 5));
  await first.stored();
  const { log } = await open(disk.crash());
  assert.deepEqual(
    [4, 5, 6].map((sequence) => log.hasPublish!(ID, sequence)),
    [true, true, false],
  );
});

test('a commit writes one row for a run of messages from one publisher', async (t) => {
  const disk = new SimDatabase(setImmediate);
  const { append, stored } = await open(disk);
  const put = t.mock.method(WriteBatch.prototype, 'put');
  for (let sequence = 1; sequence <= 100; sequence++) append(ID, sequence);
  append(ID + 1, 7);
  await stored();
  assert.equal(put.mock.calls.filter(({ arguments: [key] }) => key[0] === Prefix.sequences).length, 2);
  const { log } = await open(disk.crash());
  assert.deepEqual(
    [log.hasPublish!(ID, 100), log.hasPublish!(ID, 101), log.hasPublish!(ID + 1, 7)],
    [true, false, true],
  );
});

test('the sequence of a large message is written with its last part', async () => {
  const disk = new SimDatabase(setImmediate);
  const { append, listener, stored } = await open(disk);
  append(ID, 1, Buffer.alloc(24 * 1024 * 1024));
  await until(() => listener.stored.length > 0);
  assert.equal(await rowCount(disk), 0);
  await stored();
  assert.equal(await rowCount(disk.crash()), 1);
});

test('the longest-idle publishers are evicted, also after a restart, and removing the queue deletes the rest', async () => {
  const before = new SimDatabase(setImmediate);
  const first = await open(before);
  for (let i = 0; i < SEQUENCES_MAX; i++) first.append(ID + i, 1);
  first.append(ID, 2);
  await first.stored();
  const disk = before.crash();
  const { log, append, stored } = await open(disk);
  append(ID + SEQUENCES_MAX, 1);
  await stored();
  assert.deepEqual(
    [0, 1, SEQUENCES_MAX].map((i) => log.hasPublish!(ID + i, 1)),
    [true, false, true],
  );
  assert.ok((await rowCount(disk)) <= SEQUENCES_MAX);
  log.remove();
  await eventually(0, () => rowCount(disk));
});

test('a damaged row stops the start, and is deleted if the operator accepts the damage', async () => {
  const disk = new SimDatabase(setImmediate);
  const batch = new WriteBatch();
  batch.put(Buffer.concat([HEAD, Buffer.alloc(5)]), Buffer.from('damaged'));
  await (await open(disk)).stored();
  const damaged = disk.crash();
  await finished((done) => damaged.write(batch, true, done));
  await assert.rejects(open(damaged), /a publish may be stored twice/);
  await open(damaged, true);
  await eventually(0, () => rowCount(damaged));
});

test('an idempotency key survives a restart, and its row is deleted when it has expired', async () => {
  const keyOf = (byte: number, minute: number) => {
    const digest = Buffer.alloc(10, byte);
    return [keyedIdOf(digest), keyedSequenceOf(digest, minute * 60_000)] as const;
  };
  const disk = new SimDatabase(setImmediate);
  const first = await open(disk);
  for (const key of [keyOf(1, 0), keyOf(2, 0), keyOf(3, 10)]) first.append(...key);
  await first.stored();
  const { log, append, stored } = await open(disk);
  assert.equal(log.hasPublish!(...keyOf(1, KEY_MINUTES)), true);
  append(...keyOf(1, KEY_MINUTES + 1));
  await stored();
  assert.equal(await rowCount(disk), 2);
  const last = await open(disk);
  assert.deepEqual(
    [1, 2, 3].map((byte) => last.log.hasPublish!(...keyOf(byte, KEY_MINUTES + 1))),
    [true, false, true],
  );
});
