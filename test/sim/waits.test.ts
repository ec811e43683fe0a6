/**
 * Goal: every wait ends, and the simulator notices one that does not.
 *
 * Method: a few lives of `wait-scenario`. `many` runs all habits.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Group } from '../../node/broker/queue/groups/group.ts';
import { GroupTable } from '../../node/broker/queue/groups/group-table.ts';
import { SimSocket } from './support/sim-socket.ts';
import { waits } from './wait-scenario.ts';
import { keptBytesOf } from './waits/kept-bytes.ts';
import { Producer } from './waits/tenants.ts';

test('consumers and purges continue on a disk that other programs have filled', async () => {
  const { counts } = await waits(3, { habit: 'foreign-files', isShort: true });
  assert.deepEqual([counts.has('disk alarm'), counts.has('write on a full disk')], [true, true]);
});

test('a life without a shortage has no standstill, and its seed decides its course', async () => {
  const live = async () => (await waits(3, { habit: 'results', isShort: false })).jobs.fingerprint;
  assert.equal(await live(), await live());
});

test('a node that stops reading from its clients is a standstill', async (t) => {
  const { relent } = Producer.prototype;
  const receive = t.mock.method(SimSocket.prototype, 'receive');
  t.mock.method(Producer.prototype, 'relent', function (this: Producer) {
    receive.mock.mockImplementation(() => {});
    relent.call(this);
  });
  await assert.rejects(waits(3, { habit: 'backlog', isShort: false }), /no drain.*jobs of backlog-1 are stuck or lost/);
});

test('a fair group with one slot keeps its order, and the ledger notices a second slot', async (t) => {
  const live = () => waits(3, { habit: 'short-retries', isShort: true, hasSingleSlots: true });
  assert.ok((await live()).counts.has('order in a fair group'));
  t.mock.method(GroupTable.prototype, 'isBlocked', ({ takenCount }: Group) => takenCount > 1);
  await assert.rejects(live(), /is delivered before job \d+ of its group is done/);
});

test('the memory of a node has each buffer once, and all of a buffer of which it keeps a part', () => {
  const [whole, other] = [Buffer.alloc(100_000), Buffer.alloc(200_000)];
  assert.equal(keptBytesOf([{ parts: [whole, whole.subarray(5)] }, new Map([[1, other.subarray(0, 1)]])]), 300_000);
});
