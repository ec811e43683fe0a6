/** MQTT clients with the login backend and the exchange type of a third party. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AuthBackend, Plugin } from '../../../node/plugin-api/index.ts';
import { ReasonCode } from '../../../proto/mqtt/errors.ts';
import { bindFaulty, faultyPlugin, takeBodies } from '../../plugin-host/faulty-exchange.ts';
import { RawMqttClient } from './support/client.ts';
import { startMqttNode } from './support/node.ts';
import { connect5 } from './support/sessions.ts';

test('the backend of a plugin decides the login and the topics, and gets the client id', async (t) => {
  const backend: AuthBackend = {
    authenticate: async ({ password, clientId, vhost }) => (password === `${vhost}${clientId}` ? {} : null),
    mayEnterVhost: async () => true,
    mayUseResource: async () => true,
    mayUseTopic: async ({ clientId }, { routingKey }) => routingKey === `devices.${clientId}`,
  };
  const plugin: Plugin = { name: 'devices', api: 1, start: (host) => host.authBackend('devices', backend) };
  const { port } = await startMqttNode(t, { plugins: [plugin], config: { 'auth_backends.1': 'devices' } });
  const login = { username: 'device', password: Buffer.from('/a') };
  const stranger = await RawMqttClient.open(port, 5);
  assert.equal((await stranger.login({ ...login, clientId: 'b' })).reasonCode, ReasonCode.badUsernameOrPassword);

  const client = await connect5(port, { ...login, clientId: 'a' });
  assert.equal(await client.subscribe('devices/a'), 0);
  assert.equal(await client.publish('devices/a', 'own', { qos: 1 }), 0);
  assert.equal(`${(await client.receive()).payload}`, 'own');
  await client.publish('devices/b', 'foreign');
  assert.equal((await client.next('disconnect')).reasonCode, ReasonCode.notAuthorized);
  assert.equal(await (await connect5(port, { ...login, clientId: 'a' })).subscribe('#'), ReasonCode.notAuthorized);
});

test('a message that an exchange type fails to route is not acknowledged', async (t) => {
  const { port, api } = await startMqttNode(t, { plugins: [faultyPlugin] });
  await bindFaulty(api);
  const client = await connect5(port);
  await client.publish('bad', 'lost');
  for (const qos of [1, 2] as const) {
    for (const retain of [false, true]) {
      assert.equal(await client.publish('bad', 'refused', { qos, retain }), ReasonCode.quotaExceeded);
    }
    assert.equal(await client.publish('good', `${qos}`, { qos }), 0);
    const older = await RawMqttClient.connect(port);
    await assert.rejects(older.publish('bad', 'refused', { qos }), /the connection closed/);
  }
  assert.deepEqual(await takeBodies(api), ['1', '2']);
});
