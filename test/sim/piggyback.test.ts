/**
 * Goal: settles and watermarks cause no writes of their own while messages flow, and are never held for long.
 *
 * Method: node a leads the queues. A worker on node b acknowledges each message. The test records the batches that the
 * leader sends, in simulated time.
 */

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { PIGGYBACK_MS_MAX } from '../../cluster/replication/when-to-send.ts';
import { type Queue, SettleOutcome } from '../../node/broker/queue/queue.ts';
import { methodFrame } from '../../proto/amqp091/frame-writer.ts';
import type { Method } from '../../proto/amqp091/methods.generated.ts';
import { OperationKind, readOperations } from '../../proto/entry/operation.ts';
import { decodeFrame, ReplicationKind } from '../../proto/peer/replication-frames.ts';
import { joinFrame } from '../../proto/peer/split-frame.ts';
import { message } from '../broker/support/messages.ts';
import { FrontEnd } from './costs/amqp-clients.ts';
import { serveQueues } from './support/pulsed-cluster.ts';

const [QUORUM, MIRRORED] = ['quorum of a@h', 'all of a@h'];
const NOBODY = { onQueueReply() {}, onPublished() {}, onFlow() {} };

async function workers(context: TestContext) {
  const { world, nodes } = await serveQueues(1, 3);
  const connection = world.connectTo(world.brokerOf(nodes[1]!)!);
  const ackedAtMs: number[] = [];
  const work = (queue: Queue): number => {
    const holder = connection.nextHolderId;
    const description = { connectionName: '', channelNumber: 1, user: 'guest', arguments: {} };
    const flags = { isCancelledOnFailover: false, isAutoAck: false, isExclusive: false };
    const request = { ...flags, holder, consumerTag: 't', priority: 0, prefetch: 1, ackTimeoutMs: 0, description };
    const onDelivery = (_holder: number, epoch: number, position: number): void => {
      ackedAtMs.push(world.nowMs);
      queue.settle(holder, epoch, position, SettleOutcome.accept);
    };
    queue.subscribe(request, { onDelivery, onCancelled() {}, onAckTimeout() {} }, NOBODY, 0);
    return holder;
  };
  const holders = [QUORUM, MIRRORED].map((name) => work(connection.find(name)!));
  await world.live(200);

  const batches: { atMs: number; hasMessage: boolean; hasSettle: boolean }[] = [];
  const network = nodes[0]!.network!;
  const send = network.send.bind(network);
  context.mock.method(network, 'send', (...sent: Parameters<typeof send>) => {
    const [nodeId, bytes] = [sent[0], joinFrame(sent[3])];
    const frame = bytes[0] === ReplicationKind.batch ? decodeFrame(Buffer.from(bytes)) : null;
    if (frame?.kind === ReplicationKind.batch && nodeId === nodes[2]!.nodeId) {
      const kinds = readOperations(frame.bytes, 0, frame.bytes.length, 1, 0, frame.count).map(({ kind }) => kind);
      const [hasMessage, hasSettle] = [kinds.includes(OperationKind.publish), kinds.includes(OperationKind.settle)];
      batches.push({ atMs: world.nowMs, hasMessage, hasSettle });
    }
    return send(...sent);
  });
  const publish = (name: string): void => {
    const queue = connection.find(name)!;
    queue.publish(message('', name, { deliveryMode: 2 }), NOBODY, 0);
    queue.hurry?.();
  };
  return { world, nodes, queue: connection.find(QUORUM)!, holder: holders[0]!, publish, batches, ackedAtMs };
}

test('the settles and watermarks of a busy queue need no batches of their own', async (context) => {
  const { world, publish, batches } = await workers(context);
  for (let i = 0; i < 50; i++) {
    publish(QUORUM);
    await world.live(15);
  }
  assert.equal(batches.length, 50);
  assert.equal(batches.filter(({ hasSettle }) => hasSettle).length, 49);
});

test('the settle of a quiet queue is sent together with the next message of another queue', async (context) => {
  const { world, publish, batches } = await workers(context);
  publish(QUORUM);
  await world.live(15);
  assert.equal(batches.length, 1);
  publish(MIRRORED);
  await world.liveUntil(() => batches.length > 1, 10, 'the second message');
  const [, second, third] = batches;
  assert.deepEqual([second!.hasMessage, third], [true, { atMs: second!.atMs, hasMessage: false, hasSettle: true }]);
});

test('a lone settle is sent after a limited time, and the last watermark follows', async (context) => {
  const { world, publish, batches, ackedAtMs } = await workers(context);
  publish(QUORUM);
  await world.live(200);
  const heldMs = batches.find(({ hasSettle }) => hasSettle)!.atMs - ackedAtMs[0]!;
  assert.ok(heldMs > 15 && heldMs < PIGGYBACK_MS_MAX + 5, `held for ${heldMs} ms`);
  assert.deepEqual(
    batches.map(({ hasSettle }) => hasSettle),
    [false, true, false],
  );
});

test('a settle is not held if a client waits for it, or has closed its channel', async (context) => {
  for (const isClosed of [false, true]) {
    const { world, queue, holder, publish, batches, ackedAtMs } = await workers(context);
    publish(QUORUM);
    await world.liveUntil(() => ackedAtMs.length > 0, 20, 'the delivery');
    if (isClosed) queue.release(holder);
    else queue.barrier(NOBODY, 0);
    await world.live(8);
    assert.equal(batches.at(-1)!.hasSettle, true);
  }
});

const GET: Method = { name: 'basic.get', queue: QUORUM, noAck: false };
const CONSUME: Method = {
  name: 'basic.consume',
  queue: QUORUM,
  consumerTag: 't',
  noLocal: false,
  noAck: false,
  exclusive: false,
  noWait: false,
  arguments: [],
};
const CANCEL: Method = { name: 'basic.cancel', consumerTag: 't', noWait: false };

/** The requests that take one message, each with the method that ends it. */
const TAKES: Record<string, readonly (readonly [Method, Method['name']])[]> = {
  'basic.get': [[GET, 'basic.get-ok']],
  'a cancelled consumer': [
    [CONSUME, 'basic.deliver'],
    [CANCEL, 'basic.cancel-ok'],
  ],
};

for (const [title, requests] of Object.entries(TAKES)) {
  for (const [index, place] of ['the leader', 'another node'].entries()) {
    test(`the acks of ${title} on ${place} share commits, until the channel closes`, async (context) => {
      const { world, nodes, queue, holder, publish, batches } = await workers(context);
      queue.release(holder);
      for (let i = 0; i < 30; i++) publish(QUORUM);
      const received: Method['name'][] = [];
      const qos: Method = { name: 'basic.qos', prefetchSize: 0, prefetchCount: 1, global: false };
      const send = new FrontEnd(world, nodes[index]!).connect([qos], ({ name }) => received.push(name));
      for (let i = 0; i < 10; i++) await world.live(10); // the login needs promises, which run between the calls
      let deliveryTag = 0;
      const take = async (): Promise<void> => {
        for (const [request, answer] of requests) {
          received.length = 0;
          send(methodFrame(1, request));
          for (let ms = 0; ms < 100 && !received.includes(answer); ms++) await world.live(1);
          assert.ok(received.includes(answer));
        }
        send(methodFrame(1, { name: 'basic.ack', deliveryTag: ++deliveryTag, multiple: false }));
      };
      const settleCount = (): number => batches.filter(({ hasSettle }) => hasSettle).length;

      for (let i = 0; i < 20; i++) await take();
      await world.live(100);
      const count = settleCount();
      assert.ok(count > 0 && count <= 10, `${count} batches for 20 acks`);

      await take();
      await world.live(1);
      send(methodFrame(1, { name: 'channel.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 }));
      await world.live(5);
      assert.equal(settleCount(), count + 1);
    });
  }
}

test('a worker with prefetch 1 gets its next message before the settle is sent', async (context) => {
  const { world, publish, batches, ackedAtMs } = await workers(context);
  for (let i = 0; i < 3; i++) publish(QUORUM);
  await world.live(100);
  assert.equal(ackedAtMs.length, 3);
  assert.ok(ackedAtMs[2]! < batches.find(({ hasSettle }) => hasSettle)!.atMs);
});
