/** Connected clients on three real nodes, while the leader of a queue changes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LocalCluster, PATIENT_CLUSTER } from '../../clustered/support/local-cluster.ts';
import { eventually } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';
import { RawMqttClient } from './support/client.ts';

test('a subscriber stays connected while its queue gets replicas and loses its leader', async (t) => {
  // A node that pauses for longer than the time-outs loses its sessions, and closes their connections.
  const [first, second, third] = await new LocalCluster(t).start(...PATIENT_CLUSTER, '--set', 'mqtt.prefetch=5');
  assert.ok(first !== undefined && second !== undefined && third !== undefined);
  const session = { clientId: 'steady', clean: false };
  await (await RawMqttClient.connect(first.ports.mqtt, session)).subscribe('steady', 1);
  const subscriber = await RawMqttClient.connect(second.ports.mqtt, session);
  const publisher = await RawMqttClient.connect(third.ports.mqtt);
  for (let i = 0; i < 20; i++) await publisher.publish('steady', `${i}`, { qos: 1 });

  const api = new ApiClient(second.ports.management);
  const queue = () => api.ok('GET', '/api/queues/%2F/mqtt-subscription-steadyqos1');
  const definition = { 'ha-mode': 'all', 'ha-sync-mode': 'automatic' };
  await api.ok('PUT', '/api/policies/%2F/replicated', { pattern: '^mqtt-', definition });
  await eventually(2, async () => (await queue()).synchronised_slave_nodes?.length);
  assert.equal((await queue()).node, first.nodeName);
  process.kill(first.pid, 'SIGKILL');

  await publisher.publish('steady', '20', { qos: 1 });
  for (let i = 0; i <= 20; i++) assert.equal(Number((await subscriber.receive()).payload), i);
  await eventually(0, async () => (await queue()).messages);
});
