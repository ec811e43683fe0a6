/** Tests how replicas are spread over zones and moved between nodes, with the real controller and `apply`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { together } from '../../../cluster/metadata/commands.ts';
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { membersOf } from '../../../cluster/metadata/members.ts';
import type { ReplicationOptions } from '../../../cluster/replicas/options.ts';
import {
  PlacementController,
  REPLICA_MOVES_MAX,
  REPLICA_MOVES_MIN,
} from '../../../cluster/replicas/placement/placement-controller.ts';
import { QueuePlacement } from '../../../cluster/replicas/placement/queue-placement.ts';
import { Severity } from '../../../cluster/replication/role.ts';
import { node, policy, queue } from '../builders.ts';
import { HeldMetadata } from '../replicas/support.ts';

const IDS = [...'ABCDEFG'];

class World {
  readonly metadata = new HeldMetadata();
  readonly zones: string;
  readonly severities = new Map<string, Severity>();
  policy: Readonly<Record<string, unknown>> | null = { 'ha-mode': 'exactly', 'ha-params': 3 };
  readonly policies = { stepCount: 0, ofQueue: () => this.policy };
  readonly placement = new QueuePlacement(this.metadata.view, this.policies);
  nowMs = 0;
  private readonly controller: PlacementController;

  /** @param zones one letter for each of the nodes A, B, ...; a dash for a node without the tag */
  constructor(zones: string) {
    this.zones = zones;
    const { metadata, placement } = this;
    for (const [i, az] of [...zones].entries()) {
      const tagged = node({ nodeId: IDS[i]!, name: IDS[i]!, incarnation: 2, tags: az === '-' ? {} : { az } });
      metadata.apply({ type: 'register-node', node: tagged });
    }
    const health = { severityOf: (nodeId: string) => this.severities.get(nodeId) ?? Severity.none };
    const rest = {
      clock: { monotonicMs: () => this.nowMs },
      liveness: { isLeaseHeld: () => false },
      node: { nodeId: IDS[0] },
      network: { subscribe() {}, linkOf: () => 1 },
    };
    const options = { metadata, placement, policies: this.policies, health, ...rest } as unknown as ReplicationOptions;
    this.controller = new PlacementController(options, (moves) => {
      for (const { queueId, to } of moves) {
        const { epoch, replication, ...ref } = this.queues.find(({ id }) => id === queueId)!;
        metadata.submit({ type: 'move-leader', queue: ref, epoch, version: replication!.version, to }, false, IGNORE);
      }
    });
    metadata.subscribe(placement);
    metadata.subscribe(this.controller);
  }

  get queues(): QueueDefinition[] {
    return [...this.metadata.view.rows('queues')];
  }

  members(name = 'q'): string {
    return [...membersOf(this.metadata.queue(name))].sort().join('');
  }

  /** Returns the number of zones among the nodes. A node without the tag counts as one. */
  zoneCount(nodeIds: readonly string[]): number {
    return new Set(nodeIds.map((id) => this.zones[IDS.indexOf(id)]!.replace('-', id))).size;
  }

  plan(): number {
    const plan = this.placement.planMoves(() => true);
    if (plan.length > 0) this.metadata.apply(together(plan));
    return plan.length;
  }

  tick(times = 1): void {
    for (let i = 0; i < times; i++) {
      this.controller.tick();
      this.metadata.settle();
    }
  }

  /** Lets the replicas of these queues catch up. */
  sync(queues = this.queues): void {
    for (const { epoch, replication, ...ref } of queues) {
      const { version, replicas, inSync } = replication!;
      if (inSync.length === replicas.length) continue;
      const added = replicas.map((replica) => ({ ...replica, incarnation: 2 }));
      const all = replicas.map(({ nodeId }) => nodeId);
      this.metadata.apply({ type: 'alter-in-sync', queue: ref, epoch, version, inSync: all, marked: [], added });
    }
  }
}

const IGNORE = { resolve() {}, reject() {} };
const anyZones = fc.array(fc.constantFrom(...'abc-'), { minLength: 4, maxLength: 7 }).map((all) => all.join(''));
const RUNS = { seed: 50, numRuns: 20 };

test('a queue uses as many zones as it can: when it is new, has grown, has shrunk, or has lost a node', async () => {
  const property = fc.property(
    anyZones,
    fc.nat(3),
    fc.array(fc.integer({ min: 1, max: 5 }), { maxLength: 3 }),
    (zones, at, sizes) => {
      const world = new World(zones);
      const ids = IDS.slice(0, zones.length);
      const check = (size: number): void => {
        for (let i = 0; i < 3; i++) {
          world.tick();
          world.sync();
        }
        const members = [...world.members()];
        assert.equal(members.length, Math.min(size, ids.length));
        assert.equal(world.zoneCount(members), Math.min(size, world.zoneCount(ids)));
      };
      world.metadata.declare('q', world.placement.ofNew(queue(), ids[at]!)!.replicas);
      check(3);
      const [removed] = ids.splice(ids.indexOf(membersOf(world.metadata.queue('q'))[1]!), 1);
      world.metadata.apply({ type: 'remove-node', nodeId: removed! });
      check(3);
      for (const size of sizes) {
        world.policy = { 'ha-mode': 'exactly', 'ha-params': size };
        world.metadata.apply({ type: 'put-policy', policy: policy(), isOperator: false });
        check(size);
      }
    },
  );
  await fc.assert(property, RUNS);
});

test('rebalancing ends with spread queues and even nodes, keeps three complete copies, and moves few at a time', async () => {
  const anyMembers = fc.array(fc.shuffledSubarray(IDS.slice(0, 4), { minLength: 3, maxLength: 3 }), {
    maxLength: 30,
    size: 'max',
  });
  const property = fc.property(anyZones, anyMembers, fc.nat(), (zones, placements, luck) => {
    const world = new World(zones);
    const ids = IDS.slice(0, zones.length);
    for (const [i, members] of placements.entries()) world.metadata.declare(`q${i}`, members, 2);
    for (let plans = 0, ticks = 0; world.plan() > 0; plans++) {
      assert.ok(plans < 10);
      while (world.placement.moveCount > 0) {
        assert.ok(++ticks < 500);
        world.nowMs += 3000;
        world.tick();
        assert.ok(world.queues.every(({ replication }) => replication!.inSync.length >= 3));
        assert.ok(world.queues.filter((one) => membersOf(one).length > 3).length <= REPLICA_MOVES_MIN);
        world.sync(world.queues.filter(({ id }) => (id + luck + ticks) % 3 === 0));
      }
    }
    for (const one of world.queues) {
      assert.equal(membersOf(one).length, 3);
      assert.equal(world.zoneCount(membersOf(one)), Math.min(3, world.zoneCount(ids)));
    }
    for (const zone of new Set(zones)) {
      const loads = world.placement
        .nodes()
        .filter(({ nodeId }) => zones[IDS.indexOf(nodeId)] === zone)
        .map(({ replicas }) => replicas);
      assert.ok(Math.max(...loads) - Math.min(...loads) <= 1, `zone ${zone}: ${loads}`);
    }
  });
  await fc.assert(property, RUNS);
});

test('queues whose moves end at once are moved in large groups', () => {
  const world = new World('------');
  for (let i = 0; i < 600; i++) world.metadata.declare(`q${i}`, IDS.slice(0, 3), 2);
  assert.equal(world.plan(), 600);
  const counts: number[] = [];
  while (world.placement.moveCount > 0 && counts.length < 40) {
    world.nowMs += 50;
    world.tick();
    counts.push(world.placement.begunMoveCount);
    world.sync();
  }
  assert.deepEqual([counts[0], counts.at(-1)], [REPLICA_MOVES_MIN, 0]);
  assert.ok(Math.max(...counts) <= REPLICA_MOVES_MAX, `${counts}`);
});

/** Returns a world in which q has two replicas in zone a, and only D can repair that. */
function crowded(): World {
  const world = new World('aabc');
  world.metadata.declare('q', ['A', 'B', 'C'], 2);
  return world;
}

const UNFIT: Readonly<Record<string, (world: World) => unknown>> = {
  down: ({ metadata }) => metadata.apply({ type: 'node-down', nodeId: 'D', incarnation: 2 }),
  drained: ({ metadata }) => metadata.apply({ type: 'drain-node', nodeId: 'D', incarnation: 2, isLeaving: false }),
  full: ({ severities }) => severities.set('D', Severity.full),
};

for (const [what, spoil] of Object.entries(UNFIT)) {
  test(`a move to a node that is ${what} is given up, and not planned again`, () => {
    const world = crowded();
    world.plan();
    world.tick(2);
    assert.equal(world.members(), 'ABCD');
    spoil(world);
    world.tick(2);
    assert.deepEqual([world.members(), world.placement.moveCount, world.plan()], ['ABC', 0, 0]);
  });
}

test('a slow node gets no move, and a planned one waits until it is healthy', () => {
  const world = crowded();
  world.severities.set('D', Severity.slow);
  assert.equal(world.plan(), 0);
  world.severities.clear();
  world.plan();
  world.severities.set('D', Severity.slow);
  world.tick(3);
  assert.equal(world.members(), 'ABC');
  world.severities.clear();
  world.tick();
  assert.equal(world.members(), 'ABCD');
});

test('the old replica stays while the new one is not complete after a restart', () => {
  const world = crowded();
  world.plan();
  world.tick();
  world.sync();
  world.metadata.apply({ type: 'register-node', node: node({ nodeId: 'D', incarnation: 3, tags: { az: 'c' } }) });
  world.tick(3);
  assert.equal(world.members(), 'ABCD');
});

test('rebalancing leaves single replicas, named nodes and chosen members where they are', () => {
  const named = crowded();
  named.policy = { 'ha-mode': 'nodes', 'ha-params': ['A', 'B', 'C'] };
  const single = new World('----');
  single.policy = { 'ha-mode': 'exactly', 'ha-params': 1 };
  for (const name of ['q', 'r', 's']) single.metadata.declare(name, ['A']);
  const chosen = new World('aabc');
  const placement = { replicas: ['A', 'B', 'C'], minInSync: 2, promoteOnFailure: 'when-synced' } as const;
  chosen.metadata.apply({ type: 'declare-queue', queue: queue({ type: 'quorum' }), nodeId: 'A', placement });
  assert.equal(chosen.plan(), 1);
  chosen.metadata.apply(chosen.placement.memberStep(chosen.metadata.queue('q'), { nodeId: 'C', isMember: false })!);
  chosen.tick(3);
  assert.deepEqual([named.plan(), single.plan(), chosen.plan(), chosen.members()], [0, 0, 0, 'AB']);
});
