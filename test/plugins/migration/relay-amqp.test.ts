/** AMQP 0-9-1 clients of a migrating vhost: their login, their bytes, and their end. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { test } from 'node:test';
import amqp from 'amqplib';
import { HIGH_WATER_BYTES } from '../../../node/network/output/outbox.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { version1 } from '../../support/proxy-headers.ts';
import { connect, sendPlain, start } from '../../support/raw-client/connect.ts';
import { RawConnection } from '../../support/raw-client/connection.ts';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { closeOf, type PairNode, startPair } from './relay-pair.ts';

const FORCED = /320 \(CONNECTION-FORCED\).*broker forced connection closure with reason 'shutdown'/;
const REFUSED = /403 \(ACCESS-REFUSED\).*Login was refused using authentication mechanism PLAIN/;
const addressOf = ({ node }: PairNode) => ({ host: '127.0.0.1', port: node.ports.amqp });
const statusesOf = ({ parts }: PairNode) => [...parts.broker.connections.all()].map((each) => each.status());

test('a client works on the old broker with its own name, properties and limits', async (t) => {
  const { old, warren, relays } = await startPair(t, { config: { frame_max: 16_384, channel_max: 7 } });
  for (const node of [old, warren]) await node.addUser('app', 'secret');
  const clientProperties = { connection_name: 'billing' };
  const connection = await warren.connect('app:secret', '?heartbeat=17', { clientProperties });
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue('q');
  const body = randomBytes(3_000_000);
  channel.sendToQueue('q', body);
  await channel.waitForConfirms();
  assert.deepEqual(((await channel.get('q')) as amqp.GetMessage).content, body);
  assert.equal(await warren.ready('q'), null);

  const [there, ...others] = statusesOf(old);
  const { user, frameMax, channelMax, heartbeatSeconds, peerPort: port } = there!;
  assert.deepEqual(
    [user, frameMax, channelMax, heartbeatSeconds, there!.clientProperties['connection_name'], others],
    ['app', 16_384, 7, 17, 'billing', []],
  );
  const listed = { vhost: '/', user, protocol: 'AMQP 0-9-1', name: 'billing', host: '127.0.0.1', port, problem: null };
  assert.deepEqual(relays.list(), [listed]);
  assert.equal((await warren.api.ok('GET', '/api/connections')).length, 1);
  assert.ok(warren.lines.some((line) => line.includes(`user 'app' of vhost '/' is relayed to 127.0.0.1:`)));

  await connection.close();
  await waitFor(() => relays.list().length + warren.parts.frontEnds.context.room.count + statusesOf(old).length === 0);
  const [count, bytes] = warren.added.metrics.get('migration_metrics')!();
  assert.deepEqual(
    [count!.samples[0]!.value, ...bytes!.samples.map(({ value }) => value > body.length)],
    [0, true, true],
  );
});

test('the old broker decides about a login, but opens no vhost that Warren serves', async (t) => {
  const { old, warren, relays } = await startPair(t);
  await old.addUser('changed', 'new');
  await warren.addUser('changed', 'former');
  await old.addUser('unlisted', 'secret');
  await warren.operator.addUser('unlisted', 'secret');
  await warren.operator.addVhost('own');
  await warren.operator.setPermissions('changed', 'own', { configure: '.*', write: '.*', read: '.*' });

  await warren.connect('changed:new');
  await warren.connect('unlisted:secret');
  const [changed, unlisted] = relays.list();
  assert.match(changed!.problem!, /password/);
  assert.equal(unlisted!.problem, "user 'unlisted' has no permissions in vhost '/'");
  await assert.rejects(warren.connect('changed:wrong'), REFUSED);
  await (await warren.connect('changed:former', '/own')).close();
  for (const [password, vhost] of [['new', 'own'] as const, ['former', '/'] as const]) {
    await assert.rejects(connect(addressOf(warren), { user: 'changed', password, vhost }), /403/);
  }
  await old.operator.setVhostLimit('/', 'max-connections', 0);
  await assert.rejects(connect(addressOf(warren)), /530.*NOT_ALLOWED - access to vhost .* limit \(0\) is reached/);
});

test('the limit of login attempts also protects the passwords of the old broker', async (t) => {
  const { old, warren } = await startPair(t);
  await old.addUser('app', 'secret');
  old.parts.access.attempts.reset();
  await Promise.all(Array.from({ length: 15 }, (_, n) => assert.rejects(warren.connect(`app:wrong${n}`), REFUSED)));
  const { failed } = old.parts.access.attempts.report().byProtocol[0]!;
  assert.ok(failed >= 10 && failed < 15, `${failed} guesses reached the old broker`);
});

test('a user of loopback_users is not relayed from another host, whichever broker knows the password', async (t) => {
  const { old, warren, relays } = await startPair(t, {}, { config: { proxy_protocol: true } });
  await old.api.ok('PUT', '/api/users/guest', { password: 'other', tags: 'administrator' });
  for (const password of ['guest', 'other']) {
    const socket = createConnection(addressOf(warren));
    await once(socket, 'connect');
    socket.write(version1('TCP4 192.0.2.1 192.0.2.2 1000 5672'));
    const client = new RawConnection(socket);
    await start(client);
    sendPlain(client, { password });
    assert.equal((await client.expect(0, 'connection.close')).number('replyCode'), 403);
    client.destroy();
  }
  assert.deepEqual(relays.list(), []);
});

test('without the old broker, its clients are refused clearly and other vhosts work', async (t) => {
  const { old, warren } = await startPair(t);
  await warren.operator.addVhost('own');
  const lost = once(await warren.connect(), 'close');
  await old.node.stop();
  assert.match((await lost)[0].message, FORCED);
  await assert.rejects(connect(addressOf(warren)), /320.*the old broker of the migration is not available/);
  assert.ok(warren.lines.some((line) => /old broker of the migration is not available: .*ECONNREFUSED/.test(line)));
  await (await warren.connect('guest:guest', '/own')).close();
});

test('both sides can use TLS, and the old broker is verified', async (t) => {
  const authority = TestAuthority.create();
  const { certFile, keyFile } = authority.issue('server', { subject: '/CN=old', alternativeNames: 'IP:127.0.0.1' });
  const config = {
    'listeners.ssl.default': '127.0.0.1:0',
    'ssl_options.certfile': certFile,
    'ssl_options.keyfile': keyFile,
  };
  const { old, warren, setDoor } = await startPair(t, { config }, { config });
  const url = `amqps://127.0.0.1:${old.node.ports.amqps}`;
  setDoor({ state: 'relayed', targets: { amqp: url, mqtt: null, stomp: null } });
  await assert.rejects(connect(addressOf(warren)), /not available/);
  setDoor({ state: 'relayed', targets: { amqp: `${url}?cacertfile=${authority.certFile}`, mqtt: null, stomp: null } });
  const connection = await amqp.connect(`amqps://127.0.0.1:${warren.node.ports.amqps}`, { ca: [authority.cert] });
  const channel = await connection.createChannel();
  await channel.assertQueue('q');
  const body = randomBytes(2_000_000);
  channel.sendToQueue('q', body);
  const message = await new Promise<amqp.Message | null>((resolve) => void channel.consume('q', resolve));
  assert.deepEqual([message?.content, statusesOf(old).map(({ isTls }) => isTls)], [body, [true]]);
  await connection.close();
});

test('a cutover closes clients like a restart, and their acknowledgements count', async (t) => {
  const { old, warren, relays, setDoor } = await startPair(t);
  const connection = await warren.connect();
  const channel = await connection.createChannel();
  await channel.assertQueue('q');
  for (let n = 0; n < 10; n++) channel.sendToQueue('q', Buffer.from('m'));
  await eventually(10, () => old.ready('q'));
  const consumer = await connect(addressOf(warren));
  await consumer.openChannel(1);
  consumer.sendMethod(1, 'basic.consume', { queue: 'q', consumerTag: 'c' });
  await eventually(0, () => old.ready('q'));

  consumer.sendMethod(1, 'basic.ack', { deliveryTag: 7, multiple: true }); // the relay has not read it yet
  setDoor({ state: 'closed' });
  const [text, close] = await Promise.all([closeOf(connection), consumer.expect(0, 'connection.close')]);
  assert.match(text, FORCED);
  assert.equal(close.number('replyCode'), 320);
  await waitFor(() => relays.list().length + statusesOf(old).length === 0);
  await eventually(3, () => old.ready('q'));
  assert.equal(old.lines.filter((line) => line.endsWith('closed by the client')).length, 2);
  consumer.destroy();
});

test('a cutover passes on what the old broker has sent', async (t) => {
  const { old, warren, relays, setDoor } = await startPair(t);
  const consumer = await connect(addressOf(warren));
  const channel = await consumer.openChannel(1);
  consumer.sendMethod(1, 'queue.declare', { queue: 'q' });
  await consumer.expect(1, 'queue.declare-ok');
  consumer.sendMethod(1, 'basic.consume', { queue: 'q', consumerTag: 'c', noAck: true });
  await consumer.expect(1, 'basic.consume-ok');
  const publisher = await (await old.connect()).createConfirmChannel();

  // The relay's timers run only when the test says so.
  const due: (() => void)[] = [];
  const { mock } = t.mock.method(warren.parts.frontEnds.context.timers, 'after', (_: number, run: () => void) => {
    due.push(run);
    return { cancel: () => {} };
  });
  setDoor(null);
  for (let n = 0; n < 20; n++) publisher.sendToQueue('q', Buffer.alloc(10_000));
  await publisher.waitForConfirms();
  await eventually(0, () => old.ready('q'));
  due[0]!();
  assert.equal((await consumer.expect(0, 'connection.close')).number('replyCode'), 320);
  assert.deepEqual([consumer.waiting(channel.number), relays.list()], [20, []]);
  mock.restore();
  consumer.destroy();
});

test('a client that does not read holds the old broker back, and is closed at the end of a frame', async (t) => {
  const { old, warren, relays, setDoor } = await startPair(t);
  const direct = await old.connect();
  const channel = await direct.createConfirmChannel();
  await channel.assertQueue('q');
  for (let n = 0; n < 400; n++) channel.sendToQueue('q', Buffer.alloc(100_000));
  await channel.waitForConfirms();
  await direct.close();
  const consumer = await connect(addressOf(warren));
  await consumer.openChannel(1);
  consumer.pauseReading();
  consumer.sendMethod(1, 'basic.consume', { queue: 'q', consumerTag: 'c' });
  const pendingOf = (node: PairNode) => statusesOf(node)[0]!.sendPendingBytes;
  await waitFor(() => pendingOf(warren) > HIGH_WATER_BYTES / 2 && pendingOf(old) > HIGH_WATER_BYTES / 2);
  assert.ok((await old.ready('q'))! > 0 && pendingOf(warren) < 2 * HIGH_WATER_BYTES);

  setDoor(null);
  await waitFor(() => relays.list().length === 0);
  consumer.resumeReading();
  assert.equal((await consumer.expect(0, 'connection.close')).number('replyCode'), 320);
  await eventually(400, () => old.ready('q'));
  consumer.destroy();
});

test('clients wait at a closed door, and then go where it opens', async (t) => {
  const { warren, relays, targets, setDoor } = await startPair(t);
  for (const door of [null, { state: 'relayed', targets } as const]) {
    setDoor({ state: 'closed' });
    const logins = () => warren.parts.access.attempts.report().byProtocol[0]?.succeeded ?? 0;
    const before = logins();
    const connecting = warren.connect();
    await waitFor(() => logins() > before);
    await warren.api.ok('GET', '/api/overview');
    assert.deepEqual(statusesOf(warren), []);
    setDoor(door);
    const connection = await connecting;
    await connection.createChannel();
    assert.equal(relays.list().length, door === null ? 0 : 1);
    setDoor({ state: 'closed' });
    assert.match(await closeOf(connection), FORCED);
    await waitFor(() => statusesOf(warren).length === 0);
  }
});

test('a door that stays closed, or metadata that stays behind, ends in a refusal', async (t) => {
  const { warren, relays } = await startPair(t);
  const { clock, metadata } = warren.parts;
  const nowMs = clock.monotonicMs.bind(clock);
  let skippedMs = 0;
  t.mock.method(clock, 'monotonicMs', () => nowMs() + skippedMs);
  t.mock.method(metadata, 'catchUp', async () => void (skippedMs += 2000));
  await assert.rejects(connect(addressOf(warren)), /320.*in a migration, and this node has no contact with a majority/);

  // Time passes quickly, and each change of another door makes the client look at the clock.
  const closeWithAnother = () => {
    skippedMs += 1000;
    relays.set(new Map(['/', `v${skippedMs}`].map((vhost) => [vhost, { state: 'closed' }])));
  };
  closeWithAnother();
  const timer = setInterval(closeWithAnother, 5);
  t.after(() => clearInterval(timer));
  await assert.rejects(connect(addressOf(warren)), /320.*in a migration, and its cutover takes longer/);
});

test('maintenance mode and a stop close relayed connections', async (t) => {
  const { old, warren } = await startPair(t);
  const drained = closeOf(await warren.connect());
  const maintenance = await warren.admin.maintenance();
  await maintenance.setMaintenanceMode(true);
  assert.match(await drained, /320.*maintenance mode/);
  await maintenance.setMaintenanceMode(false);
  const stopped = closeOf(await warren.connect());
  await warren.node.stop();
  assert.match(await stopped, FORCED);
  await waitFor(() => statusesOf(old).length === 0);
});
