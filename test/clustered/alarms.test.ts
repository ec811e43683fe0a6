/** Three real nodes: the memory alarm of the first blocks the publishers of its queues on the second, in every protocol. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import rhea from 'rhea';
import { Key } from '../../proto/stream/frames.ts';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { RawStreamClient, u8 } from '../plugins/stream/raw-client.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { eventually, waitFor } from '../support/wait-for.ts';
import { clientOf, control, LocalCluster, PATIENT_CLUSTER, publish } from './support/local-cluster.ts';

const host = '127.0.0.1';
const login = { username: 'guest', password: 'guest' };
const authorization = `Basic ${btoa('guest:guest')}`;

test('the memory alarm of a node blocks those who publish to its queues, and only them', async (context) => {
  const nodes = await new LocalCluster(context).start(...PATIENT_CLUSTER);
  const [sick, well] = [nodes[0]!, nodes[1]!];
  const { ports } = well;
  const reason = `low on memory on node ${sick.nodeName}`;
  const onSick = await clientOf(context, sick);
  await onSick.channel.assertQueue('sick', { durable: false });
  await onSick.channel.bindQueue('sick', 'amq.topic', 'sick');
  await onSick.channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
  await publish(onSick.channel, 'sick', ['before']);
  const free = await clientOf(context, well);
  await free.channel.assertQueue('well', { arguments: { 'x-queue-type': 'quorum' } });

  await control(sick, 'set_vm_memory_high_watermark', '0');
  const metrics = async () => (await fetch(`http://${host}:${ports.prometheus}/metrics`)).text();
  const fault = `warren_node_fault{node="${sick.nodeName}",cause="memory-alarm"} 1`;
  await eventually(true, async () => (await metrics()).includes(fault));

  const amqp = await clientOf(context, well);
  const [blocked, unblocked] = [once(amqp.model, 'blocked'), once(amqp.model, 'unblocked')];
  const mqtt = await RawMqttClient.connect(ports.mqtt, { username: 'guest', password: Buffer.from('guest') });
  const stomp = await RawStompClient.connect(ports.stomp);
  const stream = await RawStreamClient.connect(ports.stream);
  await stream.ok(Key.declarePublisher, u8(0), '', 'log');
  const amqp10 = rhea.create_container().connect({ host, port: ports.amqp, ...login, reconnect: false });
  for (const event of ['disconnected', 'connection_error']) amqp10.on(event, () => {}); // the nodes stop first
  const sender = amqp10.open_sender('/queues/sick');
  sender.send({ body: rhea.message.data_section(Buffer.from('amqp10')) });
  let confirmedCount = 0;
  const confirms = [
    publish(amqp.channel, 'sick', ['amqp 1', 'amqp 2']),
    once(sender, 'accepted'),
    mqtt.publish('sick', 'mqtt', { qos: 1 }),
    stomp.request('SEND', { destination: '/amq/queue/sick' }, 'stomp'),
    stream.publish(0, 0, ['stream']),
  ].map((confirm) => confirm.then(() => confirmedCount++));

  assert.deepEqual(await blocked, [reason]);
  const states = async () => (await control(well, 'list_connections', '-s', 'state')).trim().split('\n').sort();
  await eventually([...confirms.map(() => 'blocked'), 'blocking', 'running'], states);
  const post = (url: string, body: string) => fetch(url, { method: 'POST', headers: { authorization }, body });
  const managed = JSON.stringify({ properties: {}, routing_key: 'sick', payload: 'no', payload_encoding: 'string' });
  for (const response of [
    await post(`http://${host}:${ports.httpPublish}/%2f/amq.default/sick?raw=true`, 'no'),
    await post(`http://${host}:${ports.management}/api/exchanges/%2f/amq.default/publish`, managed),
  ]) {
    assert.match(`${response.status} ${await response.text()}`, new RegExp(`^503 .*${reason}`));
  }
  const explained = await control(well, 'explain', 'cluster').catch(String); // a problem makes the command fail
  assert.match(explained, new RegExp(`${sick.nodeName} has a memory alarm`));

  // The node in alarm has a replica of this queue, and consumers of its own queue go on.
  await publish(free.channel, 'well', ['free']);
  const received: string[] = [];
  await free.channel.consume('sick', (message) => received.push(String(message?.content)), { noAck: true });
  await waitFor(() => received.length > 0);
  assert.deepEqual([received, confirmedCount], [['before'], 0]);

  await control(sick, 'set_vm_memory_high_watermark', '0.4');
  await Promise.all([unblocked, ...confirms]);
  await eventually(['amqp 1', 'amqp 2', 'amqp10', 'before', 'mqtt', 'stomp'], () => [...received].sort());
  assert.ok(!(await states()).includes('blocked'));

  // A blocked client may leave, and a publisher continues when the node dies.
  await control(sick, 'set_vm_memory_high_watermark', '0');
  await eventually(true, async () => (await metrics()).includes(fault));
  for (const { channel } of [free, amqp]) channel.sendToQueue('sick', Buffer.from('late'));
  await Promise.all([free, amqp].map(({ model }) => once(model, 'blocked')));
  await free.model.close();
  process.kill(sick.pid, 'SIGKILL');
  await once(amqp.model, 'unblocked');
});
