/** Input that waits outside the parser of MQTT counts as unfinished work. */

import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { generate } from 'mqtt-packet';
import type { Operable } from '../../node/wiring/node-options.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { eventually } from '../support/wait-for.ts';

const config = { max_message_size: 1_000_000, 'warren.unfinished_content_bytes': 1_000_000 };
const operables: Operable[] = [];
const testing = { onOperable: (operable: Operable) => operables.push(operable) };
const { api, node } = await startApiNode({ after }, { config, mqtt: true, testing });
const { alarms } = operables[0]!;
const [large, small] = [Buffer.alloc(700_000, 'x'), Buffer.alloc(400_000, 'x')];
const REFUSAL = /hold \d+ bytes on this node, at most 1000000 are possible/;

async function blockedCount(): Promise<number> {
  return (await api.ok('GET', '/api/connections')).filter(({ state }: { state: string }) => state === 'blocked').length;
}

test('complete MQTT packets that wait for the end of an alarm share the limit', async (t) => {
  t.after(() => alarms.set('disk', false));
  const connect = () => RawMqttClient.connect(node.ports.mqtt!, { protocolVersion: 5 });
  const [first, second] = [await connect(), await connect()];
  alarms.set('disk', true);
  const packet = { cmd: 'publish', topic: 'x', payload: large, qos: 0, dup: false, retain: false } as const;
  first.socket.write(generate(packet, { protocolVersion: 5 }));
  await eventually(1, blockedCount);
  const published = second.publish('x', small, { qos: 1 });
  assert.match(String((await first.next('disconnect')).properties?.reasonString), REFUSAL);
  alarms.set('disk', false);
  await published;
  await second.publish('x', large, { qos: 1 });
  await second.disconnect();
});
