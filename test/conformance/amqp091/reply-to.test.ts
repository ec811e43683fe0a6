/**
 * Direct reply-to (behaviours 124 to 127).
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, describe, test } from 'node:test';
import { ReplyDirectory } from '../../../node/broker/front-end/reply-to.ts';
import { startBroker, type TestScope } from '../../support/broker/broker.ts';
import { NO_TIME, roomyHolder } from '../../support/limits.ts';
import { FakeConsumer } from '../../support/queues/test-bench.ts';
import type { RawChannel } from '../../support/raw-client/channel.ts';

const REPLY_TO = 'amq.rabbitmq.reply-to';

const broker = await startBroker();
after(() => broker.stop());

describe('direct reply-to', { concurrency: true }, () => {
  test('[124] a reply consumer must not use acknowledgements', async (t) => {
    const channel = await broker.channel(t);
    await channel.refused(
      'basic.consume',
      { queue: REPLY_TO },
      406,
      'PRECONDITION_FAILED - reply consumer cannot acknowledge',
    );
  });

  test('[124] a channel can have only one reply consumer', async (t) => {
    const channel = await broker.channel(t);
    await channel.consume(REPLY_TO, { noAck: true });
    await channel.refused(
      'basic.consume',
      { queue: REPLY_TO, noAck: true },
      406,
      'PRECONDITION_FAILED - reply consumer already set',
    );
  });

  test('[124] a reused tag is reported before other faults of a reply consumer', async (t) => {
    const channel = await broker.channel(t);
    await channel.consume(await channel.declareQueue(), { consumerTag: 'used' });
    channel.send('basic.consume', { queue: REPLY_TO, consumerTag: 'used' });
    await channel.connection.expectClose(530, "NOT_ALLOWED - attempt to reuse consumer tag 'used'", 'basic.consume');
  });

  test('[124] an ordinary consumer may use the tag of the reply consumer, which is cancelled first', async (t) => {
    const channel = await broker.channel(t);
    const queue = await channel.declareQueue();
    await channel.consume(REPLY_TO, { consumerTag: 'used', noAck: true });
    await channel.consume(queue, { consumerTag: 'used' });
    await channel.cancel('used');
    channel.publishTo(queue, 'a');
    assert.equal((await channel.nextDeliveries(1))[0]?.body, 'a');
  });

  test('[125] a request without a reply consumer is refused', async (t) => {
    const channel = await broker.channel(t);
    const queue = await channel.declareQueue();
    channel.publish({ routingKey: queue, properties: { replyTo: REPLY_TO }, body: 'question' });
    await channel.expectClose(406, 'PRECONDITION_FAILED - fast reply consumer does not exist', 'basic.publish');
  });

  test('[125] basic.get with the pseudo-queue name finds no queue', async (t) => {
    const channel = await broker.channel(t);
    await channel.refused('basic.get', { queue: REPLY_TO }, 404, `NOT_FOUND - no queue '${REPLY_TO}' in vhost '/'`);
  });

  test('[126] a request contains a reply address, and replies to it reach the requester', async (t) => {
    const asker = await broker.channel(t);
    const server = await broker.channel(t);
    const { address, question } = await ask(asker, server);
    assert.match(address, /^amq\.rabbitmq\.reply-to\.\S+$/);
    assert.equal(question, 'question');
    server.publish({ routingKey: address, properties: { correlationId: '1' }, body: 'answer' });
    const answer = await asker.nextDelivery();
    assert.deepEqual(
      [answer.body, answer.text('exchange'), answer.text('routingKey'), answer.properties.get('correlationId')],
      ['answer', '', address, '1'],
    );
  });

  test('[126] the address is valid as long as the reply consumer exists', async (t) => {
    const asker = await broker.channel(t);
    const server = await broker.channel(t);
    const { address } = await ask(asker, server);
    server.publishTo(address, 'one', 'two');
    assert.deepEqual([(await asker.nextDelivery()).body, (await asker.nextDelivery()).body], ['one', 'two']);
    assert.equal((await ask(asker, server, { isConsuming: true })).address, address);
  });

  test('[126] a requester that reads late gets all its replies', async (t) => {
    const { asker, server, address } = await conversation(t);
    const bodies = Array.from({ length: 300 }, (_, index) => String(index).padEnd(100_000));
    asker.connection.pauseReading();
    server.publishTo(address, ...bodies);
    await server.declareQueue();
    asker.connection.resumeReading();
    for (const body of bodies) assert.equal((await asker.nextDelivery()).body.trim(), body.trim());
  });

  test('[127] a passive declaration succeeds for the pseudo-queue and an address in use, and fails for an old address', async (t) => {
    const { asker, server, address } = await conversation(t);
    const bare = await asker.call('queue.declare', { queue: REPLY_TO, passive: true });
    assert.deepEqual(bare.fields, { queue: REPLY_TO, messageCount: 0, consumerCount: 1 });
    const live = await server.call('queue.declare', { queue: address, passive: true });
    assert.deepEqual(live.fields, { queue: address, messageCount: 0, consumerCount: 1 });
    await asker.close();
    await server.refused(
      'queue.declare',
      { queue: address, passive: true },
      404,
      `NOT_FOUND - no queue '${address}' in vhost '/'`,
    );
  });

  test('[127] a mandatory reply to an old or malformed address is returned', async (t) => {
    const { asker, server, address } = await conversation(t);
    await asker.close();
    // RabbitMQ 4.2 does not check whether the client of a well-formed address is still there.
    for (const routingKey of [...(broker.isRabbit4 ? [] : [address, `${address}x`]), `${REPLY_TO}.damaged`]) {
      server.publish({ routingKey, mandatory: true, body: 'too late' });
      const returned = await server.expect('basic.return');
      assert.deepEqual([returned.number('replyCode'), returned.text('routingKey')], [312, routingKey]);
    }
  });

  test('[127] a reply to the address of another Warren cluster is no error', async (t) => {
    const node = { nodeId: randomBytes(16).toString('hex'), senderTo: () => null };
    const { address } = new ReplyDirectory(NO_TIME, randomBytes, node).add(new FakeConsumer(), 1, roomyHolder());
    const server = await broker.channel(t);
    await server.call('confirm.select');
    await server.publishConfirmed(1, { routingKey: address, body: 'answer' });
  });

  test('[127] a mandatory reply to a valid address arrives; only RabbitMQ 3 returns it as well', async (t) => {
    const { asker, server, address } = await conversation(t);
    server.publish({ routingKey: address, mandatory: true, body: 'in time' });
    assert.equal((await asker.nextDelivery()).body, 'in time');
    if (broker.kind === 'rabbit' && !broker.isRabbit4) await server.expect('basic.return');
    await server.expectSilence();
  });
});

/** Opens a channel for a requester and one for a server, and sends the server a request with a reply address. */
async function conversation(scope: TestScope): Promise<{ asker: RawChannel; server: RawChannel; address: string }> {
  const asker = await broker.channel(scope);
  const server = await broker.channel(scope);
  const { address } = await ask(asker, server);
  return { asker, server, address };
}

async function ask(
  asker: RawChannel,
  server: RawChannel,
  options: { isConsuming: boolean } = { isConsuming: false },
): Promise<{ address: string; question: string }> {
  if (!options.isConsuming) await asker.consume(REPLY_TO, { noAck: true });
  const queue = await server.declareQueue({ exclusive: true });
  await server.consume(queue, { noAck: true });
  asker.publish({ routingKey: queue, properties: { replyTo: REPLY_TO }, body: 'question' });
  const request = await server.nextDelivery();
  return { address: String(request.properties.get('replyTo')), question: request.body };
}
