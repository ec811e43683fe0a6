/** A consumer that is cancelled while the link to the leader breaks gets no deliveries on the next link. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { Client } from '../support/client.ts';
import { TwoBrokers } from '../support/two-brokers.ts';
import { queueRequest } from '../support/world.ts';

test('115: after a cancel that did not reach the leader, the consumer gets nothing on the next link', async () => {
  const two = new TwoBrokers();
  const cancelled = new Client(two.b);
  await two.a.session().declareQueue(queueRequest('q', { isDurable: true }));
  two.settle();
  const holder = cancelled.subscribe();
  cancelled.publish('1');
  two.settle();
  cancelled.queue().cancel(holder, cancelled, 1);
  two.cut();
  two.connect();
  two.settle();
  const next = new Client(two.b);
  next.subscribe();
  next.publish('2');
  next.publish('3');
  two.settle();
  assert.deepEqual([cancelled.bodies, next.bodies], [['1'], ['2', '3']]);
  const [first] = cancelled.deliveries;
  cancelled.queue().settle(holder, first!.epoch, first!.position, SettleOutcome.requeue);
  two.settle();
  assert.deepEqual([cancelled.bodies, next.bodies], [['1'], ['2', '3', '1']]);
});
