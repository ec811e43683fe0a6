/**
 * Frames: malformed, too large or out of order, and the frames that the broker sends (behaviours 31 to 44).
 */
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { startBroker } from '../../support/broker/broker.ts';
import { DEFAULT_WAIT_MS, FrameType } from '../../support/raw-client/connection.ts';
import { encodeContentHeader, encodeMethod } from '../../support/raw-client/method-codec.ts';

const EXPECTED_HEADER = 'UNEXPECTED_FRAME - expected content header for class 60, got non content header frame instead';
const EXPECTED_BODY = 'UNEXPECTED_FRAME - expected content body, got non content body frame instead';
const EXPECTED_METHOD = 'UNEXPECTED_FRAME - expected method frame, got non method frame instead';

const broker = await startBroker();
after(() => broker.stop());

/** The smallest frame_max that the broker accepts, and the frames of a body of 10,000 bytes with it. */
const [FRAME_MAX, SPLIT_BODY] = broker.isRabbit4 ? [8192, [8184, 1816]] : [4096, [4088, 4088, 1824]];

describe('frames', { concurrency: true }, () => {
  for (const { where, number } of [
    { where: 'an open channel', number: 1 },
    { where: 'a channel that is not open', number: 2 },
  ]) {
    test(`[31] an unknown method on ${where} closes the socket without connection.close`, async (t) => {
      const { connection } = await broker.channel(t);
      connection.sendFrame(FrameType.method, number, Buffer.from([0, 60, 0x03, 0xe7]));
      await connection.expectDropped();
    });
  }

  test('[32] the error for an unknown frame type shows the bytes of the frame', async (t) => {
    const { connection } = await broker.channel(t);
    connection.sendFrame(9, 1, Buffer.from('abc'));
    await connection.expectClose(501, 'FRAME_ERROR - type 9, all octets = <<"abc">>: unknown_frame', null);
  });

  test('[33] the error for a wrong frame end shows the frame', async (t) => {
    const connection = await broker.connect(t);
    connection.sendFrame(FrameType.method, 0, encodeMethod('connection.open', { virtualHost: '/' }), 0xcd);
    await connection.expectClose(
      501,
      'FRAME_ERROR - type 1, all octets = <<0,10,0,40,1,47,0,0>>: {invalid_frame_end_marker,205}',
      null,
    );
  });

  test('[34] the payload of a body frame may have frame_max bytes, but not one more', async (t) => {
    const channel = await broker.channel(t, { frameMax: FRAME_MAX });
    const { connection, number } = channel;
    const queue = await channel.declareQueue();
    channel.send('basic.publish', { routingKey: queue });
    connection.sendFrame(FrameType.header, number, encodeContentHeader(60, FRAME_MAX, {}));
    connection.sendFrame(FrameType.body, number, Buffer.alloc(FRAME_MAX));
    assert.equal((await channel.mustGet(queue, { noAck: true })).content.body.length, FRAME_MAX);

    channel.send('basic.publish', { routingKey: queue });
    connection.sendFrame(FrameType.header, number, encodeContentHeader(60, FRAME_MAX + 1, {}));
    connection.sendFrame(FrameType.body, number, Buffer.alloc(FRAME_MAX + 1));
    await connection.expectClose(
      501,
      `FRAME_ERROR - type 3, all octets = <<>>: {frame_too_large,${FRAME_MAX + 1},${FRAME_MAX - 8}}`,
      null,
    );
  });

  test('[35] bodies are sent in frames of at most frame_max - 8', async (t) => {
    const channel = await broker.channel(t, { frameMax: FRAME_MAX });
    const queue = await channel.declareQueue();
    channel.publish({ routingKey: queue, body: Buffer.alloc(10_000, 7) });
    const message = await channel.mustGet(queue);
    assert.deepEqual(message.content.bodyFrameBytes, SPLIT_BODY);
    assert.deepEqual(message.content.body, Buffer.alloc(10_000, 7));
  });

  test('[35] a body is split again for a reader with a smaller frame_max', async (t) => {
    const writer = await broker.channel(t);
    const reader = await broker.channel(t, { frameMax: FRAME_MAX });
    const queue = await writer.declareQueue();
    writer.publish({ routingKey: queue, body: Buffer.alloc(10_000, 7) });
    await writer.inspect(queue);
    await reader.consume(queue);
    assert.deepEqual((await reader.nextDelivery()).content.bodyFrameBytes, SPLIT_BODY);
  });

  test('[36] an empty body has no body frame', async (t) => {
    const channel = await broker.channel(t);
    const queue = await channel.declareQueue();
    channel.publish({ routingKey: queue });
    assert.deepEqual((await channel.mustGet(queue)).content.bodyFrameBytes, []);
  });

  test('[37] a method instead of a content header closes the connection', async (t) => {
    const channel = await broker.channel(t);
    channel.send('basic.publish', { routingKey: 'q' });
    channel.send('queue.declare', { queue: 'q' });
    await channel.connection.expectClose(505, EXPECTED_HEADER, 'basic.publish');
  });

  test('[37] a body instead of a content header closes the connection', async (t) => {
    const channel = await broker.channel(t);
    channel.send('basic.publish', { routingKey: 'q' });
    channel.connection.sendFrame(FrameType.body, channel.number, Buffer.from('abc'));
    await channel.connection.expectClose(505, EXPECTED_HEADER, 'basic.publish');
  });

  for (const { name, type, payload } of [
    { name: 'header', type: FrameType.header, payload: encodeContentHeader(60, 3, {}) },
    { name: 'body', type: FrameType.body, payload: Buffer.from('abc') },
  ]) {
    test(`[38] a content ${name} without a publish closes the connection`, async (t) => {
      const channel = await broker.channel(t);
      channel.connection.sendFrame(type, channel.number, payload);
      await channel.connection.expectClose(505, EXPECTED_METHOD, null);
    });
  }

  test('[39] a content header of another class closes the connection', async (t) => {
    const channel = await broker.channel(t);
    channel.send('basic.publish', { routingKey: 'q' });
    channel.connection.sendFrame(FrameType.header, channel.number, encodeContentHeader(50, 3, {}));
    await channel.connection.expectClose(
      505,
      'UNEXPECTED_FRAME - expected content header for class 60, got one for class 50 instead',
      'basic.publish',
    );
  });

  test('[40] a method before the body is complete closes the connection', async (t) => {
    const channel = await broker.channel(t);
    channel.send('basic.publish', { routingKey: 'q' });
    channel.connection.sendFrame(FrameType.header, channel.number, encodeContentHeader(60, 10, {}));
    channel.connection.sendFrame(FrameType.body, channel.number, Buffer.from('abc'));
    channel.send('queue.declare', { queue: 'q' });
    await channel.connection.expectClose(505, EXPECTED_BODY, 'basic.publish');
  });

  test('[40] a body that is longer than announced is detected at the next method', async (t) => {
    const channel = await broker.channel(t);
    channel.send('basic.publish', { routingKey: 'q' });
    channel.connection.sendFrame(FrameType.header, channel.number, encodeContentHeader(60, 2, {}));
    channel.connection.sendFrame(FrameType.body, channel.number, Buffer.from('abc'));
    channel.send('queue.declare', { queue: 'q' });
    await channel.connection.expectClose(505, EXPECTED_BODY, 'basic.publish');
  });

  test('[41] a heartbeat on a channel closes the connection', async (t) => {
    const { connection } = await broker.channel(t);
    connection.sendFrame(FrameType.heartbeat, 1, Buffer.alloc(0));
    await connection.expectClose(505, 'UNEXPECTED_FRAME - type 8, all octets = <<>>', null);
  });

  test('[41] a heartbeat with a payload closes the connection', async (t) => {
    const { connection } = await broker.channel(t);
    connection.sendFrame(FrameType.heartbeat, 0, Buffer.from('abc'));
    await connection.expectClose(501, 'FRAME_ERROR - type 8, all octets = <<"abc">>: unknown_frame', null);
  });

  test('[42] with a heartbeat of 1 s, the server sends one every half second and disconnects a silent client', async (t) => {
    const silentSince = performance.now();
    const connection = await broker.connect(t, { heartbeat: 1 });
    await connection.expectDropped();
    const silentMs = performance.now() - silentSince;
    assert.ok(silentMs > 1900, `dropped after ${silentMs} ms of silence, expected about 3,000`);
    // The count shows both the interval and the time-out, and a busy machine does not change it. Only RabbitMQ can lose
    // heartbeats there, because it has one timer for sending and one for checking.
    const count = connection.heartbeats.size;
    const { min, max } = broker.expected({ warren: { min: 4, max: 6 }, rabbit: { min: 1, max: 8 } });
    assert.ok(count >= min && count <= max, `${count} heartbeats before the end, expected ${min} to ${max}`);
  });

  test('[42] a client that sends heartbeats stays connected', async (t) => {
    // Both cases last longer than the time-out. RabbitMQ sends only one heartbeat per interval, so it gets a longer
    // interval: with 1 s, a short stall of this process would end the connection.
    const { heartbeat, count } = broker.expected({
      warren: { heartbeat: 1, count: 8 },
      rabbit: { heartbeat: 3, count: 4 },
    });
    const connection = await broker.connect(t, { heartbeat });
    for (let beats = 0; beats < count; beats += 1) {
      await connection.heartbeats.take('a heartbeat', DEFAULT_WAIT_MS);
      connection.sendHeartbeat();
    }
    await connection.openChannel();
  });

  test('[43] the error for incomplete arguments shows their bytes', async (t) => {
    const { connection, number } = await broker.channel(t);
    // queue.declare with a name that announces five bytes but has one
    connection.sendFrame(FrameType.method, number, Buffer.from([0, 50, 0, 10, 0, 0, 5, 97]));
    await connection.expectClose(501, 'FRAME_ERROR - cannot decode <<0,0,5,97>>', 'queue.declare');
  });

  test('[44] a queue name that is not UTF-8 closes the connection', async (t) => {
    const channel = await broker.channel(t);
    channel.send('queue.declare', { queue: Buffer.from([0xc3, 0x28]) });
    await channel.connection.expectClose(501, 'FRAME_ERROR - Malformed UTF-8 in shortstr', null);
  });
});
