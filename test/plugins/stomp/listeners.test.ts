/** The ports of STOMP: TLS, the PROXY protocol, and the settings that change what clients see. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { TestAuthority } from '../../support/certificates.ts';
import { version1 } from '../../support/proxy-headers.ts';
import { RawStompClient } from '../../support/stomp/client.ts';
import { startStompNode } from '../../support/stomp/node.ts';
import { openWebSocket } from '../../support/stomp/websocket.ts';
import { soonerThan } from '../../support/wait-for.ts';
import { amqpClient } from '../management/objects/support.ts';

const host = '127.0.0.1';

test('both TLS ports accept client certificates as logins, and carry large messages', async (context) => {
  const authority = TestAuthority.create();
  const issue = (name: string) => authority.issue(name, { subject: `/CN=${name}`, alternativeNames: `IP:${host}` });
  const [server, guest, stranger] = [issue('server'), issue('guest'), issue('stranger')];
  const files = {
    certfile: server.certFile,
    keyfile: server.keyFile,
    cacertfile: authority.certFile,
    verify: 'verify_peer',
  };
  const tlsSettings = ['ssl_options', 'web_stomp.ssl'].flatMap((prefix) =>
    Object.entries(files).map(([key, value]) => [`${prefix}.${key}`, value]),
  );
  const { node, api } = await startStompNode(context, {
    config: {
      ...Object.fromEntries(tlsSettings),
      'stomp.listeners.ssl.default': `${host}:0`,
      'web_stomp.ssl.listener': `${host}:0`,
      'stomp.ssl_cert_login': true,
      ssl_cert_login_from: 'common_name',
    },
  });
  const streamsOf = async ({ cert, key }: typeof guest) => {
    const tls = { ca: authority.cert, cert, key };
    const { stream } = await openWebSocket(`wss://${host}:${node.ports.webStomps}/ws`, tls);
    return [connectTls({ ...tls, host, port: node.ports.stomps! }), stream];
  };
  const clients = await Promise.all((await streamsOf(guest)).map((stream) => RawStompClient.connect(stream)));
  const shown = { auth_mechanism: 'EXTERNAL', peer_cert_subject: 'CN=guest', ssl: true };
  assert.deepEqual(await api.ok('GET', `/api/connections?columns=${Object.keys(shown)}`), [shown, shown]);
  const body = randomBytes(3_000_000);
  for (const client of clients) await client.request('SUBSCRIBE', { id: 1, destination: '/topic/a' });
  for (const sender of clients) {
    sender.send('SEND', { destination: '/topic/a', 'content-length': body.length }, body);
    for (const client of clients) assert.ok(body.equals((await client.next('MESSAGE')).body));
  }

  // A certificate of an unknown user is refused, without a fallback to the default user. A `login` header takes
  // precedence over the certificate.
  for (const stream of await streamsOf(stranger)) {
    const client = await RawStompClient.open(stream);
    client.send('CONNECT');
    assert.match(await client.error(), /Access refused for user .stranger/);
  }
  for (const stream of await streamsOf(stranger))
    await RawStompClient.connect(stream, { login: 'guest', passcode: 'guest' });
});

test('behind a proxy, clients have the address in its header', async (context) => {
  const config = { 'stomp.proxy_protocol': true, 'web_stomp.proxy_protocol': true, loopback_users: 'none' };
  const { node, api, port, webSocketUrl } = await startStompNode(context, { config });
  const proxied = (to: number) => {
    const socket = connect({ host, port: to });
    socket.write(version1(`TCP4 192.0.2.1 192.0.2.2 1000 ${to}`));
    return socket;
  };
  await RawStompClient.connect(proxied(port));
  const { stream } = await openWebSocket(webSocketUrl, { createConnection: () => proxied(node.ports.webStomp!) });
  await RawStompClient.connect(stream);
  assert.deepEqual(
    await api.ok('GET', '/api/connections?columns=peer_host'),
    Array(2).fill({ peer_host: '192.0.2.1' }),
  );
  await assert.rejects(RawStompClient.connect(port), /closed before CONNECTED/);
});

test('settings choose the default user, vhost and topic exchange, and the form of frames', async (context) => {
  const { node, api, port } = await startStompNode(context, {
    config: {
      'stomp.default_user': 'device',
      'stomp.default_pass': 'secret',
      'stomp.default_vhost': 'plant',
      'stomp.default_topic_exchange': 'readings',
      'stomp.default_nack_requeue': false,
      'stomp.hide_server_info': true,
      'stomp.trailing_lf': false,
      'stomp.max_frame_size': 1000,
    },
  });
  await api.ok('PUT', '/api/vhosts/plant');
  await api.ok('PUT', '/api/users/device', { password: 'secret', tags: '' });
  for (const user of ['device', 'guest'])
    await api.ok('PUT', `/api/permissions/plant/${user}`, { configure: '.*', write: '.*', read: '.*' });
  const { channel } = await amqpClient(node.ports.amqp, 'plant');
  await channel.assertExchange('readings', 'topic');

  const client = await RawStompClient.open(port);
  client.send('CONNECT', { 'accept-version': '1.2' });
  assert.equal((await client.next('CONNECTED')).headers['server'], undefined);
  assert.equal((await api.ok('GET', '/api/connections/username/device')).length, 1);
  await client.request('SUBSCRIBE', { id: 1, destination: '/topic/a', ack: 'client-individual', 'prefetch-count': 1 });
  for (const text of ['first', 'second']) channel.publish('readings', 'a', Buffer.from(text));
  client.send('NACK', { id: (await client.next('MESSAGE')).headers['ack']! });
  assert.deepEqual([await client.bodies(1), client.lineEndCount], [['second'], 0]);
  client.send('SEND', { destination: '/topic/a' }, 'x'.repeat(1000));
  assert.match(await client.error(), /1000/);
});

test('settings choose the path and the limits of WebSockets', async (context) => {
  const config = {
    'web_stomp.ws_path': '/stomp',
    'web_stomp.max_connections': 1,
    'web_stomp.ws_opts.max_frame_size': 100,
  };
  const { webSocketUrl } = await startStompNode(context, { config });
  const url = webSocketUrl.replace(/ws$/, 'stomp');
  await assert.rejects(openWebSocket(webSocketUrl), /404/);
  const { webSocket, stream } = await openWebSocket(url);
  const client = await RawStompClient.connect(stream);
  await assert.rejects(openWebSocket(url), /503/);
  client.send('SEND', { destination: '/topic/a' }, 'x'.repeat(100));
  assert.equal((await once(webSocket, 'close'))[0], 1009);
});

test('settings limit the time before the request for a WebSocket, and the silence after it', async (context) => {
  const before = await startStompNode(context, { config: { 'web_stomp.cowboy_opts.idle_timeout': 100 } });
  const socket = connect(Number(new URL(before.webSocketUrl).port), '127.0.0.1');
  await soonerThan(10_000, once(socket.resume(), 'close'));
  const later = await startStompNode(context, { config: { 'web_stomp.ws_opts.idle_timeout': 100 } });
  const { webSocket } = await openWebSocket(later.webSocketUrl);
  await soonerThan(10_000, once(webSocket, 'close')); // stomp.login_timeout would also close it
});
