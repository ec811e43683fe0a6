/** Stopping a node: what a drain waits for, and when the drain and the health checks call a stop safe. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Command } from '../../../cluster/metadata/commands.ts';
import type { QueueDefinition, QueueReplication } from '../../../cluster/metadata/definitions.ts';
import type { ReplicatedDefinition } from '../../../cluster/metadata/election.ts';
import { FEATURE_LEVEL } from '../../../cluster/metadata/features.ts';
import { putSite, type SiteRole } from '../../../cluster/metadata/site.ts';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import { MetadataUnavailable } from '../../../cluster/metadata-client.ts';
import { statusOf } from '../../../cluster/replicas/replicas-status.ts';
import { Diagnostics } from '../../../node/admin/maintenance/diagnostics.ts';
import { DrainOperations, type DrainParts } from '../../../node/admin/maintenance/drain-operations.ts';
import type { NodeParts } from '../../../node/admin/node-parts.ts';
import type { ObjectOperations } from '../../../node/admin/objects/object-operations.ts';
import { silentLog } from '../../../node/logging/log.ts';
import { HeldMetadata } from '../../cluster/replicas/support.ts';

/** Nodes A, B and C; time passes only as the test says. */
class World {
  readonly metadata = new HeldMetadata();
  hasMajority = true;
  handedOver: string[] = [];
  nowMs = 0;
  unlinked: readonly string[] = [];
  /** The unlinked nodes whose ports are closed. */
  closed: readonly string[] = [];
  stalled: readonly string[] = [];
  policy = {};
  /** The share of its log that each replica out of sync has. */
  synced: number | null = null;
  onHandOver = (): void => {};

  drainOf(nodeId: string): DrainOperations {
    return new DrainOperations(this.partsOf(nodeId));
  }

  /** Returns the health checks that fail on a node. */
  async failingChecks(nodeId: string): Promise<string> {
    // The casts are safe: the checks use no other parts.
    const objects = { sortedQueues: async () => [...this.metadata.view.rows('queues')] } as unknown as ObjectOperations;
    const diagnostics = new Diagnostics(this.partsOf(nodeId) as NodeParts, objects);
    const failing: string[] = [];
    for (const check of ['quorum', 'mirror', 'sync']) {
      if ((await diagnostics.criticalQueues(check)).length > 0) failing.push(check);
    }
    return failing.join();
  }

  /** Declares the queue `q` on A, B and C with a minimum of two copies, and changes its roster. */
  declare(type: QueueDefinition['type'], roster: Partial<QueueReplication>, replicas = ['A', 'B', 'C']): void {
    this.metadata.view.put('cluster', { clusterId: 'c', name: 'c', featureLevel: FEATURE_LEVEL });
    const queue = this.metadata.declare('q', replicas, Math.min(2, replicas.length));
    this.metadata.view.put('queues', { ...queue, type, replication: { ...queue.replication!, ...roster } });
  }

  /** Lets time pass, and waits until a drain has seen that. */
  async pass(ms: number): Promise<void> {
    await nextTurn();
    this.nowMs += ms;
    await new Promise<void>((resolve) => {
      this.onClockRead = resolve;
    });
    await nextTurn();
  }

  private onClockRead = (): void => {};

  private partsOf(nodeId: string): DrainParts {
    const propose = async (command: Command) => {
      if (!this.hasMajority) throw new MetadataUnavailable('no majority');
      return this.metadata.apply(command);
    };
    const minority = { reason: '', endedIds: this.closed, isCutOff: false, mayBeRelinking: false };
    return {
      nodeId,
      incarnation: 1,
      metadata: { view: this.metadata.view, propose } as unknown as MetadataClient,
      peers: {
        handOver: async () => {
          this.handedOver.push(nodeId);
          this.onHandOver();
        },
        replicas: {
          status: (queue) => {
            const status = statusOf(queue as ReplicatedDefinition, null, false);
            return { ...status, replicas: status.replicas.map((it) => ({ ...it, synced: it.synced ?? this.synced })) };
          },
        },
        questions: { isLinked: (other) => !this.unlinked.includes(other) },
        isDiskStalled: (other) => this.stalled.includes(other),
        hasVote: () => true,
        minority: () => (this.hasMajority ? null : minority),
      },
      policies: {
        namesOfQueue: () => ({ policy: null, operatorPolicy: null, tooComplex: [], definition: this.policy }),
      },
      clock: {
        monotonicMs: () => {
          this.onClockRead();
          return this.nowMs;
        },
      },
      log: silentLog,
    };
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

test('decommission begins only if all other members answer and one can take the queues', async () => {
  const world = new World();
  const drain = world.drainOf('C');
  const refuses = async (message: RegExp): Promise<void> => {
    assert.match(drain.departure().obstacle ?? '', message);
    await assert.rejects(drain.prepareDeparture(), { message });
    assert.equal(drain.departure().isLeaving, false);
  };
  world.unlinked = ['B'];
  await refuses(/^all other members must answer\. Start '.*B.*'/);
  [world.unlinked, world.stalled] = [[], ['A']];
  await refuses(/^all other members must answer\. Start '.*A.*'/);
  world.stalled = [];
  for (const nodeId of ['A', 'B'])
    world.metadata.apply({ type: 'drain-node', nodeId, incarnation: 1, isLeaving: false });
  await refuses(/neither drained nor leaving/);
});

test('a decommissioned node leaves only after its queues and earlier nodes, and while all members answer', async () => {
  const world = new World();
  world.declare('quorum', {});
  const [first, second] = [world.drainOf('C'), world.drainOf('B')];
  const waits = async (drain: DrainOperations, reason: RegExp): Promise<void> => {
    assert.equal(await drain.prepareDeparture(), false);
    assert.match(drain.departure().waitsFor ?? '', reason);
  };
  await waits(first, /^1 queue to move: 'q' in vhost '\/'$/);
  assert.equal(first.departure().effects[0], "Continues to hand over queue 'q' in vhost '/'.");
  alterInSync(world, 'q', ['A', 'C']);
  world.synced = 0.425;
  await waits(first, /'q' in vhost '\/' \(42 % copied\)$/);
  const { vhost, name, id } = world.metadata.queue('q');
  world.metadata.apply({ type: 'delete-queue', vhost, name, id });
  await waits(second, /C.*, which leaves first$/);
  world.unlinked = ['A'];
  await waits(first, /^an answer of '.*A.*'$/);
  world.unlinked = [];
  assert.equal(await first.prepareDeparture(), true);
  world.metadata.apply({ type: 'remove-node', nodeId: 'C' });
  assert.equal(await second.prepareDeparture(), true);
});

test('the node with the copy of a standby site does not leave until the site has taken over', async () => {
  const world = new World();
  const drain = world.drainOf('C');
  const become = (role: SiteRole) =>
    world.metadata.apply(putSite({ role, generation: 0, copy: { nodeId: 'C', id: 'copy' } }));
  const message = /^it stores the copy of the other site/;
  for (const role of ['standby', 'switching', 'taking-over'] as const) {
    become(role);
    await assert.rejects(drain.prepareDeparture(), { message });
    assert.match(drain.departure().obstacle ?? '', message);
    assert.match((await drain.drain(leaving)) ?? '', message);
    assert.equal(drain.departure().isLeaving, false);
    assert.equal(world.drainOf('B').departure().obstacle, null);
  }
  become('active');
  assert.equal(await drain.prepareDeparture(), true);
});

test('the preview of decommission says whether another node replaces a replica', () => {
  for (const [replicas, policy, effect] of [
    [['C'], {}, "Moves the only copy of queue 'q' in vhost '/' to another node."],
    [['A', 'C'], {}, "Moves a replica of queue 'q' in vhost '/' to another node."],
    [['A', 'C'], { 'ha-mode': 'nodes' }, "Removes a replica of queue 'q' in vhost '/'. No other node can replace it."],
    [['A', 'B', 'C'], {}, "Removes a replica of queue 'q' in vhost '/'. No other node can replace it."],
    [['A', 'B'], {}, 'Leaves 2 disc nodes. A cluster needs three to continue when one fails.'],
  ] as const) {
    const world = new World();
    world.declare('classic', {}, [...replicas]);
    world.policy = policy;
    assert.equal(world.drainOf('C').departure().effects[0], effect);
  }
});

test('the hook of a pod does not leave after the node was revived', async () => {
  const world = new World();
  world.declare('quorum', {});
  const drained = world.drainOf('C').drain(leaving);
  await nextTurn();
  world.metadata.apply({ type: 'revive-node', nodeId: 'C', incarnation: 1 });
  assert.equal(await drained, 'an operator has revived it');
});

test('a leaving node that has failed delays the next one by at most 30 seconds', async () => {
  const world = new World();
  assert.equal(await world.drainOf('C').drain(leaving), null);
  world.metadata.apply({ type: 'node-down', nodeId: 'C', incarnation: 1 });
  const second = world.drainOf('B').drain({ ...leaving, patienceMs: 60_000 });
  await nextTurn();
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

const STALLS = "queue 'q' in vhost '/' would confirm nothing without it";
const LAST = "it has the last complete copy of queue 'q' in vhost '/'";
const WITHOUT_C = { inSync: ['A', 'B'] };

for (const type of ['classic', 'quorum', 'stream'] as const) {
  const check = type === 'classic' ? 'mirror' : 'quorum';
  const sync = type === 'classic' ? '' : 'sync';
  for (const [what, roster, trouble, why, failing] of [
    ['all replicas are complete', {}, {}, null, ''],
    ['another replica is fetching', WITHOUT_C, {}, `${STALLS}; rabbit@C has not caught up`, check],
    ['another replica has restarted', { marked: ['C'] }, {}, `${STALLS}; rabbit@C has not caught up`, check],
    ['another node has no link', {}, { unlinked: ['C'] }, `${STALLS}; rabbit@C does not answer`, check],
    ["another node's disk hangs", {}, { stalled: ['C'] }, `${STALLS}; rabbit@C does not answer`, check],
    ['no other replica is complete', { marked: ['A', 'C'] }, {}, LAST, check],
    ['its own replica is fetching', { inSync: ['A', 'C'] }, {}, null, sync],
    ['its own replica has restarted', { marked: ['B'] }, {}, null, sync],
  ] as const) {
    test(`the stop of a follower is ${why === null ? 'safe' : 'not safe'} for a ${type} queue if ${what}`, async () => {
      const world = new World();
      Object.assign(world, trouble);
      world.declare(type, roster);
      assert.equal(await world.failingChecks('B'), failing);
      assert.equal(await world.drainOf('B').drain({ ...stopping, patienceMs: 0 }), why);
    });
  }
}

test('a queue that needs all its replicas fails the health check, but not the drain, unless it has lost one', async () => {
  const world = new World();
  world.declare('quorum', {}, ['A', 'B']);
  assert.equal(await world.failingChecks('B'), 'quorum');
  assert.equal(await world.drainOf('B').drain(stopping), null);
  world.declare('quorum', { lostDisks: ['rabbit@C'] }, ['A', 'B']);
  assert.equal(await world.failingChecks('C'), 'sync');
  assert.equal(await world.drainOf('B').drain({ ...stopping, patienceMs: 0 }), STALLS);
});

test('a stop is not safe if the cluster would lose its majority', async () => {
  const world = new World();
  world.declare('classic', { minInSync: 1 }, ['A', 'B']);
  world.unlinked = ['C'];
  assert.equal(await world.drainOf('B').drain(stopping), "the cluster has no majority without it and 'rabbit@C'");
});

test('a stopping follower waits for a replica that fetches, although it sees no progress', async () => {
  const world = new World();
  world.declare('quorum', WITHOUT_C);
  const drained = world.drainOf('B').drain(stopping);
  await world.pass(90_000);
  assert.deepEqual(world.handedOver, []);
  alterInSync(world, 'q', ['A', 'B', 'C']);
  assert.equal(await drained, null);
  assert.deepEqual(world.handedOver, ['B']);
});

for (const [what, arrange, why] of [
  [
    'a mirror that waits for an order',
    (world: World) => {
      world.policy = { 'ha-sync-mode': 'manual' };
      const replicas = ['A', 'B', 'C'].map((nodeId, i) => ({ nodeId, assignment: i + 1 }));
      world.declare('classic', { ...WITHOUT_C, replicas });
    },
    'has not caught up',
  ],
  [
    'a silent node',
    (world: World) => {
      world.declare('quorum', {});
      world.metadata.apply({ type: 'node-down', nodeId: 'C', incarnation: 1 });
    },
    'does not answer',
  ],
] as const) {
  test(`a stopping node waits 30 seconds for ${what}, and then fails`, async () => {
    const world = new World();
    arrange(world);
    const drained = world.drainOf('B').drain(stopping);
    await world.pass(29_000);
    assert.deepEqual(world.handedOver, []);
    await world.pass(1000);
    assert.deepEqual(world.handedOver, ['B']);
    assert.equal(await drained, `${STALLS}; rabbit@C ${why}`);
  });
}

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

test('the last node of a cluster does not wait for the others, although no majority has recorded their end', async () => {
  const world = new World();
  world.declare('quorum', {});
  world.hasMajority = false;
  world.unlinked = world.closed = ['B', 'C'];
  assert.equal(await world.drainOf('A').drain(stopping), LAST);
});

const rolling = { ...stopping, patienceMs: 500_000, expectsMembers: true };

for (const hasQueue of [false, true]) {
  test(`a pod waits for a member that is down and that ${hasQueue ? 'a queue' : 'the majority'} needs`, async () => {
    const world = new World();
    if (hasQueue) world.declare('quorum', WITHOUT_C);
    world.unlinked = ['C'];
    const drained = world.drainOf('B').drain(rolling);
    await world.pass(400_000);
    assert.deepEqual(world.handedOver, []);
    world.unlinked = [];
    if (hasQueue) {
      await world.pass(1000);
      assert.deepEqual(world.handedOver, []);
      alterInSync(world, 'q', ['A', 'B', 'C']);
    }
    assert.equal(await drained, null);
  });
}

test('a pod stops waiting for a member when the cluster has lost its majority anyway', async () => {
  const world = new World();
  world.unlinked = ['C'];
  const drained = world.drainOf('B').drain(rolling);
  await world.pass(1000);
  world.hasMajority = false;
  world.unlinked = world.closed = ['A', 'C'];
  assert.match(String(await drained), /^the cluster has no majority without it/);
});

test('a drain waits for a replica that falls behind during the hand-over', async () => {
  const world = new World();
  world.declare('quorum', {});
  world.onHandOver = () => alterInSync(world, 'q', ['A', 'B']);
  const drained = world.drainOf('B').drain(stopping);
  await world.pass(1000);
  alterInSync(world, 'q', ['A', 'B', 'C']);
  assert.equal(await drained, null);
});
