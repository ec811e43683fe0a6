/**
 * The strategy at-least-once keeps a dead letter in its queue until another queue has it, with limited memory and work.
 * The queues are real. RabbitMQ 3.13.7 keeps the messages in the same situations.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { RETRY_MS } from '../../../node/broker/dead-letter/dead-letter-writer.ts';
import { UNCHANGED_RETRY_MS } from '../../../node/broker/dead-letter/holds.ts';
import { PublishResult } from '../../../node/broker/front-end/session.ts';
import type { LogSlice } from '../../../node/broker/queue/contents-owner.ts';
import type { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import { PublishOutcome, type QueueReply } from '../../../node/broker/queue/queue.ts';
import { Router } from '../../../node/broker/topology/router.ts';
import { randomType } from '../../../node/plugins/random/exchange.ts';
import { binding, exchange } from '../../cluster/builders.ts';
import { LIMITS } from '../../support/limits.ts';
import { FakeConsumer, SUBSCRIBE_DEFAULTS, tableOf } from '../../support/queues/test-bench.ts';
import { queueRequest } from '../support/world.ts';
import { KEPT, numbers, Shop } from './shop.ts';

const FULL = { 'x-max-length': 0, 'x-overflow': 'reject-publish' };

const troubles: readonly (readonly [string, (shop: Shop) => Promise<unknown>, string])[] = [
  ['its exchange is missing', async () => {}, 'their exchange does not exist'],
  ['no binding matches', (shop) => shop.route('other', 'key'), 'their exchange has no queue for them'],
  ['it would go round in a circle', (shop) => shop.route('source'), 'they go round in a circle'],
];

for (const [trouble, arrange, why] of troubles) {
  test(`a dead letter waits while ${trouble}, and the queue names the route`, async () => {
    const shop = new Shop();
    const source = await shop.source();
    await arrange(shop);
    shop.expire(600);
    shop.pass(UNCHANGED_RETRY_MS);
    shop.retry();
    const { unsettled, deadLettersWaitFor } = source.status();
    assert.deepEqual(
      [unsettled, deadLettersWaitFor],
      [600, `a route from exchange 'dlx' with routing key 'source': ${why}`],
    );
    await shop.route();
    shop.retry();
    assert.deepEqual(shop.takeBodies(shop.live('target')), numbers(600));
    assert.deepEqual(
      [source.unsettledCount, source.status().deadLettersWaitFor, source.counters.deadLettersLost],
      [0, undefined, 0],
    );
  });
}

test('a dead letter outlasts a target that is deleted before it has stored it', async () => {
  for (const state of ['full', 'writing']) {
    const shop = new Shop();
    const source = await shop.source();
    await shop.route('target', 'source', state === 'full' ? { 'x-max-length': 0, 'x-overflow': 'reject-publish' } : {});
    if (state === 'full') shop.expire(3);
    else {
      for (const body of numbers(3)) shop.publish('', 'source', { body, expiration: '0', deliveryMode: 2 });
      source.counts({ onQueueReply() {} }, 1); // expires them within this turn
    }
    assert.equal(source.unsettledCount, 3, state);
    shop.delete('target');
    shop.retry();
    await shop.route();
    shop.retry();
    assert.deepEqual(shop.takeBodies(shop.live('target')), numbers(3), state);
  }
});

test('a dead letter that one target has waits until another one is declared again, unless that was temporary', async () => {
  for (const values of [{}, { 'x-expires': 60_000 }]) {
    const shop = new Shop();
    const source = await shop.source();
    await shop.route();
    await shop.route('full', 'source', { ...FULL, ...values });
    shop.expire(1);
    shop.delete('full');
    shop.setPolicy({});
    shop.retry();
    const isTemporary = 'x-expires' in values;
    assert.equal(source.status().deadLettersWaitFor, isTemporary ? undefined : "queue 'full' in vhost '/' (deleted)");
    await shop.declare('full');
    shop.retry();
    assert.deepEqual(
      [shop.takeBodies(shop.live('target')), shop.takeBodies(shop.live('full')), source.unsettledCount],
      [['0'], isTemporary ? [] : ['0'], 0],
    );
  }
});

test('dead letters that have not waited end with a deleted target, if another one takes them', async () => {
  const shop = new Shop();
  const source = await shop.source();
  for (const name of ['target', 'tap']) await shop.route(name);
  for (const body of numbers(3)) shop.publish('', 'source', { body, expiration: '0', deliveryMode: 2 });
  source.counts({ onQueueReply() {} }, 1); // expires them within this turn
  shop.delete('tap');
  shop.retry();
  assert.deepEqual([shop.takeBodies(shop.live('target')), source.unsettledCount], [numbers(3), 0]);
});

test('a target that is deleted while a backlog of dead letters leaves stops no other one', async (context) => {
  const shop = new Shop();
  const source = await shop.source();
  const count = 2 * LIMITS.deadLettersMax;
  shop.expire(count);
  for (const name of ['target', 'tap']) await shop.route(name);
  const { mock } = context.mock.method(shop.live('tap'), 'publish', () => PublishOutcome.pending);
  shop.retry();
  shop.delete('tap');
  for (const call of mock.calls) call.arguments[1]!.onPublished(source, call.arguments[2]!, PublishOutcome.gone);
  shop.retry();
  assert.deepEqual(shop.takeBodies(shop.live('target')), numbers(count));
  assert.equal(source.status().deadLetters, mock.callCount());
});

test('dead letters reach both of two targets that are deleted together, and declared again one by one', async () => {
  const shop = new Shop();
  await shop.source();
  const names = ['first', 'second'];
  for (const name of names) await shop.route(name, 'source', FULL);
  shop.expire(2);
  for (const name of names) shop.delete(name);
  for (const name of names) {
    shop.retry();
    await shop.route(name);
  }
  shop.retry();
  for (const name of names) assert.deepEqual(shop.takeBodies(shop.live(name)), numbers(2));
});

const TO_TARGET = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'target' };

for (const trouble of ['a route', 'a full target']) {
  for (const [change, policy] of [
    ['is cleared', {}],
    ['ends the strategy', { 'dead-letter-exchange': 'dlx' }],
  ] as const) {
    test(`dead letters that wait for ${trouble} outlast a policy that ${change}, and follow the next one`, async () => {
      const shop = new Shop();
      const source = await shop.source();
      if (trouble !== 'a route') await shop.route('small', 'source', { ...FULL, 'x-max-length': 1 });
      shop.expire(4);
      shop.setPolicy(policy);
      shop.retry();
      if (trouble !== 'a route') assert.deepEqual(shop.takeBodies(shop.live('small')).slice(0, 1), ['0']);
      await shop.declare('target');
      shop.setPolicy(TO_TARGET);
      for (let i = 0; i < 2; i++) shop.retry();
      const arrived =
        shop.live('target').readyCount + (trouble === 'a route' ? 0 : shop.live('small').counters.confirm);
      assert.deepEqual([arrived, source.counters.deadLettersLost, source.unsettledCount], [4, 0, 0]);
    });
  }
}

test('after the end of the strategy, a shortage drops the new dead letters, and not those that wait', async () => {
  const shop = new Shop();
  const source = await shop.source();
  shop.expire(4);
  shop.setPolicy({ 'dead-letter-exchange': 'dlx' });
  shop.setDisk(0);
  shop.expire(2);
  shop.retry();
  assert.deepEqual([source.counters.deadLettersLost, source.status().deadLetters], [2, 4]);
});

test('waiting dead letters are routed again only once a minute while no route changes', async (context) => {
  const shop = new Shop();
  await shop.source();
  await shop.route('other', 'key');
  shop.expire(10);
  const { mock } = context.mock.method(Router.prototype, 'route');
  for (let ms = 0; ms < 2 * UNCHANGED_RETRY_MS; ms += RETRY_MS) shop.pass(RETRY_MS);
  assert.equal(mock.callCount(), 2 * 10);
});

for (const trouble of ['no route', 'a full target']) {
  for (const deliveryMode of [1, 2]) {
    test(`dead letters with ${trouble} leave memory, and stop no message behind them: delivery mode ${deliveryMode}`, async () => {
      const shop = new Shop({ keptBytesMax: 100_000, windowBytesMax: 100_000, windowsBytesMax: 200_000 });
      const source = await shop.source();
      if (trouble !== 'no route') await shop.route('target', 'source', FULL);
      const count = LIMITS.deadLettersMax + 1000;
      shop.expire(count, deliveryMode);
      shop.retry();
      assert.ok(source.status().memoryBytes <= 2 * 100_000 && source.status().unsettled === count);
      shop.publish('', 'source', { body: 'alive' });
      assert.deepEqual(shop.takeBodies(source), ['alive']);
      if (trouble !== 'no route') shop.delete('target');
      await shop.route();
      shop.retry();
      assert.deepEqual(shop.takeBodies(shop.live('target')), numbers(count));
      assert.equal(source.status().persistent, 0);
    });
  }
}

test('dead letters without a route do not limit those of another queue', async () => {
  const shop = new Shop({ keptBytesMax: 100_000 });
  await shop.source();
  shop.expire(1000);
  await shop.declare('work');
  await shop.declare('delay', tableOf({ 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'work' }));
  for (const body of numbers(1000)) shop.publish('', 'delay', { body, expiration: '0', deliveryMode: 2 });
  shop.live('delay').counts({ onQueueReply() {} }, 1); // expires them within this turn
  assert.equal(shop.live('work').readyCount, 1000);
});

test('a full target gets its dead letters in order as it has room, and another target gets each one at once', async () => {
  const shop = new Shop();
  const source = await shop.source();
  await shop.route();
  await shop.route('small', 'source', { ...FULL, 'x-max-length': 40 });
  shop.expire(100);
  assert.deepEqual(shop.takeBodies(shop.live('target')), numbers(100));
  assert.equal(source.status().deadLettersWaitFor, "queue 'small' in vhost '/' (full)");
  const bodies: string[] = [];
  for (let round = 0; round < 3; round++) {
    bodies.push(...shop.takeBodies(shop.live('small')));
    shop.retry();
  }
  assert.deepEqual([bodies, shop.live('target').readyCount, source.unsettledCount], [numbers(100), 0, 0]);
});

test('a dead letter waits until the node has the type of its exchange', async () => {
  const shop = new Shop();
  const { metadata, exchangeTypes } = shop.world;
  await shop.source();
  await shop.declare('target');
  metadata.apply({ type: 'declare-exchange', exchange: exchange({ name: 'dlx', type: 'x-random' }) });
  metadata.apply({ type: 'declare-binding', binding: binding({ source: 'dlx', destination: 'target' }) });
  shop.expire(1);
  shop.retry();
  assert.equal(shop.live('target').readyCount, 0);
  exchangeTypes.add(randomType, assert.ifError);
  shop.retry();
  assert.deepEqual(shop.takeBodies(shop.live('target')), ['0']);
});

test('a queue that holds dead letters is not empty, and its deletion counts them', async () => {
  const shop = new Shop();
  const source = await shop.source();
  shop.expire(3);
  const replies: string[] = [];
  source.remove(
    { ifEmpty: true, ifUnused: false },
    { onQueueReply: (_queue, _token, { type }) => replies.push(type) },
    1,
  );
  shop.delete('source');
  shop.retry();
  assert.deepEqual([replies, source.counters.droppedDeleted], [['refused'], 3]);
});

test('an auto-delete queue outlives its last consumer until its dead letters have left', async () => {
  const shop = new Shop();
  shop.world.policies.byName.set('source', KEPT);
  await shop.session.declareQueue(queueRequest('source', { isDurable: true, isAutoDelete: true }));
  const source = shop.live('source');
  shop.expire(3);
  const holder = shop.world.broker.nextHolderId();
  source.subscribe({ ...SUBSCRIBE_DEFAULTS, holder }, new FakeConsumer(), { onQueueReply() {} }, 1);
  source.release(holder);
  const hasSource = async (): Promise<boolean> => {
    for (let i = 0; i < 4; i++) shop.retry();
    await setImmediate();
    return shop.world.broker.topology.vhosts.get('/')!.queues.has('source');
  };
  assert.equal(await hasSource(), true);
  await shop.route();
  assert.deepEqual([await hasSource(), shop.takeBodies(shop.live('target'))], [false, numbers(3)]);
});

test('dead letters that wait for a route do not delay a hand-over', async () => {
  const shop = new Shop();
  const source = await shop.source();
  shop.expire(3);
  assert.deepEqual([source.unsettledCount, (source as LocalQueue).contents.hasWorkInFlight], [3, false]);
});

test('waiting dead letters count towards the length limit', async () => {
  const shop = new Shop();
  await shop.source({ 'max-length': 3 });
  shop.expire(3);
  assert.equal(shop.publish('', 'source'), PublishResult.rejected);
  await shop.route();
  shop.retry();
  assert.equal(shop.publish('', 'source'), PublishResult.accepted);
});

for (const [kind, deliveryMode] of [
  ['persistent', 2],
  ['transient', 1],
] as const) {
  test(`counts and purges include ${kind} dead letters that wait, also those that are only on disk`, async () => {
    const shop = new Shop({ windowBytesMax: 100_000, windowsBytesMax: 200_000 });
    const source = (await shop.source()) as LocalQueue;
    shop.expire(3000, deliveryMode);
    shop.publish('', 'source', { deliveryMode });
    shop.retry();
    assert.ok(source.contents.inTransit.onDisk.count > 2000);
    const replies: QueueReply[] = [];
    const sink = { onQueueReply: (_queue: unknown, _token: number, reply: QueueReply) => void replies.push(reply) };
    const guarded: number[] = [];
    source.counts(sink, 1);
    source.purge(sink, 2, (count) => {
      guarded.push(count);
      return null;
    });
    await shop.route();
    shop.retry();
    assert.deepEqual(replies, [
      { type: 'counts', counts: { ready: 1, unsettled: 3000, consumers: 0, deadLetters: 3000 } },
      { type: 'purged', count: 3001 },
    ]);
    const { unsettled, persistent, deadLettersWaitFor } = source.status();
    assert.deepEqual([guarded, unsettled, persistent, deadLettersWaitFor], [[3001], 0, 0, undefined]);
    assert.equal(shop.live('target').readyCount, 0);
    const stored: number[] = [];
    const done = (slice: LogSlice | null): void => void stored.push(slice!.items.length);
    source.browse({
      lane: source.contents.lanes.all()[0]!,
      range: { from: 0, until: source.contents.nextPosition },
      done,
    });
    shop.retry();
    assert.deepEqual(stored, [0]);
  });
}
