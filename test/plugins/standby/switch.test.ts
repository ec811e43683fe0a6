/** A planned switch under load loses no confirmed message, and the old site then refuses clients on every node. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { connectAsync } from 'mqtt';
import rhea from 'rhea';
import { drainTexts, fill, QUORUM } from '../../admin/backup/support.ts';
import { eventually } from '../../support/wait-for.ts';
import { planSites } from './sites.ts';

const SHOVEL = { 'src-uri': 'amqp://', 'src-queue': 'shovelled', 'dest-uri': 'amqp://', 'dest-queue': 'jobs' };
const EXPIRING = { messageTtl: 300, deadLetterExchange: '', deadLetterRoutingKey: 'jobs' };
const RETRYING = { arguments: { ...QUORUM.arguments, 'x-delayed-retry-type': 'all', 'x-delayed-retry-min': 200 } };

test('a switch has all that was confirmed, also in shovels, dead letters and retries, and keeps suspensions', async (context) => {
  const [east, west] = await planSites(context, [3, 1]);
  await Promise.all([east.start(), west.start()]);
  await west.control('standby', 'follow');
  const [first, second, third] = east.nodes.map(({ ports }) => ports);
  const [channel, worker] = [await east.channel(context), await east.channel(context, east.nodes[1])];
  await channel.assertQueue('jobs', QUORUM);
  await channel.bindQueue('jobs', 'amq.topic', 'jobs');
  await worker.assertQueue('shovelled');
  await worker.assertQueue('expiring', EXPIRING);
  await worker.assertQueue('retried', RETRYING);
  await worker.consume('retried', (message) => message !== null && worker.nack(message));
  await east.control('set_parameter', 'shovel', 'shovel', JSON.stringify(SHOVEL));

  await east.control('add_user', 'reader', 'secret');
  await east.control('set_permissions', 'reader', '.*', '.*', '.*');
  const reader = await connect(`amqp://reader:secret@127.0.0.1:${first!.amqp}`);
  const readerChannel = await reader.createChannel();
  await readerChannel.assertQueue('withdrawn');
  await readerChannel.bindQueue('withdrawn', 'amq.topic', 'secrets');
  await reader.close();
  await east.control('set_topic_permissions', 'reader', 'amq.topic', '^public', '^public');

  const confirmed: string[] = [];
  const counts = new Map<string, number>();
  const keepSending = async (name: string, send: (text: string) => Promise<unknown>): Promise<void> => {
    for (let count = 1; ; counts.set(name, count++)) {
      await send(`${name} ${count}`);
      confirmed.push(`${name} ${count}`);
    }
  };
  const login = { username: 'guest', password: 'guest' };
  const device = await connectAsync(`mqtt://127.0.0.1:${third!.mqtt}`, { ...login, reconnectPeriod: 0 });
  context.after(() => void device.on('error', () => {}).end(true));
  const container = rhea.create_container();
  for (const event of ['error', 'disconnected']) container.on(event, () => {});
  const sender = container
    .connect({ host: '127.0.0.1', port: second!.amqp, ...login, reconnect: false })
    .open_sender('/queues/jobs');
  await once(sender, 'sendable');
  const senders: Record<string, (text: string) => Promise<unknown>> = {
    mqtt: (text) => device.publishAsync('jobs', text, { qos: 1 }),
    amqp10: (text) => {
      sender.send({ durable: true, body: rhea.message.data_section(Buffer.from(text)) });
      return once(sender, 'accepted');
    },
    http: async (text) => {
      const response = await fetch(`http://127.0.0.1:${third!.management}/api/exchanges/%2F/amq.topic/publish`, {
        method: 'POST',
        headers: { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' },
        body: JSON.stringify({ routing_key: 'jobs', properties: {}, payload: text, payload_encoding: 'string' }),
      });
      assert.deepEqual(await response.json(), { routed: true });
    },
  };
  for (const queue of ['jobs', 'shovelled', 'expiring', 'retried']) {
    const own = await east.channel(context);
    senders[queue] = (text) => fill(own, queue, [text]);
  }
  for (const [name, send] of Object.entries(senders)) keepSending(name, send).catch(() => {}); // the switch ends it
  await eventually(Object.keys(senders).length, () => counts.size);
  await west.caughtUp();
  await west.control('standby', 'switch');

  const onWest = await west.channel(context);
  const found = new Set(await drainTexts(onWest, 'retried'));
  await eventually([], async () => {
    for (const text of await drainTexts(onWest, 'jobs')) found.add(text);
    return confirmed.filter((text) => !found.has(text));
  });
  context.diagnostic(`confirmed: ${[...counts].join(' ')}`);
  assert.match(await west.control('list_bindings', 'routing_key', 'suspended'), /^secrets\s+true$/m);

  await Promise.all([east.kill(), west.kill()]);
  await east.start();
  for (const node of east.nodes) assert.equal(await east.admits('guest:guest', node), false);
});
