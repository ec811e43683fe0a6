/** Real sockets on a node that has no time for logins and closes until the test gives it some. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { after, type TestContext, test } from 'node:test';
import { connect as connectTls, Server as TlsServer } from 'node:tls';
import { generate } from 'mqtt-packet';
import { ARRIVAL_BYTES_MAX } from '../../node/network/accept/arrival.ts';
import { CHANGES_PER_TURN_MAX } from '../../node/network/input/input-turn.ts';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { startMqttNode } from '../plugins/mqtt/support/node.ts';
import { receiveTexts, subscriberOf, willOf } from '../plugins/mqtt/support/sessions.ts';
import { webSocketStream } from '../plugins/mqtt/support/websocket.ts';
import { waitFor } from '../support/wait-for.ts';
import { clientOptions, tlsFiles } from './tls/support/tls-node.ts';

const host = '127.0.0.1';
const node = await startMqttNode(
  { after },
  {
    config: {
      ...tlsFiles('ssl_options'),
      'mqtt.listeners.ssl.default': `${host}:0`,
      'prometheus.tcp.ip': host,
      'prometheus.tcp.port': 0,
    },
  },
);
const { inputTurn, handshakes, room, broker } = node.parts.frontEnds.context;
const tlsPort = node.admin.node.status().listeners.find(({ protocol }) => protocol === 'mqtt/ssl')!.port;
const secure = () => connectTls({ host, port: tlsPort, servername: 'localhost', ...clientOptions(null) });
const plain = () => connect(node.port, host);

const transports = {
  TCP: async () => plain(),
  TLS: async () => secure(),
  WebSocket: () => webSocketStream(node.webSocketUrl),
};

/** Uses up the time of the turn, and keeps it so. Returns the function that ends this. */
function occupy(t: TestContext): () => void {
  const flush = t.mock.method(inputTurn, 'flush', () => {});
  for (let count = 0; count < CHANGES_PER_TURN_MAX; count++) inputTurn.change(() => {});
  return () => {
    flush.mock.restore();
    broker.turn.markDirty(inputTurn);
  };
}

/** Resolves when `cause` has added this many changes to the line. */
async function untilChangesWait(t: TestContext, count: number, cause: () => void): Promise<void> {
  const change = t.mock.method(inputTurn, 'change');
  cause();
  await waitFor(() => change.mock.callCount() >= count);
  change.mock.restore();
}

const loginCount = (): number =>
  node.admin.logins.attempts().byProtocol.reduce((sum, { succeeded, failed }) => sum + succeeded + failed, 0);

for (const [name, open] of Object.entries(transports)) {
  test(`a client with ${name} waits until the node has time, and the metrics show it`, async (t) => {
    const release = occupy(t);
    const connecting = open().then((stream) => RawMqttClient.connect(stream));
    await waitFor(() => handshakes.queuedCount === 1);
    const metrics = await (await fetch(`http://${host}:${node.node.ports.prometheus}/metrics`)).text();
    assert.match(metrics, /^warren_waiting_connections 1$/m);
    assert.match(metrics, /^warren_waiting_connections_dropped_total 0$/m);
    release();
    (await connecting).socket.destroy();
    await waitFor(() => room.count === 0);
  });
}

for (const [name, leave] of [
  ['closed', (socket: Socket) => socket.end()],
  ['reset', (socket: Socket) => socket.resetAndDestroy()],
] as const) {
  test(`the will of a ${name} connection waits until the node has time`, async (t) => {
    const watcher = await subscriberOf(node.port, 'gone');
    const socket = plain();
    await RawMqttClient.connect(socket, { will: willOf('gone', name) });
    const release = occupy(t);
    await untilChangesWait(t, 1, () => leave(socket));
    assert.deepEqual([room.count, broker.connections.count], [2, 2]);
    release();
    assert.deepEqual(await receiveTexts(watcher, 1), [name]);
    watcher.socket.destroy();
    await waitFor(() => room.count === 0);
  });
}

test('clients that leave while they wait cost no TLS handshake and no login', async (t) => {
  const release = occupy(t);
  const emit = t.mock.method(TlsServer.prototype, 'emit');
  const warning = t.mock.method(node.parts.frontEnds.context.log, 'warning');
  const logins = loginCount();
  const leaving = [secure(), secure(), plain(), plain()].map((socket) => socket.on('error', () => {}));
  for (const socket of leaving) socket.write(generate({ cmd: 'connect', clientId: 'device' }));
  const staying = RawMqttClient.connect(secure());
  await waitFor(() => handshakes.queuedCount === 5);
  await untilChangesWait(t, 4, () => {
    for (const socket of leaving) socket.destroy();
  });
  release();
  (await staying).send({ cmd: 'disconnect' });
  await waitFor(() => room.count === 0);
  const handshakeCount = emit.mock.calls.filter((call) => String(call.arguments[0]) === 'connection').length;
  assert.deepEqual([handshakeCount, loginCount() - logins, warning.mock.callCount()], [1, 1, 0]);
});

for (const bytes of [10, 2 * ARRIVAL_BYTES_MAX]) {
  test(`a client that sends ${bytes} bytes and closes without waiting loses no message`, async (t) => {
    const watcher = await subscriberOf(node.port, 'news');
    const release = occupy(t);
    const payload = 'x'.repeat(bytes);
    const packets = [
      generate({ cmd: 'connect', clientId: 'hasty' }),
      generate({ cmd: 'publish', topic: 'news', payload, qos: 0, dup: false, retain: false }),
    ];
    await once(plain().resume().end(Buffer.concat(packets)), 'finish');
    await waitFor(
      () => room.count === 2 && (bytes < ARRIVAL_BYTES_MAX ? handshakes.queuedCount : handshakes.count) === 1,
    );
    release();
    assert.deepEqual(await receiveTexts(watcher, 1), [payload]);
    watcher.socket.destroy();
    await waitFor(() => room.count === 0);
  });
}

test('a stop tells only as many clients in one turn as it has time for, and drops the waiting ones', async (t) => {
  const client = await RawMqttClient.connect(node.port, { protocolVersion: 5 });
  const release = occupy(t);
  const waiting = await RawMqttClient.open(node.port);
  await waitFor(() => handshakes.queuedCount === 1);
  let stopping = Promise.resolve();
  await untilChangesWait(t, 2, () => (stopping = node.node.stop()));
  await waiting.closed();
  assert.equal(broker.connections.count, 1);
  release();
  assert.equal((await client.next('disconnect')).reasonCode, 0x8b);
  await stopping;
});
