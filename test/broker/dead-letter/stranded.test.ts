/**
 * Without a strategy, a dead letter waits for its destination unless a filter has passed it over. It waits only while
 * there is room, and clients do not see it. The queues are real.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { RETRY_MS } from '../../../node/broker/dead-letter/dead-letter-writer.ts';
import { UNCHANGED_RETRY_MS } from '../../../node/broker/dead-letter/holds.ts';
import { PublishResult } from '../../../node/broker/front-end/session.ts';
import type { LiveQueue } from '../../../node/broker/queue/live-queue.ts';
import type { QueueReply, QueueReplySink } from '../../../node/broker/queue/queue.ts';
import { FakeConsumer, SUBSCRIBE_DEFAULTS, tableOf } from '../../support/queues/test-bench.ts';
import { exchangeRequest, queueRequest } from '../support/world.ts';
import { numbers, Shop, USUAL } from './shop.ts';

const FULL = { 'x-max-length': 0, 'x-overflow': 'reject-publish' };
const FIXED = { 'dead-letter-routing-key': 'source' };

const fateOf = (source: LiveQueue) => ({
  waiting: source.status().strandedLetters ?? 0,
  lost: source.counters.deadLettersLost,
});

async function unbound(shop: Shop, name = 'dlx', values = {}): Promise<void> {
  await shop.session.declareExchange(exchangeRequest(name, { arguments: tableOf(values) }));
}

const cases: readonly (readonly [string, object, (shop: Shop) => Promise<unknown>, 'waits' | 'is dropped'])[] = [
  ['its exchange is missing', {}, async () => {}, 'waits'],
  ['its exchange has no binding', {}, unbound, 'waits'],
  ['its fixed key has no route', FIXED, (shop) => shop.route('other', 'key'), 'waits'],
  ['its target is full', {}, (shop) => shop.route('full', 'source', FULL), 'waits'],
  [
    'a binding leads it to an exchange without a binding',
    {},
    async (shop) => {
      for (const name of ['dlx', 'next']) await unbound(shop, name);
      const binding = { source: 'dlx', destination: 'next', routingKey: 'source', arguments: [] };
      await shop.session.bind({ ...binding, destinationKind: 'exchange' });
    },
    'waits',
  ],
  ['no binding matches its own key', {}, (shop) => shop.route('other', 'key'), 'is dropped'],
  ['it would go round in a circle', {}, (shop) => shop.route('source'), 'is dropped'],
];

for (const [trouble, policy, arrange, fate] of cases) {
  test(`a dead letter ${fate} if ${trouble}, and at-most-once drops it`, async () => {
    for (const strategy of [undefined, 'at-most-once']) {
      const shop = new Shop();
      const source = await shop.source({ ...policy, 'dead-letter-strategy': strategy });
      await arrange(shop);
      shop.expire(50);
      shop.retry();
      const waiting = fate === 'waits' && strategy === undefined ? 50 : 0;
      assert.deepEqual(fateOf(source), { waiting, lost: 50 - waiting });
      if (trouble.includes('full')) shop.delete('full');
      await shop.route();
      shop.retry();
      assert.deepEqual(shop.takeBodies(shop.live('target')), numbers(waiting));
    }
  });
}

test('a retry queue returns its jobs to a work queue that was full, when both have the limit of a tenant', async () => {
  const shop = new Shop();
  const tenant = { 'max-length-bytes': 500, overflow: 'reject-publish' };
  await shop.source({ ...USUAL, ...tenant, 'dead-letter-exchange': '', 'dead-letter-routing-key': 'work' });
  await shop.declare('work');
  shop.setPolicy(tenant, 'work');
  shop.publish('', 'work', { body: 'first'.padEnd(500) });
  shop.expire(50, 2, 'source', 10);
  shop.retry();
  const bodies = numbers(2).flatMap(() => {
    shop.retry();
    return shop.takeBodies(shop.live('work')).map((body) => body.trim());
  });
  assert.deepEqual(bodies, ['first', ...numbers(50)]);
});

test('a letter that waits is not passed over by the first binding of a deployment', async () => {
  const shop = new Shop();
  await shop.source(USUAL);
  shop.expire(3);
  for (const [name, key] of [
    ['other', 'key'],
    ['target', 'source'],
  ]) {
    await shop.route(name, key);
    shop.retry();
  }
  assert.deepEqual(shop.takeBodies(shop.live('target')), numbers(3));
});

test('a full target with reject-publish-dlx passes a dead letter on', async () => {
  const shop = new Shop();
  const source = await shop.source(USUAL);
  const onward = {
    'x-overflow': 'reject-publish-dlx',
    'x-dead-letter-exchange': '',
    'x-dead-letter-routing-key': 'rest',
  };
  await shop.route('target', 'source', { ...FULL, ...onward });
  await shop.declare('rest');
  shop.expire(3);
  shop.retry();
  assert.deepEqual([shop.takeBodies(shop.live('rest')), fateOf(source).waiting], [numbers(3), 0]);
});

const dropNotes = (shop: Shop): string[] => shop.world.notes.filter((note) => note.startsWith('dropped'));

for (const lack of ['a route', 'room']) {
  const stranding = async (policy: object = {}, shop = new Shop(), request = {}): Promise<[Shop, LiveQueue]> => {
    shop.world.policies.byName.set('source', { 'dead-letter-exchange': 'dlx', ...policy });
    await shop.session.declareQueue(queueRequest('source', { isDurable: true, ...request }));
    if (lack === 'room') await shop.route('target', 'source', FULL);
    return [shop, shop.live('source')];
  };

  for (const limit of [{ 'max-length': 4 }, { 'max-length-bytes': 40 }]) {
    test(`letters that lack ${lack} are bounded by ${Object.keys(limit)}, and leave that room to publishers`, async () => {
      const [shop, source] = await stranding({ ...limit, overflow: 'reject-publish' });
      for (let i = 0; i < 3; i++) shop.expire(3, 2, 'source', 10);
      shop.retry();
      assert.deepEqual(fateOf(source), { waiting: 4, lost: 5 });
      assert.match(dropNotes(shop).join(), /^dropped 5 messages .* have reached the length limit of their queue/);
      const results = numbers(5).map(() => shop.publish('', 'source', { body: ''.padEnd(10) }));
      assert.equal(results.indexOf(PublishResult.rejected), 4);
    });
  }

  test(`letters that lack ${lack} are dropped before a disk alarm, also from the disk, and wait again after it`, async () => {
    const [shop, source] = await stranding({}, new Shop({ windowBytesMax: 20_000, windowsBytesMax: 40_000 }));
    shop.setDisk(1.3);
    shop.expire(500);
    shop.retry();
    assert.deepEqual(fateOf(source), { waiting: 500, lost: 0 });
    shop.setDisk(1.2);
    shop.expire(1);
    for (let i = 0; i < 2; i++) shop.retry();
    assert.deepEqual([fateOf(source), source.status().persistent], [{ waiting: 0, lost: 501 }, 0]);
    assert.match(dropNotes(shop).join(), /^dropped \d+ messages? .* a disk is low on space/);
    shop.setDisk(2);
    shop.expire(1);
    assert.equal(fateOf(source).waiting, 1);
  });

  test(`letters that lack ${lack} are dropped by the disk alarm of their node, unless they have at-least-once`, async () => {
    for (const [strategy, lost] of [
      [undefined, 3],
      ['at-least-once', 0],
    ] as const) {
      const [shop, source] = await stranding({ 'dead-letter-strategy': strategy });
      shop.expire(3);
      shop.setDisk(0);
      shop.retry();
      assert.deepEqual([source.counters.deadLettersLost, source.status().persistent], [lost, 3 - lost]);
    }
  });

  test(`letters that lack ${lack} take at most half of the memory that cannot be read again`, async () => {
    const [shop, source] = await stranding({}, new Shop({ sharedBytesMax: 200_000 }));
    Object.assign(shop.world.context!.store, { isInMemory: false });
    for (let i = 0; i < 30; i++) shop.expire(100, 2, 'source', 1000);
    const { waiting, lost } = fateOf(source);
    assert.ok(waiting > 1000 && lost > 0 && waiting + lost === 3000, `${waiting} wait`);
    assert.ok(shop.world.broker.budgets.shares.bytes < 110_000);
  });

  test(`on a node without a disk, that includes the contents of letters that lack ${lack}`, async () => {
    const [shop, source] = await stranding({}, new Shop({ sharedBytesMax: 2_000_000 }));
    for (let i = 0; i < 100; i++) shop.expire(5, 2, 'source', 10_000);
    const { waiting, lost } = fateOf(source);
    assert.ok(waiting > 90 && waiting < 110 && waiting + lost === 500, `${waiting} wait`);
  });

  test(`before the flag stranded_letters, only at-least-once keeps letters that lack ${lack}`, async () => {
    for (const [strategy, lost] of [
      [undefined, 3],
      ['at-least-once', 0],
    ] as const) {
      const [shop, source] = await stranding({ 'dead-letter-strategy': strategy }, new Shop({ featureLevel: 21 }));
      shop.expire(3);
      shop.retry();
      assert.deepEqual([source.counters.deadLettersLost, source.status().persistent], [lost, 3 - lost]);
    }
  });

  test(`at-most-once drops the waiting letters that lack ${lack}`, async () => {
    const [shop, source] = await stranding();
    shop.expire(3);
    shop.setPolicy({ 'dead-letter-exchange': 'dlx', 'dead-letter-strategy': 'at-most-once' });
    shop.retry();
    assert.deepEqual([fateOf(source), source.status().deadLettersWaitFor], [{ waiting: 0, lost: 3 }, undefined]);
  });

  test(`the counts of a declaration and of a purge leave out the letters that lack ${lack}`, async () => {
    const [shop, source] = await stranding();
    shop.expire(3);
    shop.publish('', 'source');
    const replies: QueueReply[] = [];
    const sink: QueueReplySink = { onQueueReply: (_queue, _token, reply) => void replies.push(reply) };
    source.counts(sink, 1);
    source.purge(sink, 2);
    shop.retry();
    assert.deepEqual(replies, [
      { type: 'counts', counts: { ready: 1, unsettled: 0, consumers: 0 } },
      { type: 'purged', count: 1 },
    ]);
    assert.deepEqual([fateOf(source).waiting, source.counters.droppedPurged], [0, 4]);
  });

  const endings: Record<string, readonly [object, object, (shop: Shop, source: LiveQueue) => void]> = {
    'if-empty': [{}, {}, (_, source) => source.remove({ ifEmpty: true, ifUnused: false }, { onQueueReply() {} }, 1)],
    'x-expires': [{ expires: 5000 }, {}, (shop) => shop.pass(5000)],
    'auto-delete': [
      {},
      { isAutoDelete: true },
      (shop, source) => {
        const holder = shop.world.broker.nextHolderId();
        source.subscribe({ ...SUBSCRIBE_DEFAULTS, holder }, new FakeConsumer(), { onQueueReply() {} }, 1);
        source.release(holder);
      },
    ],
  };
  for (const [name, [policy, request, end]] of Object.entries(endings)) {
    test(`${name} does not wait for letters that lack ${lack}, and counts them`, async () => {
      const [shop, source] = await stranding(policy, new Shop(), request);
      shop.expire(3);
      end(shop, source);
      shop.world.endTurns();
      await setImmediate();
      assert.equal(shop.world.broker.topology.vhosts.get('/')!.queues.has('source'), false);
      assert.equal(source.counters.droppedDeleted + source.counters.droppedUnused, 3);
    });
  }

  test(`the status tells for how long the first letter has lacked ${lack}`, async () => {
    const [shop, source] = await stranding();
    shop.expire(1);
    for (let i = 0; i < 3; i++) {
      shop.pass(1_200_000);
      shop.setPolicy({ 'dead-letter-exchange': 'dlx' }); // begins a round
      shop.expire(1);
    }
    assert.equal(Math.floor(source.status().deadLettersWaitedMs! / 60_000), 60);
  });
}

test('letters that cannot have a route are not read again, whatever else is declared', async () => {
  for (const policy of [{}, FIXED]) {
    const shop = new Shop({ windowBytesMax: 20_000, windowsBytesMax: 40_000 });
    const source = await shop.source({ ...USUAL, ...policy });
    await (policy === FIXED ? shop.route('other', 'key') : unbound(shop));
    shop.expire(500);
    shop.retry();
    const { diskReads } = source.counters;
    await shop.declare('unrelated');
    for (let ms = 0; ms < 2 * UNCHANGED_RETRY_MS; ms += RETRY_MS) shop.pass(RETRY_MS);
    assert.deepEqual([source.counters.diskReads - diskReads, fateOf(source).waiting], [0, 500]);
  }
});

test('the first binding brings the letters at once, although the declaration of its exchange has caused a slow round', async () => {
  const shop = new Shop();
  await shop.source(USUAL);
  shop.expire(500);
  await unbound(shop);
  const { clock, broker } = shop.world;
  clock.nowMs += RETRY_MS;
  broker.advance(clock.nowMs); // begins the round
  shop.pass(500);
  await shop.route();
  shop.retry();
  assert.deepEqual(shop.takeBodies(shop.live('target')), numbers(500));
});

test('the disk of another node is short for a queue only while it has a replica in sync', async () => {
  const shop = new Shop();
  const source = await shop.source(USUAL);
  const { peerAlarms } = shop.world.broker;
  shop.setDisk(2);
  const room = { bytes: 90_000_000, largeVhosts: [], largeQueues: [] };
  peerAlarms.set({ nodeId: 'other', name: 'other', kind: 'disc' }, { memory: false, disk: false }, () => room);
  const isShort = (...others: string[]): boolean => {
    const replication = { inSync: [source.definition.leader, ...others] };
    return peerAlarms.isDiskShort(Object.create(source, { definition: { value: { replication } } }));
  };
  assert.deepEqual([isShort(), isShort('other')], [false, true]);
  for (const kind of ['disc', 'ram'] as const) {
    peerAlarms.set({ nodeId: kind, name: kind, kind }, { memory: true, disk: false });
    assert.equal(isShort(kind), kind === 'ram', 'the memory of a ram node takes the place of its disk');
  }
});
