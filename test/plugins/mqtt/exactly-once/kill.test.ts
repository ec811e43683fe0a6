/**
 * Real processes are killed or paused while MQTT and AMQP clients exchange numbered messages. Every MQTT client publishes
 * and subscribes to everything. Nothing may be lost, and QoS 2 delivers nothing twice.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import type { ConfirmChannel } from 'amqplib';
import { clientOf, control, LocalCluster } from '../../../clustered/support/local-cluster.ts';
import { WarrenProcess } from '../../../support/broker/warren-process.ts';
import { temporaryFolder } from '../../../support/temporary-folder.ts';
import { eventually, waitFor } from '../../../support/wait-for.ts';
import { ApiClient } from '../../management/support/api.ts';
import { numbersBelow } from './model.ts';
import { note, ResumingClient } from './resuming-client.ts';

type Received = Map<string, number[]>;

/** Starts one client with QoS 2 on each port, and one with QoS 1 on the first. */
async function startClients(t: TestContext, ports: () => readonly number[]): Promise<ResumingClient[]> {
  const clients = ports().map((_, i) => new ResumingClient(`exactly-${i}`, 2, ports, i));
  clients.push(new ResumingClient('at-least', 1, ports, 0));
  for (const client of clients) t.after(() => client.stop());
  await waitFor(() => clients.every((client) => client.isSubscribed));
  return clients;
}

/** Waits until every client has published and received more messages. */
async function progress(clients: readonly ResumingClient[]): Promise<void> {
  const counts = () =>
    clients.flatMap(({ publishedCount, received }) => [publishedCount, received.get('exactly-0')?.length ?? 0]);
  const before = counts();
  await waitFor(() => counts().every((count, i) => count >= before[i]! + 40));
}

async function bindQueue(channel: ConfirmChannel, queue: string): Promise<void> {
  await channel.assertQueue(queue, { durable: true });
  await channel.bindQueue(queue, 'amq.topic', '#');
}

async function consume(channel: ConfirmChannel, queue: string): Promise<Received> {
  const received: Received = new Map();
  await channel.consume(queue, (message) => {
    if (message === null) return;
    note(received, message.fields.routingKey, Number(message.content));
    channel.ack(message);
  });
  return received;
}

async function expectAll(received: Received, topic: string, count: number, isExact: boolean): Promise<void> {
  await eventually([topic, count], () => [topic, new Set(received.get(topic)).size]);
  if (isExact) assert.deepEqual(received.get(topic), numbersBelow(count));
}

async function finish(clients: readonly ResumingClient[], ofAmqp: Received): Promise<void> {
  for (const client of clients) client.isPublishing = false;
  await waitFor(() => clients.every((client) => client.isIdle));
  for (const { id, qos, publishedCount } of clients) {
    await expectAll(ofAmqp, id, publishedCount, qos === 2);
    for (const client of clients) await expectAll(client.received, id, publishedCount, qos === 2 && client.qos === 2);
  }
}

test('MQTT and AMQP clients on three nodes lose nothing when a node is killed, and QoS 2 repeats nothing', async (t) => {
  const nodes = await new LocalCluster(t).start('--set', 'mqtt.prefetch=200');
  const [victim, survivor] = [nodes[0]!, nodes[2]!];
  await control(victim, 'set_policy', 'replicated', '.*', '{"ha-mode":"all","ha-sync-mode":"automatic"}');
  await bindQueue((await clientOf(t, victim)).channel, 'all');
  const clients = await startClients(t, () => nodes.map(({ ports }) => ports.mqtt));
  const { channel } = await clientOf(t, survivor);
  const ofAmqp = await consume(channel, 'all');
  for (const client of clients) client.startPublishing();
  const amqpCount = (async () => {
    let count = 0;
    while (clients[0]!.isPublishing) {
      channel.publish('amq.topic', 'amqp', Buffer.from(String(count++)), { persistent: true });
      await channel.waitForConfirms();
    }
    return count;
  })();
  await progress(clients);
  // Each client with QoS 2 moves to the next node. The victim then has one of them, and leads the queues of another.
  for (const client of clients) if (client.qos === 2) client.dropConnection();
  await progress(clients);
  await clients[1]!.losePubrecs();
  process.kill(victim.pid, 'SIGKILL');
  clients[1]!.dropConnection();
  await progress(clients);
  await progress(clients);
  await finish(clients, ofAmqp);
  for (const received of [ofAmqp, ...clients.map((client) => client.received)])
    await expectAll(received, 'amqp', await amqpCount, false);
});

test('the clients of a node that pauses stay connected, and QoS 2 repeats nothing', async (t) => {
  const nodes = await new LocalCluster(t).start('--set', 'mqtt.prefetch=200');
  const [paused, other] = [nodes[0]!, nodes[2]!];
  await control(other, 'set_policy', 'replicated', '.*', '{"ha-mode":"all","ha-sync-mode":"automatic"}');
  const { channel } = await clientOf(t, other);
  await bindQueue(channel, 'all');
  const ofAmqp = await consume(channel, 'all');
  const clients = await startClients(t, () => nodes.map(({ ports }) => ports.mqtt));
  for (const client of clients) client.startPublishing();
  await progress(clients);
  const api = new ApiClient(other.ports.management);
  const isRunning = async () => (await api.ok('GET', `/api/nodes/${paused.nodeName}`)).running;
  // The first pause moves the leaders away from this node, so the second one meets leaders that stay.
  for (let pauses = 0; pauses < 2; pauses++) {
    process.kill(paused.pid, 'SIGSTOP');
    await eventually(false, isRunning).finally(() => process.kill(paused.pid, 'SIGCONT'));
    await eventually(true, isRunning);
    await progress(clients);
  }
  await finish(clients, ofAmqp);
  for (const { id, connectionCount } of clients) assert.equal(connectionCount, 1, id);
});

test('a single node that is killed several times loses nothing, and QoS 2 repeats nothing', async (t) => {
  const folder = temporaryFolder('exactly-once');
  const settings = { 'mqtt.listeners.tcp.default': '127.0.0.1:0', 'mqtt.prefetch': '200' };
  const start = () => WarrenProcess.start({ dataDir: join(folder, 'data'), settings });
  let warren = await start();
  t.after(() => warren.kill());
  await bindQueue((await clientOf(t, warren.ready)).channel, 'all');
  const clients = await startClients(t, () => numbersBelow(3).map(() => warren.ready.ports.mqtt));
  for (const client of clients) client.startPublishing();
  for (let kills = 0; kills < 3; kills++) {
    await progress(clients);
    await clients[1]!.losePubrecs();
    await warren.kill();
    warren = await start();
  }
  await finish(clients, await consume((await clientOf(t, warren.ready)).channel, 'all'));
});
