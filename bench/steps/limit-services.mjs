// Logins, traces, WebSockets, HTTP consumers, readers of streams and administration at their limits.
// `part` returns the share of a limit that the scene uses.
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from 'amqplib';
import { connectAsync } from 'mqtt';
import WebSocket from 'ws';
import { WarrenNode } from '../support/broker-node.mjs';
import * as frames from '../support/frames.mjs';
import { api, authorization, nameOf, send, times } from './limit-tools.mjs';

const { id } = frames;
const MiB = 2 ** 20;

export function serviceOperations(stage, part) {
  const manyValues = () => frames.table(times(part(16_380), (i) => [nameOf(i), frames.truthValue(true)]));
  const declare = async (queue, options) => {
    const channel = await stage.channel('leader');
    await channel.assertQueue(queue, options);
    return channel;
  };
  /** `stage.control` cannot use large files. */
  const warrenctl = (...words) => {
    const { cookieFile, ports } = stage.cluster.nodes[stage.roles.clients];
    const place = ['--cookie-file', cookieFile, '--address', `127.0.0.1:${ports.admin}`];
    return promisify(execFile)(process.execPath, [join(WarrenNode.checkout, 'bin/warrenctl'), ...place, ...words]);
  };
  const file = join(stage.cluster.folder, 'file');
  return {
    '500 refused logins with names of 60 kB': () => {
      const login = (i) => ({
        hostname: '127.0.0.1',
        port: stage.portOf('amqp'),
        username: `${i}a://${'a'.repeat(60_000)}`,
      });
      return Promise.allSettled(times(part(500), (i) => connect({ ...login(i), password: 'wrong' })));
    },
    'definitions of 64 MiB with a comment': () => {
      writeFileSync(file, `// a comment\n{"unused":[${'{"name":"q","vhost":"/"},'.repeat(part(2_600_000))}]}`);
      return warrenctl('import_definitions', file);
    },
    'a WebSocket frame of 128 MiB': async () => {
      const url = `ws://127.0.0.1:${stage.portOf('webMqtt')}/ws`;
      const createWebsocket = () => new WebSocket(url, 'mqtt');
      const client = await connectAsync(url, { createWebsocket, reconnectPeriod: 0 });
      await client.publishAsync('large', Buffer.alloc(part(127 * MiB)), { qos: 1 });
      await client.endAsync();
    },
    '100 HTTP consumers get a message with 16,384 headers': async () => {
      const channel = await stage.channel();
      const polls = [];
      for (const queue of times(part(100), (i) => `polled${i}`)) {
        await channel.assertQueue(queue, { durable: false });
        await channel.bindQueue(queue, 'amq.fanout', '');
        const url = `http://127.0.0.1:${stage.portOf('management')}/api/consume/%2f/${queue}?ack_timeout=5`;
        polls.push(fetch(url, { headers: { authorization } }).then((response) => response.arrayBuffer()));
        await stage.until(async () => (await channel.checkQueue(queue)).consumerCount === 1, 2);
      }
      await stage.publish(1, () => ({ exchange: 'amq.fanout', headers: manyValues() }));
      await Promise.all(polls);
    },
    '300 consumers begin to read a stream': async () => {
      await declare('read', { arguments: { 'x-queue-type': 'stream' } });
      await stage.publish(2000, () => ({ routingKey: 'read' }));
      const consume = frames.consume(1, 'read', {
        args: frames.table([['x-stream-offset', frames.textValue('first')]]),
      });
      const clients = await Promise.all(times(part(300), () => stage.client()));
      for (const client of clients) client.write(Buffer.concat([frames.prefetch(1, 2000), consume]));
      await Promise.all(clients.map((client) => client.until(id.deliver, 2000)));
      stage.closeClients();
    },
    'a stream stores a message of 128 MiB': async () => {
      const channel = await declare('large', { arguments: { 'x-queue-type': 'stream' } });
      await send(channel, '', 'large', {}, Buffer.alloc(part(128 * MiB)));
    },
    'a backup of it, and of 50,000 bindings': async () => {
      const binding = { vhost: '/', source: 'amq.direct', destination: 'read', destination_type: 'queue' };
      await api(stage, 'POST', 'definitions', {
        bindings: times(part(50_000), (i) => ({ ...binding, routing_key: `${i}` })),
      });
      await warrenctl('backup', `${file}.backup`);
    },
    'deduplication begins while 500,000 messages are held': async () => {
      await declare('tested-keys');
      const keyed = (i) => ({
        routingKey: 'tested-keys',
        headers: frames.table([['x-deduplication-header', frames.textValue(nameOf(i))]]),
      });
      await stage.publish(part(500_000), keyed, 'leader');
      const client = await stage.client('leader');
      client.write(frames.consume(1, 'tested-keys'));
      await client.until(id.deliver, part(500_000), 60_000);
      await stage.setPolicy({ 'message-deduplication': true });
      await stage.publish(1, () => keyed(-1));
      await client.ask(frames.deleteQueue(1, 'tested-keys'), id.deleteOk);
    },
    '16 traces and the firehose follow 16,384 headers to 100 consumers': async () => {
      const channel = await stage.channel();
      const clients = await Promise.all(times(part(100), () => stage.client()));
      for (const [i, client] of clients.entries()) {
        await client.ask(frames.declareQueue(1, `traced${i}`, { exclusive: true }), id.declareOk);
        await client.ask(frames.bind(1, `traced${i}`, 'amq.direct'), id.bindOk);
        await client.ask(frames.consume(1, `traced${i}`, { noAck: true }), id.consumeOk);
      }
      await channel.assertQueue('firehose', { exclusive: true, maxLength: 1 });
      await channel.bindQueue('firehose', 'amq.rabbitmq.trace', '#');
      await warrenctl('plugins', 'enable', 'rabbitmq_tracing');
      for (let i = 0; i < 16; i++) await api(stage, 'PUT', `traces/%2f/t${i}`, { format: 'text', pattern: '#' });
      await stage.control('trace_on');
      await stage.publish(1, () => ({ exchange: 'amq.direct', headers: manyValues() }));
      await Promise.all(clients.map((client) => client.until(id.deliver)));
    },
  };
}
