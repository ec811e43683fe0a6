/** Delayed retries of a consumer on broker B, while broker A leads the queue. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FAILURE, type Modification, SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { tableOf } from '../../support/queues/test-bench.ts';
import { Client } from '../support/client.ts';
import { TwoBrokers } from '../support/two-brokers.ts';
import { queueRequest } from '../support/world.ts';

const RETRY = { 'x-delayed-retry-type': 'all', 'x-delayed-retry-min': 500, 'x-delayed-retry-max': 9000 };

test('through another node, rejects and crashes are failures, nacks are not, and a close or the end of the node is not delayed', async () => {
  const two = new TwoBrokers();
  await two.a.session().declareQueue(queueRequest('q', { isDurable: true, arguments: tableOf(RETRY) }));
  const onA = new Client(two.a);
  onA.publish('a');
  const nack = (change?: Modification) => (client: Client, holder: number) => {
    const { epoch, position } = client.deliveries[0]!;
    client.queue().settle(holder, epoch, position, SettleOutcome.requeue, change);
    client.queue().release(holder);
  };
  const delays = [
    nack(FAILURE),
    nack(FAILURE),
    nack(),
    (client: Client, holder: number) => client.queue().release(holder),
    (client: Client, holder: number) =>
      nack({ ...FAILURE, deliveryTimeMs: two.b.clock.wallNowMs + 70_000 })(client, holder),
    (client: Client, holder: number) => client.queue().release(holder, 'closed'),
    () => two.restartB(),
  ].map((giveBack) => {
    const client = new Client(two.b);
    const holder = client.subscribe();
    two.settle();
    assert.deepEqual(client.bodies, ['a']);
    giveBack(client, holder);
    two.settle();
    const { wallNowMs } = two.a.clock;
    const delayMs = (onA.queue().status().work?.nextDelayedAtMs ?? wallNowMs) - wallNowMs;
    two.pass(delayMs);
    return delayMs;
  });
  assert.deepEqual(delays, [500, 1000, 1000, 1500, 70_000, 0, 0]);
});
