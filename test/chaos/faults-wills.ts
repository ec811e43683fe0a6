/**
 * MQTT devices leave a node that is paused or cut off, and report on another node that they are online. When the node
 * returns, it must neither publish their wills again nor take their sessions back.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { persistent, receiveTexts, willOf } from '../plugins/mqtt/support/sessions.ts';
import { patiently } from './patiently.ts';
import { dial, type Endpoint } from './protocols/endpoint.ts';
import { between, type Fault, pause, READY_MS, shuffled, type World } from './world.ts';

const DEVICES = 10;
/** Time in which a node that has returned closes its old connections. */
const RETURN_MS = 4000;

function connectDevice(node: Endpoint, id: string): Promise<RawMqttClient> {
  const will = { ...willOf(`devices/${id}`, 'offline'), retain: true };
  return patiently(READY_MS, async () => {
    const client = await RawMqttClient.connect(dial(node, 'mqtt'), { protocolVersion: 5, ...persistent(id), will });
    const code = await client.publish(will.topic, 'online', { qos: 1, retain: true });
    if (code >= 0x80) throw new Error(`PUBACK ${code}`);
    return client;
  });
}

/** @param setAbsent begins or ends the absence of the node with this index */
async function moveDevices(world: World, setAbsent: (at: number, isAbsent: boolean) => unknown): Promise<string> {
  const [from = 0, to = 1] = shuffled(world.random, [...world.nodes.keys()]);
  const [left, reached] = [world.endpoints[from]!, world.endpoints[to]!];
  const ids = Array.from({ length: DEVICES }, (_, i) => `device-${i}`);
  const old = await Promise.all(ids.map((id) => connectDevice(left, id)));
  await setAbsent(from, true);
  for (const client of old) client.destroy();
  const devices = await Promise.all(ids.map((id) => connectDevice(reached, id)))
    .then((clients) => pause(world).then(() => clients))
    .finally(() => setAbsent(from, false));
  await delay(RETURN_MS);
  const reader = await RawMqttClient.connect(dial(reached, 'mqtt'));
  await reader.subscribe('devices/#');
  const offline = (await receiveTexts(reader, DEVICES)).filter((state) => state !== 'online').length;
  // On a busy machine, the other node may have been considered dead too. Its devices are then offline indeed.
  const closed = devices.filter(({ isClosed }) => isClosed).length;
  for (const client of [reader, ...devices]) if (!client.isClosed) await client.disconnect();
  if (offline > closed) throw new Error(`${offline} of ${DEVICES} devices are reported offline, ${closed} are`);
  return `${world.nodes[from]!.name} to ${world.nodes[to]!.name}`;
}

export const willFaults: readonly Fault[] = [
  {
    name: 'devices with wills leave a paused node',
    run: (world) => moveDevices(world, (at, isAbsent) => world.nodes[at]!.pause(isAbsent)),
  },
  {
    name: 'devices with wills leave a node that is cut off',
    run: (world) =>
      moveDevices(world, (at, isAbsent) => {
        const pairs = between(world, [world.nodes[at]!.number]);
        return Promise.all(
          pairs.map(([from, to]) => (isAbsent ? world.wires.cut(from, to) : world.wires.join(from, to))),
        );
      }),
  },
];
