/**
 * Goal: the counts of shared pieces stay right through failovers, truncations and syncs, so no body is lost or changed.
 *
 * Method: each body goes to queues of each kind, whose consumers work at different speeds. Nodes are killed and cut off
 * meanwhile. The windows are so small that the queues read from disk. At the end, no piece may be left.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Refusal } from '../../node/broker/base/refusal.ts';
import { SeededRandom } from '../../proto/base/random/seeded-random.ts';
import { Prefix } from '../../storage/database/message-keys.ts';
import { message } from '../broker/support/messages.ts';
import { caseCount } from '../support/case-count.ts';
import { BrokerWorld } from './support/broker-world.ts';
import { MIRRORED, QUORUM, Reader, SINGLE } from './support/sim-backlog.ts';
import { databaseOf } from './support/sim-broker-stores.ts';
import type { SimNode } from './support/sim-node.ts';

/** The queue at index i gives up messages in one of i + 1 rounds. */
const PLANS = [QUORUM, MIRRORED, SINGLE, QUORUM].map((plan, i) => ({ ...plan, name: `q${i}` }));
const ROUNDS = 12;

/** The end of a long body occurs in other messages too. */
const bodyOf = (number: number): string => ''.padEnd(100_000, `${number} `).padEnd(number % 2 === 0 ? 0 : 300_000, '.');

for (let seed = 1; seed <= caseCount({ short: 1, long: 10 }); seed++) {
  test(`the queues of a fanout deliver every body unchanged while nodes fail (seed ${seed})`, async () => {
    const world = new BrokerWorld(seed, {
      replicaLagMaxMs: 2000,
      tailBytesMax: 20_000,
      windowBytesMax: 400_000,
      isLevel: true,
      sharesPieces: true,
    });
    const random = new SeededRandom(seed);
    const nodes = ['a@h', 'b@h', 'c@h'].map((name) => world.addNode(name));
    const anyNode = (): SimNode => nodes[random.below(nodes.length)]!;
    const connect = (node = anyNode()) => world.connectTo(world.brokerOf(node)!);
    const until = (isDone: () => boolean): Promise<void> => world.liveUntil(isDone, 60_000, String(isDone));
    const heal = async (): Promise<void> => {
      world.network.unblockAll();
      for (const node of nodes) if (!node.isRunning) world.start(node, nodes);
      await until(() => world.isAtRest(nodes) && nodes.every((node) => world.brokerOf(node) !== null));
      await world.live(1000);
    };
    const bytesOf = (prefix: Prefix): number => Math.max(...nodes.map(({ disk }) => databaseOf(disk).bytesOf(prefix)));
    const owed = PLANS.map(() => new Set<number>());
    const seen = PLANS.map(() => new Set<number>());
    const take = async (i: number, count: number): Promise<number> => {
      const reader = new Reader(connect(), PLANS[i]!.name).consume(count);
      await world.live(1000);
      reader.cancel();
      await until(() => reader.replies.length === 2);
      for (const body of reader.bodies) {
        const number = Number.parseInt(body, 10);
        assert.ok(body === bodyOf(number), `message ${number} has changed`);
        seen[i]!.add(number);
      }
      reader.settleAll();
      return reader.bodies.length;
    };

    await heal();
    for (const plan of PLANS) {
      world.setPolicy(plan);
      await world.live(100);
      void world.declare(plan, connect());
      await until(() => world.definitionOf(plan.name) !== null);
    }
    let sharedBytes = 0;
    for (let round = 0; round < ROUNDS; round++) {
      await heal();
      for (const i of PLANS.keys()) if (random.below(i + 1) === 0) await take(i, 2);
      const victim = anyNode();
      if (random.below(3) === 0) for (const { name } of nodes) world.network.block(victim.name, name);
      for (const [i, { name }] of PLANS.entries()) {
        const onPublishDone = (number: number, isAccepted: boolean): void => void (isAccepted && owed[i]!.add(number));
        const publisher = connect().session.createPublisher({ onPublishDone, onPublisherFlow() {} }, 1);
        const route = publisher.route('', name);
        if (route instanceof Refusal) throw route;
        for (const number of [2 * round + 1, 2 * round + 2])
          publisher.publish(route, message('', name, { deliveryMode: 2, body: bodyOf(number) }), number);
      }
      await world.live(random.below(40));
      const fault = random.below(4);
      if (fault === 0) victim.kill();
      if (fault === 1) victim.losePower();
      await world.live(random.below(4000));
      sharedBytes = Math.max(sharedBytes, bytesOf(Prefix.pieces));
    }
    await heal();
    await world.live(10_000);
    for (const i of PLANS.keys()) while ((await take(i, 100)) > 0);

    assert.ok(sharedBytes > 1_000_000 && owed.every(({ size }) => size >= ROUNDS / 2));
    assert.deepEqual(
      owed.map((numbers, i) => [...numbers.difference(seen[i]!)]),
      PLANS.map(() => []),
    );
    await until(() => [Prefix.pieces, Prefix.pieceCounts, Prefix.shareCopies].every((prefix) => bytesOf(prefix) === 0));
  });
}
