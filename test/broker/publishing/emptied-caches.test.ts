/** What a publisher remembers about its queues is in the budget of the caches, and emptying it changes no result. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { garbageCollector } from '../../../node/base/garbage-collector.ts';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { PublishResult, type Route, type Waiter } from '../../../node/broker/front-end/session.ts';
import { PublishOutcome } from '../../../node/broker/queue/queue.ts';
import { message } from '../support/messages.ts';
import { Scene, tokensOf } from '../support/publishing-scene.ts';
import { queueRequest, RecordingSink } from '../support/world.ts';

const collector = garbageCollector();
const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `q${i}`);
const publish = (scene: Scene, route: Route, token: number): PublishResult =>
  scene.publisher.publish(route, message('', 'q0'), token);

function heapBytes(): number {
  collector.collectAll();
  return process.memoryUsage().heapUsed;
}

test('many publishers to many queues stay within the budget, although each keeps its route', async () => {
  const scene = new Scene();
  await scene.queues(...names(500));
  scene.world.broker.caches.setLimit(2_000_000);
  const before = heapBytes();
  const kept = Array.from({ length: 400 }, (_, channel) => {
    const publisher = scene.session.createPublisher(new RecordingSink(), channel);
    return { publisher, route: publisher.route('amq.fanout', '') };
  });
  const addedBytes = heapBytes() - before;
  assert.ok(addedBytes < 5_000_000, `${addedBytes} bytes`);
  assert.ok(kept.every(({ route }) => !(route instanceof Refusal)));
});

test('an idle publisher does not keep a deleted queue while many others are deleted', async () => {
  const scene = new Scene();
  scene.world.broker.caches.setLimit(1_000_000);
  const remove = (name: string) => scene.world.metadata.apply({ type: 'delete-queue', vhost: '/', name, id: null });
  await scene.queues('reply');
  const queue = new WeakRef(scene.world.queue('reply'));
  scene.publish('', 'reply');
  remove('reply');
  for (const name of names(100)) {
    await scene.session.declareQueue(queueRequest(name));
    remove(name);
  }
  scene.route('', 'other'); // the router keeps its latest result
  scene.world.endTurns();
  await setImmediate();
  collector.collectAll();
  assert.ok(queue.deref() === undefined);
  assert.equal(scene.publish('', 'reply'), PublishResult.unroutable); // the publisher still exists
});

test('an old and a new route to one queue keep the order of messages after the caches were emptied', async () => {
  const scene = new Scene();
  const [queue] = await scene.queues('q0');
  const old = scene.route('', 'q0');
  scene.world.broker.caches.clear();
  const fresh = scene.route('', 'q0');
  queue!.outcomes = [PublishOutcome.moved, PublishOutcome.accepted];
  publish(scene, fresh, 1);
  scene.world.broker.caches.clear();
  publish(scene, old, 2);
  scene.world.endTurns();
  assert.deepEqual(tokensOf(queue!), [1, 2]);
  assert.deepEqual(scene.sink.done, [
    [1, true],
    [2, true],
  ]);
});

test('pending publishes and back-pressure survive when the caches are emptied', async () => {
  const scene = new Scene();
  const [queue] = await scene.queues('q0');
  const { caches } = scene.world.broker;
  const route = scene.route('', 'q0');
  queue!.outcomes = [PublishOutcome.pending];
  for (const token of [1, 2]) {
    caches.clear();
    publish(scene, route, token);
    const { sink } = queue!.taken.at(-1)!;
    caches.clear();
    sink.onFlow(queue!, false);
    sink.onPublished(queue!, token, PublishOutcome.accepted);
    caches.clear();
    sink.onFlow(queue!, true);
  }
  assert.deepEqual(scene.sink.done, [
    [1, true],
    [2, true],
  ]);
  assert.deepEqual(scene.sink.flow, [false, true, false, true]);
});

test('an emptied route to many queues is stale, but still reaches all of them', async () => {
  const scene = new Scene();
  const queues = await scene.queues(...names(40));
  const route = scene.route('amq.fanout', '');
  scene.world.broker.caches.clear();
  assert.equal(scene.publisher.isCurrent(route), false);
  assert.equal(publish(scene, route, 1), PublishResult.accepted);
  assert.deepEqual(
    queues.map(tokensOf),
    queues.map(() => [1]),
  );
});

test('a node that is cut off still finds the publishers of its exclusive queues after the caches were emptied', async () => {
  const scene = new Scene();
  await scene.session.declareQueue({ ...queueRequest('own'), isExclusive: true });
  scene.publish('', 'own');
  scene.world.endTurns();
  scene.world.broker.caches.clear();
  const waiter = scene.publisher as unknown as { writer: Waiter };
  assert.equal(
    waiter.writer.waitingFor(({ definition }) => definition.name === 'own'),
    0,
  );
});
