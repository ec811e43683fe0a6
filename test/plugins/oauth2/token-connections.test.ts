/** Clients with tokens on a running node: renewal, expiry, and the HTTP API. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import amqp from 'amqplib';
import { TestSigner } from '../../access/support/tokens.ts';
import { startApiNode } from '../management/support/api.ts';

const signer = new TestSigner();
const config = { ...signer.settings, 'auth_backends.2': 'internal', 'management.disable_basic_auth': true };
const { amqpUrl, api } = await startApiNode({ after }, { config });
const ALL = 'mq.configure:*/* mq.write:*/*/* mq.read:*/*/*';

async function connect(claims: Readonly<Record<string, unknown>>) {
  const connection = await amqp.connect(amqpUrl, {
    credentials: amqp.credentials.plain('', await signer.sign(claims)),
  });
  connection.on('error', () => {});
  const closed = new Promise<string>((resolve) => connection.on('close', (error) => resolve(String(error))));
  const channel = await connection.createConfirmChannel();
  const renew = async (next: typeof claims) => connection.updateSecret(Buffer.from(await signer.sign(next)), 'test');
  return { connection, channel, closed, renew };
}

test('the scopes of a new token apply to a publisher at once', async () => {
  const { connection, channel, renew } = await connect({ scope: ALL });
  const failed = new Promise((resolve) => channel.on('error', resolve));
  channel.publish('amq.topic', 'us.1', Buffer.alloc(0));
  await channel.waitForConfirms();
  await renew({ scope: 'mq.write:*/amq.topic/eu.*' });
  channel.publish('amq.topic', 'eu.1', Buffer.alloc(0));
  await channel.waitForConfirms();
  channel.publish('amq.topic', 'us.1', Buffer.alloc(0));
  assert.match(String(await failed), /403.*us\.1/);
  await connection.close();
});

test('a new token that does not cover the connection closes it', async () => {
  const tag = 'mq.tag:impersonator';
  const scope = `${ALL} ${tag}`;
  const cases = [
    { scope, sub: 'bert' },
    { scope, exp: 1 },
    { scope: ALL },
    { scope: `${tag} mq.read:other/*` },
    { scope: `${tag} mq.write:*/*` },
  ];
  for (const claims of cases) {
    const { channel, closed, renew } = await connect({ scope });
    await channel.assertQueue('consumed');
    await channel.consume('consumed', () => {});
    renew(claims).catch(() => {});
    assert.match(await closed, /530.*New secret was refused/);
  }
});

test('a connection is closed when its token expires, unless it was renewed', async (t) => {
  const exp = Math.floor(Date.now() / 1000) + 3600;
  const [expiring, renewed] = [await connect({ scope: ALL, exp }), await connect({ scope: ALL, exp })];
  await renewed.renew({ scope: ALL });
  t.mock.method(Date, 'now', () => exp * 1000);
  assert.match(await expiring.closed, /320.*the token of user 'anna' has expired/);
  await renewed.channel.assertQueue('still-open');
  await renewed.connection.close();
});

async function get(path: string, claims: Readonly<Record<string, unknown>>) {
  return api.request('GET', path, undefined, { authorization: `Bearer ${await signer.sign(claims)}` });
}

test('the HTTP API takes a Bearer token with a tag, and says if it has expired', async () => {
  const scope = 'mq.tag:management';
  assert.equal((await get('/api/whoami', { scope })).json.name, 'anna');
  assert.equal((await get('/api/whoami', { scope: ALL })).status, 401);
  const { status, json } = await get('/api/whoami', { scope, exp: 1 });
  assert.deepEqual([status, json.reason], [401, 'the token has expired']);
});

test('two tokens of one user do not share the answers of the HTTP API', async () => {
  assert.notDeepEqual((await get('/api/exchanges', { scope: `mq.tag:management ${ALL}` })).json, []);
  assert.deepEqual((await get('/api/exchanges', { scope: 'mq.tag:management' })).json, []);
});

test('with disable_basic_auth, the HTTP API refuses a password that works for AMQP', async () => {
  await (await amqp.connect(amqpUrl)).close();
  const { status, json } = await api.request('GET', '/api/whoami');
  assert.match(`${status} ${json.reason}`, /^401 .*basic auth disabled/);
});
