/** Direct reply-to consumers: order, memory under back-pressure, and closing. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReplyDirectory } from '../../../node/broker/front-end/reply-to.ts';
import type { ConsumerSink } from '../../../node/broker/queue/queue.ts';
import { NO_TIME, roomyHolder } from '../../support/limits.ts';
import { message } from '../support/messages.ts';

class Client implements ConsumerSink {
  readonly bodies: string[] = [];
  readonly positions: number[] = [];

  onDelivery(_holder: number, _epoch: number, position: number, m: ReturnType<typeof message>): void {
    this.bodies.push(m.body().toString());
    this.positions.push(position);
  }

  onCancelled(): void {}
  onAckTimeout(): void {}
}

function replying() {
  const client = new Client();
  let chance = 0;
  const directory = new ReplyDirectory(NO_TIME, (bytes) => Buffer.alloc(bytes, ++chance));
  const memory = roomyHolder();
  return { client, directory, memory, reply: directory.add(client, 1, memory) };
}

test('replies are buffered in order while the client is paused', () => {
  const { client, memory, reply } = replying();
  reply.deliver(message('', reply.address, { body: '1' }));
  reply.setFlow(false);
  for (const body of ['2', '3']) reply.deliver(message('', reply.address, { body }));
  assert.deepEqual(client.bodies, ['1']);
  assert.ok(memory.bytes > 0);
  reply.setFlow(true);
  assert.equal(memory.bytes, 0);
  assert.deepEqual(
    [client.bodies, client.positions],
    [
      ['1', '2', '3'],
      [1, 2, 3],
    ],
  );
});

test('a closed reply consumer is not found and keeps nothing', () => {
  const { client, directory, memory, reply } = replying();
  reply.setFlow(false);
  reply.deliver(message('', reply.address));
  reply.close();
  assert.deepEqual([directory.find(reply.address), client.bodies, memory.bytes], [null, [], 0]);
});
