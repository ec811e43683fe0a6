/** Draining a node: the conditions that it waits for, and the result if they are not met. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Command } from '../../../cluster/metadata/commands.ts';
import type { ReplicatedDefinition } from '../../../cluster/metadata/election.ts';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import { MetadataUnavailable } from '../../../cluster/metadata-client.ts';
import { statusOf } from '../../../cluster/replicas/replicas-status.ts';
import { DrainOperations } from '../../../node/admin/maintenance/drain-operations.ts';
import { silentLog } from '../../../node/logging/log.ts';
import { HeldMetadata } from '../../cluster/replicas/support.ts';

/** Nodes A, B and C; time passes only as the test says. */
class World {
  readonly metadata = new HeldMetadata();
  hasMajority = true;
  handedOver: string[] = [];
  nowMs = 0;
  /** The nodes that have returned with an empty disk. */
  empty: string[] = [];

  drainOf(nodeId: string): DrainOperations {
    const propose = async (command: Command) => {
      if (!this.hasMajority) throw new MetadataUnavailable('no majority');
      return this.metadata.apply(command);
    };
    return new DrainOperations({
      nodeId,
      incarnation: 1,
      metadata: { view: this.metadata.view, propose } as unknown as MetadataClient,
      peers: {
        handOver: async () => void this.handedOver.push(nodeId),
        replicas: { status: (queue) => statusOf(queue as ReplicatedDefinition, null, false) },
        questions: { isLinked: (other) => !this.empty.includes(other) },
      },
      warnings: { faults: () => this.empty.map((id) => ({ node: `rabbit@${id}`, cause: 'lost-disk', text: '' })) },
      clock: { monotonicMs: () => this.nowMs },
      log: silentLog,
    });
  }
}

/** Sets the in-sync set of a queue. */
function alterInSync(world: World, name: string, inSync: readonly string[]): void {
  const { vhost, id, epoch, replication } = world.metadata.queue(name);
  const { version, inSync: before, replicas } = replication!;
  const added = replicas
    .filter(({ nodeId }) => inSync.includes(nodeId) && !before.includes(nodeId))
    .map(({ nodeId, assignment }) => ({ nodeId, incarnation: 1, assignment }));
  const queue = { vhost, name, id };
  const reply = world.metadata.apply({ type: 'alter-in-sync', queue, epoch, version, inSync, marked: [], added });
  assert.equal(reply.type, 'ok');
}

const leaving = { isLeaving: true, patienceMs: 1000, reason: '' };

test('if two nodes leave at once, the second waits until the first is removed', async () => {
  const world = new World();
  const first = world.drainOf('C').drain(leaving);
  let hasSecond = false;
  const second = world
    .drainOf('B')
    .drain(leaving)
    .finally(() => {
      hasSecond = true;
    });
  assert.equal(await first, null);
  world.metadata.apply({ type: 'node-down', nodeId: 'C', incarnation: 1 }); // C stops, and will restart to leave
  assert.equal(
    await world.drainOf('C').drain({ ...leaving, patienceMs: 0 }),
    null,
    'asked again it has its turn still',
  );
  assert.equal(hasSecond, false);
  world.metadata.apply({ type: 'remove-node', nodeId: 'C' });
  assert.equal(await second, null);
  assert.deepEqual(world.handedOver, []);
});

test('a leaving node that has failed delays the next one by at most 30 seconds', async () => {
  const world = new World();
  assert.equal(await world.drainOf('C').drain(leaving), null);
  world.metadata.apply({ type: 'node-down', nodeId: 'C', incarnation: 1 });
  const second = world.drainOf('B').drain({ ...leaving, patienceMs: 60_000 });
  await new Promise((resolve) => setImmediate(resolve));
  world.nowMs = 31_000;
  assert.equal(await second, null);
});

test('a node whose queues cannot be moved in time stays a member and hands over its leaderships', async () => {
  const world = new World();
  world.metadata.declare('q', ['B']);
  const why = await world.drainOf('B').drain({ ...leaving, patienceMs: 0 });
  assert.equal(why, '1 of its queues could not be moved in time');
  assert.equal(world.metadata.view.get('nodes', 'B')?.drain?.isLeaving, false);
  assert.deepEqual(world.handedOver, ['B']);
});

test('without a majority a node cannot leave, but it still attempts the hand-over', async () => {
  const world = new World();
  world.hasMajority = false;
  assert.equal(await world.drainOf('B').drain(leaving), 'no majority');
  assert.equal(await world.drainOf('B').drain({ ...leaving, isLeaving: false }), null);
  assert.deepEqual(world.handedOver, ['B', 'B']);
});

const stopping = { isLeaving: false, patienceMs: 100_000, reason: '' };

test('a stopping node waits for a replica to catch up, unless it makes no progress', async () => {
  const world = new World();
  world.metadata.declare('q', ['A', 'B', 'C'], 2);
  alterInSync(world, 'q', ['A', 'B']); // C was restarted and is catching up
  const drained = world.drainOf('B').drain(stopping);
  await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(world.handedOver, []);
  alterInSync(world, 'q', ['A', 'B', 'C']);
  assert.equal(await drained, null);
  assert.deepEqual(world.handedOver, ['B']);

  alterInSync(world, 'q', ['A', 'B']); // C makes no progress
  const late = world.drainOf('A').drain(stopping);
  await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(world.handedOver, ['B']);
  world.nowMs = 40_000;
  assert.equal(await late, null);
  assert.deepEqual(world.handedOver, ['B', 'A']);
});

test('a stopping node does not wait if enough replicas are in sync or the lagging ones are down', async () => {
  const world = new World();
  world.metadata.declare('pair', ['A', 'B']);
  world.metadata.declare('alone', ['B']);
  assert.equal(await world.drainOf('B').drain(stopping), null);
  alterInSync(world, 'pair', ['A']);
  world.metadata.apply({ type: 'node-down', nodeId: 'B', incarnation: 1 });
  assert.equal(await world.drainOf('A').drain(stopping), "it has the last complete copy of queue 'pair' in vhost '/'");
  assert.deepEqual(world.handedOver, ['B', 'A']);
});

test('a stop fails if the other copies were lost, even without a majority that could record this', async () => {
  const world = new World();
  world.metadata.declare('q', ['A', 'B', 'C'], 2);
  world.hasMajority = false;
  world.empty = ['B'];
  assert.equal(await world.drainOf('A').drain(stopping), null);
  world.empty = ['B', 'C'];
  assert.equal(await world.drainOf('A').drain(stopping), "it has the last complete copy of queue 'q' in vhost '/'");
});
