/** A migration sends nothing in plain text that had TLS, and copies or names what else protects the old broker. */
import assert from 'node:assert/strict';
import { createServer } from 'node:net';
import { type TestContext, test } from 'node:test';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import { TestAuthority } from '../../support/certificates.ts';
import { startApiNode } from '../management/support/api.ts';
import { listen, startOldCluster } from './old-cluster.ts';

const STEP = '/api/operations/migration_step';
const authority = TestAuthority.create();
const { certFile, keyFile } = authority.issue('server', { subject: '/CN=localhost', alternativeNames: 'IP:127.0.0.1' });
const TLS = {
  'listeners.ssl.default': '127.0.0.1:0',
  'mqtt.listeners.ssl.default': '127.0.0.1:0',
  'ssl_options.certfile': certFile,
  'ssl_options.keyfile': keyFile,
};

async function warrenWithTls(t: TestContext, config = {}) {
  const warren = await startApiNode(t, { mqtt: true, config: { ...TLS, ...config } });
  const { amqps, mqtts } = warren.node.ports;
  const trust = { ca: authority.cert, reconnectPeriod: 0 };
  return {
    ...warren,
    connectAmqps: async () => (await amqp.connect(`amqps://127.0.0.1:${amqps}`, trust)).on('error', () => {}),
    connectMqtts: () => mqtt.connectAsync(`mqtts://guest:guest@127.0.0.1:${mqtts}`, trust),
  };
}

test('with an http URL, clients and the cutover use the TLS ports of the old broker', async (t) => {
  const warren = await warrenWithTls(t, { 'amqp_client.ssl_options.cacertfile': authority.certFile });
  const old = await startApiNode(t, { mqtt: true, config: { ...TLS, cluster_name: 'old' } });
  await old.api.ok('PUT', '/api/queues/%2F/jobs', { durable: true });
  await warren.api.ok('POST', STEP, { step: 'start', url: `http://guest:guest@127.0.0.1:${old.api.port}` });
  const secured = async () => (await old.api.ok('GET', '/api/connections')).map(({ ssl }: { ssl: boolean }) => ssl);
  const clients = [await warren.connectAmqps(), await warren.connectMqtts()] as const;
  assert.deepEqual(await secured(), [true, true]);
  await Promise.all([clients[0].close(), clients[1].endAsync()]);
  await warren.api.ok('POST', STEP, { step: 'finish', only_vhost: '/' });
  assert.deepEqual([...new Set(await secured())], [true]);
});

test('a TLS port that cannot be verified is given up only with --allow-plain-text', async (t) => {
  const warren = await warrenWithTls(t);
  const old = await startApiNode(t, { config: { ...TLS, cluster_name: 'old' } });
  const input = { step: 'start', url: `http://guest:guest@127.0.0.1:${old.api.port}` };
  assert.match(
    (await warren.api.request('POST', STEP, input)).text,
    /AMQP port amqps:.*cacertfile.*--allow-plain-text/,
  );
  const { findings } = await warren.api.ok('POST', STEP, { ...input, allow_plain_text: true });
  assert.match(JSON.stringify(findings), /relays the TLS clients of these protocols in plain text/);
  await (await warren.connectAmqps()).close();
});

test('Warren without a TLS port passes over one that it cannot verify, unless the migration uses it', async (t) => {
  const warren = await startApiNode(t);
  const old = await startApiNode(t, { config: { ...TLS, cluster_name: 'old' } });
  const input = { step: 'start', url: `http://guest:guest@127.0.0.1:${old.api.port}` };
  const { findings } = await warren.api.ok('POST', STEP, input);
  assert.match(JSON.stringify(findings), /refuses their TLS clients.*The cutover moves the messages without TLS/);
  await (await amqp.connect(warren.amqpUrl)).close();
  const amqp_url = `amqps://127.0.0.1:${old.node.ports.amqps}?cacertfile=${authority.certFile}`;
  await warren.api.ok('POST', STEP, { ...input, amqp_url });
  assert.match((await warren.api.request('POST', STEP, input)).text, /Cannot reach the AMQP port amqps:/);
});

test('without a TLS port on the old broker, a TLS client is refused before its password is sent', async (t) => {
  const warren = await warrenWithTls(t);
  const { nodes } = await startOldCluster(t);
  const { findings } = await warren.api.ok('POST', STEP, { step: 'start', url: nodes[0]!.url });
  assert.match(JSON.stringify(findings), /\["AMQP","MQTT"\],"count":2,"text":"[^"]*refuses their TLS clients/);
  for (const node of nodes) node.connections = 0;
  await assert.rejects(warren.connectAmqps());
  await assert.rejects(warren.connectMqtts());
  const wrong = `amqps://guest:wrong@127.0.0.1:${warren.node.ports.amqps}`;
  await assert.rejects(amqp.connect(wrong, { ca: authority.cert }), /ACCESS/);
  assert.deepEqual(
    nodes.map(({ connections }) => connections),
    [0, 0, 0],
  );
  await (await amqp.connect(warren.amqpUrl)).close();
});

test('a reported AMQP port gets the password only after it has named the cluster', async (t) => {
  const warren = await startApiNode(t);
  const { nodes, api } = await startOldCluster(t);
  await api.ok('PUT', '/api/queues/%2F/jobs', { durable: true });
  const stranger = await startApiNode(t, { config: { cluster_name: 'stranger', default_pass: 'other' } });
  nodes[0]!.ports.amqp = stranger.node.ports.amqp!;
  const check = async () => (await warren.api.request('POST', STEP, { step: 'check', url: nodes[0]!.url })).text;
  assert.match(await check(), /belongs to the cluster 'stranger'/);
  nodes[0]!.ports.amqp = await listen(
    t,
    createServer((socket) => socket.end('HTTP/1.1 400\r\n\r\n')),
  );
  assert.match(await check(), /Cannot reach the AMQP port/);
});

test('limits, topic permissions, operator policies and the protection from deletion are copied', async (t) => {
  const warren = await startApiNode(t);
  const { nodes, api } = await startOldCluster(t);
  const objects = {
    'vhosts/shop': {},
    'users/app': { password: 'app', tags: '' },
    'vhost-limits/shop/max-queues': { value: 5 },
    'user-limits/app/max-channels': { value: 7 },
    'topic-permissions/shop/app': { exchange: 'amq.topic', write: '^a', read: '^b' },
    'operator-policies/shop/cap': { pattern: '.*', definition: { 'max-length': 9 }, 'apply-to': 'queues' },
  };
  for (const [path, body] of Object.entries(objects)) await api.ok('PUT', `/api/${path}`, body);
  await api.ok('POST', '/api/vhosts/shop/deletion/protection');
  await warren.api.ok('POST', STEP, { step: 'start', url: nodes[0]!.url });
  for (const path of ['vhost-limits', 'user-limits', 'topic-permissions', 'operator-policies']) {
    assert.deepEqual(await warren.api.ok('GET', `/api/${path}`), await api.ok('GET', `/api/${path}`));
  }
  assert.match((await warren.api.request('DELETE', '/api/vhosts/shop')).text, /protected/);
});

test('check names the protection that cannot be copied', async (t) => {
  const warren = await startApiNode(t, { config: { 'loopback_users.guest': 'false' } });
  await warren.api.ok('PUT', '/api/users/setup', { password: 'setup', tags: 'administrator' });
  await warren.api.ok('PUT', '/api/permissions/%2F/setup', { configure: '', write: '', read: '.*' });
  const old = await startOldCluster(t);
  old.edit = (path, json) => {
    if (path === 'nodes')
      json[2].enabled_plugins = ['rabbitmq_auth_backend_ldap', 'rabbitmq_trust_store', 'rabbitmq_top'];
    const socket_opts = { fail_if_no_peer_cert: true };
    if (path === 'overview') json.listeners.push({ node: 'far', protocol: 'stomp/ssl', ip_address: '::', socket_opts });
  };
  const { findings } = await warren.api.ok('POST', STEP, { step: 'check', url: old.nodes[0]!.url });
  assert.deepEqual(
    findings.map(({ names }: { names: string[] }) => names.slice(0, 2)),
    [
      ['stomp/ssl'],
      ['rabbitmq_auth_backend_ldap', 'rabbitmq_trust_store'],
      ["user 'setup'", "permission of 'setup' in '/'"],
      ["user 'guest'"],
      ['loopback_users', 'auth_mechanisms'],
      ["user 'guest'"], // its password hash
    ],
  );
});
