/** The sizes of a queue after a failover. The replica that takes over may still count the bodies of settled messages. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueuePlan } from './support/ledger.ts';
import { Backlog, MIRRORED, MIRRORS } from './support/sim-backlog.ts';

const BODY_BYTES = 10;
const COUNT = 200;
const SETTLED = 20;

/** Returns a cluster whose new leader has `COUNT` messages, and has not read the record of the settled ones. */
async function afterFailover(plan: QueuePlan, meanwhileCount = 0): Promise<Backlog> {
  const life = await Backlog.begin(plan, 0);
  const { world, leader, others } = life;
  const publish = life.publisher(leader, 0, 2, plan.name, BODY_BYTES);
  publish(COUNT);
  await world.live(100);
  for (const node of others) {
    node.kill(); // so that it forgets the sizes in its latest records
    await life.start();
    await world.live(500);
  }
  const reader = life.reader(others[0]!).consume(SETTLED);
  await life.until(() => reader.deliveries.length === SETTLED);
  reader.cancel();
  await world.live(100);
  reader.settleAll();
  publish(SETTLED);
  await life.until(() => life.confirmedCount === COUNT + SETTLED);
  leader.kill();
  if (meanwhileCount > 0) life.publisher(others[0]!, 0, 2, plan.name, BODY_BYTES)(meanwhileCount);
  await world.live(3000);
  return life;
}

test('a queue at its limit of bytes drops nothing in a failover', async () => {
  const life = await afterFailover({ ...MIRRORED, arguments: [['x-max-length-bytes', COUNT * BODY_BYTES]] });
  const { ready, readyBytes } = life.reader(life.leader).queue.status();
  assert.deepEqual([ready, readyBytes], [COUNT, COUNT * BODY_BYTES]);
});

test('a full queue that rejects publishes takes none of those that have waited for its new leader', async () => {
  const limit = ['x-max-length-bytes', COUNT * BODY_BYTES] as const;
  const life = await afterFailover({ ...MIRRORED, arguments: [limit, ['x-overflow', 'reject-publish']] }, 50);
  assert.equal(life.reader(life.leader).queue.status().ready, COUNT);
});

for (const count of [COUNT, COUNT - 5]) {
  test(`a limit of bytes for ${count} messages that a policy adds after a failover leaves that many`, async () => {
    const life = await afterFailover(MIRRORED);
    life.world.setPolicy({ ...MIRRORED, policy: { ...MIRRORS, 'max-length-bytes': count * BODY_BYTES } });
    await life.world.live(500);
    const { ready, readyBytes, persistentBytes } = life.reader(life.leader).queue.status();
    assert.deepEqual([ready, readyBytes, persistentBytes], [count, count * BODY_BYTES, count * BODY_BYTES]);
  });
}

test('a queue that has become empty after a failover reports no bytes', async () => {
  const life = await afterFailover(MIRRORED);
  (await life.read(life.leader, COUNT)).settleAll();
  await life.world.live(500);
  const { ready, readyBytes, persistent, persistentBytes } = life.reader(life.leader).queue.status();
  assert.deepEqual([ready, readyBytes, persistent, persistentBytes], [0, 0, 0, 0]);
});
