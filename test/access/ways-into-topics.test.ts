/** Topic permissions apply to every exchange that routes by topics, and to the ways on which messages enter it. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, type TestContext, test } from 'node:test';
import amqp, { type ConfirmChannel } from 'amqplib';
import { startApiNode } from '../plugins/management/support/api.ts';
import { TestSigner } from './support/tokens.ts';

const SETTING = 'topic_permissions.check_indirect';
const DELAYED = { type: 'x-delayed-message', arguments: { 'x-delayed-type': 'topic' } };
const signer = new TestSigner();

/** Starts a node with the user `billing`, who may write `billing.*` to and read `order.*` from each of the exchanges. */
async function start(scope: Parameters<typeof startApiNode>[0], config: Record<string, string>) {
  const { api, node } = await startApiNode(scope, { config });
  const grant = { user: 'billing', vhost: '/' };
  await api.ok('POST', '/api/definitions', {
    users: [{ name: 'billing', password: 'pw', tags: [] }],
    permissions: [{ ...grant, configure: '.*', write: '.*', read: '.*' }],
    topic_permissions: ['events', 'amq.topic', 'later', 'delayed', 'delayed-direct'].map((exchange) => {
      return { ...grant, exchange, write: '^billing\\.', read: '^order\\.' };
    }),
  });
  await api.ok('PUT', '/api/exchanges/%2F/events', { type: 'topic' });
  const open = async (t: TestContext, password = 'pw') => {
    const connection = await amqp.connect({
      port: node.ports.amqp,
      hostname: '127.0.0.1',
      username: 'billing',
      password,
    });
    connection.on('error', () => {});
    t.after(() => connection.close().catch(() => {})); // the node may have stopped
    return (await connection.createConfirmChannel()).on('error', () => {}); // the call is rejected too
  };
  return { api, open };
}

const { api, open } = await start(
  { after },
  { ...signer.settings, 'auth_backends.1': 'internal', 'auth_backends.2': 'oauth2' },
);

async function refusalOfPublish(channel: ConfirmChannel, exchange: string, key: string, options = {}) {
  channel.publish(exchange, key, Buffer.from(key), options);
  const [error] = await Promise.race([once(channel, 'error'), channel.waitForConfirms().then(() => [''])]);
  return String(error);
}

test('topic permissions apply to a delayed exchange of the type topic, and not to one of the type direct', async (t) => {
  await api.ok('PUT', '/api/exchanges/%2F/delayed', DELAYED);
  await api.ok('PUT', '/api/exchanges/%2F/delayed-direct', { ...DELAYED, arguments: { 'x-delayed-type': 'direct' } });
  const channel = await open(t);
  await channel.assertQueue('due');
  await channel.bindQueue('due', 'delayed', 'order.#');
  await channel.bindQueue('due', 'delayed-direct', 'secret');
  const delay = { headers: { 'x-delay': 1 } };
  assert.equal(await refusalOfPublish(channel, 'delayed', 'billing.sent', delay), '');
  assert.equal(await refusalOfPublish(channel, 'delayed-direct', 'order.paid', delay), '');
  assert.match(await refusalOfPublish(channel, 'delayed', 'order.paid', delay), /403.*topic 'order.paid'/);
  await assert.rejects((await open(t)).bindQueue('due', 'delayed', '#'), /403.*read access to topic '#'/);
  await assert.rejects((await open(t)).assertQueue('forging', { deadLetterExchange: 'delayed' }), /403.*topic '#'/);
});

test('a topic permission suspends a binding of a delayed exchange of the type topic', async (t) => {
  await api.ok('PUT', '/api/exchanges/%2F/delayed-open', DELAYED);
  const channel = await open(t);
  await channel.assertQueue('all');
  await channel.bindQueue('all', 'delayed-open', '#');
  await api.ok('PUT', '/api/topic-permissions/%2F/billing/delayed-open', { write: '.*', read: '^order' });
  assert.equal(await refusalOfPublish(channel, 'delayed-open', 'secret'), '');
  assert.equal(await channel.get('all'), false);
});

test('the refusal of a dead-letter exchange names the remedies, within the 255 bytes of AMQP', async (t) => {
  const refusalFor = async (deadLetterExchange: string) =>
    (await open(t)).assertQueue('billing.retry', { deadLetterExchange }).then(() => '', String);
  assert.match(
    await refusalFor('events'),
    /x-dead-letter-routing-key.*a policy.*topic_permissions.check_indirect = false"$/,
  );
  assert.match(await refusalFor('amq.topic'), /x-dead-letter-routing-key.*a policy[^=]*$/);
});

test(`${SETTING} = false allows every way into an exchange other than that of MQTT`, async (t) => {
  const lenient = await start(t, { [SETTING]: 'false' });
  const channel = await lenient.open(t);
  await channel.assertQueue('retry', { deadLetterExchange: 'events' });
  await channel.assertQueue('early', { deadLetterExchange: 'later' });
  await channel.assertExchange('own', 'direct', { alternateExchange: 'events' });
  await channel.bindExchange('events', 'own', 'billing.sent');
  await channel.bindExchange('amq.topic', 'own', 'billing.mqtt');
  assert.equal(await refusalOfPublish(channel, 'own', 'order.paid', { CC: 'billing.sent' }), '');
  assert.match(await refusalOfPublish(channel, 'own', 'order.paid', { CC: 'billing.mqtt' }), /406/);
  assert.match(await refusalOfPublish(await lenient.open(t), 'events', 'order.paid'), /403/);
  await assert.rejects((await lenient.open(t)).assertQueue('forging', { deadLetterExchange: 'amq.topic' }), /403/);
});

test('a binding into a topic exchange is accepted if only one key matches it, and the user may write that key', async (t) => {
  for (const [source, key, isAccepted] of [
    ['amq.direct', 'billing.sent', true],
    ['amq.direct', 'billing.*', true],
    ['amq.direct', 'order.paid', false],
    ['amq.rabbitmq.trace', 'billing.sent', true],
    ['amq.rabbitmq.trace', 'billing.*', false],
    ['amq.fanout', 'billing.sent', false],
    ['amq.headers', 'billing.sent', false],
  ] as const) {
    const bound = (await open(t)).bindExchange('events', source, key);
    await (isAccepted ? bound : assert.rejects(bound, /403.*write access to topic/, `${source} ${key}`));
  }
});

test('CC cannot carry a forged key over a binding with a literal key, also in a dead letter', async (t) => {
  const channel = await open(t);
  await channel.assertExchange('outbox', 'direct');
  await channel.bindExchange('events', 'outbox', 'billing.sent');
  // A user who could not make the binding does not take it over, which would end its check.
  const token = await signer.sign({ sub: 'app', scope: 'mq.write:*/* mq.read:*/*' });
  await (await open(t, token)).bindExchange('events', 'outbox', 'billing.sent');
  await api.ok('PUT', '/api/queues/%2F/audit', {});
  await api.ok('POST', '/api/bindings/%2F/e/events/q/audit', { routing_key: '#' });
  await channel.assertQueue('bounce', { deadLetterExchange: 'outbox', maxLength: 0 });
  assert.equal(await refusalOfPublish(channel, '', 'order.paid', { CC: ['bounce', 'billing.sent'] }), '');
  for (const [key, CC] of [
    ['order.paid', 'billing.sent'],
    ['billing.sent', 'order.paid'],
  ] as const) {
    assert.match(await refusalOfPublish(await open(t), 'outbox', key, { CC }), /406.*'order.paid'/);
  }
  const headers = encodeURIComponent(JSON.stringify({ CC: ['billing.sent'] }));
  const explained = await api.ok('GET', `/api/explain/route/%2F/outbox?routing_key=order.paid&headers=${headers}`);
  assert.match(JSON.stringify(explained.findings), /refuses the message: CC and BCC/);
  assert.equal(await refusalOfPublish(channel, 'outbox', 'billing.copy', { CC: 'billing.sent' }), '');
  assert.equal(((await channel.get('audit')) || assert.fail()).fields.routingKey, 'billing.copy');
  assert.equal(await channel.get('audit'), false);
});

test('a repeated bind by a user with few keys does not make the CC of other publishers fail', async (t) => {
  await api.ok('PUT', '/api/exchanges/%2F/shared', { type: 'topic' });
  await api.ok('POST', '/api/bindings/%2F/e/shared/e/events', { routing_key: 'billing.paid' });
  const channel = await open(t);
  await channel.bindExchange('events', 'shared', 'billing.paid');
  assert.equal(await refusalOfPublish(channel, 'shared', 'billing.paid', { CC: 'copy' }), '');
});

test('a topic permission applies to an exchange that does not exist yet', async (t) => {
  const ways: readonly ((channel: ConfirmChannel, target: string) => Promise<unknown>)[] = [
    (channel, target) => channel.assertQueue('', { deadLetterExchange: target }),
    (channel, target) => channel.assertQueue('', { deadLetterExchange: target, deadLetterRoutingKey: 'order.paid' }),
    (channel, target) => channel.assertExchange('front', 'fanout', { alternateExchange: target }),
  ];
  for (const way of ways) {
    await assert.rejects(way(await open(t), 'later'), /403.*write access to topic/);
    await way(await open(t), 'without-a-topic-permission');
  }
  await (await open(t)).assertQueue('', { deadLetterExchange: 'later', deadLetterRoutingKey: 'billing.late' });
});

test('a token without topics can name a missing exchange only if it may declare that exchange itself', async (t) => {
  const token = await signer.sign({ sub: 'app', scope: 'mq.configure:*/own* mq.write:*/* mq.read:*/*' });
  await (await open(t, token)).assertQueue('own', { deadLetterExchange: 'own-letters' });
  await assert.rejects(
    (await open(t, token)).assertQueue('own-2', { deadLetterExchange: 'later' }),
    /403.*declare the exchange first/,
  );
});
