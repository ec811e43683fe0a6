/**
 * Goal: neither a missing route nor the expiry of their queue loses dead letters when nodes pause, fail or restart.
 *
 * Method: the messages of a quorum queue expire, an event strikes its leader, and a consumer then reads the target.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deadPlan } from './broker-scenario.ts';
import { Backlog, QUORUM } from './support/sim-backlog.ts';

const TO_DEAD = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'dead', 'message-ttl': 3000 };

const events: Readonly<Record<string, (life: Backlog) => Promise<void>>> = {
  'a failover': async (life) => {
    life.leader.kill();
    await life.world.live(5000);
  },
  'a power loss of all nodes': async (life) => {
    for (const node of life.nodes) node.losePower();
    await life.world.live(5000);
  },
  'a pause of all nodes': async (life) => {
    for (const node of life.nodes) node.pause();
    await life.world.live(5000);
    for (const node of life.nodes) node.resume();
  },
};

async function assertArrived(life: Backlog, count: number): Promise<void> {
  const { bodies } = await life.read(life.nodes[1]!, count, 'dead');
  assert.equal(new Set(bodies).size, count);
}

for (const [name, strike] of Object.entries(events)) {
  test(`with at-least-once, dead letters without a route outlast ${name}`, async () => {
    const policy = { ...TO_DEAD, 'dead-letter-strategy': 'at-least-once' };
    const life = await Backlog.begin({ ...QUORUM, policy }, 20, 3, false);
    await life.world.live(4000);
    await strike(life);
    await life.start();
    await life.declare(deadPlan(), life.nodes[1]!);
    await assertArrived(life, 20);
  });

  test(`a delay queue expires only after its jobs, also after ${name}`, async () => {
    const life = await Backlog.begin({ ...QUORUM, policy: { ...TO_DEAD, expires: 4000 } }, 100, 3, false);
    await life.declare(deadPlan(), life.nodes[1]!);
    await strike(life);
    await life.start();
    await assertArrived(life, 100);
    await life.until(() => life.world.definitionOf(QUORUM.name) === null);
  });
}
