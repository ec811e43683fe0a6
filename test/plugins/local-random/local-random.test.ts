/** Local random exchange: one of the queues that the publisher's node leads. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import { localRandomType } from '../../../node/plugins/local-random/exchange.ts';
import { PluginWorld } from '../../broker/support/plugin-world.ts';
import { queueRequest } from '../../broker/support/world.ts';

async function localExchange(): Promise<PluginWorld> {
  const world = new PluginWorld();
  world.add(localRandomType);
  await world.exchange('x', 'x-local-random');
  return world;
}

test('a message goes to one of the queues that this node leads, and is unroutable if there is none', async () => {
  const world = await localExchange();
  for (const name of ['a', 'b', 'c']) await world.bind('x', name);
  const reached = () => [...new Set(Array.from({ length: 100 }, () => world.send('x', 'k')))].sort();
  const moveAway = (name: string): void => {
    const { view } = world.metadata;
    view.put('queues', { ...view.get('queues', rowKey('/', name))!, leader: 'node2' });
    world.broker.onChanges(view.takeChanges());
  };
  assert.deepEqual(reached(), ['a', 'b', 'c']);
  moveAway('b');
  assert.deepEqual(reached(), ['a', 'c']);
  for (const name of ['a', 'c']) moveAway(name);
  assert.deepEqual(reached(), ['']);
});

test('only classic queues can be bound, and only with an empty key', async () => {
  const world = await localExchange();
  await assert.rejects(world.bind('x', 'q', 'k'), { message: "Non empty binding 'k' key not permitted" });
  await assert.rejects(world.bind('x', 'amq.fanout'), { message: 'Destination not found' });
  const table = [['x-queue-type', { t: 'S', v: 'quorum' }]] as const;
  await world.client.declareQueue(queueRequest('quorum', { isDurable: true, arguments: table }));
  await assert.rejects(
    world.client.bind({ source: 'x', destinationKind: 'queue', destination: 'quorum', routingKey: '', arguments: [] }),
    { message: 'Queue type rabbit_quorum_queue not valid for this exchange type' },
  );
});
