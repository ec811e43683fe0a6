/** Messages that a client of B publishes to several queues of A. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { FAN_OUT_BYTES_MAX } from '../../../node/broker/publishing/queue-writer.ts';
import { Client } from '../support/client.ts';
import { message } from '../support/messages.ts';
import { NODE_A, TwoBrokers } from '../support/two-brokers.ts';
import { queueRequest, RecordingSink } from '../support/world.ts';

/** Binds the queues to amq.fanout. Every second one is durable. */
async function setUp(names = ['a', 'b', 'c', 'd']) {
  const two = new TwoBrokers();
  const session = two.a.session();
  const consumers: Client[] = [];
  for (const [index, destination] of names.entries()) {
    const queue = await session.declareQueue(queueRequest(destination, { isDurable: index % 2 === 1 }));
    await session.bind({ source: 'amq.fanout', destinationKind: 'queue', destination, routingKey: '', arguments: [] });
    consumers.push(new Client(two.a));
    consumers[index]!.subscribe({}, queue);
  }
  two.settle();
  const sink = new RecordingSink();
  const publisher = two.b.session().createPublisher(sink, 1);
  const bodies: string[] = [];
  const publish = (bytes: number, deliveryMode = 2): void => {
    const route = publisher.route('amq.fanout', '');
    if (route instanceof Refusal) throw route;
    const body = String(bodies.length).padEnd(bytes);
    publisher.publish(route, message('amq.fanout', '', { body, deliveryMode }), bodies.push(body));
  };
  return { two, consumers, sink, bodies, publish };
}

for (const bytes of [5000, 100_000]) {
  test(`the link carries ${bytes} bytes once for four queues`, async () => {
    const { two, consumers, bodies, publish } = await setUp();
    publish(bytes);
    two.turns();
    assert.equal(Math.floor(two.networkB.queuedBytes() / bytes), 1);
    two.settle();
    for (const consumer of consumers) assert.deepEqual(consumer.bodies, bodies);
  });
}

test('each queue gets each message once and in order, and each is confirmed, whenever the link breaks', async () => {
  const steps = fc.array(fc.constantFrom(10, 30_000, 70_000, 'turns', 'request', 'answer', 'cut'), { minLength: 20 });
  await fc.assert(
    fc.property(steps, async (chosen) => {
      const { two, consumers, sink, bodies, publish } = await setUp();
      for (const step of chosen) {
        if (typeof step === 'number') publish(step);
        else if (step === 'turns') two.turns();
        else if (step === 'request') two.networkB.step();
        else if (step === 'answer') two.networkA.step();
        else {
          two.cut();
          two.connect();
        }
      }
      two.settle();
      for (const consumer of consumers) assert.deepEqual(consumer.bodies, bodies);
      assert.deepEqual(
        [...sink.done].sort(([a], [b]) => a - b),
        bodies.map((_, index) => [index + 1, true]),
      );
    }),
  );
});

test('a publisher pauses while too many copies of its transient messages are unanswered', async (t) => {
  const names = Array.from({ length: 100 }, (_, i) => `q${i}`);
  const { two, sink, publish } = await setUp(names);
  const { mock } = t.mock.method(sink, 'onPublisherFlow');
  const flows = () => mock.calls.map((call) => call.arguments[0]);
  const bytes = Math.floor((0.6 * FAN_OUT_BYTES_MAX) / names.length);
  publish(bytes, 1);
  assert.deepEqual(flows(), []);
  publish(bytes, 1);
  assert.deepEqual(flows(), [false]);
  two.settle();
  publish(bytes, 1);
  assert.deepEqual(flows(), [false, true]);
});

for (const [what, names, isAccepted] of [
  ['a clean MQTT session that has outlasted its silence', ['mqtt-subscription-aqos1'], true],
  ['a persistent MQTT session', ['mqtt-subscription-aqos1', 'mqtt-subscription-bqos1'], false],
  ['another transient queue', ['a'], false],
] as const) {
  test(`a publish is ${isAccepted ? 'confirmed' : 'rejected'} if a node dies with ${what}`, async () => {
    const { two, sink, publish } = await setUp([...names]);
    publish(10);
    two.cut();
    two.apply({ type: 'node-down', nodeId: NODE_A, incarnation: 1, hasEnded: true });
    two.settle();
    assert.deepEqual(sink.done, [[1, isAccepted]]);
  });
}
