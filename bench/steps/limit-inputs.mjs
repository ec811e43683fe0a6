// Messages, frames and requests of each protocol at their limits.
// `part` returns the share of a limit that the scene uses.
import { once } from 'node:events';
import { connect } from 'node:net';
import { connectAsync } from 'mqtt';
import { frame as stompFrame } from '../stomp/client.mjs';
import { StreamClient } from '../streams/client.mjs';
import * as frames from '../support/frames.mjs';
import { api, authorization, nameOf, send, times, withAmqp10 } from './limit-tools.mjs';

const { id } = frames;
const MiB = 2 ** 20;
/** Leaves room for the few values that surround them. */
const valuesMax = 16_380;
const nothing = Buffer.from('V');

export function inputOperations(stage, part) {
  const manyValues = () => frames.table(times(part(valuesMax), (i) => [nameOf(i), frames.truthValue(true)]));
  const declare = async (queue, options) => (await stage.channel('leader')).assertQueue(queue, options);
  const untilCount = async (queue, count) => {
    const channel = await stage.channel();
    await stage.until(async () => (await channel.checkQueue(queue)).messageCount >= count);
  };
  return {
    '2,047 channels open and end with their connection': async () => {
      const client = await stage.client();
      client.write(Buffer.concat(times(part(2046), (i) => frames.openChannel(i + 2))));
      await client.until(id.channelOpenOk, part(2046) + 1);
      client.close();
    },
    'a body of 128 MiB': async () => {
      await declare('tested-large');
      const channel = await stage.channel();
      await send(channel, '', 'tested-large', {}, Buffer.alloc(part(128 * MiB), 'warren'));
      await api(stage, 'GET', 'queues/%2f/tested-large/messages?body=nowhere');
      await api(stage, 'POST', 'queues/%2f/tested-large/get', {
        count: 1,
        ackmode: 'reject_requeue_true',
        encoding: 'auto',
      });
      await stage.until(() => channel.get('tested-large', { noAck: true }));
    },
    '100 messages with 16,384 headers become dead letters': async () => {
      await declare('tested-dead');
      await declare('tested-headers', { deadLetterExchange: '', deadLetterRoutingKey: 'tested-dead' });
      const headers = manyValues();
      await stage.publish(100, () => ({ routingKey: 'tested-headers', headers, isPersistent: true }));
      const client = await stage.client();
      client.write(frames.consume(1, 'tested-headers'));
      await client.until(id.deliver, 100);
      client.write(frames.nack(1, 100, false));
      // After a failover, those come again whose dead letters were on their way.
      client.onMethod = (method) => method === id.deliver && client.write(frames.nack(1, 0, false));
      await untilCount('tested-dead', 100);
    },
    'peek at them': () => api(stage, 'GET', 'queues/%2f/tested-dead/messages?count=100&header=0'),
    'get them': () =>
      api(stage, 'POST', 'queues/%2f/tested-dead/get', {
        count: 100,
        ackmode: 'reject_requeue_true',
        encoding: 'auto',
      }),
    'move them': async () => {
      await declare('tested-moved');
      await api(stage, 'POST', 'queues/%2f/tested-dead/messages/move', { target: { queue: 'tested-moved' } });
      await untilCount('tested-moved', 100);
    },
    'a quorum queue returns them': async () => {
      await declare('quorum', { arguments: { 'x-queue-type': 'quorum' } });
      const headers = manyValues();
      await stage.publish(100, () => ({ routingKey: 'quorum', headers, isPersistent: true }));
      const client = await stage.client();
      client.write(frames.consume(1, 'quorum'));
      await client.until(id.deliver, 100);
      client.write(frames.nack(1, 100, true));
      await client.until(id.deliver, 200);
    },
    'a stream stores and delivers them': async () => {
      await declare('stream', { arguments: { 'x-queue-type': 'stream' } });
      const headers = frames.table(times(part(8000), (i) => [nameOf(i), frames.truthValue(true)]));
      await stage.publish(100, () => ({ routingKey: 'stream', headers, isPersistent: true }));
      const client = await stage.client();
      const args = frames.table([['x-stream-offset', frames.textValue('first')]]);
      client.write(Buffer.concat([frames.prefetch(1, 100), frames.consume(1, 'stream', { args })]));
      await client.until(id.deliver, 100);
    },
    'a queue, a consumer and a binding with 16,384 arguments': async () => {
      const client = await stage.client();
      const args = manyValues();
      const names = ['wide', 'amq.headers', ''].map(frames.shortString);
      const bind = frames.method(1, 50, 20, frames.uint16(0), ...names, frames.uint8(0), args);
      for (let i = 0; i < 2; i++) {
        await client.ask(frames.declareQueue(1, 'wide', { durable: true, args }), id.declareOk);
        await client.ask(bind, id.bindOk);
      }
      await client.ask(frames.consume(1, 'wide', { args }), id.consumeOk);
      await stage.publish(10, () => ({ exchange: 'amq.headers', headers: args }));
      for (const list of ['queues', 'bindings', 'consumers', 'definitions']) await api(stage, 'GET', list);
      await stage.control('explain', 'queue', 'wide');
      await client.ask(frames.deleteQueue(1, 'wide'), id.deleteOk);
    },
    'a binding compares a table of 16,384 values': async () => {
      await declare('nested');
      const client = await stage.client();
      const fields = times(part(valuesMax), (i) => [nameOf(i), nothing]);
      const nest = (list) => frames.table([['t', frames.tableValue(list)]]);
      const names = ['nested', 'amq.match', ''].map(frames.shortString);
      await client.ask(frames.method(1, 50, 20, frames.uint16(0), ...names, frames.uint8(0), nest(fields)), id.bindOk);
      await stage.publish(1, () => ({ exchange: 'amq.match', headers: nest(fields.toReversed()) }));
    },
    '16,384 keys in CC': async () => {
      const keys = frames.longString(Buffer.concat(times(part(valuesMax), (i) => frames.textValue(nameOf(i)))));
      const headers = frames.table([['CC', Buffer.concat([Buffer.from('A'), keys])]]);
      await declare('tested-dead');
      await declare('copied', { messageTtl: 0, deadLetterExchange: 'amq.direct' });
      for (const exchange of ['', 'amq.topic'])
        await stage.publish(10, () => ({ exchange, routingKey: 'copied', headers }));
    },
    'a peek of 1,000 messages, and a get of 10,000': async () => {
      await declare('tested-many');
      const body = Buffer.alloc(1600, 0xff);
      await stage.publish(part(10_000), () => ({ routingKey: 'tested-many', body, isPersistent: true }));
      await api(stage, 'GET', 'queues/%2f/tested-many/messages?count=1000');
      const request = { count: 10_000, ackmode: 'ack_requeue_false', encoding: 'auto' };
      await api(stage, 'POST', 'queues/%2f/tested-many/get', request);
    },
    'a transaction of 256 MiB': () => commit(stage, 'tested-committed', 'clients', part(4400)),
    'a transaction of 256 MiB on the node of the leader': () => commit(stage, 'tested-led', 'leader', part(4400)),
    'a transaction of 256 MiB that is stored in one piece': () => commit(stage, 'single', 'leader', part(4400)),
  };
}

async function commit(stage, queue, role, count) {
  const channel = await stage.channel('leader');
  await channel.assertQueue(queue);
  const client = await stage.client(role);
  await client.ask(frames.method(1, 90, 10), id.txSelectOk);
  const message = { routingKey: queue, body: Buffer.alloc(60_000), isPersistent: true };
  client.write(frames.repeat(frames.publish(1, message), count));
  await client.ask(frames.method(1, 90, 20), id.txCommitOk);
  const { messageCount } = await channel.deleteQueue(queue);
  if (messageCount !== count) throw new Error(`${queue} had ${messageCount} of ${count} messages`);
}

export function protocolOperations(stage, part) {
  const mqtt = () =>
    connectAsync(`mqtt://127.0.0.1:${stage.portOf('mqtt')}`, { protocolVersion: 5, reconnectPeriod: 0 });
  const declare = async (queue) => (await stage.channel('leader')).assertQueue(queue);
  const sendAmqp10 = (queue, message) =>
    withAmqp10(stage, async (connection) => {
      await declare(queue);
      const sender = connection.open_sender(`/queues/${queue}`);
      await once(sender, 'sendable');
      sender.send(message, undefined, Buffer.isBuffer(message) ? 0 : undefined);
      await once(sender, 'accepted');
      const channel = await stage.channel();
      await stage.until(() => channel.get(queue, { noAck: true }));
    });
  return {
    'MQTT: one packet subscribes to 16,384 filters, and one unsubscribes': async () => {
      const client = await mqtt();
      const filters = times(part(16_384), (i) => `sensor/${i}/+`);
      await client.subscribeAsync(filters, { qos: 1 });
      await client.unsubscribeAsync(filters);
      await client.endAsync();
    },
    'MQTT: 100 messages with 1,024 properties': async () => {
      const client = await mqtt();
      await client.subscribeAsync('properties', { qos: 1 });
      const userProperties = Object.fromEntries(times(part(1024), (i) => [nameOf(i), 'v'.repeat(100)]));
      await Promise.all(
        times(100, () => client.publishAsync('properties', '', { qos: 1, properties: { userProperties } })),
      );
      await client.endAsync();
    },
    'MQTT: 128 MiB of retained messages of 8 MiB': async () => {
      const client = await mqtt();
      const payload = Buffer.alloc(part(8 * MiB - 1000));
      for (let i = 0; i < 15; i++) await client.publishAsync(`kept/${i}`, payload, { qos: 1, retain: true });
      let count = 0;
      await client.on('message', () => count++).subscribeAsync('kept/#');
      await stage.until(() => count === 15);
      await client.endAsync();
    },
    'STOMP: a frame of 4 MiB with 1,000 headers': () => {
      const headers = Object.fromEntries(times(part(990), (i) => [nameOf(i), '\\n'.repeat(28)]));
      return stomp(stage, [
        stompFrame('SEND', { destination: '/queue/stomp', ...headers }, 'x'.repeat(part(4_100_000))),
      ]);
    },
    'STOMP: a transaction of 100,000 frames': () => {
      const transaction = { transaction: 't' };
      const message = stompFrame('SEND', { destination: '/queue/stomp', ...transaction }, 'x');
      const sends = frames.repeat(message, part(99_990));
      return stomp(stage, [stompFrame('BEGIN', transaction), sends, stompFrame('COMMIT', transaction)]);
    },
    'STOMP: 100,000 subscriptions end with their connection': async () => {
      await declare('subscribed');
      const destination = '/amq/queue/subscribed';
      await stomp(
        stage,
        times(part(100_000), (i) => stompFrame('SUBSCRIBE', { destination, id: i })),
      );
    },
    'streams: a frame of 200,000 messages': async () => {
      const client = await new StreamClient(stage.portOf('stream')).open();
      await client.create('frames');
      let confirmed = 0;
      client.onConfirm = (count) => (confirmed += count);
      (await client.publisher('frames', part(200_000), 16))();
      await Promise.race([stage.until(() => confirmed === part(200_000)), client.failed]);
      client.close();
    },
    'streams: a super stream of 1,000 partitions': async () => {
      await stage.control('add_super_stream', 'super', '--partitions', `${part(1000)}`);
      await stage.control('delete_super_stream', 'super');
    },
    'AMQP 1.0: a body of 2,097,152 values': () => {
      const count = part(2_097_000);
      const list = [Buffer.from([0, 0x53, 0x77, 0xd0]), frames.uint32(count + 4), frames.uint32(count)];
      return sendAmqp10('tested-values', Buffer.concat([...list, Buffer.alloc(count, 0x45)]));
    },
    'AMQP 1.0: a text of 128 MiB': () => sendAmqp10('tested-text', { body: 'ü'.repeat(part(63 * MiB)) }),
    'HTTP: JSON of 10 MB with 50,000 values': async () => {
      await declare('tested-json');
      const headers = Object.fromEntries(times(part(valuesMax), (i) => [nameOf(i), true]));
      const payload = '\u0001'.repeat(part(1_500_000));
      const message = { routing_key: 'tested-json', properties: { headers }, payload, payload_encoding: 'string' };
      const unused = times(part(16_000), () => ({}));
      await api(stage, 'POST', 'exchanges/%2f/amq.default/publish', { ...message, unused });
    },
    'HTTP: a form of 10 MB': async () => {
      await declare('tested-form');
      const url = `http://127.0.0.1:${stage.portOf('httpPublish')}/%2f/amq.default/tested-form`;
      const headers = { authorization, 'content-type': 'application/x-www-form-urlencoded' };
      const response = await fetch(url, { method: 'POST', headers, body: `body=${'%01+'.repeat(part(2_400_000))}` });
      if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
    },
  };
}

/** Sends the frames on a new connection, and ends it when they were handled. */
async function stomp(stage, requests) {
  const socket = connect(stage.portOf('stomp'), '127.0.0.1');
  const login = stompFrame('CONNECT', { 'accept-version': '1.2', login: 'guest', passcode: 'guest' });
  socket.write(login);
  await once(socket, 'data');
  socket.write(Buffer.concat([...requests, stompFrame('DISCONNECT', { receipt: 'last' })]));
  const answers = Buffer.concat(await socket.toArray()).toString();
  if (!answers.startsWith('RECEIPT')) throw new Error(answers.slice(0, 200));
}
