/**
 * Goal: a client that does not read uses a bounded amount of memory and does not slow down other clients. The
 * broker stops reading from it, or closes its connection normally. When the client reads again, it gets
 * everything.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sampleOf } from '../support/case-count.ts';
import type { RawConnection } from '../support/raw-client/connection.ts';
import { frame } from '../support/raw-client/connection.ts';
import { encodeMethod } from '../support/raw-client/method-codec.ts';
import { beside } from './support/beside.ts';
import { LimitedWarren } from './support/limited-warren.ts';
import { publishAll } from './support/messages.ts';
import { MIB, ProcessMemory } from './support/process-memory.ts';
import { Taker } from './support/taker.ts';

const skip = ProcessMemory.isMeasurable ? false : 'the memory of another process is read from /proc';
const HELD_BACK_MS = 1500;
/**
 * Limit for the growth of memory: far less than the published data, but enough for V8, the database and the sockets.
 */
const GROWTH_BYTES_MAX = 180 * MIB;

for (const noAck of sampleOf([true, false])) {
  test(`300 MB for a consumer that does not read (noAck: ${noAck}) use bounded memory and are delivered later`, {
    skip,
  }, async (t) => {
    const warren = await LimitedWarren.start(t);
    const consumer = await warren.connect();
    const channel = await consumer.openChannel();
    const queue = await channel.declareQueue();
    const taken = new Taker(consumer);
    channel.send('basic.consume', { queue, noAck });
    await taken.until('consume-ok', () => taken.count('basic.consume-ok') === 1);
    consumer.pauseReading();
    const publisher = await warren.connect();
    const publishing = await publisher.openChannel();
    await beside(t, warren, GROWTH_BYTES_MAX, async (other) => {
      await publishAll(publisher, { channel: 1, routingKey: queue, count: 10_000, bodyBytes: 30_000 });
      await publishing.inspect(queue);
      await other.answers(10);
    });
    consumer.resumeReading();
    await taken.until('all messages', () => taken.messages === 10_000);
    assert.equal(taken.disorder, null);
  });
}

interface Flood {
  readonly what: string;
  readonly count: number;
  readonly answer: string;
  readonly growthBytesMax: number;
  /** Returns the bytes of `count` requests, starting with number `from`. */
  encode(queue: string, from: number, count: number): Buffer;
}

const repeated = (name: string, fields: Parameters<typeof encodeMethod>[1], count: number) =>
  Buffer.concat(Array.from<Buffer>({ length: count }).fill(frame(1, 1, encodeMethod(name, fields))));

const floods: readonly Flood[] = [
  {
    what: 'basic.get',
    count: 100_000,
    answer: 'basic.get-ok',
    growthBytesMax: GROWTH_BYTES_MAX,
    encode: (queue, _from, count) => repeated('basic.get', { queue, noAck: true }, count),
  },
  {
    what: 'queue.declare passive',
    count: 100_000,
    answer: 'queue.declare-ok',
    growthBytesMax: GROWTH_BYTES_MAX,
    encode: (queue, _from, count) => repeated('queue.declare', { queue, passive: true }, count),
  },
];

for (const flood of sampleOf(floods)) {
  test(`a client that sends ${flood.count} ${flood.what} without reading the answers is throttled`, {
    skip,
  }, async (t) => {
    const warren = await LimitedWarren.start(t);
    const filler = await warren.connect();
    const queue = await (await filler.openChannel()).declareQueue({ queue: 'q'.repeat(200) });
    await publishAll(filler, { channel: 1, routingKey: queue, count: flood.count, bodyBytes: 100 });
    const offender = await warren.connect();
    await offender.openChannel();
    const taken = new Taker(offender);
    offender.pauseReading();
    await beside(t, warren, flood.growthBytesMax, async (other) => {
      const giveUpAt = performance.now() + HELD_BACK_MS;
      const sending = sendInBatches(offender, flood, queue);
      await Promise.race([sending, until(giveUpAt)]);
      assert.ok(offender.unsentBytes > 0, 'it is held back');
      await other.answers(10);
      offender.resumeReading();
      await sending;
      await taken.until(flood.answer, () => taken.count(flood.answer) === flood.count);
    });
  });
}

test('a client that does not read 3000 returned messages of 100 KB is throttled', { skip }, async (t) => {
  const warren = await LimitedWarren.start(t);
  const offender = await warren.connect();
  await offender.openChannel();
  const taken = new Taker(offender);
  offender.pauseReading();
  await beside(t, warren, GROWTH_BYTES_MAX, async (other) => {
    const publishes = { channel: 1, routingKey: 'nowhere', mandatory: true, count: 3000, bodyBytes: 100_000 };
    const sending = publishAll(offender, publishes);
    await Promise.race([sending, until(performance.now() + HELD_BACK_MS)]);
    assert.ok(offender.unsentBytes > 0, 'it is held back');
    await other.answers(10);
    offender.resumeReading();
    await sending;
    await taken.until('all returns', () => taken.count('basic.return') === 3000);
  });
  assert.equal(taken.disorder, null);
});

test('a publisher that does not read its 300,000 confirms uses bounded memory and gets them later', {
  skip,
}, async (t) => {
  const warren = await LimitedWarren.start(t);
  const offender = await warren.connect();
  const channel = await offender.openChannel();
  const queue = await channel.declareQueue();
  const persistent = await channel.declareQueue({ durable: true });
  await channel.call('confirm.select');
  const taken = new Taker(offender);
  offender.pauseReading();
  // The two queues keep up to 8 MiB each of the 300,000 messages. The rest of the 140 to 200 MiB is garbage
  // that V8 has not collected yet. There is more of it on a busy machine, because V8 collects in threads of
  // its own.
  await beside(t, warren, 280 * MIB, async (other) => {
    for (let from = 0; from < 300_000; from += 30_000) {
      await publishAll(offender, { channel: 1, routingKey: queue, count: 20_000, bodyBytes: 100 });
      const durable = { channel: 1, routingKey: persistent, isPersistent: true, count: 10_000, bodyBytes: 100 };
      await publishAll(offender, durable);
    }
    await other.answers(10);
    offender.resumeReading();
    await taken.until('all confirms', () => taken.confirmedThrough === 300_000);
  });
  assert.equal(taken.nacked, 0);
});

async function sendInBatches(connection: RawConnection, flood: Flood, queue: string): Promise<void> {
  const batch = 2000;
  for (let from = 0; from < flood.count; from += batch) {
    await connection.sendAndDrain(flood.encode(queue, from, Math.min(batch, flood.count - from)));
  }
}

function until(atMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, Math.max(0, atMs - performance.now())));
}
