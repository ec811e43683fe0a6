/**
 * Goal: a pause, a rate and `max-unacked` hold for consumers on all nodes together, and across a failover.
 *
 * Method: the nodes that do not lead a queue consume from it, and its leader is killed.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SettleOutcome } from '../../node/broker/queue/queue.ts';
import { FakeConsumer, FakeReplies, SUBSCRIBE_DEFAULTS } from '../support/queues/test-bench.ts';
import { serveQueues } from './support/pulsed-cluster.ts';
import { SimPulse } from './support/sim-pulse.ts';

/** @param name one of the queues that the first node leads */
async function setUp(name: string, limits: Readonly<Record<string, number>>, isAutoAck: boolean) {
  const { world, nodes } = await serveQueues(1, 3);
  const plan = world.plans.find((one) => one.name === name)!;
  world.setPolicy({ ...plan, policy: { ...plan.policy, ...limits } });
  await world.live(100);
  const consumers = nodes.slice(1).map((node) => {
    const part = world.brokerOf(node)!;
    const connection = world.connectTo(part);
    const [queue, sink, holder] = [connection.find(name)!, new FakeConsumer(), part.broker!.nextHolderId()];
    queue.subscribe({ ...SUBSCRIBE_DEFAULTS, holder, isAutoAck }, sink, new FakeReplies(), 1);
    new SimPulse(connection, name, () => world.nowMs);
    return { queue, sink, holder };
  });
  /** Returns the number of deliveries in the next `forMs`. */
  const deliveredIn = async (forMs: number): Promise<number> => {
    const total = (): number => consumers.reduce((sum, { sink }) => sum + sink.deliveries.length, 0);
    const before = total();
    await world.live(forMs);
    return total() - before;
  };
  const pause = (isPaused: boolean): void =>
    world.submit({ type: 'pause-queue', queue: { vhost: '/', name, id: world.definitionOf(name)!.id }, isPaused });
  return { world, leader: nodes[0]!, consumers, deliveredIn, pause };
}

test('a pause and a rate outlast the leader of a quorum queue', async () => {
  const { world, leader, deliveredIn, pause } = await setUp('quorum of a@h', { 'delivery-rate': 25 }, true);
  await world.live(220);
  assert.equal(await deliveredIn(2000), 50);
  pause(true);
  await world.live(100);
  leader.kill();
  assert.equal(await deliveredIn(3000), 0);
  pause(false);
  await world.live(220);
  assert.equal(await deliveredIn(2000), 50);
});

test('the deliveries of the previous leader count towards max-unacked', async () => {
  const { leader, consumers, deliveredIn } = await setUp('all of a@h', { 'max-unacked': 5 }, false);
  assert.equal(await deliveredIn(500), 5);
  leader.kill();
  assert.equal(await deliveredIn(3000), 0);
  const { queue, sink, holder } = consumers[0]!;
  queue.settle(holder, sink.deliveries[0]!.epoch, sink.deliveries[0]!.position, SettleOutcome.accept);
  assert.equal(await deliveredIn(500), 1);
});
