/**
 * The memory of incomplete messages and open transactions is limited. Only the client that uses the most is refused.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UnfinishedContents, UnfinishedShare, unfinishedLimits } from '../../node/network/input/unfinished-contents.ts';
import { methodFrame } from '../../proto/amqp091/frame-writer.ts';
import {
  bodyFrame,
  defaultSettings,
  headerFrame,
  openClient,
  publishFrames,
  type TestClient,
  UNFINISHED_BYTES_MAX,
} from '../amqp091/support/client.ts';

const messageBytesMax = defaultSettings.maxMessageBytes;
const piece = 'x'.repeat(100_000);
const channels = 20;

const begun = (channel: number, bodyBytes: number): Buffer =>
  Buffer.concat([
    methodFrame(channel, { name: 'basic.publish', exchange: '', routingKey: 'q', mandatory: false, immediate: false }),
    headerFrame(channel, bodyBytes),
  ]);

async function withChannels(): Promise<TestClient> {
  const client = await openClient();
  for (let channel = 2; channel <= channels; channel++) await client.openChannel(channel);
  return client;
}

test('the limit is the configured value or a share of the memory watermark, and leaves room for one message', () => {
  const MIB = 1024 * 1024;
  for (const [set, watermark, message, bytes, transactionBytes] of [
    [0, 1000, 10, 400, 400],
    [0, 1000, 500, 500, 400],
    [0, 0, 10, 16, 16],
    [70, 1000, 10, 70, 70],
    [70, 1000, 500, 500, 500],
  ] as const) {
    assert.deepEqual(unfinishedLimits(set * MIB, watermark * MIB, message * MIB), {
      bytesMax: bytes * MIB,
      transactionBytesMax: transactionBytes * MIB,
    });
  }
});

test('the transactions of all channels share the limit, and stop counting when they end', async () => {
  const client = await withChannels();
  const { unfinished } = client.context;
  const fill = async (channel: number, count: number): Promise<void> => {
    client.send(channel, { name: 'tx.select' });
    for (let i = 0; i < count; i++) {
      client.publish(channel, piece);
      await client.settle();
    }
  };
  await fill(1, 25);
  await fill(2, 10);
  await fill(3, 10);
  const closes = (await client.look()).filter((frame) => 'method' in frame && frame.method.name === 'channel.close');
  assert.deepEqual(
    closes.map(({ channel }) => channel),
    [1],
  );
  assert.match(JSON.stringify(closes), /PRECONDITION_FAILED - open transactions hold 40\d{5} bytes on this node/);
  await fill(4, 10);
  client.send(2, { name: 'tx.commit' });
  client.send(3, { name: 'tx.rollback' });
  client.send(4, { name: 'channel.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 });
  await client.settle();
  assert.equal(unfinished.bytes, 0);
});

test('at the limit, the connection with the most bytes is closed and its bytes stop counting', () => {
  const contents = new UnfinishedContents(() => unfinishedLimits(100, 0, 0));
  const told: string[] = [];
  const share = (name: string) =>
    new UnfinishedShare(contents, { onUnfinishedOverflow: (text) => void told.push(`${name}: ${text}`) });
  const [small, large, last] = [share('small'), share('large'), share('last')];
  small.add(30);
  large.add(60);
  large.remove(0);
  assert.deepEqual([contents.bytes, told], [90, []]);
  last.add(20);
  assert.deepEqual(told, [
    'large: messages begun and not complete hold 110 bytes on this node, at most 100 are possible; 60 are of this connection, the most of any',
  ]);
  large.add(1000);
  large.remove(1060);
  assert.equal(contents.bytes, 50, 'what it lets go of later was counted already');
  small.remove(30);
  last.add(80);
  assert.deepEqual([contents.bytes, told.length], [100, 1]);
});

test('incomplete messages above the limit close the connection with 506, and the error has the size and the limit', async () => {
  const client = await withChannels();
  const { unfinished } = client.context;
  for (let channel = 1; channel <= channels; channel++) client.raw(begun(channel, messageBytesMax));
  for (let sent = 0; sent < 100 && client.socket.writes.length > 0; sent++) {
    client.raw(bodyFrame(1 + (sent % channels), piece));
    await client.settle();
    assert.ok(unfinished.bytes <= UNFINISHED_BYTES_MAX, `${unfinished.bytes} bytes are held`);
  }
  const close = (await client.methods()).find(({ name }) => name === 'connection.close');
  assert.ok(close?.name === 'connection.close');
  assert.equal(close.replyCode, 506);
  assert.match(
    close.replyText,
    /^RESOURCE_ERROR - messages begun and not complete hold 4\d{6} bytes on this node, at most 4000000 are possible/,
  );
  assert.equal(unfinished.bytes, 0);
});

test('a few interleaved messages of the maximum size do not reach the limit', async () => {
  const client = await withChannels();
  const { unfinished } = client.context;
  const pieces = messageBytesMax / piece.length;
  for (let round = 0; round < 6; round++) {
    const interleaved = [1, 2, 3];
    for (const channel of interleaved) client.raw(begun(channel, messageBytesMax));
    for (let sent = 0; sent < pieces; sent++) {
      for (const channel of interleaved) client.raw(bodyFrame(channel, piece));
      await client.settle();
    }
    assert.equal(unfinished.bytes, 0, 'what is complete is not counted');
  }
  assert.equal(
    client.session.publishers.reduce((sum, { published }) => sum + published.length, 0),
    18,
  );
});

test('complete messages, discarded messages and those of a closed connection are not counted', async () => {
  const client = await openClient();
  const { unfinished } = client.context;
  client.publish(1, piece);
  client.raw(publishFrames(1, piece).subarray(0, 50_000));
  await client.settle();
  client.raw(publishFrames(1, piece).subarray(50_000));
  await client.settle();
  assert.equal(unfinished.bytes, 0);
  client.raw(begun(1, messageBytesMax + 1));
  client.raw(bodyFrame(1, piece));
  await client.settle();
  assert.equal(unfinished.bytes, 0, 'above max_message_size');
  await client.openChannel(2);
  client.raw(begun(2, 150_000));
  client.raw(bodyFrame(2, piece));
  await client.settle();
  assert.ok(unfinished.bytes >= piece.length);
  client.raw(bodyFrame(2, piece));
  await client.settle();
  assert.equal(unfinished.bytes, 0, 'longer than announced');
  await client.openChannel(3);
  client.raw(begun(3, 150_000));
  client.raw(bodyFrame(3, piece));
  await client.settle();
  assert.ok(unfinished.bytes >= piece.length);
  client.socket.destroy();
  await client.settle();
  assert.equal(unfinished.bytes, 0, 'the connection is gone');
});
