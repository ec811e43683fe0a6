/** The ports of MQTT: plugins, TLS and the PROXY protocol. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync } from 'node:fs';
import { connect } from 'node:net';
import { type TestContext, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import type { StartNodeOptions } from '../../../node/index.ts';
import { warrenctl } from '../../support/broker/warrenctl.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { version1 } from '../../support/proxy-headers.ts';
import { eventually } from '../../support/wait-for.ts';
import { RawMqttClient } from './support/client.ts';
import { type MqttNode, startMqttNode } from './support/node.ts';
import { webSocketStream } from './support/websocket.ts';

const host = '127.0.0.1';
const listenersOf = ({ admin }: MqttNode) =>
  admin.node.status().listeners.filter(({ protocol }) => protocol.includes('mqtt'));

/** Starts a node, and adds a function that runs `warrenctl plugins` for it. */
async function startWithPlugins(context: TestContext, { config }: StartNodeOptions = {}) {
  const cookie = randomBytes(16).toString('hex');
  const started = await startMqttNode(context, {
    admin: true,
    config: { ...config, 'warren.cookie': cookie, 'distribution.port': 0 },
  });
  const target = ['--erlang-cookie', cookie, '--address', `${host}:${started.node.ports.admin}`];
  const plugins = (...words: readonly string[]) => warrenctl(['plugins', ...words, ...target]);
  return { ...started, plugins };
}

test('disabling a plugin closes its port and its connections, and sessions survive', async (context) => {
  const node = await startWithPlugins(context);
  const session = { clientId: 'device', clean: false };
  const silent = await RawMqttClient.open(node.port);
  const device = await RawMqttClient.connect(node.port, session);
  await device.subscribe('a', 1);
  const browser = await RawMqttClient.connect(await webSocketStream(node.webSocketUrl));

  await node.plugins('disable', 'rabbitmq_web_mqtt');
  await browser.closed();
  await device.ping();
  await node.plugins('disable', 'rabbitmq_mqtt');
  await Promise.all([device.closed(), silent.closed()]);
  assert.deepEqual(listenersOf(node), []);

  await node.plugins('enable', 'rabbitmq_web_mqtt');
  const again = await RawMqttClient.connect(listenersOf(node)[0]!.port, session);
  assert.equal(again.connack.sessionPresent, true);
});

test('an unusable port causes a warning at the start, and makes the command that enables it fail', async (context) => {
  const first = await startMqttNode(context);
  const node = await startWithPlugins(context, {
    config: { 'web_mqtt.tcp.port': first.port, 'mqtt.listeners.ssl.default': `${host}:0` },
  });
  const warnings = () => node.admin.node.status().warnings.join();
  assert.match(warnings(), /MQTT over TLS is not served: .*certfile/);
  assert.match(warnings(), /is taken by another program; set another one with web_mqtt.tcp.port/);
  await node.plugins('disable', 'rabbitmq_web_mqtt');
  assert.doesNotMatch(warnings(), /is taken/);
  await assert.rejects(node.plugins('enable', 'rabbitmq_web_mqtt'), /is taken/);
  await assert.rejects(node.plugins('is_enabled', 'rabbitmq_web_mqtt'), { code: 69 });
  await RawMqttClient.connect(node.port);
});

test('both TLS ports accept client certificates, carry large messages, and renew their certificate', async (context) => {
  const authority = TestAuthority.create();
  const issue = (name: string) => authority.issue(name, { subject: `/CN=${name}`, alternativeNames: `IP:${host}` });
  const [server, renewed, guest] = [issue('server'), issue('renewed'), issue('guest')];
  const files = {
    certfile: server.certFile,
    keyfile: server.keyFile,
    cacertfile: authority.certFile,
    verify: 'verify_peer',
  };
  const under = (prefix: string) =>
    Object.fromEntries(Object.entries(files).map(([key, value]) => [`${prefix}.${key}`, value]));
  const { node, api } = await startMqttNode(context, {
    config: {
      ...under('ssl_options'),
      ...under('web_mqtt.ssl'),
      'mqtt.listeners.ssl.default': `${host}:0`,
      'web_mqtt.ssl.listener': `${host}:0`,
      'mqtt.ssl_cert_login': true,
      ssl_cert_login_from: 'common_name',
    },
  });
  const tls = { ca: authority.cert, cert: guest.cert, key: guest.key };
  const device = await RawMqttClient.connect(connectTls({ ...tls, host, port: node.ports.mqtts! }));
  const browser = await RawMqttClient.connect(await webSocketStream(`wss://${host}:${node.ports.webMqtts}/ws`, tls));
  const shown = { auth_mechanism: 'EXTERNAL', peer_cert_subject: 'CN=guest' };
  assert.deepEqual(await api.ok('GET', `/api/connections?columns=${Object.keys(shown)}`), [shown, shown]);
  const body = randomBytes(3_000_000);
  for (const client of [device, browser]) await client.subscribe('a', 1);
  await browser.publish('a', body, { qos: 1 });
  for (const client of [device, browser]) assert.ok(body.equals(Buffer.from((await client.receive()).payload)));

  copyFileSync(renewed.certFile, server.certFile);
  copyFileSync(renewed.keyFile, server.keyFile);
  for (const port of [node.ports.mqtts!, node.ports.webMqtts!]) {
    await eventually('renewed', async () => {
      const socket = connectTls({ ...tls, host, port });
      await once(socket, 'secureConnect');
      const { subject } = socket.getPeerCertificate();
      socket.destroy();
      return subject.CN;
    });
  }
  await Promise.all([device.ping(), browser.ping()]);
});

test('behind a proxy, clients have the address in its header', async (context) => {
  const config = { 'mqtt.proxy_protocol': true, 'web_mqtt.proxy_protocol': true, loopback_users: 'none' };
  const { node, api, port, webSocketUrl } = await startMqttNode(context, { config });
  const proxied = (to: number, from: number) => {
    const socket = connect({ host, port: to });
    socket.write(version1(`TCP4 192.0.2.1 192.0.2.2 ${from} ${to}`));
    return socket;
  };
  // Test two clients: the first one waits for the protocol code to load, and the second one does not.
  for (const from of [1, 2]) {
    await RawMqttClient.connect(proxied(port, from));
    await RawMqttClient.connect(
      await webSocketStream(webSocketUrl, { createConnection: () => proxied(node.ports.webMqtt!, from) }),
    );
  }
  assert.deepEqual(
    await api.ok('GET', '/api/connections?columns=peer_host'),
    Array(4).fill({ peer_host: '192.0.2.1' }),
  );
});

test('mqtt.ssl_cert_client_id_from binds the client id to the certificate', async (context) => {
  const authority = TestAuthority.create('authority');
  const server = authority.issue('server', { subject: '/CN=localhost' });
  const { cert, key } = authority.issue('device', { subject: '/CN=device' });
  const config = {
    'mqtt.listeners.ssl.1': `${host}:0`,
    'ssl_options.certfile': server.certFile,
    'ssl_options.keyfile': server.keyFile,
    'ssl_options.cacertfile': authority.certFile,
    'ssl_options.verify': 'verify_peer',
    'mqtt.ssl_cert_client_id_from': 'distinguished_name',
  };
  const { node } = await startMqttNode(context, { config });
  for (const [clientId, code] of [
    ['CN=device', 0],
    ['CN=other', 0x85],
    ['', 0x85],
  ] as const) {
    const socket = connectTls({ cert, key, host, port: node.ports.mqtts!, rejectUnauthorized: false });
    const client = await RawMqttClient.open(socket, 5);
    assert.equal((await client.login({ clientId })).reasonCode, code, clientId);
    socket.destroy();
  }
});

test('mqtt.max_connections counts the clients of all versions and ports, and a WebSocket port sends HSTS', async (context) => {
  const config = { 'mqtt.max_connections': 2, 'web_mqtt.hsts.policy': 'max-age=9' };
  const { port, webSocketUrl } = await startMqttNode(context, { config });
  const first = await RawMqttClient.connect(port);
  await RawMqttClient.connect(await webSocketStream(webSocketUrl), { protocolVersion: 5 });
  const codeOfNext = async () => (await (await RawMqttClient.open(port, 5)).login({})).reasonCode;
  assert.equal(await codeOfNext(), 0x97);
  first.socket.destroy();
  await eventually(0, codeOfNext);
  const { headers } = await fetch(webSocketUrl.replace('ws', 'http'));
  assert.equal(headers.get('strict-transport-security'), 'max-age=9');
});
