// Thousands of connections end at once: their clients vanish or say goodbye, an operator ends them, or their node stops.
import { connect } from 'node:net';
import { connect as connectAmqp } from 'amqplib';
import { connectAsync } from 'mqtt';
import { generate } from 'mqtt-packet';
import * as frames from '../support/frames.mjs';

const CONNECTS_AT_ONCE = 100;

export const departureScenes = [
  { title: 'wills', size: 5000, operations: wills },
  { title: 'consumers', size: 5000, operations: consumers },
  { title: 'evicted', size: 5000, operations: evicted },
];

export async function openAll(count, open) {
  const all = [];
  while (all.length < count) {
    const length = Math.min(CONNECTS_AT_ONCE, count - all.length);
    all.push(...(await Promise.all(Array.from({ length }, (_, i) => open(all.length + i)))));
  }
  return all;
}

/** The node is suspended meanwhile, so that it finds all ends in one turn. */
function endAtOnce(stage, clients, end) {
  const paused = stage.pause('leader', 0);
  for (const client of clients) end(client);
  return paused;
}

/** Resolves with the socket of a persistent session that has a will and a subscription. */
export function openDevice(port, index) {
  const will = { topic: `gone/${index}`, payload: 'gone', qos: 1 };
  const subscriptions = [{ topic: `commands/${index}`, qos: 1 }];
  const socket = connect(port, '127.0.0.1');
  socket.write(generate({ cmd: 'connect', clientId: `device${index}`, clean: false, keepalive: 0, will }));
  return new Promise((resolve, reject) => {
    socket.on('error', reject).on('close', () => reject(new Error(`device ${index} was disconnected`)));
    socket.once('data', () => {
      socket.write(generate({ cmd: 'subscribe', messageId: 1, subscriptions }));
      socket.once('data', () => resolve(socket));
    });
  });
}

function wills(stage, count) {
  let devices = [];
  const connectAll = async () => {
    devices = await openAll(count, (index) => openDevice(stage.portOf('mqtt', 'leader'), index));
  };
  const endAll = (end) => async () => {
    const watcher = await connectAsync(`mqtt://127.0.0.1:${stage.portOf('mqtt')}`, { reconnectPeriod: 0 });
    const gone = new Set();
    await watcher.on('message', (topic) => gone.add(topic)).subscribeAsync('gone/#', { qos: 1 });
    await endAtOnce(stage, devices, end);
    await stage.until(() => gone.size === count);
    await watcher.endAsync();
  };
  return {
    connect: connectAll,
    'all close their sockets': endAll((socket) => socket.destroy()),
    'connect again': connectAll,
    'all are reset': endAll((socket) => socket.resetAndDestroy()),
    'connect once more': connectAll,
    'their node stops': () => stage.end('leader', 'SIGTERM'),
  };
}

function consumers(stage, count) {
  let clients = [];
  const connectAll = async () => {
    clients = await openAll(count, async () => {
      const client = await stage.client('leader');
      await client.ask(frames.declareQueue(1, '', { exclusive: true }), frames.id.declareOk);
      await client.ask(frames.consume(1, ''), frames.id.consumeOk);
      return client;
    });
  };
  return {
    connect: connectAll,
    'all close their connections': async () => {
      await endAtOnce(stage, clients, (client) => client.close());
      await stage.until(async () => !(await stage.control('list_queues', 'name')).includes('amq.gen'), 1000);
    },
    'connect again': connectAll,
    'their node stops': () => stage.end('leader', 'SIGTERM'),
  };
}

/** The broker ends the connections of one user, each of which consumes. */
function evicted(stage, count) {
  let closes = [];
  const connectAll = async () => {
    await stage.control('add_vhost', 'tenant');
    await stage.control('add_user', 'tenant', 'secret');
    await stage.control('set_permissions', '-p', 'tenant', 'tenant', '.*', '.*', '.*');
    const clients = await openAll(count, async () => {
      const model = await connectAmqp(`amqp://tenant:secret@127.0.0.1:${stage.portOf('amqp', 'leader')}/tenant`);
      const closed = new Promise((resolve) => model.on('error', () => {}).once('close', resolve));
      const channel = await model.createChannel();
      channel.on('error', () => {}); // expected: the periodic check of the right to read can come first
      await channel.assertQueue('jobs');
      await channel.consume('jobs', () => {});
      return { closed };
    });
    closes = clients.map(({ closed }) => closed);
  };
  const closeBy =
    (...words) =>
    async () => {
      await stage.control(...words);
      const errors = await Promise.all(closes);
      if (errors.some((error) => error?.code !== 320)) throw new Error('a connection was not closed with 320');
      await stage.control('delete_user', 'tenant').catch(() => {}); // unless that was the operation
    };
  return {
    connect: connectAll,
    'their user is deleted': closeBy('delete_user', 'tenant'),
    'connect again': connectAll,
    'their vhost is deleted': closeBy('delete_vhost', 'tenant'),
    'connect once more': connectAll,
    close_all_connections: closeBy('close_all_connections', '--vhost', 'tenant', 'enough'),
  };
}
