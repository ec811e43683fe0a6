/** Time in which a node stood still does not count against the clients of a queue. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Backlog, SINGLE } from './support/sim-backlog.ts';
import type { SimNode } from './support/sim-node.ts';

async function standStill(life: Backlog, node: SimNode, ms: number): Promise<void> {
  node.pause();
  await life.world.live(ms);
  node.resume();
}

for (const [whose, consumerIndex, pausedIndex] of [
  ['the node of both', 0, 0],
  ["the queue's node", 1, 0],
  ["the consumer's node", 1, 1],
] as const) {
  test(`a consumer has its whole time-out although ${whose} stands still`, async () => {
    const life = await Backlog.begin(SINGLE, 1, 3, false);
    const { world, nodes } = life;
    const consumer = life.reader(nodes[consumerIndex]!).consume(1, false, 3000);
    await world.live(500);
    const other = life.reader(nodes[2]!).consume();
    await world.live(500);
    await standStill(life, nodes[pausedIndex]!, 4000);
    await world.live(1500);
    assert.deepEqual([consumer.bodies, consumer.timeouts, other.bodies], [['0'], [], []]);
    await life.until(() => other.bodies.length > 0);
    assert.deepEqual(consumer.timeouts, [3000]);
  });
}

test('x-expires does not count the time in which the queue could not be used', async () => {
  const life = await Backlog.begin(SINGLE, 0, 1, false);
  const { world, leader: node } = life;
  await life.declare({ ...SINGLE, name: 'expiring', arguments: [['x-expires', 3000]] }, node);
  await standStill(life, node, 4000);
  await world.live(2000);
  assert.notEqual(world.definitionOf('expiring'), null);
  await world.live(1000);
  assert.equal(world.definitionOf('expiring'), null);
});
