/** Large messages between clients of B and queues of A, and the messages of other queues on the same link. */
import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import * as fc from 'fast-check';
import { FrameKind } from '../../../proto/peer/frame-kinds.ts';
import { Client } from '../support/client.ts';
import { TwoBrokers } from '../support/two-brokers.ts';
import { queueRequest } from '../support/world.ts';

const MIB = 1024 * 1024;
/** Larger than the high-water mark of a link. */
const LARGE = 'x'.repeat(10 * MIB);

async function setUp() {
  const two = new TwoBrokers({ windowBytesMax: 100 * MIB });
  for (const name of ['p', 'q']) await two.a.session().declareQueue(queueRequest(name));
  two.settle();
  return two;
}

for (const [what, from, to, network] of [
  ['publishes', 'b', 'a', 'networkB'],
  ['deliveries', 'a', 'b', 'networkA'],
] as const) {
  test(`small messages overtake large ${what} of another queue`, async () => {
    const two = await setUp();
    const [large, small, publisher] = [new Client(two[to]), new Client(two[to]), new Client(two[from])];
    large.subscribe({}, large.queue('p'));
    small.subscribe({}, small.queue('q'));
    two.settle();
    const bodies = ['first', LARGE, 'second', LARGE, 'last'];
    for (const body of bodies) publisher.publish(body, 'p');
    two.turns();
    publisher.publish('small', 'q');
    const kinds = new Set<number>();
    do {
      two.turns();
      for (const frame of two[network].sent) kinds.add(frame[0]!);
    } while (small.bodies.length === 0 && two[network].step());
    assert.deepEqual(small.bodies, ['small']);
    const { takenBytes } = two[network];
    assert.ok(takenBytes < MIB, `${takenBytes} bytes were before it`);
    assert.ok(kinds.has(FrameKind.largeQueueRequest) || kinds.has(FrameKind.largeQueueAnswer));
    two.settle();
    assert.ok(large.bodies.length === bodies.length && large.bodies.every((body, i) => body === bodies[i]));
  });
}

test('a question does not overtake a large publish to its queue', async () => {
  const two = await setUp();
  const client = new Client(two.b);
  client.publish(LARGE);
  client.queue().purge(client, 1);
  two.settle();
  assert.deepEqual(client.replies, [{ type: 'purged', count: 1 }]);
});

test('the answer to a cancel does not overtake a large delivery', async (t) => {
  const two = await setUp();
  const client = new Client(two.b);
  const holder = client.subscribe();
  two.settle();
  new Client(two.a).publish(LARGE);
  two.turns();
  let deliveredBefore = -1;
  t.mock.method(client, 'onQueueReply', () => {
    deliveredBefore = client.deliveries.length;
  });
  client.queue().cancel(holder, client, 2);
  two.settle();
  assert.equal(deliveredBefore, 1);
});

test('each queue delivers messages of all sizes once and in order, whenever the link breaks', async () => {
  const publish = fc.tuple(fc.constantFrom(0, 1), fc.constantFrom(10, 10, 70_000, 250_000, 900_000));
  const event = fc.constantFrom('turns', 'turns', 'request', 'request', 'request', 'answer', 'answer', 'answer', 'cut');
  const steps = fc.array(fc.oneof(publish, event, event, event), { minLength: 60, maxLength: 100 });
  const names = ['p', 'q'];
  const property = fc.property(steps, async (chosen) => {
    const two = await setUp();
    const publisher = new Client(two.b);
    const consumers = names.map(() => new Client(two.b));
    for (const [i, consumer] of consumers.entries()) consumer.subscribe({}, consumer.queue(names[i]));
    two.settle();
    const published: string[][] = [[], []];
    for (const [number, step] of chosen.entries()) {
      if (typeof step !== 'string') {
        const [queue, bytes] = step;
        publisher.publish(String(number).padEnd(bytes), names[queue]);
        published[queue]!.push(`${number} ${bytes}`);
      } else if (step === 'turns') two.turns();
      else if (step === 'request') two.networkB.step();
      else if (step === 'answer') two.networkA.step();
      else {
        two.cut();
        two.connect();
      }
    }
    two.settle();
    const delivered = consumers.map(({ bodies }) =>
      bodies.map((body) => `${Number.parseInt(body, 10)} ${body.length}`),
    );
    assert.deepEqual(delivered, published);
    assert.equal(publisher.confirmed.length, published.flat().length);
  });
  await fc.assert(property, { numRuns: 40, seed: 38 });
});

test('a large publish that has waited for a new link does not cost its queue a consumer', async () => {
  const two = await setUp();
  const client = new Client(two.b);
  client.subscribe();
  two.settle();
  client.publish('unanswered');
  two.cut();
  client.publish(LARGE);
  const release = mock.method(new Client(two.a).queue(), 'release');
  two.connect();
  two.settle();
  assert.deepEqual([client.bodies.length, release.mock.callCount()], [2, 0]);
});
