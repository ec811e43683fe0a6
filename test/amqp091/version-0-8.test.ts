/** Closing a connection of AMQP 0-8, as pg_amqp does. The frames are written out, because the raw client knows 0-9-1. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { startBroker } from '../support/broker/broker.ts';
import { sendPlain, start, tune } from '../support/raw-client/connect.ts';
import { frame } from '../support/raw-client/connection.ts';
import { eventually } from '../support/wait-for.ts';

const CLOSE = frame(1, 0, Buffer.from('000a003c00c80000000000', 'hex'));
const CLOSE_OK = frame(1, 0, Buffer.from('000a003d', 'hex'));

const broker = await startBroker({ isOwn: true });
after(() => broker.stop());

async function open(context: TestContext) {
  const connection = await broker.dial(context);
  await start(connection, 'AMQP\x01\x01\x08\0');
  sendPlain(connection);
  await tune(connection);
  connection.sendMethod(0, 'connection.open', { virtualHost: '/' });
  await connection.expect(0, 'connection.open-ok');
  await connection.openChannel();
  const chunks: Buffer[] = [];
  connection.takeOver((chunk) => chunks.push(chunk));
  return { connection, received: () => Buffer.concat(chunks) };
}

test('[6] connection.close as 10/60 is answered with 10/61', async (context) => {
  const { connection, received } = await open(context);
  connection.send(CLOSE);
  await eventually(true, () => received().length > 0);
  assert.deepEqual(received(), CLOSE_OK);
});

test('[6] the node closes with 10/60, and accepts 10/61', async (context) => {
  const { connection, received } = await open(context);
  connection.sendMethod(1, 'channel.open');
  await eventually(true, () => received().length > 0);
  assert.equal(received().toString('hex', 7, 13), '000a003c01f8');
  connection.send(CLOSE_OK);
  await connection.expectSocketClosed();
});

test('[6] a blocked client gets no connection.blocked, and can close', async (context) => {
  const { connection, received } = await open(context);
  await broker.admin.setMemoryAlarm(true);
  connection.sendMethod(1, 'basic.publish', { routingKey: 'none' });
  connection.sendContent(1, {}, Buffer.from('x'));
  await broker.connect(context); // the node reads the publish meanwhile
  connection.send(CLOSE);
  await eventually(true, () => received().length > 0);
  assert.deepEqual(received(), CLOSE_OK);
});
