/** The limits of a question to a queue whose leader moves, and a subscription of any protocol. The queue is a fake. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { askQueue } from '../../node/network/consuming/ask-queue.ts';
import { QueueSubscription } from '../../node/network/consuming/queue-subscription.ts';
import { openClient } from '../amqp091/support/client.ts';

async function setUp() {
  const { broker, session, timers } = await openClient();
  const queue = session.queue('q');
  session.moved = queue;
  return { broker, session, timers, queue };
}

for (const [limits, untilMs, text] of [
  [{}, 4950, "queue 'q' in vhost '/' has no leader at the moment"],
  [{ timeoutMs: 1010 }, 1010, "the leader of queue 'q' did not answer within 1010 ms"],
  [{ timeoutMs: 9010, retriesMax: 1000 }, 9010, "the leader of queue 'q' did not answer within 9010 ms"],
] as const) {
  test(`a question with the limits ${JSON.stringify(limits)} is refused after ${untilMs} ms, and not repeated`, async () => {
    const { session, timers, queue } = await setUp();
    queue.replies.purge = { type: 'moved' };
    const answer = askQueue(session, timers, queue, (leader, sink) => leader.purge(sink, 0), limits);
    timers.advance(untilMs - 1);
    assert.equal(await Promise.race([answer, 'waiting']), 'waiting');
    timers.advance(1);
    const reply = await answer;
    assert.equal(reply.type === 'refused' && reply.refusal.message, text);
    queue.calls.length = 0;
    timers.advance(1000);
    assert.deepEqual(queue.calls, []);
  });
}

test('a subscription is lost if the deletion of its queue overtakes the answer of the leader', async () => {
  const { broker, session, timers, queue } = await setUp();
  const errors: string[] = [];
  class Subscription extends QueueSubscription {
    onDelivery(): void {}
    onAckTimeout(): void {}
    protected onLost(error: unknown): void {
      errors.push((error as Error).message);
    }
    protected wantsDeliveries(): boolean {
      return true;
    }
  }
  const request = { consumerTag: 't', isAutoAck: false, prefetch: 0, ackTimeoutMs: 0 };
  const subscription = new Subscription({ broker, timers }, session, queue, request);
  queue.answersAtOnce = false;
  const subscribed = subscription.subscribe();
  subscription.onCancelled(subscription.holder, 'queue-deleted');
  queue.answer();
  await subscribed;
  assert.deepEqual(errors, ["queue 'q' in vhost '/' was deleted"]);
});
