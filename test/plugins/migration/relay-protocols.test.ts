/** MQTT and STOMP clients of a migrating vhost, and the clients that cannot be relayed. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { type TestContext, test } from 'node:test';
import mqtt from 'mqtt';
import * as mqttPacket from 'mqtt-packet';
import rhea from 'rhea';
import { RawStompClient } from '../../support/stomp/client.ts';
import { openWebSocket } from '../../support/stomp/websocket.ts';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';
import { type PairNode, startPair } from './relay-pair.ts';

const vhostsOf = ({ parts }: PairNode) => [...parts.broker.connections.all()].map(({ identity }) => identity.vhost);

async function connectMqtt(t: TestContext, { node }: PairNode, options: mqtt.IClientOptions = {}, isWeb = false) {
  const url = isWeb ? `ws://127.0.0.1:${node.ports.webMqtt}/ws` : `mqtt://127.0.0.1:${node.ports.mqtt}`;
  const client = await mqtt.connectAsync(url, { reconnectPeriod: 0, ...options });
  t.after(() => client.endAsync(true));
  return client;
}

const nextMessage = (client: mqtt.MqttClient) =>
  new Promise<mqtt.IPublishPacket>((resolve) => client.once('message', (_topic, _body, packet) => resolve(packet)));

test('MQTT clients of each version use the old broker, with their wills, until the cutover', async (t) => {
  const { old, warren, relays, setDoor } = await startPair(t);
  const direct = await connectMqtt(t, old, { protocolVersion: 5 });
  await direct.subscribeAsync('gone');
  for (const [protocolVersion, isWeb] of [[3, false] as const, [4, true] as const, [5, false] as const]) {
    const will = { topic: 'gone', payload: Buffer.from(`v${protocolVersion}`), properties: { contentType: 'a/b' } };
    const protocolId = protocolVersion === 3 ? 'MQIsdp' : 'MQTT';
    const client = await connectMqtt(t, warren, { protocolVersion, protocolId, will }, isWeb);
    await client.subscribeAsync('news', { qos: 1 });
    const body = randomBytes(300_000);
    const [{ payload }] = await Promise.all([nextMessage(client), direct.publishAsync('news', body, { qos: 1 })]);
    assert.deepEqual(payload, body);
    client.end(true);
    const last = await nextMessage(direct);
    assert.deepEqual(
      [last.payload, last.properties?.contentType],
      [will.payload, protocolVersion === 5 ? 'a/b' : undefined],
    );
  }
  await waitFor(() => relays.list().length === 0);
  const client = await connectMqtt(t, warren, { protocolVersion: 5, clientId: 'lamp' });
  assert.deepEqual(
    relays.list().map(({ protocol, name, user }) => [protocol, name, user]),
    [['MQTT 5-0', 'lamp', 'guest']],
  );
  setDoor({ state: 'closed' });
  const { reasonCode } = await new Promise<mqtt.IDisconnectPacket>((resolve) => client.once('disconnect', resolve));
  assert.equal(reasonCode, 0x8b);
});

test('an MQTT client gets the vhost of its user name or port, and the refusals of the old broker', async (t) => {
  const { old, warren, relays, targets } = await startPair(t);
  for (const node of [old, warren]) await node.operator.addVhost('plant');
  await old.addUser('device', 'secret');
  const door = { state: 'relayed', targets } as const;
  relays.set(new Map(['/', 'plant'].map((vhost) => [vhost, door])));
  await connectMqtt(t, warren, { username: 'device', password: 'secret' });
  await connectMqtt(t, warren, { username: 'plant:guest', password: 'guest' });
  await assert.rejects(connectMqtt(t, warren, { username: 'device', password: 'wrong' }), { code: 4 });
  await assert.rejects(connectMqtt(t, warren, { username: 'plant:device', password: 'secret' }), { code: 5 });
  const value = { [String(warren.node.ports.mqtt)]: 'plant' };
  await warren.api.ok('PUT', '/api/global-parameters/mqtt_port_to_vhost_mapping', { value });
  await connectMqtt(t, warren);
  assert.deepEqual(vhostsOf(old), ['/', 'plant', 'plant']);
  assert.deepEqual(
    relays.list().map(({ problem }) => problem !== null),
    [true, false, false],
  );

  relays.set(new Map([['plant', { ...door, targets: { ...targets, mqtt: null } }]]));
  await assert.rejects(connectMqtt(t, warren, { protocolVersion: 5 }), { code: 0x88 });
  assert.ok(warren.lines.some((line) => line.includes('is in a migration, and the old broker has no MQTT port')));
});

test('an MQTT client may publish and leave without waiting for CONNACK', async (t) => {
  const { old, warren } = await startPair(t);
  const direct = await connectMqtt(t, old);
  await direct.subscribeAsync('t');
  const packets: mqttPacket.Packet[] = [
    { cmd: 'connect', clientId: 'hasty' },
    { cmd: 'publish', topic: 't', payload: 'hello', qos: 0, dup: false, retain: false },
    { cmd: 'disconnect' },
  ];
  const socket = createConnection(warren.node.ports.mqtt!, '127.0.0.1').on('error', () => {});
  socket.resume().end(Buffer.concat(packets.map((packet) => mqttPacket.generate(packet))));
  assert.equal(String((await nextMessage(direct)).payload), 'hello');
});

test('STOMP clients use the old broker, and a WebSocket gets one frame in each message', async (t) => {
  const { old, warren, setDoor } = await startPair(t, {}, { config: { 'stomp.implicit_connect': true } });
  await old.addUser('app', 'a:b');
  const { stream, messages } = await openWebSocket(warren.webSocketUrl);
  const web = await RawStompClient.connect(stream, { host: 'localhost', login: 'app', passcode: 'a:b' });
  await web.request('SUBSCRIBE', { id: 1, destination: '/queue/q' });
  const implicit = await RawStompClient.open(warren.port);
  implicit.send('SEND', { destination: '/queue/q' }, 'first');
  const body = Buffer.concat([Buffer.of(0xff, 0, 0), randomBytes(300_000)]);
  await implicit.request('SEND', { destination: '/queue/q', 'content-length': body.length }, body);
  assert.deepEqual([String((await web.next('MESSAGE')).body), (await web.next('MESSAGE')).body], ['first', body]);
  assert.deepEqual([vhostsOf(old), implicit.unread, await warren.ready('q')], [['/', '/'], [], null]);

  const stranger = await RawStompClient.open(warren.port);
  stranger.send('CONNECT', { login: 'app', passcode: 'wrong' });
  assert.equal(await stranger.error(), "Bad CONNECT: Access refused for user 'app'");
  setDoor(null);
  for (const client of [web, implicit]) {
    assert.equal(await client.error(), "connection_forced: broker forced connection closure with reason 'shutdown'");
    await client.closed();
  }
  const frames = messages.filter(({ data }) => String(data) !== '\n');
  assert.deepEqual(
    frames.map(({ data, isBinary }) => [String(data).split('\n')[0], data.at(-1), isBinary]),
    ['CONNECTED', 'RECEIPT', 'MESSAGE', 'MESSAGE', 'ERROR'].map((command, n) => [command, 0, n === 3]),
  );
});

test('clients that cannot be relayed are told about the migration, until the door is gone', async (t) => {
  const plugins = ['rabbitmq_shovel', 'rabbitmq_shovel_management'];
  const { warren, setDoor } = await startPair(t, {}, { httpPublish: true, plugins });
  const { api, node, lines } = warren;
  const text = /vhost '\/' is in a migration: until the cutover, only AMQP 0-9-1, MQTT and STOMP/;
  await api.ok('PUT', '/api/queues/%2F/q', { durable: true });
  const message = { routing_key: 'q', payload: 'm', payload_encoding: 'string', properties: {} };
  const publish = () => api.request('POST', '/api/exchanges/%2F/amq.default/publish', message);
  const posted = await new ApiClient(node.ports.httpPublish!).request('POST', '/%2f/amq.default/q?raw=true', 'm');
  assert.deepEqual([posted.status, text.test(posted.text)], [503, true]);
  await api.ok('GET', '/api/aliveness-test/%2F');

  const options = { host: '127.0.0.1', port: node.ports.amqp, username: 'guest', password: 'guest', reconnect: false };
  const connection = rhea
    .create_container()
    .on('error', () => {})
    .connect(options);
  await Promise.race([once(connection, 'disconnected'), once(connection, 'connection_close')]);
  assert.ok(lines.some((line) => text.test(line)));

  const value = {
    'src-uri': 'amqp://',
    'src-queue': 'q',
    'dest-uri': 'amqp://',
    'dest-queue': 'moved',
    'reconnect-delay': 1,
  };
  await api.ok('PUT', '/api/parameters/shovel/%2F/local', { value });
  await waitFor(() => lines.some((line) => line.includes('task:') && text.test(line)));
  setDoor(null);
  assert.equal((await publish()).status, 200);
  await eventually(1, () => warren.ready('moved'));
});
