/** Scheduled messages in the real logs of simulated clusters: failovers, first replicas, purges and large bodies. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Refusal } from '../../node/broker/base/refusal.ts';
import type { LiveQueue } from '../../node/broker/queue/live-queue.ts';
import { ledQueueOf } from '../../node/broker/stored/internal-queues.ts';
import { fieldTable } from '../../proto/amqp091/plain-table.ts';
import { message } from '../broker/support/messages.ts';
import { Backlog, MIRRORED, QUORUM, SINGLE } from './support/sim-backlog.ts';
import { WALL_MS } from './support/sim-node.ts';

const MONTH_MS = 30 * 86_400_000;

/** Publishes `count` messages of each kind, with the kinds in turns, and returns when they are confirmed. */
async function plan(life: Backlog, count: number, ...kinds: [body: string, inMs: number, deliveryMode?: number][]) {
  let openCount = 0;
  const sink = { onPublishDone: () => void openCount--, onPublisherFlow() {} };
  const publisher = life.connect(life.leader).session.createPublisher(sink, 1);
  const route = publisher.route('', 'jobs');
  assert.ok(!(route instanceof Refusal));
  for (let i = 0; i < count; i++) {
    for (const [body, inMs, deliveryMode = 2] of kinds) {
      const headers = fieldTable({ 'x-opt-delivery-time': WALL_MS + Math.floor(life.world.nowMs) + inMs });
      publisher.publish(route, message('', 'jobs', { deliveryMode, headers, body }), ++openCount);
    }
  }
  await life.world.live(300);
}

function sizesOf(life: Backlog): unknown[] {
  const { ready, persistentBytes, work } = life.reader(life.leader).queue.status();
  return [ready, work?.delayed ?? 0, work?.delayedBytes ?? 0, persistentBytes];
}

async function killLeader(life: Backlog): Promise<void> {
  const { leader } = life;
  leader.kill();
  await life.until(() => life.leader !== leader && life.reader(life.leader).queue.status().work !== undefined);
}

test('a new leader knows which jobs of its schedule it must read first', async () => {
  const life = await Backlog.begin(QUORUM, 0);
  await plan(life, 20, ['far', MONTH_MS], ['past', 100]);
  await plan(life, 2, ['soon', 5000]);
  await killLeader(life);
  const reader = life.reader(life.leader).consume();
  const { lanes } = ledQueueOf(reader.queue as LiveQueue)!.contents.log.recovered;
  assert.deepEqual([lanes[0]!.dueSoon?.length, lanes[0]!.delayedBelow], [2, undefined]);
  await life.until(() => reader.deliveries.length === 22);
  assert.deepEqual([reader.bodies.at(-1), sizesOf(life)[1]], ['soon', 20]);
});

test('the sizes are exact after a failover, and a purge during its reading leaves nothing for the next one', async () => {
  const life = await Backlog.begin(MIRRORED, 0);
  await plan(life, 100, ['far', MONTH_MS], ['soon', 4000], ['ready', 0]);
  for (const node of life.others) {
    node.kill(); // so that it forgets the sizes in its latest records
    await life.start();
  }
  await life.until(() => sizesOf(life)[0] === 200);
  await life.world.live(500);
  await killLeader(life);
  await life.world.live(500);
  assert.deepEqual(sizesOf(life), [200, 100, 300, 1200]);

  await life.start();
  await plan(life, 3000, ['far', MONTH_MS]);
  await killLeader(life);
  const purger = life.reader(life.leader).purge();
  await life.until(() => purger.replies.length > 0);
  assert.deepEqual(purger.replies, [{ type: 'purged', count: 3300 }]);
  await life.start();
  await plan(life, 1, ['new', MONTH_MS]);
  await killLeader(life);
  await life.world.live(500);
  assert.deepEqual(sizesOf(life), [0, 1, 3, 3]);
});

test('jobs keep their time when their queue gets its first replicas and another leader, also transient and large ones', async () => {
  const life = await Backlog.beginAlone(SINGLE, 0);
  const large = 'large'.padEnd(300_000);
  await plan(life, 5, ['small', 15_000], ['transient', 15_000, 1]);
  const dueMs = life.world.nowMs + 14_700;
  life.world.setPolicy(MIRRORED);
  await life.grow();
  await plan(life, 1, [large, Math.floor(dueMs - life.world.nowMs) + 10]);
  await killLeader(life);
  const reader = life.reader(life.leader).consume();
  await life.world.live(dueMs - life.world.nowMs - 10);
  assert.equal(reader.deliveries.length, 0);
  await life.world.live(110);
  assert.deepEqual(
    reader.bodies.map(({ length }) => length),
    [...Array(5).fill(['small'.length, 'transient'.length]).flat(), large.length],
  );
});

test('a replicated queue without consumers dead-letters the scheduled jobs that expire or exceed its length', async () => {
  const limits = {
    'max-length': 5,
    'message-ttl': 1000,
    'dead-letter-exchange': '',
    'dead-letter-routing-key': 'dead',
  };
  const life = await Backlog.begin({ ...QUORUM, policy: limits }, 0);
  await life.declare({ ...QUORUM, name: 'dead' }, life.leader);
  const dead = life.reader(life.leader, 'dead').consume();
  await plan(life, 3, ['dropped', 2000]);
  await plan(life, 1, ['expired', 3000]);
  await plan(life, 4, ['far', MONTH_MS]);
  await life.world.live(3000);
  assert.deepEqual(dead.bodies, ['dropped', 'dropped', 'dropped', 'expired']);
});

test('a new leader marks only those scheduled jobs that the former one may have dead-lettered', async () => {
  const limits = { 'max-length': 2, 'dead-letter-exchange': '', 'dead-letter-routing-key': 'dead' };
  const life = await Backlog.begin({ ...QUORUM, policy: limits }, 0);
  life.reader(life.leader).consume();
  await plan(life, 1, ['older', 9000], ['dropped', 8000], ['newer', 9000]);
  await killLeader(life);
  const reader = life.reader(life.leader).consume();
  await life.world.live(9000);
  assert.deepEqual([reader.bodies, reader.marked], [['older', 'newer'], ['older']]);
});
