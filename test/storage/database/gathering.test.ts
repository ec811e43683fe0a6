/**
 * Tests which commits are delayed so that more writes can join them, and which are not.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Patience } from '../../../storage/database/commit-gathering.ts';
import { type CommitSource, Database } from '../../../storage/database/database.ts';
import type { WriteBatch } from '../../../storage/database/key-value.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { DATABASE_OPTIONS, Events, Listener, queued, Space, turnQueue, until } from '../support.ts';

/** Adds one value of the given size to each of its commits. */
class Writer implements CommitSource {
  isCommitDirty = false;
  written = 0;
  private readonly name: string;
  private readonly bytes: number;

  constructor(name: string, bytes = 10) {
    this.name = name;
    this.bytes = bytes;
  }

  writeInto(batch: WriteBatch): void {
    batch.put(Buffer.from(this.name), Buffer.alloc(this.bytes));
  }

  onCommitted(): void {
    this.written++;
  }
}

/** Returns a fake clock and fake pauses. The test advances the clock and ends the pauses. */
function somePatience() {
  const pauses: (() => void)[] = [];
  const time = { nowMs: 1000 };
  const patience: Patience = { pause: (run) => void pauses.push(run), nowMs: () => time.nowMs };
  return { pauses, time, patience };
}

async function openDatabase() {
  const { pauses, time, patience } = somePatience();
  const kv = new SimDatabase((run) => void setImmediate(run));
  const database = await Database.open(kv, turnQueue(), new Events(), new Space(), { ...DATABASE_OPTIONS, patience });
  time.nowMs += 1000;
  return { database, time, pauses };
}

async function someTurns(): Promise<void> {
  for (let i = 0; i < 20; i++) await nextTurn();
}

test('writes without a waiting client are delayed until the pause is over, and share one commit', async () => {
  const { database, pauses } = await openDatabase();
  const [first, second] = [new Writer('a'), new Writer('b')];
  database.gather(first);
  await someTurns();
  database.gather(second);
  await someTurns();
  assert.deepEqual([database.commits, pauses.length], [0, 1]);
  pauses.shift()!();
  await until(() => second.written === 1);
  assert.deepEqual([database.commits, first.written], [1, 1]);
});

test('a waiting client ends the delay, and earlier writes join its commit', async () => {
  const { database, pauses } = await openDatabase();
  const [patient, waiting] = [new Writer('a'), new Writer('b')];
  database.gather(patient);
  await someTurns();
  database.markDirty(waiting);
  await until(() => waiting.written === 1);
  assert.deepEqual([database.commits, patient.written, pauses.length], [1, 1, 1]);
  database.gather(patient);
  await someTurns();
  assert.equal(pauses.length, 1, 'the pause that is still running counts for the next gathering');
  pauses.shift()!();
  await until(() => patient.written === 2);
});

test('a client that begins to wait during a commit gets the next one without a delay', async () => {
  const { database, pauses } = await openDatabase();
  const [first, next] = [new Writer('a'), new Writer('b')];
  database.markDirty(first);
  await until(() => database.isWriting);
  database.gather(next);
  database.hurry();
  await until(() => next.written === 1);
  assert.deepEqual([database.commits, pauses.length], [2, 0]);
});

test('if a client waits again right after a commit, the next commits are not delayed', async () => {
  const { database, time, pauses } = await openDatabase();
  const writer = new Writer('a');
  /** Publishes `afterMs` after the last answer, and then sends an acknowledgement. */
  const goRound = async (afterMs: number): Promise<void> => {
    const { written } = writer;
    time.nowMs += afterMs;
    database.markDirty(writer);
    await until(() => writer.written === written + 1);
    database.gather(writer);
    await someTurns();
  };
  await goRound(0.6);
  pauses.shift()!();
  await until(() => writer.written === 2);
  await goRound(0.1);
  assert.deepEqual([writer.written, pauses.length], [4, 0]);
  for (let i = 0; i < 10; i++) await goRound(0.6);
  assert.equal(pauses.length, 1, 'who takes his time has not waited');
});

test('a large amount of data is written without a delay', async () => {
  const { patience, time, pauses } = somePatience();
  const kv = new SimDatabase((run) => void setImmediate(run));
  // With a clock that stands still, the commits of the start would look like those of a waiting client.
  const options = { ...DATABASE_OPTIONS, patience: { ...patience, nowMs: () => time.nowMs++ } };
  const store = await LevelMessageStore.open(kv, turnQueue(), new Events(), new Space(), options);
  const listener = new Listener();
  const log = store.open(1, 1, listener);
  await someTurns();
  log.append(queued(0, { body: Buffer.alloc(1000) }));
  await someTurns();
  assert.deepEqual([listener.lastStored, pauses.length], [-1, 1]);
  log.append(queued(1, { body: Buffer.alloc(40_000) }));
  await until(() => listener.lastStored === 1);
  assert.equal(pauses.length, 1);
});

test('closing does not wait for a pause', async () => {
  const { database } = await openDatabase();
  const writer = new Writer('a');
  database.gather(writer);
  await someTurns();
  await database.close();
  assert.equal(writer.written, 1);
});
