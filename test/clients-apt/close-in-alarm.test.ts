/** Clients that cancel their consumers and close their channels first can close a connection that an alarm blocks. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { connect } from 'amqplib';
import { startApiNode } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { python } from './program.ts';

const { node, api } = await startApiNode({ after }, { config: { 'vm_memory_high_watermark.absolute': 1 } });
const port = String(node.ports.amqp);

async function expectAccepted(queue: string, publishAndClose: () => Promise<void>): Promise<void> {
  await api.ok('PUT', `/api/queues/%2F/${queue}`, {});
  await publishAndClose();
  await eventually(2, async () => (await api.ok('GET', `/api/queues/%2F/${queue}`)).messages);
  assert.equal((await api.ok('GET', '/api/nodes'))[0].mem_alarm, true);
}

for (const client of ['pika', 'pika-consumer', 'kombu', 'aio-pika']) {
  test(`${client} closes its connection after publishing during an alarm`, (t) =>
    expectAccepted(client, async () => {
      assert.deepEqual(await python(t, 'close_in_alarm.py', [port, client, client]).finish(), ['closed']);
    }));
}

test('amqplib closes its channel and its connection after publishing during an alarm', () =>
  expectAccepted('amqplib', async () => {
    const connection = await connect(`amqp://127.0.0.1:${port}`);
    const channel = await connection.createChannel();
    for (const text of ['a', 'b']) channel.sendToQueue('amqplib', Buffer.from(text));
    await channel.close();
    await connection.close();
  }));
