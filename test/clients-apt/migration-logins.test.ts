/**
 * Goal: RabbitMQ sees a relayed client as the user, and in the vhost, that Warren has checked. Method: logins that the
 * two brokers read differently go through the relay to a RabbitMQ whose defaults are not those of Warren.
 */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { ApiClient } from '../plugins/management/support/api.ts';
import { amqpLogin, amqplain, mqttConnect, mqttLogin, stompLogin } from '../plugins/migration/logins.ts';
import { startPair } from '../plugins/migration/relay-pair.ts';
import { ALL_PERMISSIONS } from '../support/broker/admin.ts';
import { freePort } from '../support/broker/ports.ts';
import { RabbitNode } from '../support/broker/rabbit.ts';
import { eventually } from '../support/wait-for.ts';

const [mqtt, stomp, port] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`, await freePort()];
const settings = {
  'management.tcp.ip': '127.0.0.1',
  'management.tcp.port': String(port),
  collect_statistics_interval: '500',
  'mqtt.listeners.tcp.1': mqtt,
  'mqtt.vhost': 'other',
  'stomp.listeners.tcp.1': stomp,
};
const rabbit = await RabbitNode.start(settings, {}, ['rabbitmq_management', 'rabbitmq_mqtt', 'rabbitmq_stomp']);
after(() => rabbit.stop());
const api = new ApiClient(port);
await api.ok('PUT', '/api/vhosts/other');
await api.ok('PUT', '/api/users/app', { password: 'secret', tags: '' });
for (const vhost of ['%2F', 'other']) await api.ok('PUT', `/api/permissions/${vhost}/app`, ALL_PERMISSIONS);

async function startRelay(t: TestContext, config: Readonly<Record<string, string>>) {
  const { warren, setDoor } = await startPair(t, {}, { config });
  const amqp = `amqp://127.0.0.1:${rabbit.address.port}`;
  setDoor({ state: 'relayed', targets: { amqp, mqtt: `mqtt://${mqtt}`, stomp: `stomp://${stomp}` } });
  await warren.addUser('app', 'secret');
  return warren.node.ports;
}

test('RabbitMQ takes a relayed client for the user that Warren has checked, in the same vhost', async (t) => {
  const ports = await startRelay(t, { 'stomp.default_user': 'app', 'stomp.default_pass': 'secret' });
  const twice = Buffer.concat([amqplain('guest', 'guest'), amqplain('app', 'secret')]);
  assert.equal(await amqpLogin(t, ports.amqp, 'AMQPLAIN', twice), 'accepted');
  assert.equal(await mqttLogin(t, ports.mqtt!, mqttConnect({ username: 'app', password: 'secret' })).code, 0);
  await (await stompLogin(t, ports.stomp!, 'accept-version:1.2')).next('CONNECTED');
  const listed = async () => (await api.ok('GET', '/api/connections?columns=user,vhost')) as readonly unknown[];
  await eventually(3, async () => (await listed()).length);
  assert.deepEqual(await listed(), new Array(3).fill({ user: 'app', vhost: '/' }));
});

test('a name that RabbitMQ would shorten to another user is refused', async (t) => {
  const ports = await startRelay(t, { 'mqtt.ignore_colons_in_username': 'true' });
  assert.equal(await mqttLogin(t, ports.mqtt!, mqttConnect({ username: '/:guest', password: 'guest' })).code, 4);
  const spaced = await stompLogin(t, ports.stomp!, 'accept-version:1.0\nlogin: guest\npasscode:guest');
  assert.match(await spaced.error(), /Access refused/);
});

// The relay does not look for such a frame, so it depends on this.
test('RabbitMQ ends a STOMP connection that logs in again', async (t) => {
  const ports = await startRelay(t, {});
  const client = await stompLogin(t, ports.stomp!, 'login:app\npasscode:secret');
  await client.next('CONNECTED');
  client.send('CONNECT', { login: 'guest', passcode: 'guest' });
  await client.closed();
  assert.ok(client.unread.every(({ command }) => command === 'ERROR'));
});
