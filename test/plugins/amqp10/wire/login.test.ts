/** SASL, open, time-outs and the transports, with rhea wherever it can produce the case. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { after, test } from 'node:test';
import rhea, { type Connection, type ConnectionOptions } from 'rhea';
import { WebSocket } from 'ws';
import { composite } from '../../../../proto/amqp10/composites.ts';
import { AMQP_HEADER, encodeFrame, FrameType, SASL_HEADER } from '../../../../proto/amqp10/frame-parser.ts';
import { TestSigner } from '../../../access/support/tokens.ts';
import { TestAuthority } from '../../../support/certificates.ts';
import { soonerThan } from '../../../support/wait-for.ts';
import { startApiNode } from '../../management/support/api.ts';
import { Peer, startWireNode } from './peer.ts';

const host = '127.0.0.1';
const signer = new TestSigner();
const config = { ...signer.settings, 'auth_backends.2': 'internal', 'web_amqp.ws_path': '/ws' };
const { port, node, api, queueOf } = await startWireNode({ after }, config);

function dial(options: object): Connection {
  const all = { host, port, reconnect: false, username: 'guest', password: 'guest', ...options };
  const connection = rhea.create_container().connect(all as ConnectionOptions);
  return connection.on('disconnected', () => {}).on('connection_error', () => {});
}

async function errorOf(connection: Connection): Promise<string> {
  const [{ error }] = await once(connection, 'connection_error');
  return `${error.condition}: ${error.description}`;
}

async function roundTrip(connection: Connection, queue: string): Promise<void> {
  const body = 'long text '.repeat(100_000);
  const sender = connection.open_sender(`/queues/${queue}`);
  await once(sender, 'sendable');
  sender.send({ body });
  const [{ message }] = await once(connection.open_receiver(`/queues/${queue}`), 'message');
  assert.equal(message.body, body);
}

async function answerTo(to: number, ...sent: Buffer[]): Promise<Buffer> {
  const socket = connect({ host, port: to });
  socket.write(Buffer.concat(sent));
  return buffer(socket);
}

test("open has what RabbitMQ's clients check, and an operator's close reaches the client", async () => {
  await api.ok('PUT', '/api/vhosts/plant');
  const connection = dial({ hostname: 'vhost:plant' });
  await once(connection, 'connection_open');
  const [{ name, node: nodeName }] = await api.ok('GET', '/api/vhosts/plant/connections');
  const { product, version, node: announced } = connection.properties!;
  assert.deepEqual([product, version, announced], ['RabbitMQ', '4.2.0', nodeName]);
  const [error] = await Promise.all([
    errorOf(connection),
    api.ok('DELETE', `/api/connections/${encodeURIComponent(name)}`),
  ]);
  assert.match(error, /^amqp:connection:forced/);
});

test('a wrong password gets the SASL outcome', async () => {
  assert.match(await errorOf(dial({ password: 'wrong' })), /unauthorized-access: Failed to authenticate: 1/);
});

test('a client without SASL gets the SASL header, and one with a large frame before the login is refused', async () => {
  assert.deepEqual(await answerTo(port, AMQP_HEADER), SASL_HEADER);
  const refused = encodeFrame(0, composite('sasl-outcome', { code: 1 }), FrameType.sasl);
  assert.ok((await answerTo(port, SASL_HEADER, Buffer.from('0002000102010000', 'hex'))).includes(refused));
});

test('PLAIN without an initial response gets a challenge', async () => {
  const peer = new Peer(port);
  const frames = [
    composite('sasl-init', { mechanism: 'PLAIN' }),
    composite('sasl-response', { response: Buffer.from('\0guest\0guest') }),
  ];
  peer.socket.write(Buffer.concat([SASL_HEADER, ...frames.map((frame) => encodeFrame(0, frame, FrameType.sasl))]));
  assert.deepEqual((await peer.read('sasl-mechanisms')).mechanisms, ['PLAIN', 'AMQPLAIN', 'ANONYMOUS']);
  await peer.next('sasl-challenge');
  assert.equal((await peer.read('sasl-outcome')).code, 0);
  peer.socket.destroy();
});

test('settings switch off ANONYMOUS, or the whole protocol', async (t) => {
  for (const off of [{ anonymous_login_user: 'none' }, { 'auth_mechanisms.1': 'PLAIN' }]) {
    await assert.rejects(Peer.open((await startWireNode(t, off)).port), /waiting for open: closed/);
  }
  const { port } = await startWireNode(t, { 'amqp1_0.enabled': false });
  assert.equal(String(await answerTo(port, SASL_HEADER)), 'AMQP\0\0\x09\x01');
});

test('a silent client gets heartbeats, and is closed after the idle time-out', async (t) => {
  const peer = await Peer.open((await startWireNode(t, { heartbeat: 1 })).port, { idleTimeOut: 100 });
  assert.deepEqual((await once(peer.socket, 'data'))[0].subarray(0, 8), encodeFrame(0, null));
  assert.match(await soonerThan(60_000, peer.error('close')), /resource-limit-exceeded: no frame for 1 s/);
});

test('a client works over WebSocket', async () => {
  const details = rhea.websocket_connect(WebSocket)(`ws://${host}:${node.ports.webAmqp}/ws`, ['amqp'], {});
  await roundTrip(dial({ connection_details: details }), await queueOf());
});

test('a client logs in with its certificate', async (t) => {
  const authority = TestAuthority.create();
  const { cert, key, certFile, keyFile } = authority.issue('guest', {
    subject: '/CN=guest',
    alternativeNames: 'DNS:localhost',
  });
  const secure = await startWireNode(t, {
    'listeners.ssl.default': `${host}:0`,
    'ssl_options.certfile': certFile,
    'ssl_options.keyfile': keyFile,
    'ssl_options.cacertfile': authority.certFile,
    'ssl_options.verify': 'verify_peer',
    'auth_mechanisms.1': 'EXTERNAL',
    'auth_mechanisms.2': 'PLAIN',
    ssl_cert_login_from: 'common_name',
  });
  const tls = {
    port: secure.node.ports.amqps,
    transport: 'tls',
    servername: 'localhost',
    ca: authority.cert,
    cert,
    key,
  };
  await roundTrip(dial({ ...tls, username: undefined, enable_sasl_external: true }), await secure.queueOf());
});

test('messages keep their order while another server decides on each routing key', async (t) => {
  const server = createServer((request, response) => response.end(request.url!.includes('secret') ? 'deny' : 'allow'));
  await once(server.listen(0, host), 'listening');
  t.after(() => server.close());
  const url = `http://${host}:${(server.address() as AddressInfo).port}/`;
  const paths = Object.fromEntries(
    ['user', 'vhost', 'resource', 'topic'].map((name) => [`auth_http.${name}_path`, url]),
  );
  const asking = await startWireNode(t, { 'auth_backends.1': 'http', 'auth_http.http_method': 'get', ...paths });
  const queue = await asking.queueOf();
  await asking.channel.bindQueue(queue, 'amq.topic', '#');
  const sender = dial({ port: asking.port }).open_sender({ target: {} } as object);
  await once(sender, 'sendable');
  for (const key of ['a', 'b', 'a', 'secret']) sender.send({ to: `/exchanges/amq.topic/${key}`, body: key });
  await once(sender, 'sender_error');
  assert.match(JSON.stringify(sender.error), /unauthorized-access/);
  const peer = await (await Peer.begin(asking.port)).receiver(queue);
  peer.credit(0, 9, { drain: true });
  assert.deepEqual([await peer.letters(3), await peer.linkState()], ['aba', [9, 0, 0, true]]);
});

test('a connection ends when its token expires, unless it was renewed by one that covers its consumers; publishers are checked too', async (t) => {
  const [scope, exp] = ['mq.write:*/* mq.read:*/*', Math.floor(Date.now() / 1000) + 3600];
  const consumer = async () => {
    const connection = dial({ password: await signer.sign({ scope, exp }) });
    await once(connection.open_receiver(`/queues/${await queueOf()}`), 'receiver_open');
    return connection;
  };
  const renew = async (connection: Connection, claims: Record<string, string>, name = 'm') => {
    const body = Buffer.from(await signer.sign(claims));
    const pair = { name, source: '/management', target: '/management', properties: { paired: true } };
    const receiver = connection.open_receiver({ ...pair });
    await once(receiver, 'receiver_open'); // rhea finds an attaching link by its name
    const sender = connection.open_sender({ ...pair });
    await once(sender, 'sendable');
    sender.send({ message_id: '1', subject: 'PUT', to: '/auth/tokens', reply_to: '$me', body });
    assert.equal((await once(receiver, 'message'))[0].message.subject, '204');
  };
  const [expiring, renewed, narrowed] = [await consumer(), await consumer(), await consumer()];
  await renew(renewed, { scope });
  const [refusal] = await Promise.all([errorOf(narrowed), renew(narrowed, { scope: 'mq.write:*/*' })]);
  assert.match(refusal, /unauthorized-access: the new token was refused/);
  const [loyal, sender] = [renewed.create_session(), renewed.create_session()].map((session, index) => {
    session.begin();
    return session.open_sender(`/exchanges/amq.${index === 0 ? 'direct' : 'fanout'}`);
  });
  await Promise.all([once(loyal!, 'sendable'), once(sender!, 'sendable')]);
  const ended = once(sender!.session, 'session_error');
  await renew(renewed, { scope: 'mq.write:*/amq.d* mq.read:*/*' }, 'second');
  await ended;
  assert.match(JSON.stringify(sender!.session.error), /unauthorized-access.*amq.fanout/);
  loyal!.send({ body: 'unroutable' });
  await once(loyal!, 'released');
  t.mock.method(Date, 'now', () => exp * 1000);
  assert.match(await errorOf(expiring), /unauthorized-access: .* has expired/);
  await roundTrip(renewed, await queueOf());
});

test('handshake_timeout ends a connection without a login, before and after the header of each version', async (t) => {
  const { node } = await startApiNode(t, { config: { handshake_timeout: 300 } });
  const closed = ['', 'AMQP\0\0\x09\x01', SASL_HEADER].map((header) => {
    const socket = connect(node.ports.amqp, host).resume();
    socket.write(header);
    return once(socket, 'close');
  });
  await soonerThan(10_000, Promise.all(closed));
});
