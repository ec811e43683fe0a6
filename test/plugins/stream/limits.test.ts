/** Invalid frames, limits, time limits and alarms of the stream protocol. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectTcp } from 'node:net';
import { after, test } from 'node:test';
import { Client } from '../../../node/plugins/stream/connection/client.ts';
import { Code, Key } from '../../../proto/stream/frames.ts';
import { eventually, soonerThan } from '../../support/wait-for.ts';
import {
  FIRST,
  frameOf,
  message,
  plain,
  publishFrame,
  RawStreamClient,
  subEntry,
  u8,
  u16,
  u32,
  u64,
} from './raw-client.ts';
import { startStreamNode, texts } from './support.ts';

const MESSAGE_BYTES_MAX = 3_000_000;
const config = { max_message_size: MESSAGE_BYTES_MAX, 'stream.initial_credits': 10, 'stream.request_timeout': 50 };
const { api, alarms, parts, port } = await startStreamNode({ after }, config);
const connect = (login = {}) => RawStreamClient.connect(port, login);

async function stateOf({ socket }: RawStreamClient, peerPort = socket.localPort): Promise<string | null> {
  const connections: { peer_port: number; state: string }[] = await api.ok('GET', '/api/stream/connections');
  return connections.find((connection) => connection.peer_port === peerPort)?.state ?? null;
}

test('an invalid frame gets Close with a code and a reason, and none of its messages is stored', async () => {
  const owner = await connect();
  await owner.createWithPublisher('invalid');
  const publish = (count: number, ...rest: readonly Buffer[]) =>
    frameOf(Key.publish, [u8(0), u32(count), u64(1), message('valid'), ...rest]);
  for (const [frame, expected] of [
    [u32(0), /^13 frame of 0 bytes, expected at least 4/],
    [u32(2 ** 32 - 1), /^14 frame of 4294967295 bytes, expected at most 3065536/],
    [frameOf(Key.create, [Buffer.alloc(2 ** 20)]), /^14 frame of 1048580 bytes, expected at most 1048576/],
    [frameOf(0x7f, [u32(1)]), /^13 unknown frame: key 0x7f/],
    [frameOf(Key.publish, [], 3), /^13 unknown frame: key 0x2, version 3/],
    [frameOf(Key.open, [u32(1), '/']), /^13 unknown frame: key 0x15/],
    [frameOf(Key.create, [u32(1), u16(50)]), /^13 malformed frame: 50 bytes wanted/],
    [frameOf(Key.delete, [u32(1), u16(1), u8(0xff)]), /^13 malformed frame: .* not UTF-8/],
    [frameOf(Key.delete, [u32(1), u16(-2)]), /^13 length -2/],
    [frameOf(Key.metadata, [u32(1), u32(2 ** 31 - 1)]), /^13 array of 2147483647 elements, expected at most 10000/],
    [frameOf(Key.subscribe, [u32(1), u8(0), 'invalid', u16(6), u16(1)]), /^13 offset type 6/],
    [publish(2 ** 32 - 1), /^13 Publish ends before the last/],
    [publish(2, u64(2), u32(100)), /^13 Publish ends before the last/],
    [publish(2, u64(2), subEntry(1, message('a')).subarray(0, -1)), /^13 Publish ends before the last/],
    [publish(1, u8(0)), /^13 Publish has 1 bytes after its 1 messages/],
    [publish(200_001, Buffer.alloc(12 * 200_000)), /^14 Publish of 200001 messages, expected at most 200000/],
  ] as const) {
    const client = await connect();
    await client.ok(Key.declarePublisher, u8(0), '', 'invalid');
    client.socket.write(frame);
    assert.match(await client.closing(), expected);
  }
  await owner.publish(0, 1, ['first']);
  await owner.subscribe(0, 'invalid');
  assert.deepEqual((await owner.delivery()).bodies, ['first']);
});

test('before Open, only small frames of the login are accepted', async () => {
  for (const [frame, expected] of [
    [u32(65_537), /^14 frame of 65537 bytes, expected at most 65536/],
    [publishFrame(0, 1, ['a']), /^13 frame with key 0x2 before Open/],
    [frameOf(Key.open, [u32(1), '/']), /^13 frame with key 0x15 before Open/],
  ] as const) {
    const client = new RawStreamClient(port);
    client.socket.write(frame);
    assert.match(await client.closing(), expected);
  }
});

test('an impossible or too large entry gets PublishError, and the others are stored unchanged', async () => {
  const client = await connect();
  await client.createWithPublisher('entries');
  const two = Buffer.concat([message('a'), message('b')]);
  const valid = [subEntry(2, two), subEntry(500, Buffer.from('opaque'), 4, 9000), message('')];
  const invalid = [subEntry(0, two, 1), subEntry(3, two), subEntry(1, two), subEntry(1, two, 1, MESSAGE_BYTES_MAX + 1)];
  client.socket.write(publishFrame(0, 0, [...invalid, message(Buffer.alloc(MESSAGE_BYTES_MAX + 1)), ...valid]));
  assert.deepEqual(
    await client.errors(),
    [17, 17, 17, 14, 14].map((code, id) => [id, code]),
  );
  assert.deepEqual(await client.confirms(3), [5, 6, 7]);
  await client.subscribe(0, 'entries');
  const { entries, records } = await client.delivery();
  assert.deepEqual({ entries, records }, { entries: valid, records: 503 });
  const largest = 'x'.repeat(MESSAGE_BYTES_MAX);
  await client.publish(0, 8, [largest]);
  assert.ok((await client.delivery()).bodies[0] === largest);
});

test('a frame with more messages than a chunk holds is confirmed in frames of the negotiated size', async () => {
  const client = await connect({ frameMax: 1000 });
  await client.createWithPublisher('many', 0, 'writer');
  const bodies = texts(70_000);
  client.socket.write(publishFrame(0, 0, bodies));
  await eventually(true, () => client.unread.length > 0);
  assert.ok(client.unread.every(({ frame }) => frame.remaining + 8 <= 1000));
  assert.ok((await client.confirms(bodies.length)).every((id, index) => id === index));
  await client.subscribe(0, 'many');
  let received: readonly string[] = [];
  while (received.length < bodies.length) received = received.concat((await client.delivery()).bodies);
  assert.ok(received.join() === bodies.join());
});

test('a connection is not read while stream.initial_credits messages are unconfirmed', async () => {
  const client = await connect();
  await client.createWithPublisher('credits');
  client.socket.write(Buffer.concat([publishFrame(0, 0, texts(10)), frameOf(Key.credit, [u8(0), u16(1)])]));
  await eventually([Key.publishConfirm, 0x8009], () => client.unread.map(({ key }) => key));
});

test('a consumer that does not read its socket holds a bounded amount of output', async () => {
  const [client, stalled] = [await connect(), await connect()];
  await client.createWithPublisher('stalled');
  await stalled.subscribe(0, 'stalled', FIRST, 1000);
  stalled.socket.pause();
  const body = 'x'.repeat(500_000);
  for (let id = 0; id < 40; id++) await client.publish(0, id, [body]);
  const connections: { send_pend: number }[] = await api.ok('GET', '/api/stream/connections');
  assert.ok(connections.every(({ send_pend }) => send_pend < 1_100_000));
  stalled.socket.resume();
  for (let id = 0; id < 40; id++) assert.equal((await stalled.delivery()).firstOffset, id);
});

test('an alarm blocks publishers but not consumers, and a blocked client can leave', async (t) => {
  t.after(() => alarms.set('disk', false));
  const [publisher, leaving, consumer] = [await connect(), await connect(), await connect()];
  await publisher.createWithPublisher('alarm');
  await publisher.publish(0, 0, ['before']);
  alarms.set('disk', true);
  for (const client of [publisher, leaving]) client.socket.write(publishFrame(0, 1, ['during']));
  await eventually(['blocked', 'blocked', 'blocking'], () =>
    Promise.all([publisher, leaving, consumer].map((it) => stateOf(it))),
  );
  const { localPort } = leaving.socket;
  leaving.socket.destroy();
  await eventually(null, () => stateOf(leaving, localPort));
  await consumer.subscribe(0, 'alarm');
  assert.deepEqual((await consumer.delivery()).bodies, ['before']);
  assert.ok(publisher.unread.every(({ key }) => key === Key.heartbeat));
  alarms.set('disk', false);
  assert.deepEqual([await publisher.confirms(1), (await consumer.delivery()).bodies], [[1], ['during']]);
});

test('a client is disconnected if it answers neither heartbeats nor ConsumerUpdate', async () => {
  const silent = await connect({ heartbeat: 1 });
  const member = await connect();
  await member.ok(Key.create, 'unanswered', {});
  const group = { 'single-active-consumer': 'true', name: 'group' };
  assert.equal(await member.subscribe(0, 'unanswered', FIRST, 1, group), Code.ok);
  await member.update();
  await soonerThan(30_000, member.closed());
  await silent.next(Key.heartbeat);
  await soonerThan(60_000, silent.closed());
});

test('the correlation ids of the requests to a client wrap', async () => {
  const member = await connect();
  const client = [...parts.broker.connections.all()].at(-1);
  assert.ok(client instanceof Client);
  Object.assign(client.connection, { lastCorrelationId: 2 ** 31 - 2 });
  await member.ok(Key.create, 'wrapping', {});
  const ids: number[] = [];
  for (const id of [0, 1, 2]) {
    await member.subscribe(id, 'wrapping', FIRST, 1, { 'single-active-consumer': 'true', name: `group ${id}` });
    ids.push((await member.next(Key.consumerUpdate)).u32());
  }
  assert.deepEqual(ids, [2 ** 31 - 1, 0, 1]);
});

test('settings limit connections, frames before the login, partitions and sub-entries', async (t) => {
  const limited = await startStreamNode(t, {
    'stream.max_connections': 1,
    'stream.initial_frame_max': 1000,
    'stream.max_super_stream_partitions': 2,
    'stream.max_uncompressed_sub_entry_batch_size': 100,
  });
  const client = await RawStreamClient.connect(limited.port);
  assert.equal(await new RawStreamClient(limited.port).logIn({}), Code.vhostAccessFailure);
  const stranger = new RawStreamClient(limited.port);
  stranger.socket.write(u32(1001));
  assert.match(await stranger.closing(), /expected at most 1000/);
  assert.match((await limited.control('add_super_stream s --partitions 3')).err, /expected 1 to 2/);
  await client.createWithPublisher('entries');
  const packed = (bytes: number) => subEntry(1, Buffer.from('opaque'), 4, bytes);
  client.socket.write(publishFrame(0, 0, [packed(101), packed(100), message(Buffer.alloc(200))]));
  assert.deepEqual([await client.errors(), await client.confirms(2)], [[[0, Code.frameTooLarge]], [1, 2]]);
  client.socket.destroy();
  await eventually(Code.ok, () => new RawStreamClient(limited.port).logIn({}));
});

test('the broker proposes stream.heartbeat', async (t) => {
  const client = new RawStreamClient((await startStreamNode(t, { 'stream.heartbeat': 7 })).port);
  await client.ok(Key.peerProperties, {});
  await client.ok(Key.saslAuthenticate, 'PLAIN', plain('guest', 'guest'));
  const tune = await client.next(Key.tune);
  const [, heartbeat] = [tune.u32(), tune.u32()];
  assert.equal(heartbeat, 7);
});

test('a connection without a login is closed after handshake_timeout', async (t) => {
  const impatient = await startStreamNode(t, { handshake_timeout: 100 });
  await soonerThan(10_000, once(connectTcp(impatient.port, '127.0.0.1').resume(), 'close'));
});
