/**
 * Credit, drain, echo and the outcome `modified` (replication rule link-credit). Broker A leads the queue. The receiver
 * is on A or on B, and the test decides when frames arrive.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Undecided } from '../../node/access/access.ts';
import { ReadGuards } from '../../node/access/read-guards.ts';
import { SystemTimers } from '../../node/base/timers.ts';
import { SettleOutcome } from '../../node/broker/queue/queue.ts';
import { CreditSubscription } from '../../node/network/consuming/credit-subscription.ts';
import { headersOf } from '../../proto/amqp091/properties.ts';
import type { Message } from '../../proto/entry/message.ts';
import { Client } from '../broker/support/client.ts';
import { TwoBrokers } from '../broker/support/two-brokers.ts';
import { queueRequest } from '../broker/support/world.ts';
import { tableOf } from '../support/queues/test-bench.ts';

const QUORUM = { 'x-queue-type': 'quorum' };
const DEAD = { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'dead' };

class Receiver extends CreditSubscription {
  isOpen = true;
  last: [epoch: number, position: number] = [0, 0];
  readonly events: string[] = [];

  protected deliver(
    epoch: number,
    position: number,
    message: Message,
    isAgain: boolean,
    count: number,
    failed: number,
  ): void {
    this.last = [epoch, position];
    const headers = headersOf(message.bytes, message.propertiesStart, message.propertiesEnd) ?? [];
    const notes = headers
      .filter(([name]) => name.length === 3)
      .map(([name, field]) => ` ${name}=${'v' in field && field.v}`);
    this.events.push(`${message.body()}${isAgain ? ` again ${count}/${failed}` : ''}${notes.sort().join('')}`);
  }

  protected onCreditState(available: number, drained: number): void {
    this.events.push(`available ${available}, drained ${drained}`);
  }

  protected wantsDeliveries(): boolean {
    return this.isOpen;
  }

  protected onLost(error: unknown): void {
    throw error;
  }

  protected override onRefused(): void {
    this.events.push('refused');
    this.release();
  }

  onAckTimeout(): void {}
}

async function setUp(node: 'a' | 'b', count: number, values: Parameters<typeof tableOf>[0] = {}, windowBytesMax = 1e6) {
  const two = new TwoBrokers({ windowBytesMax });
  await two.a.session().declareQueue(queueRequest('dead'));
  await two.a.session().declareQueue(queueRequest('q', { isDurable: true, arguments: tableOf(values) }));
  const client = new Client(two.a);
  for (let i = 1; i <= count; i++) client.publish(i);
  two.settle();
  const attach = (own: { priority?: number } = {}, name = 'q', session = two[node].session()): Receiver => {
    const context = { broker: two[node].broker, timers: new SystemTimers() };
    const request = { consumerTag: 't', isAutoAck: false, prefetch: 0, ackTimeoutMs: 0, ...own } as const;
    const receiver = new Receiver(context, session, session.queueForReading(name), request);
    void receiver.subscribe();
    return receiver;
  };
  /** Returns the new events of a receiver when both brokers are idle. */
  const seen = (receiver: Receiver): string[] => {
    two.settle();
    return receiver.events.splice(0);
  };
  const grant = (receiver: Receiver, credit: number, flag?: 'drain' | 'echo'): string[] => {
    receiver.setCredit(credit, flag === 'drain', flag === 'echo');
    return seen(receiver);
  };
  /** Lets A handle the requests of B. Its answers stay in flight. */
  const reachLeader = (): void => {
    two.turns();
    while (two.networkB.step());
    two.turns();
  };
  return { two, client, attach, seen, grant, reachLeader };
}

/** Returns a change whose annotations are a map with one symbol of three characters and an unsigned byte. */
function change(key: string, value: number, isFailed = false, isUndeliverable = false) {
  const annotations = Buffer.from([0xc1, 8, 2, 0xa3, 3, ...Buffer.from(key), 0x50, value]);
  return { isFailed, isUndeliverable, annotations };
}

for (const [node, where] of [
  ['a', "on the leader's node"],
  ['b', 'through another node'],
] as const) {
  test(`a drain ends when the queue may deliver no more, ${where}`, async () => {
    const { two, client, attach, grant } = await setUp(node, 3, { 'x-max-unacked': 1 });
    const receiver = attach();
    assert.deepEqual(grant(receiver, 3, 'drain'), ['1', 'available 2, drained 2']);
    two.apply({ type: 'pause-queue', queue: { vhost: '/', name: 'q', id: client.queue().id }, isPaused: true });
    receiver.settle(...receiver.last, SettleOutcome.accept);
    assert.deepEqual(grant(receiver, 3, 'drain'), ['available 2, drained 3']);
  });

  test(`a receiver gets exactly its credit, regardless of settles, ${where}`, async () => {
    const { client, attach, seen, grant } = await setUp(node, 5);
    const receiver = attach();
    assert.deepEqual(seen(receiver), []);
    assert.deepEqual(grant(receiver, 2), ['1', '2']);
    receiver.settle(...receiver.last, SettleOutcome.accept);
    assert.deepEqual(seen(receiver), []);
    assert.deepEqual(grant(receiver, 1, 'echo'), ['3', 'available 2, drained 0']);
    assert.deepEqual(grant(receiver, 2 ** 32 - 1), ['4', '5']);
    client.subscribe();
    assert.deepEqual(
      client
        .queue()
        .consumers()
        .map(({ credit }) => credit),
      [2 ** 32 - 3, null],
    );
  });

  test(`a drain waits for messages on disk and then uses up the credit, ${where}`, async () => {
    const { client, attach, seen, grant } = await setUp(node, 200, {}, 3000);
    const receiver = attach();
    assert.deepEqual(grant(receiver, 1, 'drain'), ['1', 'available 199, drained 0']);
    assert.deepEqual(grant(receiver, 206, 'drain').slice(198), ['200', 'available 0, drained 7']);
    client.publish('late');
    assert.deepEqual(seen(receiver), []);
    assert.ok(client.queue().counters.diskReads > 0);
  });

  test(`a drain waits while the receiver is paused, and new credit replaces it, ${where}`, async () => {
    const { attach, seen, grant } = await setUp(node, 1);
    const receiver = attach();
    receiver.isOpen = false;
    receiver.updateFlow();
    assert.deepEqual([grant(receiver, 5, 'drain'), grant(receiver, 3)], [[], []]);
    receiver.isOpen = true;
    receiver.updateFlow();
    assert.deepEqual([seen(receiver), receiver.credit], [['1'], 2]);
  });

  test(`an inactive consumer is drained at once, and uses its credit when it becomes active, ${where}`, async () => {
    const { attach, seen, grant } = await setUp(node, 3, { 'x-single-active-consumer': true });
    const [active, waiting] = [attach(), attach()];
    assert.deepEqual([grant(waiting, 5, 'drain'), grant(waiting, 2)], [['available 0, drained 5'], []]);
    active.release();
    assert.deepEqual(seen(waiting), ['1', '2']);
  });

  test(`a lower priority is served when the higher one has no credit, ${where}`, async () => {
    const { client, attach, seen, grant } = await setUp(node, 0);
    const [low, high] = [attach(), attach({ priority: 1 })];
    grant(low, 5);
    grant(high, 2);
    for (const body of [1, 2, 3]) client.publish(body);
    assert.deepEqual([seen(high), seen(low)], [['1', '2'], ['3']]);
  });

  for (const [place, windowBytesMax] of [
    ['in memory', 1e6],
    ['on disk', 100],
  ] as const) {
    test(`a quorum queue keeps annotations and failures of a message ${place}, ${where}`, async () => {
      const { attach, grant } = await setUp(node, 1, { ...QUORUM, ...DEAD }, windowBytesMax);
      const receiver = attach();
      grant(receiver, 1);
      receiver.modify(...receiver.last, change('x-a', 1));
      assert.deepEqual(grant(receiver, 2, 'drain'), ['1 again 1/0 x-a=1', 'available 0, drained 1']);
      receiver.modify(...receiver.last, change('x-b', 2, true));
      grant(receiver, 1);
      receiver.settle(...receiver.last, SettleOutcome.requeue);
      assert.deepEqual(grant(receiver, 1), ['1 again 3/1 x-a=1 x-b=2']);
      receiver.modify(...receiver.last, change('x-a', 3, true, true));
      assert.deepEqual(grant(attach({}, 'dead'), 1), ['1 x-a=3 x-b=2']);
    });
  }

  test(`the annotations of the last requeue are in the dead letter at the delivery limit, ${where}`, async () => {
    const { attach, grant } = await setUp(node, 1, { ...QUORUM, ...DEAD, 'x-delivery-limit': 0 });
    const receiver = attach();
    grant(receiver, 1);
    receiver.modify(...receiver.last, change('x-a', 1));
    assert.deepEqual(grant(attach({}, 'dead'), 1), ['1 x-a=1']);
  });

  test(`a classic queue requeues or dead-letters a modified message without the change, ${where}`, async () => {
    const { attach, grant } = await setUp(node, 1, DEAD);
    const receiver = attach();
    grant(receiver, 1);
    receiver.modify(...receiver.last, change('x-a', 1, true));
    assert.deepEqual(grant(receiver, 1), ['1 again 0/0']);
    receiver.modify(...receiver.last, change('x-a', 1, true, true));
    assert.deepEqual(grant(attach({}, 'dead'), 1), ['1']);
  });
}

test('deliveries beyond a lowered credit return unchanged, and do not count for the delivery limit', async () => {
  const { attach, seen, grant, reachLeader } = await setUp('b', 4, { ...QUORUM, 'x-delivery-limit': 0 });
  const receiver = attach();
  seen(receiver);
  receiver.setCredit(3, false, false);
  reachLeader();
  assert.deepEqual(grant(receiver, 1, 'echo'), ['1', 'available 3, drained 0']);
  assert.deepEqual(grant(attach(), 9), ['2', '3', '4']);
});

test('a delivery in flight does not overtake a returned one when the credit rises again', async () => {
  const { two, attach, seen, grant, reachLeader } = await setUp('b', 4);
  const receiver = attach();
  seen(receiver);
  for (const credit of [1, 2]) {
    receiver.setCredit(credit, false, false);
    reachLeader();
  }
  receiver.setCredit(0, false, false);
  two.networkA.step();
  assert.deepEqual(grant(receiver, 3), ['1', '2', '3']);
});

test('deliveries that are lost with a link cost no credit, and the drain is answered on the next link', async () => {
  const { two, client, attach, seen, grant, reachLeader } = await setUp('b', 5);
  const receiver = attach();
  grant(receiver, 1);
  receiver.setCredit(2, true, false);
  reachLeader();
  two.cut();
  two.connect();
  assert.deepEqual(seen(receiver), ['2', '3', 'available 2, drained 0']);
  assert.equal(client.queue().counters.deliver, 5);
});

for (const lost of ['request', 'answer']) {
  test(`a change is applied once if its ${lost} is lost with a link`, async () => {
    const { two, attach, grant, reachLeader } = await setUp('b', 1, QUORUM);
    const receiver = attach();
    grant(receiver, 1);
    receiver.modify(...receiver.last, change('x-a', 1, true));
    if (lost === 'answer') reachLeader();
    two.cut();
    two.connect();
    assert.deepEqual(grant(receiver, 5), ['1 again 1/1 x-a=1']);
  });
}

for (const [event, node] of [
  ['a new link', 'b'],
  ['a change of the leader', 'a'],
  ['a change of the leader', 'b'],
] as const) {
  for (const isAllowed of [true, false]) {
    const answer = isAllowed ? 'allows' : 'denies';
    test(`after ${event}, deliveries on node ${node} still wait for a login server that ${answer} them`, async (t) => {
      const { two, attach, seen, grant } = await setUp(node, 3);
      const guards = new ReadGuards({ renewal: Promise.resolve() }, 3_600_000);
      t.after(() => guards.stop());
      let decide = (): boolean => true;
      const rights = { ...two[node].identity().rights, guards, mayEnterVhost: () => true, isAllowed: () => decide() };
      const session = two[node].session({ rights });
      Object.assign(session.watch, { connection: { identity: session.identity } });
      const receiver = attach({}, 'q', session);
      two.settle();
      const asked = Promise.withResolvers<void>();
      decide = () => {
        throw new Undecided(asked.promise);
      };
      guards.expire();
      assert.deepEqual(grant(receiver, 2, 'drain'), []);
      if (event === 'a new link') {
        two.cut();
        two.connect();
      } else {
        receiver.queue.cancel(receiver.holder, { onQueueReply() {} }, 0);
        two.settle();
        receiver.guarded!.onCancelled(receiver.holder, 'failover');
      }
      await setImmediate();
      assert.deepEqual(seen(receiver), []);
      decide = () => isAllowed;
      asked.resolve();
      while (receiver.guarded!.isHolding) await setImmediate();
      if (isAllowed) {
        assert.deepEqual(seen(receiver), ['1', '2', 'available 1, drained 0']);
        assert.deepEqual(grant(receiver, 5), ['3']);
      } else {
        assert.deepEqual(seen(receiver), ['refused']);
        assert.deepEqual(grant(attach(), 5), ['1', '2', '3']);
      }
    });
  }
}
