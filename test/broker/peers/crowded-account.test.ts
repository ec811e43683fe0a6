/**
 * The consumers of many queues hold their prefetch and acknowledge nothing. The other workers of their vhost go on. The
 * node has a twenty-fifth of the account of one with 512 MiB, and its clients are on another node.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ENTRY_BYTES } from '../../../node/broker/base/limits.ts';
import { SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { tableOf } from '../../support/queues/test-bench.ts';
import { Client } from '../support/client.ts';
import { TwoBrokers } from '../support/two-brokers.ts';
import { queueRequest } from '../support/world.ts';

const ENTRY_COUNT = 5800;
const RETRIES = { 'x-delayed-retry-type': 'all', 'x-delayed-retry-min': 3_600_000 };
/** Their prefetches add up to nine tenths of the account, and to twice the account. */
const MANY = 21;
const TOO_MANY = 46;

function scene() {
  const two = new TwoBrokers({ sharedBytesMax: ENTRY_COUNT * ENTRY_BYTES, windowBytesMax: 2 ** 30 });
  const publisher = new Client(two.a);
  const send = (name: string, count: number): void => {
    for (let i = 0; i < count; i++) publisher.publish('job', name, 1);
    two.settle();
  };
  const declare = async (name: string, count: number, table = {}): Promise<void> => {
    await two.a.session().declareQueue(queueRequest(name, { arguments: tableOf(table) }));
    send(name, count);
  };
  const worker = async (name: string, count: number, prefetch: number, table = {}) => {
    await declare(name, count, table);
    const client = new Client(two.b);
    const queue = client.queue(name);
    const holder = client.subscribe({ prefetch }, queue);
    two.settle();
    let settledCount = 0;
    return {
      held: () => client.deliveries.length - settledCount,
      status: () => publisher.queue(name).status(),
      /** Settles the oldest deliveries at once. */
      settle(batchCount: number, outcome: SettleOutcome = SettleOutcome.accept): void {
        two.pass(1);
        for (const { epoch, position } of client.deliveries.slice(settledCount, settledCount + batchCount)) {
          queue.settle(holder, epoch, position, outcome);
          settledCount++;
        }
        two.settle();
      },
    };
  };
  const crowd = async (count: number) => {
    const workers = [];
    for (let i = 0; i < count; i++) workers.push(await worker(`stuck-${i}`, 250, 250));
    return workers;
  };
  return { two, send, declare, worker, crowd, queue: (name: string) => publisher.queue(name) };
}

test('beside many full prefetches, a new worker gets its batches of 500', async () => {
  const { worker, crowd } = scene();
  await crowd(MANY);
  const batches = await worker('batches', 1500, 500);
  for (let i = 0; i < 3; i++) {
    assert.equal(batches.held(), 500);
    batches.settle(500);
  }
});

for (const count of [MANY, TOO_MANY]) {
  test(`beside ${count} full prefetches, a queue with 150 retries delivers its other jobs`, async () => {
    const { two, worker, crowd } = scene();
    await crowd(count);
    const retries = await worker('retries', 160, 1, RETRIES);
    for (let i = 0; i < 160; i++) retries.settle(1, i < 150 ? SettleOutcome.requeue : SettleOutcome.accept);
    const { ready, unsettled, work } = retries.status();
    assert.deepEqual([ready, unsettled, work?.delayed], [0, 0, 150]);
    assert.ok(two.a.broker.budgets.shares.roomBytes > 0);
  });
}

test('the last room goes to a worker that has acknowledged a batch, and not to those that acknowledge nothing', async () => {
  const { send, worker, crowd } = scene();
  const batches = await worker('batches', 130, 130);
  batches.settle(130);
  const stuck = await crowd(TOO_MANY);
  for (let i = 0; i < 3; i++) {
    send('batches', 130);
    assert.deepEqual([batches.held(), stuck.at(-1)!.held()], [130, 100]);
    batches.settle(130);
  }
});

test('freed room goes to the consumer that has waited longest, without a timer', async () => {
  const { crowd } = scene();
  const stuck = await crowd(TOO_MANY);
  const waiting = stuck.filter(({ held }) => held() === 100);
  stuck[0]!.settle(50);
  const gains = waiting.map(({ held }) => held() - 100);
  assert.ok(gains[0]! > 0 && gains.at(-1) === 0, `${gains}`);
  assert.deepEqual(
    gains,
    gains.toSorted((a, b) => b - a),
  );
  for (const worker of stuck) if (!waiting.includes(worker)) worker.settle(250);
  assert.deepEqual(new Set(waiting.map(({ held }) => held())), new Set([250]));
});

test('a stopped consumer shows its own prefetch, and its queue names the holders of the room', async () => {
  const { two, worker, crowd, queue } = scene();
  const stuck = await crowd(TOO_MANY);
  const batches = await worker('batches', 500, 500);
  assert.deepEqual([batches.held(), queue('batches').consumers()[0]?.prefetch], [100, 500]);
  const { consumerCount, first, culprit, crowd: holders } = batches.status().work!.consumerShare!;
  assert.deepEqual([consumerCount, first.unsettled, culprit], [1, 100, { name: 'stuck-0', count: 250 }]);
  const queueCount = stuck.filter(({ held }) => held() > 100).length;
  assert.deepEqual(holders, { queueCount, queueBytes: two.a.broker.budgets.shares.bytes, connectionBytes: 0 });
  for (const { settle } of [...stuck, ...stuck]) settle(250);
  assert.deepEqual([batches.held(), batches.status().work], [500, undefined]);
});

test('basic.get is slowed down, and not refused, if other queues have filled the account', async () => {
  const { two, declare, crowd } = scene();
  await crowd(TOO_MANY);
  await declare('q', 1000);
  const client = new Client(two.b);
  for (let i = 0; i < 1000; i++) client.queue().get(1, false, client, 0);
  two.settle();
  assert.deepEqual(new Set(client.replies.map(({ type }) => type)), new Set(['got', 'empty']));
});
