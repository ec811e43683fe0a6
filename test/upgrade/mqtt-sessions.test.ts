/** Goal: devices keep their sessions, commands and presence through a rolling upgrade from 0.17.0 and a rollback. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connectAsync, type IClientOptions } from 'mqtt';
import { connect5, persistent, receiveTexts } from '../plugins/mqtt/support/sessions.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';
import { HOLD, startOldCluster, type UpgradedNode } from './node.ts';
import { oldRelease } from './old-release.ts';

test('sessions and wills work in a cluster of two releases, and after a rollback', async (context) => {
  const program = oldRelease('level21');
  const [old, changed, other] = await startOldCluster(context, 3, program);
  assert.ok(old !== undefined && changed !== undefined && other !== undefined);
  const connect = async ({ ready }: UpgradedNode, options: IClientOptions = {}) => {
    const client = await connectAsync(`mqtt://127.0.0.1:${ready.ports.mqtt}`, { reconnectPeriod: 0, ...options });
    context.after(() => client.end(true));
    return client.on('error', () => {}); // a takeover may reset its socket
  };
  const leave = async (node: UpgradedNode, clientId: string) => {
    const client = await connect(node, { clientId, clean: false });
    await client.subscribeAsync('commands', { qos: 1 });
    await client.endAsync();
  };
  const backend = await connect(other);
  const states: string[] = [];
  backend.on('message', (_topic, payload) => states.push(String(payload)));
  await backend.subscribeAsync('state', { qos: 1 });
  const roam = async (node: UpgradedNode) => {
    const will = { topic: 'state', payload: 'offline', qos: 1, retain: true } as const;
    const device = await connect(node, { clientId: 'roaming', clean: false, will });
    await device.publishAsync('state', 'online', { qos: 1, retain: true });
  };

  await leave(old, 'former');
  await changed.stop();
  await changed.start(null, HOLD);
  await leave(changed, 'later');
  await leave(old, 'retired');
  await backend.publishAsync('commands', 'recharge', { qos: 1 });
  for (const node of [old, changed, old]) await roam(node);
  await eventually(['online', 'offline', 'online', 'offline', 'online'], () => states);

  const listed = async () =>
    (await changed.control('-s', 'list_mqtt_sessions', '--state', 'offline')).trim().split('\n').map(expiryAndMessages);
  await eventually(['former  1', 'later  1', 'retired  1'], listed);
  // The old node does not say whether its client is connected, so the client is not selected as offline.
  assert.match(await changed.control('explain', 'client', 'roaming'), /was connected to node 'warren1@localhost'/);
  assert.match(await changed.control('delete_mqtt_sessions', '--client-id', 'retired'), /^Deleted 1 session/);
  // The old nodes do not know the question for many small queues, so they are asked for each one.
  const file = join(temporaryFolder('backup'), 'file');
  await changed.control('backup', file);
  assert.equal(readFileSync(file, 'latin1').match(/recharge/g)?.length, 2);

  await changed.stop();
  await changed.start(program);
  await roam(changed);
  await eventually(['offline', 'online'], () => states.slice(5));
  for (const clientId of ['former', 'later']) {
    const device = await connect5(changed.ready.ports.mqtt, persistent(clientId));
    assert.deepEqual(await receiveTexts(device, 1), ['recharge']);
    await device.disconnect();
  }
});

function expiryAndMessages(line: string): string {
  const [clientId, , , , , expiresAt, , messages] = line.split('\t');
  return `${clientId} ${expiresAt} ${messages}`;
}
