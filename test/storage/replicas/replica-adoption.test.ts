/**
 * Goal: the log of a queue without replicas becomes a replica's log, with exactly the live persistent
 * messages, also if the node crashes at any moment.
 *
 * Method: the same ordinary log is adopted again and again, with a crash after each turn. Random calls
 * follow, which are compared with the simulated log.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { entryBytes, writeEntry } from '../../../proto/entry/entry-codec.ts';
import { PART_LANE } from '../../../proto/entry/part-entry.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { Prefix } from '../../../storage/database/message-keys.ts';
import { MemoryMessageStore } from '../../../storage/messages/memory-message-store.ts';
import type { QueueLog } from '../../../storage/messages/message-store.ts';
import { MemoryReplicaStore } from '../../../storage/replicas/memory-replica-store.ts';
import type { StoredEntry } from '../../../storage/replicas/replica-store.ts';
import { SimReplicaState } from '../../support/storage/sim-replica-store.ts';
import { Listener, queued, settledDown, turnQueue, until } from '../support.ts';
import { LevelReplicaDisk, publish, QUEUE, ReplicaListener, surveyed, turns } from './replica-support.ts';
import { ReplicaWorld, replicaCall } from './replica-world.ts';

const BODIES = [10, 300_000, 200, 70_000, 3000];

/**
 * Creates 400 messages in two lanes, including transient ones and bodies of several parts. Settles half of them, using
 * every kind of settle.
 */
async function use(log: QueueLog, listener: Listener): Promise<QueuedMessage[]> {
  const items: QueuedMessage[] = [];
  for (let at = 0; at < 400; at++) {
    const body = Buffer.alloc(at % 37 === 0 ? BODIES[at % 5]! : 50, `${at} `);
    const item = queued(at, { lane: at % 3 === 0 ? 1 : 0, isPersistent: at % 7 !== 3, body });
    items.push(item);
    if (item.isPersistent) log.append(item);
    else log.page(item);
    if (at % 50 === 49) await turns(1);
  }
  await settledDown(log, listener);
  const isSettled = (at: number): boolean => (at >= 100 && at < 200) || at % 4 === 1;
  for (const [at, item] of items.entries()) if (at % 4 === 1) log.settle(item);
  for (const lane of [0, 1]) {
    const range = items.filter((item) => item.lane === lane && item.position >= 100 && item.position < 200);
    const live = range.filter(({ position }) => position % 4 !== 1);
    const bodyBytes = live.reduce((sum, item) => sum + item.bodyBytes, 0);
    log.settleRange(lane, 100, 199, live.length, bodyBytes);
  }
  return items.filter((item) => item.isPersistent && !isSettled(item.position));
}

function entryOf(item: QueuedMessage): Buffer {
  const entry = Buffer.alloc(entryBytes(item, item.message!));
  writeEntry(entry, 0, item, item.message!, 0);
  return entry;
}

function bodyOf({ entry, tail }: StoredEntry, bodyBytes: number): Buffer {
  return tail.length > 0 ? Buffer.concat(tail) : entry.subarray(entry.length - bodyBytes);
}

function lanesOf(items: readonly QueuedMessage[]): number[][] {
  return [0, 1].map((lane) => {
    const ours = items.filter((item) => item.lane === lane);
    const bytes = ours.reduce((sum, item) => sum + item.bodyBytes, 0);
    return [lane, ours.length, bytes, ours.length, bytes];
  });
}

function check(found: readonly StoredEntry[], expected: readonly QueuedMessage[]): void {
  assert.deepEqual(
    found.map(({ position }) => position),
    expected.map(({ position }) => position),
  );
  for (const [index, item] of expected.entries()) {
    assert.deepEqual(found[index]!.entry, entryOf(item));
    const { bytes, bodyStart, bodyEnd } = item.message!;
    assert.deepEqual(bodyOf(found[index]!, item.bodyBytes), bytes.subarray(bodyStart, bodyEnd));
  }
}

test('an adopted log has all live messages in one committed epoch, and accepts new ones', async () => {
  let live: QueuedMessage[] = [];
  const disk = await LevelReplicaDisk.adopted(async (log, listener) => {
    live = await use(log, listener);
  });
  const { last, watermark, history, operations, holes, sync } = disk.log.recovered;
  assert.ok(last >= 399);
  assert.deepEqual([watermark, operations, holes.isEmpty, sync], [last, [], true, null]);
  assert.deepEqual(history, [{ epoch: 1, first: 0 }]);
  assert.deepEqual(await disk.lanes(), lanesOf(live));
  check((await disk.read(0, last, 1e9)).entries, live);
  assert.equal(disk.log.hasOwnParts, true);
  for (const item of live.filter(({ bodyBytes }) => bodyBytes > 65_536)) disk.log.settle(item.position, item.position);
  live = live.filter(({ bodyBytes }) => bodyBytes <= 65_536);
  await until(() => !disk.log.hasOwnParts && disk.log.isWritten && disk.kv.bytesOf(Prefix.parts) === 0, 'no parts');
  disk.log.append(publish(last + 1, true, 2));
  await disk.written();
  const after = await disk.crash(true);
  assert.deepEqual(after.log.recovered.history[1], { epoch: 2, first: last + 1 });
  check((await after.read(0, last, 1e9)).entries, live);
  after.log.settle(0, last + 1);
  await until(() => after.log.isWritten && after.kv.bytesOf(Prefix.records) === 0, 'no record is left');
  assert.deepEqual(after.log.lanes(), []);
});

test('the counts of an adopted log are known immediately if it has one lane, otherwise after the survey', async () => {
  for (const laneCount of [1, 2]) {
    const disk = await LevelReplicaDisk.adopted(async (log, listener) => {
      for (let at = 0; at < 300; at++) log.append(queued(at, { lane: at % laneCount }));
      await settledDown(log, listener);
    });
    const { log } = disk;
    const isFirst = (): number => log.live(299, 0).size;
    assert.deepEqual([log.hasKnownLanes, isFirst()], [laneCount === 1, laneCount === 1 ? 300 : 299]);
    log.settle(10, 19);
    assert.equal(log.hasKnownLanes, false, 'how many a range had is not known');
    await surveyed(log);
    assert.deepEqual([log.hasKnownLanes, isFirst()], [true, 290 / laneCount]);
    assert.deepEqual(
      log.lanes().map(({ count }) => count),
      Array.from({ length: laneCount }, () => 290 / laneCount),
    );
  }
});

test('if the node crashes at any moment of the adoption, the log is complete', async () => {
  for (let crashAfter = 0; crashAfter < 40; crashAfter++) {
    let live: QueuedMessage[] = [];
    let isSettling = false;
    const disk = await LevelReplicaDisk.adopted(async (log, listener) => {
      live = await use(log, listener);
    });
    await turns(crashAfter);
    if (crashAfter % 3 === 0) {
      isSettling = true;
      disk.log.settle(0, 250);
      await turns(crashAfter % 5);
    }
    const found = await LevelReplicaDisk.open(disk.kv.crash(crashAfter % 2 === 0 ? 0 : Infinity));
    const lanes = await found.lanes();
    const rest = live.filter(({ position }) => position > 250);
    const isSettled = isSettling && lanes[0]![1] === lanesOf(rest)[0]![1];
    assert.deepEqual(lanes, lanesOf(isSettled ? rest : live));
    check((await found.read(0, found.log.recovered.last, 1e9)).entries, isSettled ? rest : live);
  }
});

test('after any calls and crashes, an adopted log has the same contents as a replica’s log', async () => {
  const message = fc.record({ skip: fc.nat({ max: 2 }), lane: fc.nat({ max: 1 }), fate: fc.nat({ max: 3 }) });
  await fc.assert(
    fc.property(
      fc.array(message, { minLength: 1, maxLength: 60 }),
      fc.array(replicaCall, { minLength: 1, maxLength: 40 }),
      async (messages, calls) => {
        const live: QueuedMessage[] = [];
        const disk = await LevelReplicaDisk.adopted(async (log, listener) => {
          let at = 0;
          for (const { skip, lane, fate } of messages) {
            at += skip;
            const item = queued(at++, { lane });
            log.append(item);
            if (fate === 1) await turns(1);
            if (fate < 2) log.settle(item);
            else live.push(item);
          }
          await settledDown(log, listener);
        });
        const { last, watermark, history } = disk.log.recovered;
        const state = new SimReplicaState();
        Object.assign(state, { last, watermark, history: [...history] });
        for (const item of live) state.messages.set(item.position, { isPersistent: true, entry: entryOf(item) });
        const world = new ReplicaWorld();
        await world.start(disk, state);
        for (const call of calls) await world.run(call);
        await world.finish();
      },
    ),
    { numRuns: Number(process.env['REPLICA_RUNS'] ?? 40) },
  );
});

test('a log in memory is adopted with its live messages', async () => {
  const turn = turnQueue();
  const messages = new MemoryMessageStore(turn);
  const replicas = new MemoryReplicaStore(turn, messages);
  const listener = new Listener();
  const live = await use(messages.open(QUEUE, 4, listener), listener);
  let isDone = false;
  replicas.adopt(QUEUE, () => {
    isDone = true;
  });
  assert.equal(isDone, false);
  await until(() => isDone);
  const answers = new ReplicaListener();
  const log = replicas.open(QUEUE, answers);
  const { last, watermark, history } = log.recovered;
  assert.deepEqual([last, watermark, history], [399, 399, [{ epoch: 4, first: 0 }]]);
  log.read(0, 399, 1e9, null);
  await until(() => answers.answers.length === 1);
  check(answers.answers[0]!.entries, live);
  assert.equal(log.hasOwnParts, true);
  log.settle(0, 399);
  assert.deepEqual([log.hasOwnParts, log.lanes()], [false, []]);
});

test('a log in memory takes carried messages, with the parts of a large body', async () => {
  const turn = turnQueue();
  const messages = new MemoryMessageStore(turn);
  const replicas = new MemoryReplicaStore(turn, messages);
  messages.open(QUEUE, 1, new Listener()).append(queued(1));
  const carried = [queued(0, { isPersistent: false }), queued(4, { isPersistent: false, body: Buffer.alloc(300_000) })];
  await new Promise<void>((resolve) => replicas.carry(QUEUE, carried, () => replicas.adopt(QUEUE, resolve)));
  const log = replicas.open(QUEUE, new ReplicaListener());
  assert.deepEqual([log.recovered.last, log.hasOwnParts], [4, false]);
  assert.deepEqual(log.live(4, 0).toRanges(), [0, 1, 4, 4]);
  assert.deepEqual(log.live(4, PART_LANE).toRanges(), [2, 3]);
});

test('with carried messages, the lanes are known only after the survey', async () => {
  const disk = await LevelReplicaDisk.adopted(async (log, listener, replicas) => {
    for (const at of [0, 2]) log.append(queued(at));
    await settledDown(log, listener);
    await new Promise<void>((done) => replicas.carry(QUEUE, [queued(1, { isPersistent: false, lane: 1 })], done));
  });
  const { log } = disk;
  assert.equal(log.hasKnownLanes, false);
  await surveyed(log);
  assert.deepEqual(
    [log.hasKnownLanes, log.live(2, 0).toRanges(), log.live(2, 1).toRanges()],
    [true, [0, 0, 2, 2], [1, 1]],
  );
});

test('the size of a replica counts a body in parts once', async () => {
  const large = queued(4, { isPersistent: false, body: Buffer.alloc(1_000_000) });
  const disk = await LevelReplicaDisk.adopted(
    (_log, _listener, replicas) => new Promise<void>((done) => replicas.carry(QUEUE, [large], done)),
  );
  assert.equal(Math.round(disk.store.bytesOf(QUEUE) / 100_000), 10);
});
