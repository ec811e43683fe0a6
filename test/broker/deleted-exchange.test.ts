/**
 * A deleted exchange routes nothing, even while its bindings are still being removed. The tests pass the changes of one
 * command to the broker in two parts.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Change } from '../../cluster/metadata/definitions.ts';
import { Refusal } from '../../node/broker/base/refusal.ts';
import { PublishResult } from '../../node/broker/front-end/session.ts';
import { message } from './support/messages.ts';
import { exchangeRequest, queueRequest, RecordingSink, World } from './support/world.ts';

async function bound(): Promise<World> {
  const world = new World();
  const session = world.session();
  await session.declareQueue(queueRequest('q'));
  for (const name of ['source', 'x']) await session.declareExchange(exchangeRequest(name));
  await session.bind({
    source: 'source',
    destinationKind: 'exchange',
    destination: 'x',
    routingKey: 'k',
    arguments: [],
  });
  for (const routingKey of ['k', 'l']) {
    await session.bind({ source: 'x', destinationKind: 'queue', destination: 'q', routingKey, arguments: [] });
  }
  return world;
}

/** Deletes exchange x in the metadata, and returns the changes without passing them to the broker. */
function deletion(world: World): readonly Change[] {
  const told: Change[] = [];
  const tell = world.broker.onChanges.bind(world.broker);
  world.broker.onChanges = (changes) => void told.push(...changes);
  world.metadata.apply({ type: 'delete-exchange', vhost: '/', name: 'x', ifUnused: false });
  world.broker.onChanges = tell;
  return told;
}

test('a deleted exchange routes nothing while its bindings are being removed, even through another exchange', async () => {
  const world = await bound();
  const publisher = world.session().createPublisher(new RecordingSink(), 1);
  const before = publisher.route('source', 'k');
  assert.ok(!(before instanceof Refusal));
  const changes = deletion(world);
  world.broker.onChanges(changes.slice(0, 1));
  assert.ok(publisher.route('x', 'k') instanceof Refusal, 'it is not there');
  assert.equal(publisher.isCurrent(before), false, 'routes are looked up again');
  const route = publisher.route('source', 'k');
  assert.ok(!(route instanceof Refusal));
  assert.equal(publisher.publish(route, message('source', 'k'), 1), PublishResult.unroutable);
  assert.equal(world.queue('q').asked.length, 0);

  world.broker.onChanges(changes.slice(1));
  const vhost = world.broker.topology.vhosts.get('/')!;
  assert.equal(vhost.bindings.size, 0);
  assert.equal(vhost.exchanges.get('source')!.bindingsFrom.size, 0);
  assert.equal(vhost.queues.get('q')!.bindingsTo.size, 0);
});

test('an exchange declared again has none of the former bindings', async () => {
  const world = await bound();
  world.broker.onChanges(deletion(world));
  await world.session().declareExchange(exchangeRequest('x', { type: 'fanout' }));
  assert.equal(world.broker.topology.vhosts.get('/')!.exchanges.get('x')!.bindingsFrom.size, 0);
});
