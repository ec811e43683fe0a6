/** What each kind of publisher gets from a queue that refuses duplicates, and which ways keep existing duplicates. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { type ConfirmChannel, connect } from 'amqplib';
import mqtt from 'mqtt';
import rhea from 'rhea';
import { LocalQueue } from '../../node/broker/queue/local-queue.ts';
import { drainTexts, startWithChannel, transfer } from '../plugins/management/messages/support.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import { warrenctl } from '../support/broker/warrenctl.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const HEADER = 'x-deduplication-header';
const ON = { arguments: { 'x-message-deduplication': true } };
const keyed = (key: string) => ({ persistent: true, headers: { [HEADER]: key } });

/** Publishes each key as a body, and returns which were confirmed. */
function offer(channel: ConfirmChannel, exchange: string, routingKey: string, keys: string): Promise<boolean[]> {
  const send = (key: string) =>
    new Promise<boolean>((resolve) => {
      channel.publish(exchange, routingKey, Buffer.from(key), keyed(key), (error) => resolve(!error));
    });
  return Promise.all([...keys].map(send));
}

test('a queue that refuses duplicates', async (context) => {
  const dataDir = temporaryFolder('deduplication');
  const plugins = ['rabbitmq_shovel', 'rabbitmq_federation', 'rabbitmq_delayed_message_exchange'];
  const options = { dataDir, admin: true, mqtt: true, stomp: true, httpPublish: true, plugins };
  const { api, node, amqpUrl, channel } = await startWithChannel(context, options);
  const other = await startWithChannel(context, { plugins });
  const holds = async (queue: string, texts: string, duplicates: number): Promise<void> => {
    await eventually([texts.length, duplicates], async () => {
      const { messages, drops } = await api.ok('GET', `/api/queues/%2F/${queue}?columns=messages,drops`);
      return [messages, drops.duplicate];
    });
    assert.deepEqual(await drainTexts(channel, queue), [...texts]);
  };
  const isEmpty = (at: typeof api, queue: string) =>
    eventually(0, async () => (await at.ok('GET', `/api/queues/%2F/${queue}`)).messages);

  await context.test('a fanout gets a nack, and its other queues store the message', async () => {
    await channel.assertQueue('once', ON);
    await channel.assertQueue('always');
    for (const queue of ['once', 'always']) await channel.bindQueue(queue, 'amq.fanout', '');
    assert.deepEqual(await offer(channel, 'amq.fanout', '', 'aab'), [true, false, true]);
    assert.match(JSON.stringify(await api.ok('GET', '/api/explain/queue/%2F/once')), /dropped 1 message.*duplicates/);
    await holds('once', 'ab', 1);
    await holds('always', 'aab', 0);
  });

  await context.test('a transaction commits without its duplicates, and can replace its own job', async () => {
    await channel.assertQueue('tx', ON);
    const model = await connect(amqpUrl);
    const tx = await model.createChannel();
    // amqplib has no methods for transactions.
    const call = (id: number) => (tx as unknown as { rpc(...words: unknown[]): Promise<unknown> }).rpc(id, {}, id + 1);
    const [select, commit] = [(90 << 16) + 10, (90 << 16) + 20];
    await call(select);
    for (const key of 'aab') tx.sendToQueue('tx', Buffer.from(key), keyed(key));
    await call(commit);
    const job = await tx.get('tx');
    assert.ok(job);
    for (const key of 'ab') tx.sendToQueue('tx', Buffer.from(key), keyed(key));
    tx.ack(job);
    await call(commit);
    await model.close();
    await holds('tx', 'ba', 2);
  });

  for (const ack of ['client', 'client-individual']) {
    await context.test(
      `a transaction of STOMP with ack:${ack} replaces only the jobs that it acknowledges`,
      async () => {
        await channel.assertQueue(ack, ON);
        const destination = `/amq/queue/${ack}`;
        const stomp = await RawStompClient.connect(node.ports.stomp!);
        const transaction = 't'; // it becomes a header
        stomp.send('BEGIN', { transaction });
        for (const key of 'abc') stomp.send('SEND', { destination, transaction, [HEADER]: key }, key);
        await stomp.request('COMMIT', { transaction });
        stomp.send('SUBSCRIBE', { destination, id: '1', ack });
        const ids: string[] = [];
        while (ids.length < 3) ids.push((await stomp.next('MESSAGE')).headers['ack']!);
        await stomp.request('UNSUBSCRIBE', { id: '1' });
        stomp.send('BEGIN', { transaction });
        for (const id of ids.slice(ack === 'client' ? 1 : 0, 2)) stomp.send('ACK', { id, transaction });
        for (const key of 'abc') stomp.send('SEND', { destination, transaction, [HEADER]: key }, key);
        await stomp.request('COMMIT', { transaction });
        assert.equal((await channel.checkQueue(ack)).messageCount, 2);
        await stomp.request('DISCONNECT');
        await holds(ack, 'cab', 1);
      },
    );
  }

  await context.test(
    'an acknowledgement that waits for its channel frees its key for the other channels',
    async (inner) => {
      await channel.assertQueue('busy', ON);
      await offer(channel, '', 'busy', 'ab');
      const model = await connect(amqpUrl, { noDelay: true });
      const [worker, publisher] = [await model.createChannel(), await model.createConfirmChannel()];
      const [job] = [await worker.get('busy'), await worker.get('busy')];
      assert.ok(job);
      const counts = inner.mock.method(LocalQueue.prototype, 'counts', () => {});
      const checked = worker.checkQueue('busy');
      await eventually(1, () => counts.mock.callCount());
      worker.ack(job);
      assert.deepEqual(await offer(publisher, '', 'busy', 'ba'), [false, true]);
      counts.mock.restore();
      const [call] = counts.mock.calls;
      Reflect.apply(LocalQueue.prototype.counts, call!.this, call!.arguments);
      await checked;
      await model.close();
      await holds('busy', 'ba', 1);
    },
  );

  await context.test('AMQP 1.0 accepts a job and sends it again in one write', async () => {
    await channel.assertQueue('rhea', ON);
    await offer(channel, '', 'rhea', 'a');
    const login = { host: '127.0.0.1', port: node.ports.amqp, username: 'guest', password: 'guest', reconnect: false };
    const connection = rhea.create_container().connect(login);
    const sender = connection.open_sender('/queues/rhea');
    await once(sender, 'sendable');
    const receiver = connection.open_receiver({ source: '/queues/rhea', autoaccept: false, credit_window: 0 });
    receiver.add_credit(1);
    const [{ delivery }] = await once(receiver, 'message');
    delivery.accept(); // this library writes the transfer first
    sender.send({ body: rhea.message.data_section(Buffer.from('A')), message_annotations: { [HEADER]: 'a' } });
    await once(sender, 'accepted');
    connection.close();
    await once(connection, 'connection_close');
    assert.deepEqual(await drainTexts(channel, 'rhea'), ['A']);
  });

  await context.test('MQTT, STOMP, HTTP and AMQP 1.0 get their usual answers', async () => {
    await channel.assertQueue('all', ON);
    await channel.bindQueue('all', 'amq.topic', 'all');
    await offer(channel, '', 'all', 'a');
    const device = await mqtt.connectAsync(`mqtt://127.0.0.1:${node.ports.mqtt}`, { protocolVersion: 5 });
    for (const qos of [1, 2] as const) {
      await device.publishAsync('all', 'mqtt', { qos, properties: { userProperties: { [HEADER]: 'a' } } });
    }
    await device.endAsync();
    const stomp = await RawStompClient.connect(node.ports.stomp!);
    await stomp.request('SEND', { destination: '/amq/queue/all', [HEADER]: 'a' }, 'stomp');
    await stomp.request('DISCONNECT');
    const message = { routing_key: 'all', payload: 'api', payload_encoding: 'string', properties: keyed('a') };
    assert.deepEqual(await api.ok('POST', '/api/exchanges/%2F/amq.topic/publish', message), { routed: true });
    const response = await fetch(`http://127.0.0.1:${node.ports.httpPublish}/%2f/amq.topic/all`, {
      method: 'POST',
      headers: { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' },
      body: JSON.stringify({ body: 'http', headers: { [HEADER]: 'a' } }),
    });
    assert.equal(response.status, 204);
    const login = { host: '127.0.0.1', port: node.ports.amqp, username: 'guest', password: 'guest', reconnect: false };
    const connection = rhea.create_container().connect(login);
    const sender = connection.open_sender('/queues/all');
    await once(sender, 'sendable');
    sender.send({ body: 'amqp10', message_annotations: { [HEADER]: 'a' } });
    await once(sender, 'accepted');
    connection.close();
    await once(connection, 'connection_close');
    await holds('all', 'a', 6);
  });

  await context.test('a duplicate that is a dead letter or a delayed message is not retried', async () => {
    await channel.assertQueue('late', ON);
    const dying = { 'x-queue-type': 'quorum', 'x-dead-letter-strategy': 'at-least-once' };
    await channel.assertQueue('dying', {
      messageTtl: 0,
      deadLetterExchange: '',
      deadLetterRoutingKey: 'late',
      arguments: dying,
    });
    await offer(channel, '', 'dying', 'aab');
    await isEmpty(api, 'dying');
    await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
    await channel.bindQueue('late', 'later', '');
    for (const key of 'ac')
      channel.publish('later', '', Buffer.from(key), { headers: { [HEADER]: key, 'x-delay': 1 } });
    await channel.waitForConfirms();
    await holds('late', 'abc', 2);
  });

  await context.test('a dead letter that returns to its own queue is no duplicate', async () => {
    await channel.assertQueue('circle', { ...ON, deadLetterExchange: '' });
    await offer(channel, '', 'circle', 'a');
    const job = await channel.get('circle');
    assert.ok(job);
    channel.reject(job, false);
    await eventually(1, async () => (await channel.checkQueue('circle')).messageCount);
    await holds('circle', 'a', 0);
  });

  for (const [where, source] of Object.entries({ local: { api, channel }, remote: other })) {
    await context.test(`a ${where} shovel passes a duplicate`, async () => {
      await channel.assertQueue(where, ON);
      await source.channel.assertQueue('shovelled');
      await offer(source.channel, '', 'shovelled', 'aab');
      const destination = { 'dest-uri': where === 'local' ? 'amqp://' : amqpUrl, 'dest-queue': where };
      const value = { 'src-uri': 'amqp://', 'src-queue': 'shovelled', ...destination };
      await source.api.ok('PUT', '/api/parameters/shovel/%2F/s', { value });
      await isEmpty(source.api, 'shovelled');
      await holds(where, 'ab', 1);
    });
  }

  await context.test('federation passes a duplicate', async () => {
    await api.ok('PUT', '/api/parameters/federation-upstream/%2F/up', { value: { uri: other.amqpUrl } });
    await api.ok('PUT', '/api/policies/%2F/up', { pattern: '^news$', definition: { 'federation-upstream': 'up' } });
    await channel.assertExchange('news', 'fanout');
    await channel.assertQueue('federated', ON);
    await channel.bindQueue('federated', 'news', '');
    await eventually(1, async () => (await other.api.ok('GET', '/api/exchanges/%2F/news/bindings/source')).length);
    await offer(other.channel, 'news', '', 'aab');
    await holds('federated', 'ab', 1);
  });

  await context.test('a move keeps duplicates', async () => {
    await channel.assertQueue('from');
    await channel.assertQueue('to', ON);
    await offer(channel, '', 'from', 'aab');
    await transfer(api, 'move', 'from', { target: { queue: 'to' } });
    assert.deepEqual(await offer(channel, '', 'to', 'a'), [false]);
    await holds('to', 'aab', 1);
  });
});

test('a migration keeps the duplicates of the old broker', async (context) => {
  const dataDir = temporaryFolder('deduplication');
  const { node, amqpUrl } = await startApiNode(context, { dataDir, admin: true });
  const old = await startApiNode(context);
  const model = await connect(old.amqpUrl);
  const publisher = await model.createConfirmChannel();
  await publisher.assertQueue('jobs');
  await offer(publisher, '', 'jobs', 'aab');
  await model.close();
  const definition = { 'x-message-deduplication': true };
  await old.api.ok('PUT', '/api/policies/%2F/once', { pattern: '^jobs$', definition });
  const address = ['--address', `127.0.0.1:${node.ports.admin}`, '--cookie-file', join(dataDir, '.erlang.cookie')];
  const url = `http://guest:guest@127.0.0.1:${old.api.port}`;
  await warrenctl([...address, 'migrate', 'start', url, '--amqp-url', old.amqpUrl]);
  await warrenctl([...address, 'migrate', 'finish']);
  const switched = await connect(amqpUrl);
  const channel = await switched.createConfirmChannel();
  assert.deepEqual(await offer(channel, '', 'jobs', 'a'), [false]);
  assert.deepEqual(await drainTexts(channel, 'jobs'), [...'aab']);
  await switched.close();
});
