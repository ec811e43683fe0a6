/** A consumer of a remote queue gets the messages that preceded its cancel before the answer to the cancel. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueueReply } from '../../../node/broker/queue/queue.ts';
import { Client } from '../support/client.ts';
import { TwoBrokers } from '../support/two-brokers.ts';
import { queueRequest } from '../support/world.ts';

const BODIES = ['1', '2', '3', '4', '5'];
const REPLIES: readonly QueueReply[] = [{ type: 'subscribed' }, { type: 'cancelled' }];

for (const isAutoAck of [true, false]) {
  for (const isOnTheWay of [true, false]) {
    const when = isOnTheWay ? 'has left the leader' : 'was published';
    test(`115: a message that ${when} before a cancel is delivered first (isAutoAck: ${isAutoAck})`, async () => {
      const two = new TwoBrokers();
      const publisher = new Client(isOnTheWay ? two.a : two.b);
      const consumer = new Client(two.b);
      await two.a.session().declareQueue(queueRequest('q', { isDurable: true }));
      two.settle();
      const holder = consumer.subscribe({ isAutoAck });
      two.settle();
      for (const body of BODIES) publisher.publish(body);
      if (isOnTheWay) two.turns();
      consumer.queue().cancel(holder, consumer, 1);
      two.settle();
      assert.deepEqual(consumer.bodies, BODIES);
      assert.deepEqual(consumer.replies, REPLIES);
    });
  }
}
