/** A consumer ends when its user loses the right to read, in every protocol. The cases run together to share the waits. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, test } from 'node:test';
import rhea from 'rhea';
import { startNode } from '../../node/index.ts';
import { ReasonCode } from '../../proto/mqtt/errors.ts';
import { Code } from '../../proto/stream/frames.ts';
import { disconnectReason } from '../plugins/mqtt/support/logged-node.ts';
import { connect5, persistent, receiveTexts, subscriberOf, userWith } from '../plugins/mqtt/support/sessions.ts';
import { RawStreamClient } from '../plugins/stream/raw-client.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { eventually, waitFor } from '../support/wait-for.ts';
import { AuthServer } from './support/auth-server.ts';
import { TestSigner } from './support/tokens.ts';
import { host, startWithdrawals } from './support/withdrawals.ts';

const { api, ports, channelOf, publish, prepare, limitTopics } = await startWithdrawals();

const clear = (user: string) => api.ok('DELETE', `/api/permissions/%2F/${user}`);

async function isReturned(queue: string): Promise<void> {
  const get = { count: 1, ackmode: 'ack_requeue_false', encoding: 'auto' };
  await eventually(1, async () => (await api.ok('POST', `/api/queues/%2F/${queue}/get`, get)).length);
}

describe('a withdrawn right', { concurrency: true }, () => {
  test('closes the channel of an AMQP 0-9-1 consumer, and no other one', async (t) => {
    await prepare('a091');
    const { connection, channel } = await channelOf(t, 'a091');
    const other = await connection.createChannel();
    const kept: string[] = [];
    await other.assertQueue('kept');
    await other.consume('kept', (message) => void kept.push(String(message?.content)));
    await new Promise((resolve) => channel.consume('a091', resolve));
    const closed = once(channel, 'error');
    await api.ok('PUT', '/api/permissions/%2F/a091', { configure: '', write: '', read: '^kept$' });
    assert.match(String(await closed), /403.*read access to queue 'a091' in vhost '\/' refused for user 'a091'/);
    await isReturned('a091');
    await publish('amq.default', 'kept', 'later');
    await eventually(['later'], () => kept);
  });

  for (const kind of ['exclusive', 'autoDelete']) {
    test(`ends the consumer of the ${kind} queue that its user has bound to a forbidden topic`, async (t) => {
      await prepare(`of-${kind}`);
      const { channel } = await channelOf(t, `of-${kind}`);
      const { queue } = await channel.assertQueue('', { [kind]: true });
      await channel.bindQueue(queue, 'amq.topic', 'prices');
      await channel.consume(queue, () => {});
      const closed = once(channel, 'error');
      await limitTopics(`of-${kind}`, '^news');
      assert.match(String(await closed), /403.*read access to topic 'prices'/);
    });
  }

  test('refuses new readers of an auto-delete queue that their user has bound, and keeps its messages', async (t) => {
    await prepare('binder');
    await userWith(api, 'colleague', '^news');
    const { connection, channel } = await channelOf(t, 'binder');
    await channel.assertQueue('bound', { autoDelete: true });
    await channel.bindQueue('bound', 'amq.topic', 'rates');
    assert.equal(await channel.get('bound'), false);
    await publish('amq.topic', 'rates', 'earlier');
    await limitTopics('binder', '^news');
    const refusal = /read access to topic 'rates'.*'binder', whose binding leads to queue 'bound'/;
    const open = async () => (await connection.createChannel()).on('error', () => {});
    await assert.rejects((await open()).get('bound'), refusal);
    await assert.rejects(
      (await open()).consume('bound', () => {}),
      refusal,
    );
    assert.match((await api.as('binder', 'pw').request('GET', '/api/consume/%2F/bound')).json.reason, refusal);
    const colleague = await channelOf(t, 'colleague');
    assert.equal(String(((await colleague.channel.get('bound')) || assert.fail()).content), 'earlier');
  });

  test('leaves a durable queue to its user, who could no longer bind it to an exchange without topics', async (t) => {
    await prepare('reduced');
    const { channel } = await channelOf(t, 'reduced');
    await channel.bindQueue('reduced', 'amq.direct', 'orders');
    await api.ok('PUT', '/api/permissions/%2F/reduced', { configure: '', write: '', read: '^reduced$' });
    assert.equal(String(((await channel.get('reduced')) || assert.fail()).content), 'held');
  });

  test('leaves a stream to its user, whose binding is suspended', async (t) => {
    await userWith(api, 'streamer', '.*');
    const client = await RawStreamClient.connect(ports.stream!, { user: 'streamer', password: 'pw' });
    await client.createWithPublisher('bound-log');
    await (await channelOf(t, 'streamer')).channel.bindQueue('bound-log', 'amq.topic', 'quotes');
    await limitTopics('streamer', '^news');
    assert.equal(await client.subscribe(1, 'bound-log'), Code.ok);
  });

  test('detaches an AMQP 1.0 link', async (t) => {
    await prepare('a10');
    const options = { host, port: ports.amqp, reconnect: false, username: 'a10', password: 'pw' };
    const connection = rhea
      .create_container()
      .connect(options)
      .on('disconnected', () => {});
    t.after(() => connection.close());
    const receiver = connection.open_receiver({ source: '/queues/a10', autoaccept: false });
    await once(receiver, 'message');
    const failed = once(receiver, 'receiver_error');
    await clear('a10');
    await failed;
    assert.equal((receiver.error as { condition: string }).condition, 'amqp:unauthorized-access');
    await isReturned('a10');
  });

  test('ends a STOMP subscription to a queue', async () => {
    await prepare('stomp');
    const client = await RawStompClient.connect(ports.stomp!, { login: 'stomp', passcode: 'pw' });
    await client.request('SUBSCRIBE', { id: 1, destination: '/amq/queue/stomp', ack: 'client' });
    await client.next('MESSAGE');
    await clear('stomp');
    assert.match(await client.error(), /read access to queue 'stomp'/);
    await isReturned('stomp');
  });

  test('ends a durable STOMP subscription to a topic', async () => {
    await prepare('durable');
    const client = await RawStompClient.connect(ports.stomp!, { login: 'durable', passcode: 'pw' });
    await client.request('SUBSCRIBE', { id: 1, destination: '/topic/prices', durable: true, 'auto-delete': false });
    await limitTopics('durable', '^news');
    assert.match(await client.error(), /read access to topic 'prices'/);
  });

  test('disconnects an MQTT subscriber, whose session waits for the right to return', async () => {
    const fields = { ...(await userWith(api, 'mqtt', '.*')), ...persistent('device') };
    const client = await subscriberOf(ports.mqtt!, 'alerts', fields);
    await client.subscribe('news', 1);
    await limitTopics('mqtt', '^news');
    assert.equal(await disconnectReason(client), ReasonCode.notAuthorized);
    await publish('amq.topic', 'alerts', 'withheld');
    await publish('amq.topic', 'news', 'meanwhile');
    await limitTopics('mqtt', '^(alerts|news)');
    await publish('amq.topic', 'alerts', 'later');
    assert.deepEqual(await receiveTexts(await connect5(ports.mqtt!, fields), 2), ['meanwhile', 'later']);
  });

  test('ends a subscription whose topic a new token does not allow', async (t) => {
    const signer = new TestSigner();
    const trusting = await startNode({ config: signer.settings });
    t.after(() => trusting.stop());
    const tokenFor = (topics: string) => signer.sign({ scope: `mq.configure:*/* mq.write:*/* mq.read:*/*/${topics}` });
    const { connection, channel } = await channelOf(t, '', trusting.ports.amqp, await tokenFor('*'));
    const { queue } = await channel.assertQueue('', { exclusive: true });
    await channel.bindQueue(queue, 'amq.topic', 'prices');
    await channel.consume(queue, () => {});
    const closed = once(channel, 'error');
    await connection.updateSecret(Buffer.from(await tokenFor('news')), 'test');
    assert.match(String(await closed), /403.*read access to topic 'prices'/);
  });

  test('closes a connection of the stream protocol', async () => {
    await userWith(api, 'reader', '.*');
    const client = await RawStreamClient.connect(ports.stream!, { user: 'reader', password: 'pw' });
    await client.createWithPublisher('log');
    assert.equal(await client.subscribe(1, 'log'), 1);
    await clear('reader');
    assert.match(await client.closing(), /read access to queue 'log'/);
  });

  test('ends a busy consumer when the login server denies it, but not while that server is silent', async (t) => {
    const server = await AuthServer.start();
    t.after(() => server.stop());
    const asking = await startNode({ config: { ...server.settings(), 'auth_cache.cache_ttl': 1000 } });
    t.after(() => asking.stop());
    const { channel } = await channelOf(t, 'anna', asking.ports.amqp);
    const errors: unknown[] = [];
    channel.on('error', (error) => errors.push(error));
    await channel.assertQueue('orders');
    const next = () => channel.sendToQueue('orders', Buffer.alloc(0));
    await channel.consume('orders', () => setTimeout(() => errors.length === 0 && next(), 10), { noAck: true });
    next();
    await server.asked('permission=write');
    server.answer = () => '503 ';
    server.questions.length = 0;
    await waitFor(() => server.questions.filter((question) => question.includes('permission=read')).length >= 2);
    assert.deepEqual(errors, []);
    server.answer = (question) => (question.includes('permission=read') ? 'deny' : 'allow');
    await waitFor(() => errors.length > 0);
    assert.match(String(errors), /403.*read access to queue 'orders'/);
  });
});
