/** The room of a full queue goes to the dead letters that wait for it, at little cost, and a full circle still turns. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { RETRY_MS } from '../../../node/broker/dead-letter/dead-letter-writer.ts';
import { PublishResult } from '../../../node/broker/front-end/session.ts';
import { QueueWriter } from '../../../node/broker/publishing/queue-writer.ts';
import { LAPSE_MS } from '../../../node/broker/queue/contents/reservations.ts';
import type { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import { SettleOutcome } from '../../../node/broker/queue/queue.ts';
import {
  FakeConsumer,
  FakePublisher,
  messageOf,
  SUBSCRIBE_DEFAULTS,
  tableOf,
} from '../../support/queues/test-bench.ts';
import type { MessageOptions } from '../support/messages.ts';
import { exchangeRequest, type WorldOptions } from '../support/world.ts';
import { KEPT, numbers, Shop } from './shop.ts';

const UNHEARD = { onQueueReply() {} };
const TO_TARGET = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'target' };

/** Begins with a target that two messages of a client have filled. */
async function withFullTarget(limit: object = { 'x-max-length': 2 }, options: WorldOptions = {}): Promise<Shop> {
  const shop = new Shop(options);
  await shop.source(TO_TARGET);
  await shop.declare('target', tableOf({ 'x-overflow': 'reject-publish', ...limit }));
  assert.ok(isTaken(shop) && isTaken(shop));
  return shop;
}

const isTaken = (shop: Shop): boolean => shop.publish('', 'target', { body: 'client' }) !== PublishResult.rejected;

/** Takes messages from the target, while a client tries to use the room at once. No time passes. */
function race(shop: Shop, count: number): string[] {
  return numbers(count).map(() => {
    let body = '';
    const holder = shop.world.broker.nextHolderId();
    shop.live('target').get(
      holder,
      true,
      {
        onQueueReply: (_queue, _token, reply) => {
          body = reply.type === 'got' ? `${reply.message.body()}` : reply.type;
        },
      },
      1,
    );
    isTaken(shop);
    shop.world.endTurns();
    return body.trim();
  });
}

test('a full target gets its dead letters as soon as it has room, and before the messages of clients', async () => {
  const shop = await withFullTarget();
  shop.expire(5);
  assert.deepEqual(race(shop, 9), ['client', 'client', ...numbers(5), 'client', 'client']);
});

test('sources take turns, and small letters do not starve a large one', async () => {
  const shop = await withFullTarget({ 'x-max-length-bytes': 12 });
  await shop.source(TO_TARGET, 'large');
  shop.expire(4, 2, 'source', 6);
  shop.publish('', 'large', { body: 'twelve bytes', expiration: '0', deliveryMode: 2 });
  shop.pass(2);
  assert.deepEqual(race(shop, 7), ['client', 'client', '0', 'twelve bytes', '1', '2', '3']);
});

test('after a large letter, the small ones fill their target, and leave the rest to clients', async () => {
  const shop = await withFullTarget({ 'x-max-length-bytes': 1000 });
  shop.publish('', 'target', { body: 'client'.padEnd(988) });
  shop.expire(1, 2, 'source', 900);
  shop.expire(50, 2, 'source', 10);
  for (let i = 0; i < 3; i++) shop.take(shop.live('target'));
  assert.equal(shop.take(shop.live('target'))?.bodyBytes, 900);
  assert.deepEqual([shop.live('target').readyCount, isTaken(shop)], [50, true]);
});

test('small letters do not wait until the large one before them has been consumed', async () => {
  const shop = await withFullTarget({ 'x-max-length-bytes': 1000 });
  shop.publish('', 'target', { body: 'client'.padEnd(988) });
  shop.expire(1, 2, 'source', 900);
  shop.expire(5, 2, 'source', 10);
  for (let i = 0; i < 3; i++) shop.take(shop.live('target'));
  shop.retry();
  assert.deepEqual([shop.live('target').readyCount, isTaken(shop)], [6, true]);
});

test('small letters that are on their way do not overtake a large one that is refused', async () => {
  const target = (await withFullTarget({ 'x-max-length-bytes': 1000 })).live('target') as LocalQueue;
  target.reserve({ topic: 'room', sourceId: 99, count: 3, bodyBytes: 10, excess: 0 }, UNHEARD, 1);
  target.flush();
  for (const bytes of [10, 995, 10]) {
    const letter = Object.assign(messageOf(''.padEnd(bytes)), { sourceId: 99 });
    target.publish(letter, new FakePublisher(), 1);
  }
  assert.equal(target.readyCount, 2 + 1);
});

test('a letter that can never fit reserves nothing, and follows when the limit is raised', async () => {
  const shop = await withFullTarget({});
  shop.setPolicy({ 'max-length-bytes': 12 }, 'target');
  shop.expire(1, 2, 'source', 13);
  assert.deepEqual(race(shop, 3), ['client', 'client', 'client']);
  assert.equal(shop.live('source').status().deadLettersWaitFor, "queue 'target' in vhost '/' (too small)");
  shop.setPolicy({}, 'target');
  shop.retry();
  assert.equal(shop.live('target').readyCount, 3);
});

for (const [what, end] of [
  ['deleted', (shop) => shop.delete('source')],
  ['purged', (shop) => shop.live('source').purge(UNHEARD, 1)],
] as const satisfies readonly (readonly [string, (shop: Shop) => void])[]) {
  test(`a source that is ${what} keeps no room`, async () => {
    const shop = await withFullTarget();
    shop.expire(5);
    end(shop);
    shop.world.endTurns();
    assert.deepEqual(race(shop, 3), ['client', 'client', 'client']);
  });
}

test('the room of a source that says nothing more goes back to the clients', async () => {
  const shop = await withFullTarget();
  const target = shop.live('target');
  target.reserve!({ topic: 'room', sourceId: 99, count: 5, bodyBytes: 1, excess: 0 }, UNHEARD, 1);
  assert.deepEqual(race(shop, 3), ['client', 'client', 'empty']);
  shop.pass(LAPSE_MS);
  shop.pass(LAPSE_MS);
  assert.ok(isTaken(shop));
});

test('a target with reject-publish-dlx makes no dead letter of a letter that waits for it', async () => {
  const overflow = {
    'x-overflow': 'reject-publish-dlx',
    'x-dead-letter-exchange': '',
    'x-dead-letter-routing-key': 'rest',
  };
  const shop = await withFullTarget({ 'x-max-length': 2, ...overflow });
  await shop.declare('rest');
  shop.expire(3);
  shop.retry();
  assert.deepEqual(shop.takeBodies(shop.live('target')), ['client', 'client', ...numbers(3)]);
  assert.equal(shop.live('rest').readyCount, 0);
});

test('before the flag shared_limits, no room is requested, and a full target gets one letter a second', async (t) => {
  const shop = await withFullTarget(undefined, { featureLevel: 20 });
  const target = shop.live('target');
  const reserve = t.mock.method(target as Required<typeof target>, 'reserve');
  shop.expire(5);
  const { publish } = target.counters;
  for (let i = 0; i < 3; i++) shop.retry();
  assert.equal(target.counters.publish - publish, 3);
  const bodies = numbers(4).flatMap(() => {
    shop.retry();
    return shop.takeBodies(target);
  });
  assert.deepEqual([bodies, reserve.mock.callCount()], [['client', 'client', ...numbers(5)], 0]);
});

test('a copy that leaves its letter in the source is no reason to exceed a limit', async () => {
  const shop = new Shop();
  await shop.source();
  await shop.route('final', 'source', { 'x-max-length': 1, 'x-overflow': 'reject-publish' });
  const middle = await shop.source({ 'max-length': 2, 'message-ttl': 10, 'dead-letter-exchange': 'none' }, 'middle');
  await shop.route('middle');
  shop.expire(20);
  shop.setPolicy({ ...KEPT, 'max-length': 1 });
  for (let i = 0; i < 5; i++) shop.retry();
  assert.equal(middle.readyCount + middle.unsettledCount, 2);
});

const SIZE_MAX = 40;
const limits = fc.record({ count: fc.integer({ min: 1, max: 12 }), isOfBytes: fc.boolean() });
const loops = fc.record({
  /** The work queues, whose rejected jobs share one way through the delays. */
  works: fc.array(limits, { minLength: 1, maxLength: 3 }),
  delays: fc.array(limits, { minLength: 1, maxLength: 3 }),
  /** A final queue that gets a copy of each rejected job, and is not read during the outage. */
  hasAudit: fc.boolean(),
  prefetch: fc.integer({ min: 1, max: 6 }),
  sizes: fc.array(fc.integer({ min: 10, max: SIZE_MAX }), { minLength: 1, maxLength: 5 }),
});

test('a full retry loop stays near its limits while its workers fail, and then finishes every job', async () => {
  const property = fc.asyncProperty(loops, async ({ works, delays, hasAudit, prefetch, sizes }) => {
    const shop = new Shop();
    const limitOf = ({ count, isOfBytes }: (typeof works)[number]) =>
      isOfBytes ? { 'max-length-bytes': count * SIZE_MAX } : { 'max-length': count };
    const bind = (source: string, destination: string) =>
      shop.session.bind({ source, destinationKind: 'queue', destination, routingKey: '', arguments: [] });
    for (const [i, limit] of delays.entries()) {
      const next = i + 1 < delays.length ? `delay${i + 1}` : '';
      await shop.source({ ...limitOf(limit), 'message-ttl': 150, 'dead-letter-exchange': next }, `delay${i}`);
      await shop.session.declareExchange(exchangeRequest(`delay${i}`, { type: 'fanout' }));
      await bind(`delay${i}`, `delay${i}`);
    }
    await shop.declare('audit', tableOf({ 'x-max-length': 30, 'x-overflow': 'reject-publish' }));
    if (hasAudit) await bind('delay0', 'audit');
    const workers = [];
    for (const [i, limit] of works.entries()) {
      const queue = await shop.source({ ...limitOf(limit), 'dead-letter-exchange': 'delay0' }, `work${i}`);
      const [holder, consumer] = [shop.world.broker.nextHolderId(), new FakeConsumer()];
      queue.subscribe({ ...SUBSCRIBE_DEFAULTS, holder, prefetch }, consumer, UNHEARD, 1);
      workers.push({ queue, holder, consumer });
    }
    const queues = [...workers.map(({ queue }) => queue), ...delays.map((_, i) => shop.live(`delay${i}`))];
    const total = (): number => queues.reduce((sum, queue) => sum + queue.readyCount + queue.unsettledCount, 0);
    const countMax = [...works, ...delays].reduce(
      (sum, { count, isOfBytes }) => sum + count * (isOfBytes ? SIZE_MAX / Math.min(...sizes) : 1) + 2 * prefetch + 4,
      0,
    );
    const open = new Set<string>();
    for (let step = 0, isFailing = true; isFailing || total() > 0; isFailing = ++step < 80) {
      assert.ok(step < 2000, `${total()} jobs are stuck`);
      for (const [i, { queue, holder, consumer }] of workers.entries()) {
        for (const copy of numbers(isFailing ? 4 : 0)) {
          const body = `${step} ${i} ${copy}`.padEnd(sizes[step % sizes.length]!);
          if (shop.publish('', `work${i}`, { body, deliveryMode: 2 }) !== PublishResult.rejected) open.add(body);
        }
        for (const { epoch, position, body } of consumer.deliveries.splice(0)) {
          queue.settle(holder, epoch, position, isFailing ? SettleOutcome.reject : SettleOutcome.accept);
          assert.ok(isFailing || open.delete(body), 'a job is finished once');
        }
      }
      shop.pass(100);
      assert.ok(total() <= countMax && shop.live('audit').readyCount <= 30, `${total()} jobs instead of ${countMax}`);
      if (!isFailing) shop.takeBodies(shop.live('audit'));
    }
    assert.equal(open.size, 0);
  });
  await fc.assert(property, { seed: 1, numRuns: 20 });
});

test('8,000 letters for 150 full targets cost few reads, whether these stay full, or get room one by one or together', async (t) => {
  const shop = new Shop({ windowBytesMax: 400_000 });
  await shop.session.declareExchange(exchangeRequest('in', { type: 'fanout' }));
  const source = await shop.source({ 'dead-letter-exchange': '' });
  await shop.session.bind({
    source: 'in',
    destinationKind: 'queue',
    destination: 'source',
    routingKey: '',
    arguments: [],
  });
  const names = numbers(150);
  const setLimit = (name: string, count: number): void =>
    shop.setPolicy({ overflow: 'reject-publish', 'max-length': count }, name);
  for (const name of names) {
    await shop.declare(name);
    setLimit(name, 1);
  }
  const send = (i: number) => shop.publish('in', `${i % 150}`, { expiration: '0', deliveryMode: 2 });
  for (let i = 0; i < 8000; i++) send(i);
  shop.retry();
  assert.equal(source.unsettledCount, 8000 - 150);
  /** Checks the reads of the source, and how often it looks at a target, while `act` runs for each name. */
  const assertCost = (what: string, max: readonly [number, number], some: string[], act: (name: string) => unknown) => {
    const [{ diskReads }, { mock }] = [source.counters, t.mock.method(QueueWriter.prototype, 'lineTo')];
    for (const name of some) {
      act(name);
      shop.world.endTurns(10_000);
    }
    mock.restore();
    const [reads, looks] = [source.counters.diskReads - diskReads, mock.callCount()];
    t.diagnostic(`${what}: ${reads} reads, ${looks} looks`);
    assert.ok(reads <= max[0] && looks <= max[1], `${what}: ${reads} reads, ${looks} looks`);
  };
  assertCost('ten seconds', [0, 10 * 150 * 4], numbers(10), () => shop.pass(RETRY_MS));
  assertCost('a new letter in each turn', [0, 150 * 10], names, (name) => send(Number(name)));
  assertCost('one place at a time', [3 * 300, 300 * 20], [...names, ...names], (name) => shop.take(shop.live(name)));
  assertCost('one by one', [2 * 4000, 10 * 4000], names.slice(75), (name) => setLimit(name, 100));
  assertCost('together', [3 * 4000, 20 * 4000], [''], () => names.map((name) => setLimit(name, 100)));
  assert.equal(source.unsettledCount, 0);
});

for (const [what, optionsOf] of [
  ['six priorities', (i) => ({ body: `${i}`.padEnd(1000), priority: i % 6 })],
  ['a few large ones at their head', (i) => ({ body: `${i}`.padEnd(i < 40 ? 100_000 : 10) })],
] as const satisfies readonly (readonly [string, (i: number) => MessageOptions])[]) {
  test(`waiting letters with ${what} leave the disk in order, with few reads`, async () => {
    const shop = new Shop({ windowBytesMax: 400_000 });
    shop.world.policies.byName.set('source', { ...KEPT, ...TO_TARGET });
    await shop.declare('source', tableOf({ 'x-max-priority': 5 }));
    await shop.declare('target');
    shop.setPolicy({ overflow: 'reject-publish', 'max-length': 0 }, 'target');
    for (let i = 0; i < 5000; i++) {
      shop.publish('', 'source', { ...optionsOf(i), expiration: '0', deliveryMode: 2 });
      shop.world.endTurns();
    }
    shop.retry();
    const { counters } = shop.live('source');
    const { diskReads } = counters;
    shop.setPolicy({}, 'target');
    shop.retry();
    assert.equal(shop.live('target').readyCount, 5000);
    assert.ok(counters.diskReads - diskReads <= 3 * 5000, `${counters.diskReads - diskReads} reads`);
    assert.deepEqual(shop.takeBodies(shop.live('target')).map(Number), numbers(5000).map(Number));
  });
}
