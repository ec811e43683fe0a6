/** The channels of one connection share its socket for their direct replies. */
import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { startNode } from '../../node/index.ts';
import { eventually } from '../support/wait-for.ts';

const REPLY_TO = 'amq.rabbitmq.reply-to';
/** Together, these replies are much larger than the buffers of a socket. */
const BACKLOG_COUNT = 60;
const BODY = Buffer.alloc(500_000);

test('a direct reply does not wait for the whole backlog of another channel', async (t) => {
  const node = await startNode();
  const url = `amqp://127.0.0.1:${node.ports.amqp}`;
  const [asking, serving] = [await connect(url), await connect(url)];
  t.after(async () => {
    await Promise.all([asking.close(), serving.close()]);
    await node.stop();
  });
  const server = await serving.createConfirmChannel();
  const { queue } = await server.assertQueue('requests');
  const arrivals: string[] = [];
  const addressOf = async (name: string): Promise<string> => {
    const channel = await asking.createConfirmChannel();
    await channel.consume(REPLY_TO, () => arrivals.push(name), { noAck: true });
    channel.sendToQueue(queue, Buffer.alloc(0), { replyTo: REPLY_TO });
    await channel.waitForConfirms();
    const request = await server.get(queue, { noAck: true });
    assert.ok(request !== false);
    return request.properties.replyTo;
  };
  const [first, second] = [await addressOf('first'), await addressOf('second')];

  const { stream } = asking.connection as unknown as { stream: Socket };
  const read = t.mock.method(stream, 'read', () => null);
  for (let i = 0; i < BACKLOG_COUNT; i++) server.sendToQueue(first, BODY);
  server.sendToQueue(second, BODY);
  await server.waitForConfirms();
  read.mock.restore();
  stream.emit('readable');

  await eventually(BACKLOG_COUNT + 1, () => arrivals.length);
  assert.equal(arrivals.at(-1), 'first');
});
