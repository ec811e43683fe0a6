/** The WebSocket transport, with a protocol that only records what it receives. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { type ClientOptions, WebSocket } from 'ws';
import { SystemTimers } from '../../node/base/timers.ts';
import { ConnectionRoom } from '../../node/network/accept/connection-room.ts';
import { Handshakes } from '../../node/network/accept/handshakes.ts';
import type { ClientSocket } from '../../node/network/client-socket.ts';
import { Listener } from '../../node/network/listener.ts';
import type { WebSocketEndpoint } from '../../node/network/websocket/endpoint.ts';
import { WebSocketAcceptor } from '../../node/network/websocket/websocket-acceptor.ts';
import { soonerThan, WAIT_MS_MAX, waitFor } from '../support/wait-for.ts';

const ENDPOINT: WebSocketEndpoint = {
  prefix: 'web_test',
  path: '/ws',
  subProtocols: ['one'],
  isSubProtocolRequired: true,
  acceptsText: false,
  origins: ['https://app.example'],
  hsts: null,
  connectionsMax: Infinity,
  requestMs: WAIT_MS_MAX,
  idleMs: null,
  messageBytesMax: 2_000_000,
  loginBytesMax: 1000,
};
const ignore = (): void => {};

async function startPort(context: TestContext, endpoint: Partial<WebSocketEndpoint> = {}) {
  const handshakes = new Handshakes(100, ignore);
  const room = new ConnectionRoom({ descriptors: Infinity, connections: Infinity }, handshakes, ignore);
  const parts = { handshakes, room, timers: new SystemTimers(), log: { warning: ignore } };
  const served: { socket: ClientSocket; tcp: Socket }[] = [];
  const sockets: Socket[] = [];
  const chunks: Buffer[] = [];
  const serve = (socket: ClientSocket): void => {
    served.push({ socket, tcp: sockets.find(({ remotePort }) => remotePort === socket.peerPort)! });
    socket.listen({ onData: (chunk) => chunks.push(chunk), borrow: () => false, onEnd: ignore, onClosed: ignore });
  };
  const { accept } = new WebSocketAcceptor({ ...ENDPOINT, ...endpoint }, parts, serve, () => []);
  const listener = await Listener.open(
    { host: '127.0.0.1', port: 0 },
    { backlog: 8, tls: null, proxy: null },
    parts,
    (accepted) => {
      sockets.push(accepted.socket);
      accept(accepted);
    },
  );
  context.after(async () => {
    listener.close();
    for (const { socket } of served) socket.destroy();
    await waitFor(() => room.count + handshakes.count === 0);
  });
  const open = async (path = '/ws', protocols: readonly string[] = ['one'], options: ClientOptions = {}) => {
    const client = new WebSocket(`ws://127.0.0.1:${listener.port}${path}`, [...protocols], options);
    await once(client, 'open');
    return { client: client.on('error', ignore), ...served.at(-1)! };
  };
  return { port: listener.port, open, chunks, room };
}

test('path, sub-protocol and origin decide whether a request is accepted', async (context) => {
  const { open } = await startPort(context);
  for (const [path, protocols, options, expected] of [
    ['/ws?a=b', ['other', 'one'], {}, /^one$/],
    ['/ws', ['one'], { origin: 'http://localhost:3000' }, /^one$/],
    ['/ws', ['one'], { origin: 'https://app.example' }, /^one$/],
    ['/ws', ['one'], { origin: 'https://app.example.test' }, /403/],
    ['/ws', ['one'], { origin: 'http://mq.example:8080', headers: { 'x-forwarded-host': 'mq.example' } }, /^one$/],
    ['/ws', ['one'], { origin: 'https://mq.example', headers: { 'sec-fetch-site': 'same-origin' } }, /^one$/],
    ['/ws', ['one'], { origin: 'https://other.example', headers: { 'x-forwarded-host': 'mq.example' } }, /403/],
    ['/ws', ['one'], { origin: 'null' }, /403/],
    ['/ws', ['one'], { origin: 'https://other.example', protocolVersion: 8 }, /403/],
    ['/ws', ['one'], { headers: { cookie: 'a'.repeat(66_000) } }, /431/],
    ['/ws', ['other'], {}, /400/],
    ['/ws', [], {}, /400/],
    ['/wss', ['one'], {}, /404/],
  ] as const) {
    assert.match(await open(path, protocols, options).then(({ client }) => client.protocol, String), expected);
  }
});

test('compression is declined, so that a small message cannot expand to a large one', async (context) => {
  const { open } = await startPort(context);
  const { client } = await open('/ws', ['one'], { perMessageDeflate: true });
  assert.equal(client.extensions, '');
});

test('other requests get an error, and their connection is closed', async (context) => {
  const { port } = await startPort(context);
  const head = 'GET /ws HTTP/1.1\r\nhost: a\r\n';
  const upgrade = `${head}connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-protocol: one\r\n\r\n`;
  for (const [request, expected] of [
    [`${head}\r\n`, / 426 /],
    ['\x10\x00', / 400 /],
    [upgrade, / 400 /],
    [`${head}\r\n${upgrade}`, / 426 /],
    ['POST /ws HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: h2c\r\ncontent-length: 2\r\n\r\n', / 426 /],
    [upgrade.replace('host', 'transfer-encoding: chunked\r\nhost'), / 426 /],
  ] as const) {
    const socket = connect(port, '127.0.0.1');
    socket.write(request);
    assert.match((await socket.toArray()).join(''), expected);
  }
});

test('silent connections are closed, before and after the upgrade', async (context) => {
  const { port } = await startPort(context, { requestMs: 20 });
  await soonerThan(10_000, once(connect(port, '127.0.0.1'), 'close'));
  const { open, room } = await startPort(context, { idleMs: 20 });
  await open();
  await waitFor(() => room.count === 0);
});

test('the number of WebSockets is limited', async (context) => {
  const { open, room } = await startPort(context, { connectionsMax: 1 });
  const { client } = await open();
  await assert.rejects(open(), /503/);
  client.close();
  await waitFor(() => room.count === 0);
  await open();
});

test('text and oversized messages close the WebSocket with their codes', async (context) => {
  const { open, chunks } = await startPort(context, { messageBytesMax: 10 });
  for (const [message, code] of [
    ['text', 1003],
    [Buffer.alloc(11), 1009],
  ] as const) {
    const { client } = await open();
    client.send(message);
    assert.equal((await once(client, 'close'))[0], code);
  }
  assert.deepEqual(chunks, []);
});

test('the discarded rest of an oversized message does not count as memory', async (context) => {
  const { open } = await startPort(context);
  const { client, socket } = await open();
  const counts: number[] = [];
  const onBuffered = (bytes: number): void => void counts.push(bytes);
  const closed = Promise.withResolvers<string>();
  socket.listen({ onData: ignore, borrow: () => false, onEnd: ignore, onClosed: closed.resolve, onBuffered });
  socket.onLoggedIn?.();
  client.send(Buffer.alloc(4 * ENDPOINT.messageBytesMax));
  assert.match(await closed.promise, /payload/);
  assert.ok(Math.max(...counts) < ENDPOINT.messageBytesMax);
});

test('a large message is read only after the login, and not during a pause', async (context) => {
  const { open, chunks } = await startPort(context);
  const { client, socket, tcp } = await open();
  client.send(Buffer.alloc(1_000_000));
  await waitFor(() => tcp.isPaused());
  socket.write([Buffer.from('challenge')], ignore);
  await once(client, 'message');
  assert.ok(tcp.isPaused());
  socket.pause();
  socket.onLoggedIn?.();
  socket.write([Buffer.from('welcome')], ignore);
  await once(client, 'message');
  assert.ok(tcp.isPaused() && tcp.bytesRead < 300_000);
  socket.resume();
  await waitFor(() => chunks[0]?.length === 1_000_000);
});

test('a client that does not read delays writes, and the answers to its pings do not accumulate', async (context) => {
  const { open, chunks } = await startPort(context);
  const { client, socket } = await open();
  const pongs: string[] = [];
  let isWritten = false;
  client.on('pong', (data) => pongs.push(String(data))).pause();
  socket.write([Buffer.alloc(48_000_000)], () => {
    isWritten = true;
  });
  for (let i = 1; i <= 100; i++) client.ping(String(i));
  client.send(Buffer.from('end'));
  await waitFor(() => chunks.length === 1);
  assert.equal(isWritten, false);
  client.resume();
  await waitFor(() => isWritten && pongs.includes('100'));
  assert.deepEqual(pongs, ['1', '100']);
});

test('a protocol chooses the boundaries and types of its messages, even just before it closes', async (context) => {
  const { client, socket } = await (await startPort(context, { acceptsText: true })).open();
  const messages: unknown[] = [];
  client.on('message', (data, isBinary) => messages.push([String(data), isBinary]));
  const bytes = Buffer.from('aäbc');
  socket.endMessage?.(1, true);
  socket.endMessage?.(3, true);
  socket.endMessage?.(5, false);
  socket.write([bytes.subarray(0, 2), bytes.subarray(2, 4), bytes.subarray(4)], ignore);
  socket.end();
  const [code] = await once(client, 'close');
  assert.deepEqual([code, ...messages], [1000, ['a', false], ['ä', false], ['bc', true]]);
});

test('the end of a large message is intact if it was unread when its connection broke', async (context) => {
  const { open, chunks } = await startPort(context);
  const { client, socket, tcp } = await open();
  socket.onLoggedIn?.();
  const message = Buffer.alloc(70_000, 'warren');
  const key = Buffer.of(1, 2, 3, 4);
  const head = Buffer.of(0x82, 0xff, 0, 0, 0, 0, 0, 0, 0, 0, ...key);
  head.writeUInt32BE(message.length, 6);
  const frame = Buffer.concat([head, message.map((byte, at) => byte ^ key[at % 4]!)]);
  tcp.push(frame.subarray(0, -100));
  await waitFor(() => tcp.readableLength === 0);
  socket.pause();
  tcp.push(frame.subarray(-100));
  tcp.destroy();
  await once(client, 'close');
  await waitFor(() => chunks.length > 0);
  assert.ok(chunks.length === 1 && chunks[0]!.equals(message));
});
