/** Logins, permissions and limits of HTTP publishing, and what operators see of its connections. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { startNode } from '../../../node/index.ts';
import { AuthServer } from '../../access/support/auth-server.ts';
import { TestSigner, VALID_CLAIMS } from '../../access/support/tokens.ts';
import { ALL_PERMISSIONS } from '../../support/broker/admin.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { version1 } from '../../support/proxy-headers.ts';
import { eventually } from '../../support/wait-for.ts';
import { basic, HttpPublisher, headOf, pathOf, RawHttp } from './support/client.ts';
import { startHttpNode, takeAll } from './support/node.ts';

const { http, api, admin, channel, port, queue, node } = await startHttpNode({ after }, { 'prometheus.tcp.port': 0 });
const path = pathOf('amq.topic', 'allowed');

async function newUser(name: string): Promise<HttpPublisher> {
  await admin.addUser(name, 'secret');
  await admin.setPermissions(name, '/', ALL_PERMISSIONS);
  return new HttpPublisher(port, name, 'secret');
}

const statusOf = async (publisher: HttpPublisher, url = path) => (await publisher.post(url, 'x')).status;

test('the port is open only if it is configured', async (context) => {
  const plain = await startNode();
  context.after(() => plain.stop());
  assert.deepEqual([plain.ports.httpPublish, plain.ports.httpsPublish], [null, null]);
});

test('missing credentials get 401, and a refused login or vhost gets 424', async () => {
  for (const line of [`POST ${path}`, 'GET /stats']) {
    const anonymous = new RawHttp(port, `${line} HTTP/1.1\r\nhost: a\r\n\r\n`);
    assert.deepEqual(await anonymous.closed(), [401]);
    assert.match(anonymous.received, /www-authenticate: Basic realm=statelessd/);
  }
  await admin.addVhost('closed');
  const user = await newUser('outsider');
  assert.equal(await statusOf(user), 204);
  assert.equal((await user.post(path, 'x', { authorization: basic('outsider', 'wrong') })).status, 424);
  for (const vhost of ['closed', 'missing']) assert.equal(await statusOf(user, pathOf('', 'q', vhost)), 424);
});

test('changes of permissions, password and user apply to the next request of an open connection', async () => {
  const user = await newUser('changing');
  assert.equal(await statusOf(user), 204);
  await admin.setTopicPermissions('changing', '/', 'amq.topic', '^allowed$', '');
  assert.deepEqual([await statusOf(user, pathOf('amq.topic', 'other')), await statusOf(user)], [403, 204]);
  await admin.setPermissions('changing', '/', { ...ALL_PERMISSIONS, write: '^$' });
  assert.equal(await statusOf(user), 403);
  await api.ok('PUT', '/api/users/changing', { password: 'new', tags: '' });
  assert.equal(await statusOf(user), 424);
  const renewed = new RawHttp(port, headOf(path).replace(basic('guest', 'guest'), basic('changing', 'new')));
  assert.deepEqual(await renewed.answers(), [403]);
  await admin.deleteUser('changing');
  await renewed.closed();
});

test('users who share a connection have their own permissions and their own keys', async () => {
  const url = await queue('shared');
  await newUser('anna');
  await newUser('limited');
  await admin.setPermissions('limited', '/', { ...ALL_PERMISSIONS, write: '^$' });
  const statuses: number[] = [];
  for (const user of ['guest', 'limited', 'anna', 'guest', 'anna']) {
    const authorization = basic(user, user === 'guest' ? 'guest' : 'secret');
    statuses.push((await http.post(url, user, { authorization, 'idempotency-key': 'same' })).status);
  }
  assert.deepEqual(statuses, [204, 403, 204, 204, 204]);
  assert.deepEqual(await takeAll(channel, 'shared'), ['guest', 'anna']);
});

test('guessing passwords and exceeding a connection limit get 429', async () => {
  const guesses = Array.from({ length: 15 }, (_, i) => new HttpPublisher(port, 'nobody', `guess ${i}`).post(path, ''));
  const throttled = (await Promise.all(guesses)).find(({ status }) => status === 429);
  assert.match(String(throttled?.headers['retry-after']), /^[1-9]$/);

  const first = await newUser('single');
  await admin.setUserLimit('single', 'max-connections', 1);
  const second = new HttpPublisher(port, 'single', 'secret');
  assert.deepEqual([await statusOf(first), await statusOf(second)], [204, 429]);
  first.close();
  await eventually(204, () => statusOf(second));
});

test('an alarm refuses publishes with 503 until it ends', async () => {
  await admin.setMemoryAlarm(true);
  const { status, headers, text } = await http.post(path, 'x');
  await admin.setMemoryAlarm(false);
  assert.deepEqual([status, headers['retry-after'], /low on memory/.test(text)], [503, '1', true]);
  assert.equal(await statusOf(http), 204);
});

test('a connection appears in the API, the metrics and /stats, and an operator can close it', async () => {
  const user = await newUser('watched');
  for (let i = 0; i < 2; i++) await user.post(path, 'x', { 'user-agent': 'sensor/1' });
  const [{ name, protocol, client_properties, recv_oct, send_oct }] = await api
    .ok('GET', '/api/connections')
    .then((all) => all.filter((row: { user: string }) => row.user === 'watched'));
  assert.deepEqual([protocol, client_properties], ['HTTP publish', { product: 'sensor/1' }]);
  assert.ok(recv_oct > send_oct && send_oct > 0);
  const metrics = await (await fetch(`http://127.0.0.1:${node.ports.prometheus}/metrics`)).text();
  assert.match(metrics, /^rabbitmq_global_messages_confirmed_total\{protocol="http_publish"\} [1-9]/m);

  const stats = async (viewer: HttpPublisher) => JSON.parse((await viewer.send('GET', '/stats')).text);
  const own = await stats(user);
  assert.deepEqual(own.connections, { '/:watched': { connected: true, publishes: 2, queue_size: 0 } });
  assert.ok(own.port === port && own.requests['method.POST'] >= 2 && own.requests['response.204'] >= 2);
  await api.ok('DELETE', `/api/connections/${encodeURIComponent(name)}`);
  await eventually(false, async () => (await stats(http)).connections['/:watched'].connected);
});

test('an HTTP backend decides about logins and exchanges, and a Bearer token is a login', async (context) => {
  const server = await AuthServer.start();
  context.after(() => server.stop());
  server.answer = (question) => (/name=amq.direct|username=&/.test(question) ? 'deny' : 'allow');
  const signer = new TestSigner();
  const other = await startHttpNode(context, {
    ...signer.settings,
    ...server.settings(),
    'auth_backends.2': 'oauth2',
  });
  const user = new HttpPublisher(other.port, 'remote', 'secret');
  assert.deepEqual([await statusOf(user), await statusOf(user, pathOf('amq.direct', 'k'))], [204, 403]);
  const bearer = async (claims: Record<string, unknown>) => {
    const token = await signer.sign({ ...VALID_CLAIMS, scope: 'mq.write:*/*/*', ...claims });
    return user.post(path, 'x', { authorization: `Bearer ${token}` });
  };
  assert.equal((await bearer({})).status, 204);
  assert.match((await bearer({ exp: 1 })).text, /the token has expired/);
});

test('behind the PROXY protocol and TLS, a client has the address in the header', async (context) => {
  const authority = TestAuthority.create();
  const { certFile, keyFile } = authority.issue('server', { subject: '/CN=s', alternativeNames: 'DNS:localhost' });
  const secure = await startHttpNode(context, {
    'warren.http_publish.proxy_protocol': true,
    'warren.http_publish.max_connections': 2,
    'warren.http_publish.ssl.port': 0,
    'warren.http_publish.ssl.certfile': certFile,
    'warren.http_publish.ssl.keyfile': keyFile,
    loopback_users: 'none',
  });
  const header = (client: number) => version1(`TCP4 192.0.2.${client} 192.0.2.9 1000 80`);
  assert.deepEqual(await new RawHttp(secure.port, header(1) + headOf(path)).answers(), [204]);
  const { socket } = new RawHttp(secure.node.ports.httpsPublish!);
  await new Promise((resolve) => socket.write(header(2), resolve));
  const tls = connectTls({ socket, ca: authority.cert, servername: 'localhost' }).on('error', () => {});
  tls.write(headOf(path));
  assert.match(String(await once(tls, 'data')), /^HTTP\/1.1 204/);
  const rows = await secure.api.ok('GET', '/api/connections?columns=peer_host,ssl&sort=peer_host');
  assert.deepEqual(rows.slice(1), [
    { peer_host: '192.0.2.1', ssl: false },
    { peer_host: '192.0.2.2', ssl: true },
  ]);
  assert.deepEqual(await new RawHttp(secure.port, header(3) + headOf(path)).closed(), [429]);
});
