/**
 * Goal: the old broker gets only the user, password and vhost that Warren has checked, however the client has written
 * them. Method: a proxy between the brokers records the bytes. clients-apt/migration-logins has a real RabbitMQ.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { type TestContext, test } from 'node:test';
import * as mqttPacket from 'mqtt-packet';
import type { StartNodeOptions } from '../../../node/index.ts';
import { frameBytes, RawStompClient } from '../../support/stomp/client.ts';
import { openWebSocket } from '../../support/stomp/websocket.ts';
import { waitFor } from '../../support/wait-for.ts';
import { amqpLogin, amqplain, mqttConnect, mqttLogin, stompLogin } from './logins.ts';
import { startPair } from './relay-pair.ts';

/** Starts both brokers, with the user `app` on each. `take` returns what each connection has sent since its last call. */
async function startRecorded(t: TestContext, ofOld: StartNodeOptions['config'] = {}, own = ofOld) {
  const pair = await startPair(t, { config: ofOld }, { config: own });
  const connections: Buffer[][] = [];
  const recorded = async (url: string): Promise<string> => {
    const server = createServer((near) => {
      const chunks: Buffer[] = [];
      const far = createConnection(Number(new URL(url).port), '127.0.0.1');
      connections.push(chunks);
      near.on('data', (chunk: Buffer) => chunks.push(chunk));
      near.pipe(far).pipe(near);
      for (const socket of [near, far]) socket.on('error', () => {}); // either broker may reset it
      t.after(() => near.destroy());
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => server.close());
    return `${new URL(url).protocol}//127.0.0.1:${(server.address() as AddressInfo).port}`;
  };
  const { amqp, mqtt, stomp } = pair.targets;
  const targets = { amqp: await recorded(amqp), mqtt: await recorded(mqtt!), stomp: await recorded(stomp!) };
  pair.setDoor({ state: 'relayed', targets });
  for (const node of [pair.old, pair.warren]) await node.addUser('app', 'secret');
  return { ...pair, take: () => connections.splice(0).map((chunks) => Buffer.concat(chunks)) };
}

/** Returns the mechanism and response of the start-ok that a connection has sent. */
function saslOf(sent: Buffer): [string, Buffer] {
  const propertiesAt = 8 + 7 + 4; // the headers of the protocol, the frame and the method
  const mechanismAt = propertiesAt + 4 + sent.readUInt32BE(propertiesAt) + 1;
  const lengthAt = mechanismAt + sent[mechanismAt - 1]!;
  const response = sent.subarray(lengthAt + 4, lengthAt + 4 + sent.readUInt32BE(lengthAt));
  return [sent.toString('utf8', mechanismAt, lengthAt), response];
}

test('an AMQP login is built anew, also when Warren only asks the old broker', async (t) => {
  const { old, warren, take } = await startRecorded(t);
  await old.addUser('odd', '\ufffd');
  const twice = Buffer.concat([amqplain('guest', 'guest'), amqplain('app', 'secret')]);
  const cases = [
    ['AMQPLAIN', twice, amqplain('app', 'secret')],
    ['PLAIN', Buffer.from('guest\0app\0secret'), Buffer.from('\0app\0secret')],
    // All bytes that are not UTF-8 are one password for the limit of attempts.
    ['PLAIN', Buffer.from('\0odd\0\xff', 'latin1'), Buffer.from('\0odd\0\ufffd')],
  ] as const;
  for (const [mechanism, response, expected] of cases) {
    assert.equal(await amqpLogin(t, warren.node.ports.amqp, mechanism, response), 'accepted');
    const sent = take().map(saslOf);
    assert.deepEqual(sent, new Array(Math.max(sent.length, 1)).fill([mechanism, expected]));
  }
});

test('an old broker without AMQPLAIN gets PLAIN, unless a NUL would move the start of the password', async (t) => {
  const { warren, take } = await startRecorded(t, { 'auth_mechanisms.1': 'PLAIN' }, {});
  const { amqp } = warren.node.ports;
  assert.equal(await amqpLogin(t, amqp, 'AMQPLAIN', amqplain('app', 'secret')), 'accepted');
  assert.deepEqual(saslOf(take().at(-1)!), ['PLAIN', Buffer.from('\0app\0secret')]);
  assert.equal(await amqpLogin(t, amqp, 'AMQPLAIN', amqplain('guest\0guest', 'x')), 403);
  assert.deepEqual(take().map(String), ['AMQP\0\0\x09\x01']);
});

test('an MQTT login names the checked user, password and vhost, and leaves no default to the old broker', async (t) => {
  const { old, warren, take } = await startRecorded(t, { 'mqtt.vhost': 'other' }, {});
  await old.addUser('odd', '\ufffd');
  const cases = [
    [{ username: 'app', password: 'secret' }, '/:app', 'secret'],
    [{ username: ':app', password: 'secret' }, '/:app', 'secret'],
    [{ username: 'odd', password: Buffer.of(0xff) }, '/:odd', '\ufffd'],
    [{}, '/:guest', 'guest'],
  ] as const;
  for (const [fields, username, password] of cases) {
    assert.equal(await mqttLogin(t, warren.node.ports.mqtt!, mqttConnect(fields)).code, 0);
    assert.deepEqual(take(), [mqttConnect({ username, password })]);
  }
  // As text, this password is longer than a field can be.
  const long = mqttConnect({ username: 'app', password: Buffer.alloc(30_000, 0xff) });
  assert.equal(await mqttLogin(t, warren.node.ports.mqtt!, long).code, 4);
  assert.deepEqual(Buffer.concat(take()), Buffer.alloc(0));
});

test('with mqtt.ignore_colons_in_username, a name with a colon is relayed only if Warren knows its password', async (t) => {
  const { old, warren, take } = await startRecorded(t, { 'mqtt.ignore_colons_in_username': true });
  for (const node of [old, warren]) await node.addUser('plant:7', 'secret');
  const login = (username: string, password: string) =>
    mqttLogin(t, warren.node.ports.mqtt!, mqttConnect({ username, password })).code;
  for (const username of ['app', 'plant:7']) {
    assert.equal(await login(username, 'secret'), 0);
    assert.deepEqual(take(), [mqttConnect({ username, password: 'secret' })]);
  }
  assert.equal(await login('/:guest', 'guest'), 4);
  assert.deepEqual(take(), []);
});

test('a second MQTT CONNECT ends the connection, and only the packets before it are relayed', async (t) => {
  const { warren, relays, take } = await startRecorded(t);
  const first = mqttConnect({ username: '/:app', password: 'secret' });
  const second = mqttConnect({ username: 'guest', password: 'guest' });
  const publish = mqttPacket.generate({
    cmd: 'publish',
    topic: 't',
    payload: second,
    qos: 0,
    dup: false,
    retain: false,
  });
  for (const isPipelined of [true, false]) {
    const rest = Buffer.concat([publish, second, publish]);
    const { socket, code, closed } = mqttLogin(
      t,
      warren.node.ports.mqtt!,
      isPipelined ? Buffer.concat([first, rest]) : first,
    );
    assert.equal(await code, 0);
    if (!isPipelined) socket.write(rest);
    await closed;
    await waitFor(() => relays.list().length === 0);
    assert.deepEqual(take(), [Buffer.concat([first, publish])]);
  }
  assert.ok(warren.lines.some((line) => line.includes('has sent a second login')));
});

test('a STOMP login has only the checked user, password, vhost and version', async (t) => {
  const { old, warren, take } = await startRecorded(
    t,
    { 'stomp.default_user': 'app', 'stomp.default_pass': 'secret' },
    {},
  );
  await old.addUser('a:b', 'c\\d\n');
  const cases = [
    ['login:app\npasscode:secret\nlogin:guest\npasscode:guest\nhost:localhost\nother:1', '1.0', 'app', 'secret'],
    ['accept-version:1.0, 1.1\nlogin:a\\cb\npasscode:c\\d\\n', '1.1', 'a\\cb', 'c\\\\d\\n'],
    ['accept-version:1.2', '1.2', 'guest', 'guest'],
    ['login: guest', '1.0', 'guest', 'guest'],
  ] as const;
  for (const [lines, version, login, passcode] of cases) {
    await (await stompLogin(t, warren.port, `${lines}\nheart-beat:0,5000`)).next('CONNECTED');
    const headers = { 'accept-version': version, 'heart-beat': '0,5000', host: '/', login, passcode };
    const own = { 'x-warren-cluster': warren.parts.frontEnds.context.product.clusterId() };
    assert.deepEqual(take().map(String), [String(frameBytes('CONNECT', { ...headers, ...own }))]);
  }
});

test('a STOMP login that a frame cannot carry unchanged is refused', async (t) => {
  const { warren, take } = await startRecorded(t, { 'web_stomp.use_http_auth': true });
  // STOMP 1.0 ignores spaces at the start of a value.
  const spaced = await stompLogin(t, warren.port, 'accept-version:1.0\nlogin: app\npasscode:secret');
  assert.equal(await spaced.error(), "Bad CONNECT: Access refused for user ' app'");
  const headers = { authorization: `Basic ${btoa('app:a\0b')}` };
  const web = await RawStompClient.open((await openWebSocket(warren.webSocketUrl, { headers })).stream);
  web.send('CONNECT', { 'accept-version': '1.2' });
  assert.equal(await web.error(), "Bad CONNECT: Access refused for user 'app'");
  assert.deepEqual(Buffer.concat(take()), Buffer.alloc(0));
});
