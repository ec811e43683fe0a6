/** The effect of listener settings on a running node: limits of 0, and configurations that no client could use. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, test } from 'node:test';
import amqplib from 'amqplib';
import { startNode } from '../../node/index.ts';
import { silentLog } from '../../node/logging/log.ts';
import { connect } from '../support/raw-client/connect.ts';

const node = await startNode({ config: { channel_max: 0, frame_max: 0 } });
after(() => node.stop());
const address = { host: '127.0.0.1', port: Number(node.ports.amqp) };
const LARGE_BYTES = 17 * 1024 * 1024;

function frameHeader(type: number, channel: number, payloadBytes: number): Buffer {
  const header = Buffer.alloc(7, type);
  header.writeUInt16BE(channel, 1);
  header.writeUInt32BE(payloadBytes, 3);
  return header;
}

test('without limits, a client can open 3000 channels', async () => {
  const connection = await connect(address, { channelMax: 0 });
  for (let number = 1; number <= 3000; number++) {
    connection.sendMethod(number, 'channel.open', {});
    await connection.expect(number, 'channel.open-ok');
  }
  connection.destroy();
});

test('without limits, a large body can be one frame, and a client with its own limit receives it', async () => {
  const client = await amqplib.connect(`amqp://127.0.0.1:${address.port}`);
  const channel = await client.createChannel();
  await channel.assertQueue('large');
  const body = randomBytes(LARGE_BYTES);
  const header = Buffer.alloc(14);
  header.writeUInt16BE(60);
  header.writeUInt32BE(body.length, 8);
  const connection = await connect(address, { frameMax: 0 });
  connection.sendMethod(1, 'channel.open', {});
  await connection.expect(1, 'channel.open-ok');
  connection.sendMethod(1, 'basic.publish', { routingKey: 'large' });
  for (const [type, payload] of [
    [2, header],
    [3, body],
  ] as const) {
    connection.send(Buffer.concat([frameHeader(type, 1, payload.length), payload, Buffer.of(0xce)]));
  }
  const message = await new Promise<amqplib.Message | null>((resolve) => void channel.consume('large', resolve));
  assert.ok(message?.content.equals(body));
  connection.destroy();
  await client.close();
});

test('a method frame above 16 MiB is refused even without limits', async () => {
  const connection = await connect(address, { frameMax: 0 });
  connection.send(Buffer.concat([frameHeader(1, 0, LARGE_BYTES), Buffer.alloc(8)]));
  assert.equal((await connection.expect(0, 'connection.close')).number('replyCode'), 501);
  connection.destroy();
});

test('a node whose listeners are switched off starts with a warning', async () => {
  const config = { 'listeners.tcp': 'none' };
  for (const mqtt of [false, true]) {
    const warnings: string[] = [];
    const log = { ...silentLog, warn: (text: string) => void warnings.push(text) };
    await (await startNode({ config, mqtt, log })).stop();
    assert.equal(/no client can connect: .* set listeners.tcp.default/.test(warnings.join()), !mqtt);
  }
});

test('a node with only a TLS listener names its missing certificate', async () => {
  const config = {
    'listeners.tcp': 'none',
    'listeners.ssl.default': '127.0.0.1:0',
    'ssl_options.certfile': '/nonexistent/server.pem',
    'ssl_options.keyfile': '/nonexistent/server.key',
  };
  await assert.rejects(startNode({ config }), /\/nonexistent\/server\./);
});
