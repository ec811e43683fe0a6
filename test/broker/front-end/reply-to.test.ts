/** Direct reply-to consumers: order, limits under back-pressure, and closing. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HELD_REPLY_BYTES_MAX, ReplyDirectory } from '../../../node/broker/front-end/reply-to.ts';
import type { ConsumerSink } from '../../../node/broker/queue/queue.ts';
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

function replying(isMemoryCritical = false) {
  const client = new Client();
  let chance = 0;
  const directory = new ReplyDirectory((bytes) => Buffer.alloc(bytes, ++chance), { isMemoryCritical });
  return { client, directory, reply: directory.add(client, 1) };
}

test('replies are buffered in order while the client is paused', () => {
  const { client, reply } = replying();
  reply.deliver(message('', reply.address, { body: '1' }));
  reply.setFlow(false);
  for (const body of ['2', '3']) reply.deliver(message('', reply.address, { body }));
  assert.deepEqual(client.bodies, ['1']);
  reply.setFlow(true);
  assert.deepEqual(
    [client.bodies, client.positions],
    [
      ['1', '2', '3'],
      [1, 2, 3],
    ],
  );
});

for (const [isMemoryCritical, count] of [
  [false, 5],
  [true, 2],
] as const) {
  test(`a paused client gets ${count} of 5 large replies if memory is ${isMemoryCritical ? 'critical' : 'left'}`, () => {
    const { client, reply } = replying(isMemoryCritical);
    reply.setFlow(false);
    const body = 'x'.repeat(HELD_REPLY_BYTES_MAX / 2 - 1000);
    for (let i = 0; i < 5; i++) reply.deliver(message('', 'r', { body }));
    reply.setFlow(true);
    assert.equal(client.bodies.length, count);
  });
}

test('a closed reply consumer is not found and keeps nothing', () => {
  const { client, directory, reply } = replying();
  reply.setFlow(false);
  reply.deliver(message('', reply.address));
  reply.close();
  assert.deepEqual([directory.find(reply.address), directory.size, client.bodies], [null, 0, []]);
});
