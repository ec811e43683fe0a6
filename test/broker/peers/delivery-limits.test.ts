/** A leader bounds what it hands out, whatever the consumers of any node ask for. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { ENTRY_BYTES } from '../../../node/broker/base/limits.ts';
import { SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { LINK_BUSY_BYTES, SHARED_BYTES_MAX, WINDOW_BYTES_MIN } from '../../../node/broker/serving/delivery-window.ts';
import { limitsAt } from '../../support/limits.ts';
import { tableOf } from '../../support/queues/test-bench.ts';
import { Client } from '../support/client.ts';
import { TwoBrokers } from '../support/two-brokers.ts';
import { queueRequest } from '../support/world.ts';

const QUORUM = { isDurable: true, arguments: tableOf({ 'x-queue-type': 'quorum' }) };

/** @param entryCount the deliveries for which the node has memory */
function cluster(entryCount = 1_000_000): TwoBrokers {
  return new TwoBrokers({ sharedBytesMax: entryCount * ENTRY_BYTES, windowBytesMax: 2 ** 30 });
}

/** Declares a queue on A, and fills it. */
async function fill(two: TwoBrokers, name: string, count: number, options = {}, body = 'm'): Promise<void> {
  await two.a.session().declareQueue(queueRequest(name, options));
  const publisher = new Client(two.a);
  for (let i = 0; i < count; i++) publisher.publish(body, name, 1);
  two.settle();
}

/** Subscribes a client of B. */
function consume(two: TwoBrokers, name: string, options: Parameters<Client['subscribe']>[0] = {}) {
  const client = new Client(two.b);
  const queue = client.queue(name);
  const holder = client.subscribe(options, queue);
  two.settle();
  let ackedCount = 0;
  const ack = (count: number): void => {
    for (const { epoch, position } of client.deliveries.slice(ackedCount, ackedCount + count)) {
      queue.settle(holder, epoch, position, SettleOutcome.accept);
    }
    ackedCount += count;
    two.settle();
  };
  return { client, queue, holder, ack, got: () => client.deliveries.length };
}

describe('unacknowledged deliveries', () => {
  for (const [title, queueOptions, options, expected] of [
    ['a quorum queue gives 2,000 to a consumer without a prefetch', QUORUM, {}, 2000],
    ['a quorum queue honours a higher prefetch', QUORUM, { prefetch: 2200 }, 2200],
    ['a quorum queue does not limit a consumer without acknowledgements', QUORUM, { isAutoAck: true }, 2500],
    ['a classic queue gives everything to a consumer without a prefetch', {}, {}, 2500],
  ] as const) {
    test(title, async () => {
      const two = cluster();
      await fill(two, 'q', 2500, queueOptions);
      const consumer = consume(two, 'q', options);
      assert.equal(consumer.got(), expected);
      consumer.ack(100);
      assert.equal(consumer.got(), Math.min(2500, expected + 100));
    });
  }

  test('a quorum queue honours credit above 2,000', async () => {
    const two = cluster();
    await fill(two, 'q', 2500, QUORUM);
    const { queue, holder, got } = consume(two, 'q', { hasCredit: true });
    queue.setCredit(holder, 2200, null);
    two.settle();
    assert.equal(got(), 2200);
  });

  test("at the node's limit, each consumer gets less, and one that acknowledges goes on", async () => {
    const two = cluster(5120);
    for (const name of ['a', 'b', 'c']) await fill(two, name, name === 'a' ? 4000 : 1000);
    const consumers = ['a', 'a', 'b', 'c'].map((name) => consume(two, name));
    const counts = () => consumers.map(({ got }) => got());
    assert.deepEqual(counts(), [3530, 123, 422, 243]);
    assert.equal(new Client(two.a).queue('b').consumers()[0]?.prefetch, 0);
    consumers[3]!.ack(100);
    assert.deepEqual(counts(), [3530, 123, 422, 343]);
  });

  for (const ending of ['acknowledges', 'leaves', 'loses its queue'] as const) {
    test(`limited consumers of other queues continue when the greedy one ${ending}`, async () => {
      const two = cluster(5120);
      await fill(two, 'a', 3000);
      await fill(two, 'b', 1500);
      const [greedy, limited] = [consume(two, 'a'), consume(two, 'b')];
      assert.equal(limited.got(), 993);
      if (ending === 'acknowledges') greedy.ack(3000);
      else if (ending === 'leaves') greedy.queue.release(greedy.holder);
      else two.apply({ type: 'delete-queue', vhost: '/', name: 'a', id: greedy.queue.id });
      two.settle();
      assert.equal(limited.got(), 1500);
    });
  }

  test('basic.get is refused for a client that has filled the account, beyond what every queue may have', async () => {
    const two = cluster(0);
    await fill(two, 'q', 105);
    const client = new Client(two.b);
    for (let i = 0; i < 102; i++) client.queue().get(1, i === 101, client, 0);
    two.settle();
    assert.deepEqual(
      client.replies.slice(99).map(({ type }) => type),
      ['got', 'refused', 'got'],
    );
  });

  test("the node's limit follows its memory", () => {
    assert.deepEqual(
      [0, 205, 819, 2 ** 20].map((mebibytes) => Math.round(limitsAt(mebibytes * 2 ** 20).sharedBytesMax / 2 ** 20)),
      [32, 55, 498, 1200],
    );
  });
});

describe('deliveries for a client of another node', () => {
  const BODY_BYTES = 128 * 1024;
  const COUNT = 140;
  const body = 'x'.repeat(BODY_BYTES);

  /** Returns a consumer whose socket is full after the first message. Its pause reaches the leader last. */
  function stalled(two: TwoBrokers, name: string) {
    const client = new Client(two.b);
    const queue = client.queue(name);
    let count = 0;
    client.onDelivery = (holder) => {
      if (++count === 1) queue.setFlow(holder, false);
    };
    const holder = client.subscribe({ isAutoAck: true }, queue);
    two.turns();
    while (two.networkB.step());
    do two.turns();
    while (two.networkA.step());
    two.settle();
    return { queue, holder, bytes: () => count * BODY_BYTES };
  }

  test('are bounded for each consumer and for the node, and continue when the client reads', async () => {
    const two = cluster();
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
    for (const name of names) await fill(two, name, 0);
    const consumers = names.map((name) => stalled(two, name));
    const publisher = new Client(two.a);
    for (const name of names) {
      for (let i = 0; i < (name === 'a' ? COUNT : 70); i++) {
        publisher.publish(body, name, 1);
        do two.turns();
        while (two.networkA.step()); // the link is fast, but nothing comes back
      }
    }
    two.settle();
    const bytes = consumers.map((consumer) => consumer.bytes());
    assert.equal(bytes[0], SHARED_BYTES_MAX / 2);
    assert.equal(bytes.at(-1), WINDOW_BYTES_MIN);
    const { queue, holder } = consumers[0]!;
    queue.setFlow(holder, true);
    two.settle();
    assert.equal(consumers[0]!.bytes(), COUNT * BODY_BYTES);
  });

  test('do not queue up in front of other clients if the link is slow', async () => {
    const two = cluster();
    await fill(two, 'q', COUNT, {}, body);
    const client = new Client(two.b);
    client.subscribe({}, client.queue('q'));
    two.turns();
    let queuedMax = 0;
    do {
      while (two.networkB.step());
      two.turns();
      queuedMax = Math.max(queuedMax, two.networkA.queuedBytes());
    } while (two.networkA.step());
    assert.ok(queuedMax >= LINK_BUSY_BYTES && queuedMax < 2 * LINK_BUSY_BYTES, `${queuedMax} bytes`);
    assert.equal(client.deliveries.length, COUNT);
  });

  test('keep a share of a link that other traffic has filled', async () => {
    const two = cluster();
    await fill(two, 'q', COUNT, {}, body);
    const client = new Client(two.b);
    client.subscribe({}, client.queue('q'));
    two.turns();
    const otherBytes = 4 * 2 ** 20;
    two.networkA.sent.push(new Uint8Array(otherBytes));
    while (two.networkB.step());
    two.turns();
    assert.ok(two.networkA.queuedBytes() >= 1.5 * otherBytes, `${two.networkA.queuedBytes()} bytes`);
  });

  test('continue after a broken link has lost the marks', async () => {
    const two = cluster();
    await fill(two, 'q', COUNT, {}, body);
    const { queue, holder, bytes } = stalled(two, 'q');
    two.cut();
    queue.setFlow(holder, true);
    two.connect();
    two.settle();
    assert.equal(bytes(), COUNT * BODY_BYTES);
  });
});
