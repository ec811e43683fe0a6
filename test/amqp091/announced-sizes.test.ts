/** AMQP clients that announce more bytes than the node accepts. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { startBroker } from '../support/broker/broker.ts';
import { start } from '../support/raw-client/connect.ts';
import { FrameType } from '../support/raw-client/connection.ts';
import { encodeContentHeader } from '../support/raw-client/method-codec.ts';
import { WAIT_MS_MAX } from '../support/wait-for.ts';

// With this time-out, only the size can be the reason for closing a connection.
const broker = await startBroker({ settings: { handshake_timeout: '3600000' } });
after(() => broker.stop());

test('before the login, a frame above initial_frame_max ends the connection without being read', async (t) => {
  const connection = await broker.dial(t);
  await start(connection);
  // A method frame of 100,000 bytes, which the usual frame_max would allow, and the first of these bytes.
  connection.send(Buffer.from('01 0000 000186a0 00'.replaceAll(' ', ''), 'hex'));
  await connection.expectSocketClosed(WAIT_MS_MAX);
});

test('a content header with a size of 16 EiB publishes nothing, whatever its lower bits say', async (t) => {
  const witness = await broker.channel(t);
  const queue = await witness.declareQueue();
  for (const upperBits of [1, 0x7fff_ffff, 0xffff_ffff]) {
    const channel = await broker.channel(t);
    const header = encodeContentHeader(60, 3, {});
    header.writeUInt32BE(upperBits, 4);
    channel.send('basic.publish', { routingKey: queue });
    channel.connection.sendFrame(FrameType.header, channel.number, header);
    channel.connection.sendFrame(FrameType.body, channel.number, Buffer.from('abc'));
    channel.send('basic.qos');
    await channel.connection.expect(0, 'connection.close');
  }
  assert.deepEqual(await witness.drain(queue), []);
});
