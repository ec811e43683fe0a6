/** Which ends of a consumer use up a delivery, for each protocol, on the node of the leader and on another one. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, type TestContext, test } from 'node:test';
import type { GetMessage } from 'amqplib';
import { NodeClient, take as receive } from '../plugins/amqp10/nodes/client.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { eventually } from '../support/wait-for.ts';
import {
  clientOf,
  control,
  LocalCluster,
  type LocalNode,
  PATIENT_CLUSTER,
  publish,
  take,
} from './support/local-cluster.ts';

const cluster = new LocalCluster({ after });
const nodes = await cluster.start(...PATIENT_CLUSTER);
const [first, second, third] = nodes as [LocalNode, LocalNode, LocalNode];
const RETRY = { 'x-delayed-retry-type': 'all', 'x-delayed-retry-min': 1, 'x-delivery-limit': 50 };
const QUORUM = { 'x-queue-type': 'quorum' };

/** Declares a queue with one message. `countOf` waits for that message, and returns its delivery count. */
async function setUp(t: TestContext, queue: string, table: object) {
  const { model, channel } = await clientOf(t, first);
  await channel.assertQueue(queue, { arguments: table });
  await publish(channel, queue, ['a']);
  const countOf = async (): Promise<number> => {
    const own = await model.createChannel();
    let got: GetMessage | false = false;
    await eventually(true, async () => {
      got ||= await own.get(queue);
      return got !== false;
    });
    await own.close();
    return (got as GetMessage | false as GetMessage).properties.headers?.['x-delivery-count'] ?? 0;
  };
  return { channel, countOf };
}

async function amqp091(t: TestContext, node: LocalNode, queue: string) {
  const client = await clientOf(t, node);
  await take(client.channel, queue, 1);
  return client;
}

async function amqp10(t: TestContext, node: LocalNode, queue: string) {
  const client = new NodeClient(node.ports.amqp);
  t.after(() => client.connection.close());
  const receiver = await client.receiver(`/queues/${queue}`, { autoaccept: false });
  await receive(receiver);
  return receiver;
}

async function stomp(t: TestContext, node: LocalNode, queue: string) {
  const client = await RawStompClient.connect(node.ports.stomp, { login: 'guest', passcode: 'guest' });
  t.after(() => client.socket.destroy());
  client.send('SUBSCRIBE', { id: 1, destination: `/amq/queue/${queue}`, ack: 'client-individual' });
  await client.next('MESSAGE');
  return client;
}

for (const [index, node] of [first, second].entries()) {
  for (const [type, table] of Object.entries({ classic: {}, quorum: QUORUM })) {
    test(`only a broken connection uses up a delivery of a ${type} queue with retries, on node ${index}`, async (t) => {
      const queue = `ends.${type}.${index}`;
      const { countOf } = await setUp(t, queue, { ...table, ...RETRY });
      const ends = [
        async () => (await amqp091(t, node, queue)).channel.close(),
        async () => (await amqp091(t, node, queue)).model.close(),
        async () => (await amqp10(t, node, queue)).close(),
        async () => (await amqp10(t, node, queue)).session.close(),
        async () => (await amqp10(t, node, queue)).connection.close(),
        async () => (await stomp(t, node, queue)).send('DISCONNECT'),
        async () => (await stomp(t, node, queue)).socket.destroy(),
        async () => (await amqp10(t, node, queue)).close({ condition: 'amqp:internal-error' }),
      ];
      const counts: number[] = [];
      for (const end of ends) {
        await end();
        counts.push(await countOf());
      }
      assert.deepEqual(counts, [0, 0, 0, 0, 0, 0, 1, 2]);
    });
  }

  test(`a reject without requeue is retried until the limit, and then dead-lettered, on node ${index}`, async (t) => {
    const [queue, dead] = [`rejected.${index}`, `dead.${index}`];
    const table = { ...RETRY, 'x-delivery-limit': 2, 'x-delayed-retry-rejected': true };
    const { channel } = await setUp(t, queue, {
      ...table,
      'x-dead-letter-exchange': '',
      'x-dead-letter-routing-key': dead,
    });
    await channel.assertQueue(dead);
    const worker = (await clientOf(t, node)).channel;
    let count = 0;
    await worker.consume(queue, (message) =>
      ++count % 2 ? worker.reject(message!, false) : worker.nack(message!, false, false),
    );
    await eventually(1, async () => (await channel.checkQueue(dead)).messageCount);
    assert.equal(count, 3);
  });
}

test('a message from basic.get times out: the channel closes, or with the rules of 4.3 stays open', async (t) => {
  for (const behaviour of ['4.3', '3.13']) {
    await control(first, 'set_global_parameter', 'quorum_queue_behaviour', JSON.stringify(behaviour));
    const queue = `get.${behaviour}`;
    const { channel } = await setUp(t, queue, { ...QUORUM, 'x-consumer-timeout': 300 });
    const worker = (await clientOf(t, second)).channel;
    const failure = once(worker, 'error');
    const got = await worker.get(queue);
    await eventually(1, async () => (await channel.checkQueue(queue)).messageCount);
    if (behaviour === '3.13') assert.match((await failure)[0].message, /acknowledgement on channel 1 timed out/);
    else {
      worker.ack(got as GetMessage);
      assert.notEqual(await worker.get(queue, { noAck: true }), false, 'the late ack has no effect');
    }
  }
});

test('a drain or a stop of a node uses up no delivery, even in a plain quorum queue', async (t) => {
  for (const [node, end] of [
    [second, () => control(second, 'drain')],
    [third, () => cluster.end(third, 'SIGTERM')],
  ] as const) {
    const { countOf } = await setUp(t, `stop.${node.pid}`, { ...QUORUM, 'x-delivery-limit': 0 });
    await amqp091(t, node, `stop.${node.pid}`);
    await end();
    assert.equal(await countOf(), 0);
  }
});
