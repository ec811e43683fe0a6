/**
 * Goal: an operator who accepts damage sees every loss, with the queue, the number of messages and their
 * positions. The remaining messages are served, and the next start finds no damage.
 *
 * Method: a simulated disk contains every kind of record. One of them is changed or removed.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { DamageError, WriteBatch } from '../../../storage/database/key-value.ts';
import { KeySpace, Prefix } from '../../../storage/database/message-keys.ts';
import { readAll } from '../../../storage/database/read-all.ts';
import { writeNow } from '../../../storage/database/write-now.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import {
  DATABASE_OPTIONS,
  Events,
  Listener,
  positions,
  queued,
  readWhole,
  Space,
  settledDown,
  turnQueue,
} from '../support.ts';

const MESSAGES = 500;
const PER_COMMIT = 50;
const LARGE = 70_000;

/** Queue 3: 500 messages, one of them large; 0 and 1 are consumed. Queue 4: every second message is consumed. */
async function filled(): Promise<SimDatabase> {
  const kv = new SimDatabase((run) => {
    setImmediate(run);
  });
  const store = await open(kv, 1, false, []);
  const listener = new Listener();
  const log = store.open(3, 1, listener);
  const consumed: QueuedMessage[] = [];
  for (let i = 0; i < MESSAGES; i++) {
    const item = queued(i, { body: Buffer.alloc(i === 70 ? LARGE : 10, i) });
    log.append(item);
    if (i < 2) consumed.push(item);
    if (i % PER_COMMIT === PER_COMMIT - 1) await settledDown(log, listener);
  }
  for (const item of consumed) log.settle(item);
  const scattered = new Listener();
  const other = store.open(4, 1, scattered);
  const items = Array.from({ length: 2000 }, (_, i) => queued(i, { body: Buffer.alloc(0) }));
  for (const item of items) other.append(item);
  await settledDown(other, scattered);
  for (const item of items) if (item.position % 2 === 0) other.settle(item);
  await settledDown(other, scattered);
  await store.close();
  return kv.crash();
}

function open(
  kv: SimDatabase,
  incarnation: number,
  acceptDamage: boolean,
  losses: string[],
): Promise<LevelMessageStore> {
  const onLoss = (text: string, queueId: number | null): void => {
    losses.push(queueId === null ? text : `${text} [${queueId}]`);
  };
  const options = { ...DATABASE_OPTIONS, acceptDamage, onLoss };
  return LevelMessageStore.open(kv, turnQueue(), new Events(), new Space(), options, incarnation);
}

/** Returns the index of the nth pair whose key begins with these bytes. */
function nth(kv: SimDatabase, head: string, n: number): number {
  const found = Array.from({ length: kv.size }, (_, i) => i).filter((i) =>
    kv.keyAt(i).toString('hex').startsWith(head),
  );
  assert.ok(found.length > n, `${found.length} keys ${head}`);
  return found[n]!;
}

const QUEUE_3 = '000000000003';
const QUEUE_4 = '000000000004';
const ALL = Array.from({ length: MESSAGES - 2 }, (_, i) => i + 2);
const without = (first: number, last: number): number[] => ALL.filter((i) => i < first || i > last);

const CASES: readonly {
  readonly name: string;
  readonly damage: (kv: SimDatabase) => void;
  /** The expected error of a normal start. Null: the damage is noticed when the queue is read. */
  readonly refused: RegExp | null;
  readonly losses: readonly RegExp[];
  readonly left: readonly number[];
}[] = [
  {
    name: 'a flipped byte in a record',
    damage: (kv) => kv.flip(nth(kv, `6d${QUEUE_3}`, 2), 30),
    refused: null,
    losses: [
      /^queue 3: 50 of 498 messages on this node are lost, even if they were confirmed \(positions 100 to 149; damaged record 6d0{11}3000{10}64\) \[3\]$/,
    ],
    left: without(100, 149),
  },
  {
    name: 'a lost record',
    damage: (kv) => kv.lose(nth(kv, `6d${QUEUE_3}`, 9)),
    refused: null,
    losses: [
      /^queue 3: 50 of 498 messages on this node are lost, even if they were confirmed \(positions 450 to 499\) \[3\]$/,
    ],
    left: without(450, 499),
  },
  {
    name: 'a lost part of a large body',
    damage: (kv) => kv.lose(nth(kv, `70${QUEUE_3}`, 0)),
    refused: null,
    losses: [/^queue 3: 1 of 498 messages on this node is lost, even if it was confirmed \(position 70\) \[3\]$/],
    left: without(70, 70),
  },
  {
    name: 'damaged counters',
    damage: (kv) => kv.flip(nth(kv, `61${QUEUE_3}`, 0), 9),
    refused: /the counters of queue 3 are damaged/,
    losses: [
      /^queue 3: its counters were damaged or missing: found 500 messages; acknowledged messages may be .* \[3\]$/,
    ],
    left: [0, 1, ...ALL],
  },
  {
    name: 'lost counters while messages exist',
    damage: (kv) => kv.lose(nth(kv, `61${QUEUE_3}`, 0)),
    refused: /the counters of queue 3 are missing$/,
    losses: [
      /^queue 3: its counters were damaged or missing: found 500 messages; acknowledged messages may be .* \[3\]$/,
    ],
    left: [0, 1, ...ALL],
  },
  {
    name: 'a queue of which no row is left',
    damage: (kv) => {
      for (let i = kv.size - 1; i >= 0; i--) {
        if (new RegExp(`^(61|6d|73)${QUEUE_4}`).test(kv.keyAt(i).toString('hex'))) kv.lose(i);
      }
    },
    refused: /all messages of 1 of 2 queues are lost/,
    losses: [/all messages of 1 of 2 queues are lost/],
    left: ALL,
  },
  {
    name: 'a damaged page of consumed positions',
    damage: (kv) => kv.flip(nth(kv, `73${QUEUE_4}`, 0), 9),
    refused: /record 73.* of acknowledgements is damaged/,
    losses: [
      /^queue 4: damage in 1 record of acknowledgements: .*\[4\]$/,
      /^queue 4: 999 acknowledged messages will be delivered again \[4\]$/,
    ],
    left: ALL,
  },
  {
    name: 'a damaged generation',
    damage: (kv) => kv.flip(nth(kv, '6901', 0), 6),
    refused: /generation record is damaged/,
    losses: [/generation record is damaged/],
    left: ALL,
  },
  {
    name: 'a damaged record of the last stop',
    damage: (kv) => kv.flip(nth(kv, '6902', 0), 6),
    refused: /record of the last stop is damaged/,
    losses: [/record of the last stop is damaged/],
    left: ALL,
  },
  {
    name: 'a damaged trace of a commit',
    damage: (kv) => kv.flip(nth(kv, '63', 0), 9),
    refused: /the record of commit 63.* is damaged/,
    losses: [/the record of commit 63.* is damaged/],
    left: ALL,
  },
  {
    name: 'a lost commit',
    damage: (kv) => kv.lose(nth(kv, '63', 3)),
    refused: /the synced commit 4 is missing; confirmed messages may be lost/,
    losses: [/the synced commit 4 is missing; confirmed messages may be lost/],
    left: ALL,
  },
];

for (const { name, damage, refused, losses, left } of CASES) {
  test(`${name}: reported, listed when accepted, and not found by the next start`, async () => {
    const kv = await filled();
    damage(kv);
    const told: string[] = [];
    if (refused !== null) await assert.rejects(open(kv, 2, false, told), refused);
    assert.deepEqual(told, [], 'nothing is lost that was not accepted');
    const accepted = await open(kv, 2, true, told);
    assert.equal(told.length, losses.length, told.join('\n'));
    for (const [i, loss] of losses.entries()) assert.match(told[i]!, loss);
    const listener = new Listener();
    const log = accepted.open(3, 2, listener);
    assert.equal(log.recovered.lanes[0]!.count, left.length);
    assert.deepEqual(positions(await readWhole(log, listener)), left);
    await accepted.close();
    const later: string[] = [];
    const again = await open(kv.crash(), 3, false, later);
    const reader = new Listener();
    assert.deepEqual(positions(await readWhole(again.open(3, 3, reader), reader)), left);
    assert.deepEqual(later, []);
    await again.close();
  });
}

test('accepting damage on an undamaged disk reports nothing and changes no count', async () => {
  const told: string[] = [];
  const store = await open(await filled(), 2, true, told);
  assert.deepEqual(told, []);
  assert.equal(store.open(3, 2, new Listener()).recovered.lanes[0]!.count, ALL.length);
  assert.equal(store.open(4, 2, new Listener()).recovered.lanes[0]!.count, 1000);
  await store.close();
});

test('a row with an incomplete key is reported, and deleted when the damage is accepted', async () => {
  const kv = await filled();
  const batch = new WriteBatch();
  batch.put(Buffer.from('m\x01'), Buffer.alloc(20, 1));
  await new Promise<void>((resolve) => kv.write(batch, true, () => resolve()));
  await assert.rejects(
    open(kv.crash(), 2, false, []),
    (error) => error instanceof DamageError && /6d01/.test(error.message),
  );
  const losses: string[] = [];
  const store = await open(kv.crash(), 2, true, losses);
  assert.match(losses.join(), /record 6d01\w* of an unknown queue is damaged/);
  await store.close();
});

test('messages that are in two records are counted and served once', async () => {
  const kv = await filled();
  const records = KeySpace.persistent(Prefix.records, 3, 0);
  const [pair] = await readAll(kv, records.key(100), records.key(101));
  const batch = new WriteBatch();
  batch.put(records.key(101), pair!.value);
  await writeNow(kv, batch);
  const store = await open(kv, 2, true, []);
  assert.equal(store.stateOf(3)!.lanes[0]!.count, ALL.length);
  const listener = new Listener();
  assert.deepEqual(positions(await readWhole(store.open(3, 2, listener), listener)), ALL);
});
