/**
 * The heap that an idle MQTT device with a persistent session retains on each of three nodes. Every node has a replica of
 * its queue, and one has its leader and its connection. The nodes and the sockets of the devices share this process.
 * A first group of devices warms it up, so that the growth during the second group is almost only their own.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { test } from 'node:test';
import { getHeapSpaceStatistics } from 'node:v8';
import { generate, type Packet } from 'mqtt-packet';
import { garbageCollector } from '../../../node/base/garbage-collector.ts';
import { startEmbeddedCluster } from '../../support/broker/embedded-cluster.ts';
import { RawMqttClient } from './support/client.ts';

const NODE_COUNT = 3;
const GROUP_SIZE = 300;
const DEVICE_BYTES_MAX = 23_700;

/** Returns the socket of a device that has subscribed and acknowledged one message. It keeps nothing else. */
async function addDevice(port: number, name: string, publisher: RawMqttClient): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true }).on('error', () => {});
  const send = (packet: Packet) => socket.write(generate(packet));
  const topic = `devices/${name}/commands`;
  send({ cmd: 'connect', clientId: name, clean: false, keepalive: 600 });
  await once(socket, 'data');
  send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos: 1 }] });
  await once(socket, 'data');
  const [[delivery]] = await Promise.all([once(socket, 'data'), publisher.publish(topic, 'on', { qos: 1 })]);
  send({ cmd: 'puback', messageId: delivery.readUInt16BE(4 + topic.length) });
  send({ cmd: 'pingreq' });
  await once(socket, 'data');
  return socket;
}

/** Leaves out machine code, bytecode and their tables, which grow whenever V8 compiles. */
function retainedBytes(): number {
  garbageCollector().collectAll();
  const spaces = getHeapSpaceStatistics().filter(({ space_name: name }) => !/^(code|trusted)/.test(name));
  return spaces.reduce((sum, { space_used_size: bytes }) => sum + bytes, 0);
}

test(`an idle persistent device retains at most ${DEVICE_BYTES_MAX} bytes of heap on each node`, async (t) => {
  const nodes = await startEmbeddedCluster(NODE_COUNT, { mqtt: true });
  const sockets: Socket[] = [];
  t.after(async () => {
    for (const socket of sockets) socket.destroy();
    await Promise.all(nodes.map((node) => node.stop()));
  });
  const portOf = (i: number): number => nodes[i % NODE_COUNT]!.ports.mqtt!;
  const addGroup = async (group: string): Promise<number> => {
    const publisher = await RawMqttClient.connect(portOf(0));
    const add = (_: unknown, i: number) => addDevice(portOf(i), `${group}-${i}`, publisher);
    sockets.push(...(await Promise.all(Array.from({ length: GROUP_SIZE }, add))));
    await publisher.disconnect();
    return retainedBytes();
  };
  const before = await addGroup('first');
  const deviceBytes = ((await addGroup('second')) - before) / GROUP_SIZE / NODE_COUNT;
  t.diagnostic(`${Math.round(deviceBytes)} bytes`);
  assert.ok(deviceBytes <= DEVICE_BYTES_MAX, `${deviceBytes} bytes`);
});
