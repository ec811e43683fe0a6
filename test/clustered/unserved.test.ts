/** Clients of all protocols and the readiness checks on the last of three real nodes. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { connectAsync } from 'mqtt';
import { composite } from '../../proto/amqp10/composites.ts';
import { NodeClient, take } from '../plugins/amqp10/nodes/client.ts';
import { Peer } from '../plugins/amqp10/wire/peer.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { eventually } from '../support/wait-for.ts';
import {
  bodies,
  clientOf,
  control,
  LocalCluster,
  type LocalNode,
  PATIENT_CLUSTER,
  publish,
} from './support/local-cluster.ts';

async function readiness(node: LocalNode): Promise<readonly boolean[]> {
  const ask = async (name: string) =>
    (await fetch(`http://127.0.0.1:${node.ports.management}/api/health/checks/${name}`)).ok;
  const probe = control(node, 'check_port_connectivity').then(
    () => true,
    () => false,
  );
  return Promise.all([ask('ready-to-serve-clients'), ask('is-in-service'), probe]);
}

test('a node without a majority', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second, last] = (await cluster.start(...PATIENT_CLUSTER)) as readonly [LocalNode, LocalNode, LocalNode];
  const { channel } = await clientOf(context, first);
  for (const name of ['amqp', 'stomp']) {
    await channel.assertQueue(name);
    await publish(channel, name, [name]);
  }
  const mqtt = await connectAsync({ host: '127.0.0.1', port: last.ports.mqtt, reconnectPeriod: 0 });
  context.after(() => void mqtt.end(true));

  await context.test('is ready only if the other nodes have ended', async () => {
    for (const { pid } of [first, second]) process.kill(pid, 'SIGSTOP');
    await eventually([false, false, false], () => readiness(last)).finally(() =>
      Promise.all([first, second].map((node) => cluster.end(node, 'SIGKILL'))),
    );
    await eventually([true, true, true], () => readiness(last));
  });

  await context.test('closes the connections that need a new queue', async () => {
    const { model, channel } = await clientOf(context, last);
    const closed = once(model, 'close');
    await assert.rejects(channel.assertQueue('', { exclusive: true }));
    assert.match(String(await closed), /320.*no majority/);

    const peer = await Peer.begin(last.ports.amqp);
    peer.send(
      composite('attach', { name: 'r', handle: 0, isReceiver: true, source: composite('source', { dynamic: true }) }),
    );
    assert.match(await peer.error('close'), /^amqp:connection:forced: no majority/);

    const stomp = await RawStompClient.connect(last.ports.stomp);
    stomp.send('SUBSCRIBE', { destination: '/topic/news', id: 0 });
    assert.equal((await stomp.next('ERROR')).headers['message'], 'connection_forced');

    mqtt.subscribe('news', () => {});
    await eventually(false, () => mqtt.connected);
  });

  await context.test('accepts consumers for the queues of ended nodes, and serves them later', async () => {
    const amqp = new NodeClient(last.ports.amqp);
    assert.equal((await amqp.request('PUT /queues/amqp'))[0], 200);
    const received = take(await amqp.receiver({ address: '/queues/amqp' }));
    const stomp = await RawStompClient.connect(last.ports.stomp);
    await stomp.request('SUBSCRIBE', { destination: '/queue/stomp', id: 0 });
    await cluster.restarted(first);
    await received;
    assert.deepEqual(await stomp.bodies(1), ['stomp']);
  });
});

test('MQTT and a shovel serve a healthy queue while their first message waits for a dead node', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, , last] = (await cluster.start(...PATIENT_CLUSTER)) as readonly [LocalNode, LocalNode, LocalNode];
  const { channel } = await clientOf(context, last);
  await (await clientOf(context, first)).channel.assertQueue('away');
  for (const name of ['healthy', 'source']) await channel.assertQueue(name);
  for (const name of ['away', 'healthy']) await channel.bindQueue(name, 'amq.topic', name);
  await channel.bindQueue('source', 'amq.fanout', '');
  const countOf = async (name: string) => (await channel.assertQueue(name)).messageCount;
  await cluster.end(first, 'SIGKILL');

  const mqtt = await connectAsync({ host: '127.0.0.1', port: last.ports.mqtt, reconnectPeriod: 0 });
  context.after(() => void mqtt.end(true));
  const waiting = bodies(6).map(() => mqtt.publishAsync('away', Buffer.alloc(1024 * 1024), { qos: 1 }));
  for (const body of bodies(10)) await mqtt.publishAsync('healthy', body, { qos: 1 });

  for (const key of ['away', ...Array(10).fill('healthy')]) channel.publish('amq.fanout', key, Buffer.from(key));
  const ends = { 'src-uri': 'amqp://', 'src-queue': 'source', 'dest-uri': 'amqp://', 'dest-exchange': 'amq.topic' };
  await control(last, 'plugins', 'enable', 'rabbitmq_shovel');
  await control(last, 'set_parameter', 'shovel', 'both', JSON.stringify({ ...ends, 'src-prefetch-count': 4 }));
  await eventually(20, () => countOf('healthy'));

  await cluster.restarted(first);
  await Promise.all(waiting);
  await eventually(7, () => countOf('away'));
});
