/**
 * Goal: every queue of a fanout delivers the bodies that were published, although links send only the ids of pieces.
 *
 * Method: publishers on all nodes send large bodies to queues that drain at different speeds, through other nodes than
 * their leaders. Links end and nodes restart meanwhile. Most caches of the simulator hold only a few pieces.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Refusal } from '../../node/broker/base/refusal.ts';
import { message } from '../broker/support/messages.ts';
import { declareBinding } from '../cluster/builders.ts';
import { Random } from '../fuzz/core/random.ts';
import { sampleOf } from '../support/case-count.ts';
import { Backlog, MIRRORED, QUORUM, type Reader, SINGLE } from './support/sim-backlog.ts';
import type { SimNode } from './support/sim-node.ts';

const PLANS = [QUORUM, MIRRORED, QUORUM, SINGLE, QUORUM].map((plan, i) => ({ ...plan, name: `queue${i}` }));
const SIZES = [70_000, 262_080, 300_000, 600_000];
const STEPS = 40;

/** All bodies are nearly equal: they differ in a few bytes of each piece. */
function bodyOf(number: number): string {
  const body = Buffer.alloc(SIZES[number % SIZES.length]!, 'filler ');
  for (let at = 0; at < body.length; at += 50_000) body.write(`${number} ${at}`, at);
  return body.toString('latin1');
}

class Fanout {
  readonly life: Backlog;
  readonly confirmed = new Set<number>();
  /** By queue. */
  readonly delivered = PLANS.map(() => new Set<number>());
  private readonly readers = new Map<number, { readonly reader: Reader; readonly nodeLife: number }>();
  private count = 0;

  constructor(isLevel: boolean) {
    this.life = new Backlog(3, isLevel);
  }

  async start(): Promise<void> {
    const { life } = this;
    await life.start();
    await life.world.live(500);
    for (const [i, plan] of PLANS.entries()) {
      await life.declare(plan, life.nodes[i % 3]!);
      life.world.submit(declareBinding({ source: 'amq.fanout', destination: plan.name, routingKey: '' }));
    }
    await life.world.live(200);
  }

  publish(node: SimNode): void {
    const number = this.count++;
    const onPublishDone = (_token: number, isAccepted: boolean): void =>
      void (isAccepted && this.confirmed.add(number));
    const publisher = this.life.connect(node).session.createPublisher({ onPublishDone, onPublisherFlow() {} }, 1);
    const route = publisher.route('amq.fanout', '');
    if (route instanceof Refusal) throw route;
    publisher.publish(route, message('amq.fanout', '', { deliveryMode: 2, body: bodyOf(number) }), 1);
  }

  /** Compares and acknowledges what a queue has delivered. A consumer that has ended is replaced. */
  take(index: number): void {
    const node = this.life.nodes[(index + 1) % 3]!;
    const { reader, nodeLife } = this.readers.get(index) ?? {};
    if (reader === undefined || nodeLife !== node.currentLife || reader.cancelled.length > 0) {
      const fresh = this.life.reader(node, PLANS[index]!.name).consume(2);
      this.readers.set(index, { reader: fresh, nodeLife: node.currentLife });
      return;
    }
    for (const body of reader.bodies) {
      const number = Number.parseInt(body, 10);
      assert.ok(body === bodyOf(number), `${PLANS[index]!.name} has delivered a wrong body as message ${number}`);
      this.delivered[index]!.add(number);
    }
    reader.settleAll();
  }

  async drain(): Promise<void> {
    const isDone = (): boolean => this.delivered.every((numbers) => numbers.isSupersetOf(this.confirmed));
    for (let step = 0; step < 500 && !isDone(); step++) {
      for (const index of PLANS.keys()) this.take(index);
      await this.life.world.live(50);
    }
    assert.deepEqual(
      this.delivered.map((numbers) => [...this.confirmed.difference(numbers)]),
      PLANS.map(() => []),
    );
  }
}

for (const seed of sampleOf([1, 2, 3, 4, 5, 6])) {
  test(`the queues of a fanout deliver every body unchanged across broken links and restarts, seed ${seed}`, async () => {
    const random = new Random(seed, 1);
    const fanout = new Fanout(seed % 2 === 1);
    const { world, nodes } = fanout.life;
    await fanout.start();
    for (let step = 1; step <= STEPS; step++) {
      fanout.publish(random.pick(nodes));
      for (const index of PLANS.keys()) if (step % (1 + 2 * index) === 0) fanout.take(index);
      await world.live(random.pick([0.5, 2, 20, 400]));
      if (step % 8 === 0) world.network.breakLink(nodes[step % 3]!.name, nodes[(step + 1) % 3]!.name);
      if (step % 15 !== 0) continue;
      random.pick(nodes).kill();
      await world.live(random.pick([100, 3000]));
      await fanout.life.start();
    }
    await world.live(5000);
    await fanout.drain();
    assert.ok(fanout.confirmed.size > STEPS / 2, `${fanout.confirmed.size} confirms`);
    assert.ok(world.network.savedBytes > 20_000_000, `ids have replaced ${world.network.savedBytes} bytes`);
  });
}
