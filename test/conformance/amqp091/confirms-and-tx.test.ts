/** Publisher confirms and transactions (behaviours 107 to 112). */
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { startBroker } from '../../support/broker/broker.ts';
import { type RawChannel, uniqueName } from '../../support/raw-client/channel.ts';
import { FrameType, frame } from '../../support/raw-client/connection.ts';
import { encodeContentHeader, encodeMethod } from '../../support/raw-client/method-codec.ts';
import { untilRequeuedOnRabbit } from './requeue.ts';

const broker = await startBroker();
after(() => broker.stop());

describe('confirms', { concurrency: true }, () => {
  test('[107] confirm.select may be repeated; tags count from 1 on each channel', async (t) => {
    const connection = await broker.connect(t);
    for (const channel of [await connection.openChannel(), await connection.openChannel()]) {
      const queue = await channel.declareQueue();
      await channel.call('confirm.select');
      await channel.call('confirm.select');
      for (const sequence of [1, 2, 3]) {
        channel.publishTo(queue, 'a');
        const ack = await channel.expect('basic.ack');
        assert.deepEqual(ack.fields, { deliveryTag: sequence, multiple: false });
      }
    }
  });

  test('[107] an unroutable message is acked, after its return if it was mandatory', async (t) => {
    const channel = await broker.channel(t);
    await channel.call('confirm.select');
    channel.publish({ routingKey: uniqueName('missing'), body: 'dropped' });
    assert.equal((await channel.expect('basic.ack')).deliveryTag, 1);
    channel.publish({ routingKey: uniqueName('missing'), mandatory: true, body: 'returned' });
    assert.equal((await channel.expect('basic.return')).body, 'returned');
    assert.equal((await channel.expect('basic.ack')).deliveryTag, 2);
  });

  test('[108] a message that reaches no queue is acked alone', async (t) => {
    const channel = await broker.channel(t);
    const queue = await channel.declareQueue();
    await channel.call('confirm.select');
    const routingKey = uniqueName('missing');
    for (let count = 0; count < 20; count += 1) channel.publish({ routingKey, body: String(count) });
    for (let tag = 1; tag <= 20; tag += 1) {
      assert.deepEqual((await channel.expect('basic.ack')).fields, { deliveryTag: tag, multiple: false });
    }
    // An unroutable message is acked alone even between other messages. A later ack with `multiple` may cover its tag
    // again.
    for (let count = 0; count < 20; count += 1) {
      channel.publish({ routingKey: count % 3 === 0 ? routingKey : queue, body: String(count) });
    }
    const alone = new Set<unknown>();
    const open = new Set(Array.from({ length: 20 }, (_, i) => 21 + i));
    while (open.size > 0) {
      const { fields } = await channel.expect('basic.ack');
      const tag = Number(fields['deliveryTag']);
      if (fields['multiple'] === false) alone.add(tag);
      for (const each of open) if (each === tag || (fields['multiple'] === true && each < tag)) open.delete(each);
    }
    // RabbitMQ merges such an ack with the answer of a queue if both are ready at the same moment.
    if (broker.kind === 'warren') {
      for (let tag = 21; tag <= 40; tag += 3) assert.ok(alone.has(tag), `${tag} was acked alone`);
    }
    await channel.expectSilence(queue);
  });

  for (const { kind, durable, deliveryMode } of [
    { kind: 'transient', durable: false, deliveryMode: 1 },
    { kind: 'persistent', durable: true, deliveryMode: 2 },
  ]) {
    test(`[108] acks of ${kind} messages are coalesced, and cover each exactly once`, async (t) => {
      const channel = await broker.channel(t);
      const queue = await channel.declareQueue({ durable });
      await channel.call('confirm.select');
      const message = Buffer.concat([
        frame(FrameType.method, channel.number, encodeMethod('basic.publish', { routingKey: queue })),
        frame(FrameType.header, channel.number, encodeContentHeader(60, 1, { deliveryMode })),
        frame(FrameType.body, channel.number, Buffer.from('a')),
      ]);
      // A single write, so that a broker in another process cannot answer each message before the next one arrives.
      channel.connection.send(Buffer.concat(Array.from({ length: 50 }, () => message)));
      const acks = await readAcks(channel, 50);
      // RabbitMQ combines acks by timers. On a busy machine, it sometimes sends each ack separately.
      assert.ok(acks < 50 || broker.kind === 'rabbit', `50 messages published at once took ${acks} acks`);
      await channel.expectSilence(queue);
      await channel.call('queue.delete', { queue });
    });
  }

  test('[109] [85] a queue that rejects publishes nacks them', async (t) => {
    const channel = await broker.channel(t);
    const queue = await channel.declareQueue({ arguments: { 'x-max-length': 2, 'x-overflow': 'reject-publish' } });
    await channel.call('confirm.select');
    for (const [index, body] of ['a', 'b', 'c', 'd'].entries()) {
      channel.publishTo(queue, body);
      const verdict = await channel.connection.next(channel.number);
      assert.equal(verdict.name, index < 2 ? 'basic.ack' : 'basic.nack');
      assert.equal(verdict.deliveryTag, index + 1);
    }
    assert.deepEqual(await channel.drain(queue), ['a', 'b']);
    channel.publishTo(queue, 'e');
    assert.equal((await channel.expect('basic.ack')).deliveryTag, 5);
  });

  test('[110] confirm and tx exclude each other on a channel', async (t) => {
    const channel = await broker.channel(t);
    await channel.call('confirm.select');
    await channel.refused('tx.select', {}, 406, 'PRECONDITION_FAILED - cannot switch from confirm to tx mode');
    await channel.call('tx.select');
    await channel.refused('confirm.select', {}, 406, 'PRECONDITION_FAILED - cannot switch from tx to confirm mode');
  });
});

describe('transactions', { concurrency: true }, () => {
  for (const method of ['tx.commit', 'tx.rollback']) {
    test(`[111] ${method} without tx.select is refused`, async (t) => {
      const channel = await broker.channel(t);
      await channel.refused(method, {}, 406, 'PRECONDITION_FAILED - channel is not transactional');
    });
  }

  test('[112] publishes are seen after the commit, not before, and never after a rollback', async (t) => {
    const channel = await broker.channel(t);
    const observer = await broker.channel(t);
    const queue = await channel.declareQueue();
    await channel.call('tx.select');
    channel.publishTo(queue, 'a', 'b');
    assert.deepEqual(await channel.inspect(queue), { messages: 0, consumers: 0 });
    await channel.call('tx.commit');
    assert.deepEqual(await observer.drain(queue), ['a', 'b']);
    channel.publishTo(queue, 'c');
    await channel.call('tx.rollback');
    await channel.call('tx.commit');
    assert.deepEqual(await observer.drain(queue), []);
  });

  test('[112] a rollback forgets acks: the delivery can be acked again', async (t) => {
    const channel = await broker.channel(t);
    const queue = await channel.declareQueue();
    channel.publishTo(queue, 'a');
    await channel.call('tx.select');
    const { deliveryTag } = await channel.mustGet(queue);
    channel.ack(deliveryTag);
    await channel.call('tx.rollback');
    channel.ack(deliveryTag);
    await channel.call('tx.commit');
    await channel.close();
    await channel.reopen();
    assert.equal(await channel.get(queue), null);
  });

  test('[112] an ack that was not committed does not survive the channel', async (t) => {
    const channel = await broker.channel(t);
    const queue = await channel.declareQueue();
    channel.publishTo(queue, 'a', 'b');
    await channel.call('tx.select');
    channel.ack((await channel.mustGet(queue)).deliveryTag);
    channel.reject((await channel.mustGet(queue)).deliveryTag, { requeue: false });
    await channel.close();
    await channel.reopen();
    await untilRequeuedOnRabbit(broker, channel, queue, 2);
    assert.deepEqual(await channel.drain(queue), ['a', 'b']);
  });

  test('[112] a recover after a rollback redelivers without a commit, as JMS clients expect', async (t) => {
    const channel = await broker.channel(t);
    const queue = await channel.declareQueue();
    channel.publishTo(queue, 'a');
    await channel.call('tx.select');
    await channel.call('basic.consume', { queue });
    channel.ack((await channel.nextDelivery()).deliveryTag);
    await channel.call('tx.rollback');
    await channel.call('basic.recover', { requeue: true });
    const again = await channel.nextDelivery();
    assert.deepEqual([again.body, again.deliveryTag, again.flag('redelivered')], ['a', 2, true]);
  });

  test('[112] a recover leaves out the deliveries that the transaction settles, and no rollback undoes it', async (t) => {
    const channel = await broker.channel(t);
    const queue = await channel.declareQueue();
    channel.publishTo(queue, 'a', 'b');
    await channel.call('tx.select');
    channel.ack((await channel.mustGet(queue)).deliveryTag);
    await channel.mustGet(queue);
    channel.send('basic.recover-async', { requeue: true });
    await channel.call('tx.rollback');
    assert.deepEqual(await channel.drain(queue), ['b']);
    channel.ack(1);
    channel.ack(2);
    await channel.expectClose(406, 'PRECONDITION_FAILED - unknown delivery tag 2', 'basic.ack');
  });

  test('[112] an unknown tag fails at once', async (t) => {
    const channel = await broker.channel(t);
    await channel.call('tx.select');
    channel.ack(99);
    await channel.expectClose(406, 'PRECONDITION_FAILED - unknown delivery tag 99', 'basic.ack');
  });

  test('[112] a missing exchange fails at once', async (t) => {
    const channel = await broker.channel(t);
    await channel.call('tx.select');
    const exchange = uniqueName('missing');
    channel.publish({ exchange, body: 'a' });
    await channel.expectClose(404, `NOT_FOUND - no exchange '${exchange}' in vhost '/'`, 'basic.publish');
  });

  test('[112] mandatory returns come at the commit, before commit-ok', async (t) => {
    const channel = await broker.channel(t);
    await channel.call('tx.select');
    channel.publish({ routingKey: uniqueName('missing'), mandatory: true, body: 'returned' });
    await channel.expectSilence();
    channel.send('tx.commit');
    assert.equal((await channel.expect('basic.return')).body, 'returned');
    await channel.expect('tx.commit-ok');
  });

  test('[112] one commit publishes to several queues and settles deliveries', async (t) => {
    const channel = await broker.channel(t);
    const [from, one, two] = [await channel.declareQueue(), await channel.declareQueue(), await channel.declareQueue()];
    channel.publishTo(from, 'work');
    await channel.call('tx.select');
    channel.ack((await channel.mustGet(from)).deliveryTag);
    channel.publishTo(one, 'result one');
    channel.publishTo(two, 'result two');
    await channel.call('tx.commit');
    await channel.close();
    await channel.reopen();
    assert.deepEqual(await channel.drain(from), []);
    assert.deepEqual(await channel.drain(one), ['result one']);
    assert.deepEqual(await channel.drain(two), ['result two']);
  });
});

/** Reads acks up to `last`, and checks that each one covers new tags. @returns the number of acks */
async function readAcks(channel: RawChannel, last: number): Promise<number> {
  const acked = new Set<number>();
  for (let acks = 1; ; acks += 1) {
    const ack = await channel.expect('basic.ack');
    const from = ack.flag('multiple') ? 1 : ack.deliveryTag;
    for (let tag = from; tag <= ack.deliveryTag; tag += 1) acked.add(tag);
    if (!ack.flag('multiple')) assert.ok(acked.has(ack.deliveryTag));
    if (acked.size === last) return acks;
  }
}
