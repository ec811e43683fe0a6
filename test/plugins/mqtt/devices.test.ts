/** Packets of devices that violate the specification, and the limits of small devices. LL is the remaining length. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { generate } from 'mqtt-packet';
import { ReasonCode } from '../../../proto/mqtt/errors.ts';
import { RawMqttClient } from './support/client.ts';
import { startMqttNode } from './support/node.ts';
import { connect5, persistent, publishAll } from './support/sessions.ts';

const { port } = await startMqttNode({ after });
const strict = await startMqttNode({ after }, { config: { 'mqtt.strict_packets': true } });

const V4 = '10 LL 00044d515454 04';
const CONNECT = `${V4} 02 0000 0000`;
const SUBSCRIBE_ALL = '82 LL 0001 000123 00';

async function send(target: number, packets: readonly string[]): Promise<RawMqttClient> {
  const client = await RawMqttClient.open(target);
  for (const text of packets) {
    const bytes = Buffer.from(text.replace('LL', '00').replaceAll(' ', ''), 'hex');
    bytes[1] = bytes.length - 2;
    client.send(bytes);
  }
  return client;
}

/** RabbitMQ 3.13.7 keeps the connection in all these cases. A published topic is expected as `topic`. */
const violations: readonly (readonly [
  string,
  packets: string[],
  'connack' | 'suback' | 'unsuback' | 'puback' | 'publish',
  topic?: string,
])[] = [
  ['will retain without a will', [`${V4} 22 0000 0000`], 'connack'],
  ['will QoS without a will', [`${V4} 0a 0000 0000`], 'connack'],
  ['the reserved connect flag', [`${V4} 03 0000 0000`], 'connack'],
  ['an empty will topic', [`${V4} 26 0000 0000 0000 0000`], 'connack'],
  ['a will topic with a wildcard', [`${V4} 06 0000 0000 000123 0000`], 'connack'],
  ['MQTT 3.1 without a client id', ['10 LL 00064d5149736470 03 02 0000 0000'], 'connack'],
  ['a client id in Latin-1 with a null at its end', [`${V4} 02 0000 0002e900`, SUBSCRIBE_ALL], 'suback'],
  ['SUBSCRIBE with id 0', [CONNECT, '82 LL 0000 000161 00'], 'suback'],
  ['SUBSCRIBE with DUP', [CONNECT, '8a LL 0001 000161 00'], 'suback'],
  ['SUBSCRIBE with reserved options', [CONNECT, '82 LL 0001 000161 c5'], 'suback'],
  ['SUBSCRIBE with a byte too many', [CONNECT, '82 LL 0001 000161 00 00'], 'suback'],
  ['an empty filter', [CONNECT, '82 LL 0001 0000 00'], 'suback'],
  ['the filter #/a', [CONNECT, '82 LL 0001 0003232f61 00', '30 LL 0005782f792f61'], 'publish', 'x/y/a'],
  ['UNSUBSCRIBE with id 0 and DUP', [CONNECT, 'aa LL 0000 000161'], 'unsuback'],
  ['UNSUBSCRIBE without a filter', [CONNECT, 'a2 LL 0001'], 'unsuback'],
  ['QoS 0 with DUP', [CONNECT, SUBSCRIBE_ALL, '38 LL 000161'], 'publish', 'a'],
  ['QoS 1 with id 0', [CONNECT, '32 LL 000161 0000'], 'puback'],
  ['an empty topic', [CONNECT, SUBSCRIBE_ALL, '30 LL 0000 78'], 'publish', '/'],
  ['a topic with wildcards', [CONNECT, SUBSCRIBE_ALL, '30 LL 0003612b23'], 'publish', 'a*_'],
  ['a topic in Latin-1 with a null at its end', [CONNECT, SUBSCRIBE_ALL, '30 LL 0002e900'], 'publish', 'é'],
  ['PUBACK with flags and id 0', [CONNECT, '42 LL 0000'], 'connack'],
];

for (const [violation, packets, answer, topic] of violations) {
  test(`${violation} is accepted, unless mqtt.strict_packets is set`, async () => {
    const client = await send(port, packets);
    const packet = await client.next(answer);
    if (packet.cmd === 'connack') assert.equal(packet.returnCode, 0);
    if (packet.cmd === 'suback') assert.ok(Number(packet.granted[0]) < 0x80);
    if (packet.cmd === 'publish') assert.equal(packet.topic, topic);
    await client.ping();
    await client.disconnect();
    await (await send(strict.port, packets)).closed();
  });
}

test('a session keeps an invalid filter, but a shared subscription needs a valid one', async () => {
  const first = await connect5(port, persistent('invalid'));
  assert.equal(await first.subscribe('room#1', 1), 1);
  assert.equal(await first.subscribe('$share/g', 1), ReasonCode.topicFilterInvalid);
  await first.disconnect();
  const second = await connect5(port, persistent('invalid'));
  assert.equal(await second.unsubscribe('room#1'), ReasonCode.success);
  await second.disconnect();
});

for (const [qos, cmd] of [
  [1, 'pubrec'],
  [1, 'pubcomp'],
  [2, 'puback'],
] as const) {
  test(`${cmd} for a delivery with QoS ${qos} closes the connection, and the message is kept`, async () => {
    const topic = `wrong/${cmd}`;
    const client = await connect5(port, persistent(cmd));
    await client.subscribe(topic, qos);
    await client.publish(topic, 'kept', { qos });
    client.send({ cmd, messageId: (await client.next('publish')).messageId! });
    assert.equal((await client.next('disconnect')).reasonCode, ReasonCode.protocolError);
    const resumed = await connect5(port, persistent(cmd));
    assert.equal(String((await resumed.receive()).payload), 'kept');
    await resumed.disconnect();
  });
}

/** Returns a client that has sent CONNECT, and all bytes that it has received when the connection has closed. */
async function limitedTo(maximumPacketSize: number, clientId: string, change = (bytes: Buffer) => bytes) {
  const client = await RawMqttClient.open(port, 5);
  const chunks: Buffer[] = [];
  client.socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  client.send(change(generate({ cmd: 'connect', protocolVersion: 5, clientId, properties: { maximumPacketSize } })));
  return { client, received: () => client.closed().then(() => Buffer.concat(chunks).toString('hex')) };
}

test('a client that cannot take CONNACK is refused, and does not take over the session', async () => {
  const owner = await connect5(port, { clientId: 'small' });
  await owner.subscribe('small');
  assert.equal(await (await limitedTo(4, 'small')).received(), '');
  assert.equal(await (await limitedTo(15, 'small')).received(), '2003009500');
  assert.equal(await (await limitedTo(40, '')).received(), '2003009500');
  await publishAll(port, 'small', 'x');
  await owner.receive();
  await owner.disconnect();
});

test('the refusal of an invalid CONNECT does not exceed the Maximum Packet Size', async () => {
  const { received } = await limitedTo(20, 'a-b', (bytes) => bytes.fill(0, bytes.length - 2, bytes.length - 1));
  assert.equal(await received(), '2003008100');
});

test('a SUBACK or UNSUBACK that exceeds the Maximum Packet Size ends the connection', async () => {
  const filters = Array.from({ length: 12 }, (_, i) => `f${i}`);
  for (const request of [
    { cmd: 'subscribe', messageId: 1, subscriptions: filters.map((topic) => ({ topic, qos: 0 as const })) },
    { cmd: 'unsubscribe', messageId: 1, unsubscriptions: filters },
  ] as const) {
    const { client, received } = await limitedTo(16, 'many');
    await client.next('connack');
    client.send(request);
    assert.equal((await received()).slice(2 * 16), 'e0029500');
  }
});
