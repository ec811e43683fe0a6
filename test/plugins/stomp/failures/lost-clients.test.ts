/** A client disappears while the broker waits for a queue on its behalf. The queue `stalled` never answers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PublishOutcome } from '../../../../node/broker/queue/queue.ts';
import { createQueue, type QueueFactory } from '../../../../node/broker/queue/registry.ts';
import { RECEIPT_BYTES_MAX } from '../../../../node/plugins/stomp/connection/receipts.ts';
import { RawStompClient } from '../../../support/stomp/client.ts';
import { startStompNode } from '../../../support/stomp/node.ts';

const RECEIPT_BYTES = 32 * 1024;
const STALLED = { destination: '/queue/stalled' };

const createStallingQueue: QueueFactory = (definition, policy, context) => {
  const queue = createQueue(definition, policy, context);
  if (definition.name !== 'stalled') return queue;
  return Object.assign(queue, { publish: () => PublishOutcome.pending, subscribe: () => {} });
};

test('a client that closes its connection', async (t) => {
  const { port } = await startStompNode(t, { testing: { createQueue: createStallingQueue } });

  const lastActions: Record<string, (client: RawStompClient) => void> = {
    'a SEND': (client) => client.send('SEND', STALLED),
    'a SEND and DISCONNECT': (client) => {
      client.send('SEND', STALLED);
      client.send('DISCONNECT', { receipt: 'last' });
    },
    'more receipts than the broker keeps': (client) => {
      const receipt = 'r'.repeat(RECEIPT_BYTES);
      for (let i = 0; i < RECEIPT_BYTES_MAX / RECEIPT_BYTES; i++) client.send('SEND', { ...STALLED, receipt });
    },
  };
  for (const [name, act] of Object.entries(lastActions)) {
    await t.test(`returns its unacknowledged messages although it waits for ${name}`, async () => {
      const destination = `/queue/${name}`;
      const [lost, other] = await Promise.all([RawStompClient.connect(port), RawStompClient.connect(port)]);
      await lost.request('SUBSCRIBE', { id: 's', destination, ack: 'client' });
      await other.request('SEND', { destination }, 'held');
      await lost.next('MESSAGE');
      act(lost);
      lost.socket.end();
      await other.request('SUBSCRIBE', { id: 's', destination });
      assert.deepEqual(await other.bodies(1), ['held']);
      await lost.closed();
      assert.deepEqual(lost.unread, []);
    });
  }

  await t.test('gets no more messages with ack:auto while its last frame waits', async () => {
    const destination = '/queue/shared';
    const [lost, other] = await Promise.all([RawStompClient.connect(port), RawStompClient.connect(port)]);
    for (const client of [lost, other]) await client.request('SUBSCRIBE', { id: 's', destination });
    lost.send('SUBSCRIBE', { id: 'waits', ...STALLED });
    lost.socket.end();
    await lost.closed();
    for (const body of ['1', '2', '3', '4']) other.send('SEND', { destination }, body);
    assert.deepEqual(await other.bodies(2), ['1', '2']);
  });
});
