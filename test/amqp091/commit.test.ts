/**
 * Goal: if a transaction cannot be stored in one commit, as with queues on other nodes, no message is removed before the
 * publishes of that transaction are confirmed.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PublishResult } from '../../node/broker/front-end/session.ts';
import { SettleOutcome } from '../../node/broker/queue/queue.ts';
import { SETTLES_AFTER_END_MS } from '../../node/network/consuming/endings.ts';
import { queued } from '../storage/support.ts';
import { openClient } from './support/client.ts';

const { accept, requeue, reject } = SettleOutcome;

/** Commits one publish, an ack, a reject and a requeue. */
async function committing(result: PublishResult = PublishResult.pending) {
  const client = await openClient();
  const queue = client.session.queue('q');
  const flags = { noLocal: false, noAck: false, exclusive: false, noWait: false };
  client.send(1, { name: 'basic.consume', queue: 'q', consumerTag: 't', ...flags, arguments: [] });
  client.send(1, { name: 'tx.select' });
  await client.look();
  for (const position of [1, 2, 3]) queue.deliver(position, queued(position).message!);
  client.publish(1, 'result');
  await client.look();
  const publisher = client.session.publishers[0]!;
  publisher.results = [result];
  client.send(
    1,
    { name: 'basic.ack', deliveryTag: 1, multiple: false },
    { name: 'basic.reject', deliveryTag: 2, requeue: false },
    { name: 'basic.reject', deliveryTag: 3, requeue: true },
    { name: 'tx.commit' },
  );
  return {
    client,
    answer: (isAccepted: boolean) => publisher.sink.onPublishDone(publisher.published[0]!.token, isAccepted),
    state: () => ({
      settled: queue.settled.map(({ outcome }) => outcome),
      isReleased: queue.released.length > 0 && publisher.isClosed,
    }),
    queue,
  };
}

test('acks and rejects wait for the confirms of their transaction, and requeues do not', async () => {
  const { client, answer, state } = await committing();
  assert.deepEqual([await client.names(), state().settled], [[], [requeue]]);
  answer(true);
  assert.deepEqual([await client.names(), state().settled], [['1 tx.commit-ok'], [requeue, accept, reject]]);
});

for (const when of ['at once', 'later'] as const) {
  test(`a transaction whose publish is refused ${when} removes no message`, async () => {
    const { client, answer, state } = await committing(
      when === 'later' ? PublishResult.pending : PublishResult.rejected,
    );
    if (when === 'later') answer(false);
    assert.match((await client.one('channel.close')).replyText, /partial tx completion/);
    assert.deepEqual(state(), { settled: [requeue], isReleased: true });
  });
}

test('the end of a client does not tear its transaction', async () => {
  const { client, answer, state, queue } = await committing();
  client.socket.destroy();
  await client.settle();
  assert.deepEqual([queue.released, queue.isFlowOpen], [[], false]);
  answer(true);
  assert.deepEqual(state(), { settled: [requeue, accept, reject], isReleased: true });
});

test('the deliveries of an ended client return if the confirms of its transaction take too long', async () => {
  const { client, state } = await committing();
  client.socket.destroy();
  await client.settle();
  client.pass(SETTLES_AFTER_END_MS - 1);
  assert.equal(state().isReleased, false);
  client.pass(1);
  assert.deepEqual(state(), { settled: [requeue], isReleased: true });
});
