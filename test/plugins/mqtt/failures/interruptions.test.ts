/**
 * Interrupts clients at many points of their requests. The node runs in this process, so an uncaught error or an
 * unhandled rejection fails the test.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { temporaryFolder } from '../../../support/temporary-folder.ts';
import { eventually } from '../../../support/wait-for.ts';
import { RawMqttClient } from '../support/client.ts';
import { type MqttNode, startMqttNode } from '../support/node.ts';
import { connect5, persistent, queueNames, willOf } from '../support/sessions.ts';

const CLIENTS = 40;

/** Sends all requests without waiting for an answer. Some clients have the same id. */
async function startClient(port: number, index: number): Promise<RawMqttClient> {
  const client = await RawMqttClient.open(port, 5);
  const will = { ...willOf('t/will', 'w'), retain: true };
  const fields = { ...persistent('', index % 2), will, clean: index % 3 === 0 };
  client.send({ ...fields, cmd: 'connect', protocolVersion: 5, clientId: `c${index % 15}` });
  for (const qos of [2, 1, 0] as const) {
    const subscriptions = [`t/${qos}`, `$share/g${index % 4}/t/#`].map((topic) => ({ topic, qos }));
    client.send({ cmd: 'subscribe', messageId: 10 + qos, subscriptions });
    client.send({ cmd: 'publish', topic: `t/${qos}`, payload: 'x', qos, messageId: 1 + qos, dup: false, retain: true });
  }
  client.send({ cmd: 'unsubscribe', messageId: 20, unsubscriptions: [`$share/g${index % 4}/t/#`] });
  return client;
}

async function interrupt({ port }: MqttNode, action: () => Promise<unknown>): Promise<void> {
  const clients = [];
  for (let i = 0; i < CLIENTS; i++) {
    clients.push(await startClient(port, i));
    await nextTurn();
  }
  await action();
  for (const client of clients) client.destroy();
}

for (const path of [
  'vhosts/%2F',
  'permissions/%2F/guest',
  'exchanges/%2F/devices',
  'queues/%2F/mqtt-subscription-c1qos1',
]) {
  test(`no queue remains if ${path} is deleted during requests`, async (t) => {
    const config = { 'mqtt.exchange': 'devices' };
    const node = await startMqttNode(t, { config, dataDir: temporaryFolder('mqtt-interrupted') });
    await node.api.ok('PUT', '/api/exchanges/%2F/devices', { type: 'topic' });
    await interrupt(node, () => node.api.request('DELETE', `/api/${path}`));
    await eventually([], () => queueNames(node.api, ''));
  });
}

test('no queue remains if the node stops during requests', async (t) => {
  const dataDir = temporaryFolder('mqtt-interrupted');
  const first = await startMqttNode(t, { dataDir });
  await interrupt(first, () => first.node.stop());
  const { api } = await startMqttNode(t, { dataDir });
  await eventually([], () => queueNames(api, ''));
});

test('a QoS 2 publisher whose client id is no valid queue name resumes its session after a restart', async (t) => {
  const dataDir = temporaryFolder('mqtt-interrupted');
  for (const isPresent of [false, true]) {
    const { port, node } = await startMqttNode(t, { dataDir });
    const client = await connect5(port, persistent('"\n'.repeat(30_000)));
    assert.deepEqual([client.connack.sessionPresent, await client.publish('a', 'x', { qos: 2 })], [isPresent, 0x10]);
    await node.stop();
  }
});
