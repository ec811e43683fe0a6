/**
 * Sessions on one node: resumption, expiry, takeover and wills. To show that a message does not arrive, a test receives
 * a later one first.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { createQueue } from '../../../node/broker/queue/registry.ts';
import { ReasonCode } from '../../../proto/mqtt/errors.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { eventually } from '../../support/wait-for.ts';
import { RawMqttClient } from './support/client.ts';
import { startMqttNode } from './support/node.ts';
import {
  connect5,
  persistent,
  publishAll,
  queueNames,
  receiveTexts,
  subscriberOf,
  userWith,
  willOf,
} from './support/sessions.ts';

const { admin, port, api } = await startMqttNode({ after });

for (const protocolVersion of [3, 4, 5] as const) {
  test(`protocol level ${protocolVersion}: a persistent session keeps messages until a clean start`, async () => {
    const id = `keep${protocolVersion}`;
    const fields = { ...persistent(id), protocolVersion };
    const first = await subscriberOf(port, id, fields);
    await first.disconnect();
    await publishAll(port, id, 'a', 'b');
    const second = await RawMqttClient.connect(port, fields);
    assert.deepEqual(await receiveTexts(second, 2), ['a', 'b']);
    const third = await RawMqttClient.connect(port, { ...fields, clean: true });
    // MQTT 3.1 has no Session Present flag.
    assert.deepEqual(
      [first, second, third].map(({ connack }) => connack.sessionPresent),
      [false, protocolVersion > 3, false],
    );
    assert.deepEqual(await queueNames(api, id), []);
  });
}

test('a session without subscriptions is present, until a connection with expiry 0 ends', async () => {
  const flags = [];
  for (const seconds of [60, 0, 60])
    flags.push((await connect5(port, persistent('bare', seconds))).connack.sessionPresent);
  assert.deepEqual(flags, [false, true, false]);
});

for (const [id, atConnect, atReconnect, atDisconnect] of [
  ['clean', 0, null, null],
  ['connect', 1, null, null],
  ['reconnect', 3600, 1, null],
  ['disconnect', 3600, null, 0],
] as const) {
  test(`the queues are deleted after the last expiry interval that the client has set: ${id}`, async () => {
    let client = await subscriberOf(port, 'expiry', persistent(id, atConnect));
    await client.subscribe('expiry/0', 0);
    if (atReconnect !== null) client = await connect5(port, persistent(id, atReconnect));
    assert.deepEqual(await queueNames(api, id), [`mqtt-subscription-${id}qos0`, `mqtt-subscription-${id}qos1`]);
    await client.disconnect(
      atDisconnect === null ? {} : { reasonCode: 0, properties: { sessionExpiryInterval: atDisconnect } },
    );
    await eventually([], () => queueNames(api, id));
    assert.equal((await connect5(port, persistent(id))).connack.sessionPresent, false);
  });
}

test('subscription_ttl and durable_queue_type apply to a persistent session of MQTT 3.1.1', async (t) => {
  const node = await startMqttNode(t, {
    config: { 'mqtt.subscription_ttl': 1000, 'mqtt.durable_queue_type': 'quorum' },
  });
  const client = await subscriberOf(node.port, 'a', { protocolVersion: 4, clientId: 'ttl', clean: false });
  assert.equal((await node.api.ok('GET', '/api/queues/%2F/mqtt-subscription-ttlqos1')).type, 'quorum');
  await client.disconnect();
  await eventually([], () => queueNames(node.api, 'ttl'));
});

test('subscriptions with their options, messages and a delayed will survive a restart', async (t) => {
  const dataDir = temporaryFolder('mqtt-session');
  const before = await startMqttNode(t, { dataDir });
  const client = await connect5(before.port, persistent('restart'));
  await client.subscribe('r/+', 1, { properties: { subscriptionIdentifier: 7 } });
  await client.disconnect();
  await publishAll(before.port, 'r/1', 'stored');
  await connect5(before.port, { ...persistent('dying'), will: willOf('r/2', 'will', 1) });
  await before.node.stop();
  const resumed = await connect5((await startMqttNode(t, { dataDir })).port, persistent('restart'));
  const { payload, properties } = await resumed.receive();
  assert.deepEqual([String(payload), properties?.subscriptionIdentifier], ['stored', 7]);
  assert.deepEqual(await receiveTexts(resumed, 1), ['will']);
});

test('a queue and a binding from imported definitions are resumed as a session', async () => {
  await api.ok('PUT', '/api/queues/%2F/mqtt-subscription-oldqos1', {
    durable: true,
    arguments: { 'x-expires': 86_400_000 },
  });
  await api.ok('POST', '/api/bindings/%2F/e/amq.topic/q/mqtt-subscription-oldqos1', { routing_key: 'old.*' });
  await publishAll(port, 'old/1', 'a');
  const client = await connect5(port, persistent('old'));
  assert.deepEqual([await receiveTexts(client, 1), await client.unsubscribe('old/+')], [['a'], 0]);
});

test('a filter with a dot replaces or removes an imported binding with its key', async () => {
  const path = '/api/bindings/%2F/e/amq.topic/q/mqtt-subscription-dotsqos1';
  await api.ok('PUT', '/api/queues/%2F/mqtt-subscription-dotsqos1', { durable: true });
  for (const key of ['v1.0.a', 'v1.0.b']) await api.ok('POST', path, { routing_key: key });
  const client = await connect5(port, persistent('dots'));
  await client.subscribe('v1.0/a', 1);
  assert.equal(await client.unsubscribe('v1.0/b'), 0);
  const filters = (await api.ok('GET', path)).map((it: { arguments: object }) => Object.values(it.arguments)[0]);
  assert.deepEqual(filters, ['v1.0/a']);
});

test('a user without the permissions for a session can neither take it over nor discard its queues', async () => {
  const owner = await subscriberOf(port, 'secret', persistent('guarded'));
  for (const [login, clean] of [
    [await userWith(api, 'no-topic', '^public'), false],
    [await userWith(api, 'no-queue', '.*', '^amq'), false],
    [await userWith(api, 'no-queue', '.*', '^amq'), true],
  ] as const) {
    const connack = await (await RawMqttClient.open(port, 5)).login({ ...persistent('guarded'), ...login, clean });
    assert.equal(connack.reasonCode, ReasonCode.notAuthorized);
  }
  await publishAll(port, 'secret', 'a');
  assert.deepEqual(await receiveTexts(owner, 1), ['a']);
});

test('a takeover disconnects the old client and repeats its unacknowledged messages first', async () => {
  const old = await subscriberOf(port, 'take', persistent('take'));
  await publishAll(port, 'take', 'a', 'b');
  await old.next('publish');
  const client = await connect5(port, persistent('take'));
  await publishAll(port, 'take', 'c');
  assert.equal((await old.next('disconnect')).reasonCode, ReasonCode.sessionTakenOver);
  assert.deepEqual(await receiveTexts(client, 3), ['a', 'b', 'c']);
});

test('a will is published unless the client disconnects normally or returns within the delay', async () => {
  const watcher = await subscriberOf(port, 'will');
  const connect = (id: string, delay = 0, expiry = 3600) =>
    connect5(port, { ...persistent(id, expiry), will: willOf('will', id, delay) });
  await (await connect('normal')).disconnect();
  (await connect('returns', 600)).destroy();
  await (await connect5(port, persistent('returns', 0))).disconnect();
  const endings: Record<string, (id: string) => Promise<unknown>> = {
    'lost connection': async (id) => (await connect(id)).destroy(),
    'DISCONNECT with will': async (id) => (await connect(id)).disconnect({ reasonCode: 4 }),
    takeover: (id) => connect(id).then(() => connect5(port, persistent(id))),
    'clean start during the delay': (id) => connect(id, 600).then(() => connect5(port, { clientId: id })),
    'expiry during the delay': async (id) => (await connect(id, 600, 1)).destroy(),
  };
  for (const [id, end] of Object.entries(endings)) {
    await end(id);
    assert.deepEqual(await receiveTexts(watcher, 1), [id]);
  }
});

test('the wills of a revoked or deleted user are published at once, also delayed ones', async () => {
  const watcher = await subscriberOf(port, 'withdrawn');
  const withdrawals = [() => admin.logins.revoke('leaving'), () => api.ok('DELETE', '/api/users/leaving')];
  for (const [index, withdraw] of withdrawals.entries()) {
    await api.ok('PUT', '/api/users/leaving', { password: 'p', tags: '' });
    await api.ok('PUT', '/api/permissions/%2F/leaving', { configure: '.*', write: '.*', read: '.*' });
    const login = { username: 'leaving', password: Buffer.from('p') };
    const connect = (id: string, delay: number, user = {}) =>
      connect5(port, { ...persistent(id), ...user, will: willOf('withdrawn', id, delay) });
    const ids = ['open', 'delayed', 'bystander'].map((id) => `${id}-${index}`);
    const open = await connect(ids[0]!, 600 * index, login);
    (await connect(ids[1]!, 600, login)).destroy();
    (await connect(ids[2]!, 600)).destroy();
    await eventually(1, async () => (await api.ok('GET', '/api/connections/username/leaving')).length);
    await withdraw();
    await open.closed();
    assert.deepEqual((await receiveTexts(watcher, 2)).sort(), [ids[1], ids[0]]);
    // A clean start publishes a waiting will.
    for (const clientId of ids) await connect5(port, { clientId });
    assert.deepEqual(await receiveTexts(watcher, 1), [ids[2]]);
  }
});

test('a delayed will is retained with its properties', async () => {
  const watcher = await subscriberOf(port, 'last/v1.0');
  const properties = { willDelayInterval: 1, contentType: 'text/plain' };
  const client = await connect5(port, {
    ...persistent('last'),
    will: { ...willOf('last/v1.0', 'gone'), retain: true, properties },
  });
  const startMs = performance.now();
  client.destroy();
  await watcher.receive();
  assert.ok(performance.now() - startMs > 900);
  const will = await (await subscriberOf(port, 'last/#')).receive();
  assert.deepEqual([will.topic, will.retain, will.properties], ['last/v1.0', true, { contentType: 'text/plain' }]);
});

test('a will is dropped if its permission is withdrawn while the client is connected', async () => {
  const watcher = await subscriberOf(port, 'withdrawn');
  await connect5(port, { ...(await userWith(api, 'anna', '.*')), clientId: 'anna', will: willOf('withdrawn', 'will') });
  await userWith(api, 'anna', '^other');
  await connect5(port, { clientId: 'anna' });
  await publishAll(port, 'withdrawn', 'later');
  assert.deepEqual(await receiveTexts(watcher, 1), ['later']);
});

test('revoking or deleting a user does not publish a will whose permission was withdrawn before', async () => {
  const watcher = await subscriberOf(port, 'door/#');
  for (const withdraw of [() => admin.logins.revoke('thief'), () => api.ok('DELETE', '/api/users/thief')]) {
    const login = await userWith(api, 'thief', '.*');
    const connect = (id: string) => connect5(port, { ...login, clientId: id, will: willOf(`door/${id}`, id) });
    const clients = [await connect('open'), await connect('state')];
    await userWith(api, 'thief', '^door.state$');
    await withdraw();
    for (const client of clients) await client.closed();
    // A CONNECT follows the will of its client id.
    for (const clientId of ['open', 'state']) await connect5(port, { clientId });
    await publishAll(port, 'door/later', 'later');
    assert.deepEqual(await receiveTexts(watcher, 2), ['state', 'later']);
  }
});

test('a client can reconnect while its previous SUBSCRIBE waits for a queue', async (t) => {
  let isWaiting = false;
  const createSilent: typeof createQueue = (...parts) =>
    Object.assign(createQueue(...parts), { subscribe: () => (isWaiting = true) });
  const node = await startMqttNode(t, { testing: { createQueue: createSilent } });
  const old = await connect5(node.port, { clientId: 'waiting' });
  old.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'a', qos: 1 }] });
  await eventually(true, () => isWaiting);
  await connect5(node.port, { clientId: 'waiting' });
  assert.deepEqual(await queueNames(node.api, 'waiting'), []);
});
