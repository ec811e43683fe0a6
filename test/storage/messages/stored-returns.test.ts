/** The counts and due times of returned messages in the log of a queue without replicas, and their table. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { QueuedMessage, StoreState } from '../../../proto/entry/queued-message.ts';
import { returnRowOf } from '../../../proto/entry/return-row.ts';
import { DamageError } from '../../../storage/database/key-value.ts';
import { Prefix } from '../../../storage/database/message-keys.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import { MemoryMessageStore } from '../../../storage/messages/memory-message-store.ts';
import type { QueueLog } from '../../../storage/messages/message-store.ts';
import { RETURN_PAGE_POSITIONS, RETURN_ROWS_MAX, ReturnTable } from '../../../storage/messages/return-table.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { LevelReplicaDisk } from '../replicas/replica-support.ts';
import {
  DATABASE_OPTIONS,
  Events,
  type ItemOptions,
  Listener,
  queued,
  readWhole,
  Space,
  settledDown,
  turnQueue,
  until,
} from '../support.ts';

const DUE_MS = 1_800_000_000_000;

class Bench {
  readonly log: QueueLog;
  readonly listener: Listener;

  constructor(log: QueueLog, listener: Listener) {
    this.log = log;
    this.listener = listener;
  }

  add(position: number, options: ItemOptions = {}): QueuedMessage {
    const item = queued(position, options);
    if (item.isPersistent) this.log.append(item);
    else this.log.page(item);
    return item;
  }

  giveBack(item: QueuedMessage, dueAtMs = DUE_MS): void {
    item.deliveryCount += 2;
    item.failedCount++;
    item.dueAtMs = dueAtMs;
    this.log.requeue(item);
  }

  written(): Promise<void> {
    return settledDown(this.log, this.listener);
  }

  async rows(lane = 0): Promise<unknown[]> {
    await this.written();
    return (await readWhole(this.log, this.listener, lane)).map(returnRowOf);
  }
}

async function start(kv = new SimDatabase(setImmediate), options = DATABASE_OPTIONS) {
  const store = await LevelMessageStore.open(kv, turnQueue(), new Events(), new Space(), options);
  const listener = new Listener();
  return { kv, store, open: () => new Bench(store.open(1, 1, listener), listener) };
}

async function inMemory(): Promise<Bench> {
  const listener = new Listener();
  return new Bench(new MemoryMessageStore(turnQueue()).open(1, 1, listener), listener);
}

for (const [name, open] of [
  ['on disk', async () => (await start()).open()],
  ['in memory', inMemory],
] as const) {
  test(`${name}: a read returns the last requeue of stored, unwritten and transient messages`, async () => {
    const bench = await open();
    bench.add(0);
    bench.add(1);
    bench.giveBack(bench.add(2));
    const transient = queued(3, { isPersistent: false });
    bench.giveBack(transient);
    bench.log.page(transient);
    bench.add(4, { isPersistent: false });
    await bench.written();
    const [, second, , , fifth] = await readWhole(bench.log, bench.listener);
    bench.giveBack(second!);
    bench.giveBack(second!, 0);
    bench.giveBack(fifth!);
    assert.deepEqual(await bench.rows(), [
      [0, 0, 0, 0],
      [1, 4, 2, 0],
      [2, 2, 1, DUE_MS],
      [3, 2, 1, DUE_MS],
      [4, 2, 1, DUE_MS],
    ]);
  });

  test(`${name}: a requeue changes only the row of a message`, async () => {
    const bench = await open();
    const { bodyBytes, arrivedAtMs } = bench.add(0);
    await bench.written();
    const row = new QueuedMessage(0, 0, null, 0, true, 0, 0, 0);
    row.storeState = StoreState.stored;
    bench.giveBack(row);
    assert.deepEqual(await bench.rows(), [[0, 2, 1, DUE_MS]]);
    const [read] = await readWhole(bench.log, bench.listener);
    assert.deepEqual([read!.bodyBytes, read!.arrivedAtMs], [bodyBytes, arrivedAtMs]);
  });
}

test('a requeue survives a power failure, and the start knows where the delayed messages end', async () => {
  const { kv, open } = await start();
  const bench = open();
  const items = [0, 1, 200].map((position) => bench.add(position));
  await bench.written();
  bench.giveBack(items[1]!, Number.MAX_VALUE);
  bench.giveBack(items[2]!, 0);
  await bench.written();
  const next = (await start(kv.crash(0))).open();
  assert.equal(next.log.recovered.lanes[0]!.delayedBelow, 2);
  assert.deepEqual(await next.rows(), [
    [0, 0, 0, 0],
    [1, 2, 1, 2 ** 48 - 1],
    [200, 2, 1, 0],
  ]);
});

test('a new message at the position of a lost transient one has no count', async () => {
  const { kv, open } = await start();
  const bench = open();
  bench.giveBack(bench.add(0, { isPersistent: false }));
  await bench.written();
  const second = await start(kv.crash(Infinity));
  const next = second.open();
  next.add(0);
  assert.deepEqual(await next.rows(), [[0, 0, 0, 0]]);
  assert.deepEqual(await (await start(second.kv.crash(0))).open().rows(), [[0, 0, 0, 0]]);
});

const BODY = Buffer.from('body');
const ENDS: Record<string, (bench: Bench, items: readonly QueuedMessage[]) => void> = {
  'their messages': ({ log }, items) => {
    for (const item of items) log.settle(item);
  },
  'a purge': ({ log }) => {
    for (const lane of [0, 1]) log.settleRange(lane, 0, 299, 150, 150 * BODY.length);
  },
  'a purge around two deliveries': ({ log }, items) => {
    for (const lane of [0, 1]) log.settleRange(lane, 0, 297, 149, 149 * BODY.length);
    for (const item of items.slice(298)) log.settle(item);
  },
  'their queue': ({ log }) => log.remove(),
};

for (const [name, end] of Object.entries(ENDS)) {
  test(`rows are deleted with ${name}`, async () => {
    const { kv, open } = await start();
    const bench = open();
    const items = Array.from({ length: 300 }, (_, at) => bench.add(at, { lane: at % 2, body: BODY }));
    for (const item of items) bench.giveBack(item);
    await bench.written();
    assert.ok(kv.bytesOf(Prefix.returns) > 0);
    end(bench, items);
    await until(() => kv.bytesOf(Prefix.returns) === 0, 'no row is left');
  });
}

test('the purge of one lane keeps the rows of another', async () => {
  const bench = (await start()).open();
  for (const position of [0, 1, 2]) bench.add(position, { lane: position % 2, body: BODY });
  await bench.written();
  bench.giveBack((await readWhole(bench.log, bench.listener, 1))[0]!);
  bench.log.settleRange(0, 0, 2, 2, 2 * BODY.length);
  assert.deepEqual(await bench.rows(1), [[1, 2, 1, DUE_MS]]);
});

test('a start deletes the rows of an unknown queue that had only transient messages', async () => {
  const { kv, open } = await start();
  const bench = open();
  bench.giveBack(bench.add(0, { isPersistent: false }));
  await bench.written();
  const next = await start(kv.crash(Infinity));
  assert.ok(next.kv.bytesOf(Prefix.returns) > 0);
  next.store.removeUnknown(new Set());
  await until(() => next.kv.bytesOf(Prefix.returns) === 0, 'no row is left');
});

test('a damaged row stops the start. If that is accepted, only its counts are lost', async () => {
  const { kv, open } = await start();
  const bench = open();
  const items = [0, RETURN_PAGE_POSITIONS].map((position) => bench.add(position));
  await bench.written();
  for (const item of items) bench.giveBack(item);
  await bench.written();
  const damaged = kv.crash(0);
  let index = 0;
  while (damaged.keyAt(index)[0] !== Prefix.returns) index++;
  damaged.flip(index, 6);
  await assert.rejects(start(damaged), DamageError);
  const losses: string[] = [];
  const accepted = await start(damaged, {
    ...DATABASE_OPTIONS,
    acceptDamage: true,
    onLoss: (text) => losses.push(text),
  });
  assert.match(losses.join(), /delivery counts are lost/);
  assert.deepEqual(await accepted.open().rows(), [
    [0, 0, 0, 0],
    [RETURN_PAGE_POSITIONS, 2, 1, DUE_MS],
  ]);
});

test('a queue that gains replicas keeps its rows, also after a restart', async () => {
  const disk = await LevelReplicaDisk.adopted(async (log, listener) => {
    const bench = new Bench(log, listener);
    const items = [0, 1].map((position) => bench.add(position));
    await bench.written();
    bench.giveBack(items[1]!);
  });
  assert.deepEqual(disk.log.counts(9).flat(), [1, 2, 1, DUE_MS]);
  await disk.written();
  const { entries } = await (await disk.crash(true)).read(0, 9, 1000);
  assert.deepEqual(
    entries.map(({ returned }) => returned),
    [null, [1, 2, 1, DUE_MS]],
  );
});

test('neighbouring rows share a key', async () => {
  const { kv, open } = await start();
  const bench = open();
  const items = Array.from({ length: 10 * RETURN_PAGE_POSITIONS }, (_, at) => bench.add(at));
  await bench.written();
  const before = kv.size;
  for (const item of items) bench.giveBack(item);
  await bench.written();
  assert.ok(kv.size - before <= 11, 'ten pages, and the record of the commit');
});

test('a full table updates its rows, and takes a new one when there is room', () => {
  const table = new ReturnTable();
  for (let position = 0; position <= RETURN_ROWS_MAX; position++) table.put([position, 1, 0, 0]);
  table.put([7, 2, 1, 0]);
  assert.deepEqual([table.size, table.get(7), table.get(RETURN_ROWS_MAX)], [RETURN_ROWS_MAX, [7, 2, 1, 0], null]);
  table.drop(0, 0);
  table.put([RETURN_ROWS_MAX, 1, 0, 0]);
  assert.deepEqual(table.get(RETURN_ROWS_MAX), [RETURN_ROWS_MAX, 1, 0, 0]);
});

class WatchedTable extends ReturnTable {
  readonly changedPages = new Set<number>();

  protected override changed(page: number): void {
    this.changedPages.add(page);
  }
}

test('a synchronisation changes only the pages that differ from those of the leader', () => {
  const rowsOf = (counts: number[]) =>
    counts.flatMap((count, page) => (count === 0 ? [] : [page * RETURN_PAGE_POSITIONS, count, 0, DUE_MS]));
  const table = new WatchedTable();
  table.putAll(rowsOf([1, 1, 1, 0, 1, 1]));
  table.changedPages.clear();
  table.replaceUpTo(4 * RETURN_PAGE_POSITIONS, rowsOf([1, 2, 0, 1, 1]));
  assert.deepEqual(table.upTo(Infinity).flat(), rowsOf([1, 2, 0, 1, 1, 1]));
  assert.deepEqual(table.changedPages, new Set([1, 2, 3]));
});

test('a table drops and replaces rows as a plain list does', async () => {
  const position = fc.nat(3 * RETURN_PAGE_POSITIONS);
  const positions = fc.uniqueArray(position, { maxLength: 20, size: 'max' });
  const rowsOf = (all: number[]) => all.toSorted((a, b) => a - b).flatMap((at) => [at, at + 1, at + 2, DUE_MS]);
  const isOdd = (at: number) => at % 2 === 1;
  const property = fc.property(positions, positions, position, position, (own, added, first, last) => {
    const table = new ReturnTable();
    const check = (expected: number[]) =>
      assert.deepEqual([table.size, table.upTo(Infinity).flat()], [expected.length, rowsOf(expected)]);
    table.putAll(rowsOf(own));
    table.drop(first, last, isOdd);
    check(own.filter((at) => at < first || at > last || isOdd(at)));
    const leaders = [...new Set([...own.slice(1), ...added])].filter((at) => at <= last);
    table.replaceUpTo(last, rowsOf(leaders));
    check([...leaders, ...own.filter((at) => at > last)]);
    assert.deepEqual(table.upTo(last).flat(), rowsOf(leaders));
  });
  await fc.assert(property, { seed: 1, numRuns: 1000 });
});
