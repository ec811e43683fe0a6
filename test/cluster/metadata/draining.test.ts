/**
 * Nodes that are about to stop or leave. Their leaderships and replicas first move to other nodes, and one
 * disc node always stays.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply } from '../../../cluster/metadata/apply.ts';
import type { Command, CommandReply } from '../../../cluster/metadata/commands.ts';
import { type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { membersOf } from '../../../cluster/metadata/members.ts';
import {
  locateLeader,
  nextStep,
  type PlacementNode,
  placeQueue,
  replicationWish,
} from '../../../cluster/metadata/placement.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { node, putVhost, queue } from '../builders.ts';

type Policy = Readonly<Record<string, unknown>> | null;

const IDS = ['A', 'B', 'C', 'D'];

class World {
  readonly state = new MetadataState();
  private readonly policy: Policy;
  private index = 0;

  constructor(policy: Policy = null) {
    this.policy = policy;
    this.apply(putVhost());
    for (const nodeId of IDS) this.register(nodeId, 1);
  }

  apply(command: Command): CommandReply {
    return apply(this.state, command, ++this.index).reply;
  }

  register(nodeId: string, incarnation: number): void {
    this.apply({ type: 'register-node', node: node({ nodeId, name: `rabbit@${nodeId}`, incarnation }) });
  }

  drain(nodeId: string, isLeaving: boolean): CommandReply {
    return this.apply({ type: 'drain-node', nodeId, incarnation: 1, isLeaving });
  }

  /** Declares a queue on A, as clients there do. */
  declare(type: 'classic' | 'quorum'): void {
    const definition = queue({ type });
    const placement = placeQueue(replicationWish(definition, this.policy), this.nodes(), 'A');
    this.apply({ type: 'declare-queue', queue: definition, nodeId: 'A', placement });
  }

  get queue(): QueueDefinition {
    return this.state.get('queues', rowKey('/', 'q'))!;
  }

  nodes(): PlacementNode[] {
    return [...this.state.rows('nodes')].map((row) => ({ ...row, replicas: 0, leaders: 0, isLost: false }));
  }

  /** Applies the planner's steps until none is left. After each step, all running nodes catch up. */
  settle(): string {
    for (let steps = 0; ; steps++) {
      assert.ok(steps < 20, 'the planner does not come to an end');
      const step = nextStep(this.queue, replicationWish(this.queue, this.policy), this.nodes());
      if (step === null) return `${this.queue.leader}: ${[...membersOf(this.queue)].sort().join('')}`;
      const hadEverything = this.queue.replication?.inSync ?? [this.queue.leader];
      assert.deepEqual(this.apply(step), { type: 'ok' }, JSON.stringify(step));
      const { inSync } = this.queue.replication!;
      assert.ok(
        inSync.some((nodeId) => hadEverything.includes(nodeId)),
        'nobody is left who had everything',
      );
      this.catchUp();
    }
  }

  private catchUp(): void {
    const { vhost, name, id, epoch, replication } = this.queue;
    const { version, replicas, inSync } = replication!;
    const added = replicas
      .filter(({ nodeId }) => !inSync.includes(nodeId) && this.state.get('nodes', nodeId)?.isUp !== false)
      .map((replica) => ({ ...replica, incarnation: 1 }));
    if (added.length === 0) return;
    const all = [...inSync, ...added.map(({ nodeId }) => nodeId)];
    const ref = { vhost, name, id };
    this.apply({ type: 'alter-in-sync', queue: ref, epoch, version, inSync: all, marked: [], added });
  }
}

const two = { 'ha-mode': 'exactly', 'ha-params': 2 };
const named = { 'ha-mode': 'nodes', 'ha-params': ['rabbit@A', 'rabbit@C'] };

test('the replicas of a leaving node move to other nodes, whatever the policy and the queue type', () => {
  const cases: readonly (readonly [type: 'classic' | 'quorum', policy: Policy, before: string, after: string])[] = [
    ['classic', null, 'A: A', 'B: B'], // the only replica
    ['classic', two, 'A: AB', 'B: BC'],
    ['classic', { 'ha-mode': 'all' }, 'A: ABCD', 'B: BCD'],
    ['classic', named, 'A: AC', 'C: C'],
    ['classic', { 'ha-mode': 'nodes', 'ha-params': ['rabbit@A'] }, 'A: A', 'B: B'], // no named node remains
    ['quorum', null, 'A: ABC', 'B: BCD'],
  ];
  for (const [type, policy, before, after] of cases) {
    const world = new World(policy);
    world.declare(type);
    assert.equal(world.settle(), before);
    assert.deepEqual(world.drain('A', true), { type: 'ok' });
    assert.equal(world.settle(), after, `${type} ${JSON.stringify(policy)}`);
  }
});

test('a queue from before the cluster, which has no record, moves too', () => {
  const world = new World();
  world.apply({ type: 'declare-queue', queue: queue(), nodeId: 'A', placement: null });
  assert.equal(world.queue.replication, null);
  world.drain('A', true);
  assert.equal(world.settle(), 'B: B');
});

test('a node that is about to stop does not get the leaderships of a leaving node', () => {
  const world = new World({ 'ha-mode': 'exactly', 'ha-params': 3 });
  world.declare('classic');
  world.drain('B', false);
  world.drain('A', true);
  assert.equal(world.settle(), 'C: BCD');
});

test('the queues of a leaving node are spread evenly over the other nodes', () => {
  const world = new World();
  world.drain('A', true);
  const goals = Array.from({ length: 6 }, (_, i) => {
    const step = nextStep(queue({ id: 10 + i, leader: 'A' }), null, world.nodes());
    return step?.type === 'set-replicas' ? step.replicas.join('') : null;
  });
  assert.deepEqual([...goals].sort(), ['AB', 'AB', 'AC', 'AC', 'AD', 'AD']);
});

test('a queue stays on the node if no other node can take it', () => {
  const world = new World();
  world.declare('classic');
  for (const nodeId of ['B', 'C', 'D']) world.apply({ type: 'node-down', nodeId, incarnation: 1 });
  world.drain('A', true);
  assert.equal(world.settle(), 'A: A');
});

test('a node that only stops keeps its replicas, gets no new leaderships, and is elected last', () => {
  const world = new World({ 'ha-mode': 'all' });
  world.declare('classic');
  world.drain('B', false);
  assert.equal(world.settle(), 'A: ABCD');
  assert.equal(locateLeader(world.nodes(), 'B', 'client-local'), 'A');
  world.apply({ type: 'node-down', nodeId: 'A', incarnation: 1 });
  assert.match(world.queue.leader, /^[CD]$/);
  world.register('B', 2);
  assert.equal(world.state.get('nodes', 'B')?.drain, undefined);
  assert.equal(locateLeader(world.nodes(), 'B', 'client-local'), 'B', 'its next start ends it');
});

test('one disc node always stays, and a command about an earlier incarnation has no effect', () => {
  const world = new World();
  for (const nodeId of ['A', 'B', 'C']) assert.deepEqual(world.drain(nodeId, true), { type: 'ok' });
  assert.deepEqual(world.drain('D', true), {
    type: 'refused',
    reason: 'rabbit@D is the last disc node that stays in the cluster',
  });
  assert.deepEqual(world.drain('D', false), { type: 'ok' });
  world.register('A', 2);
  assert.equal(world.drain('A', true).type, 'refused');
});

test('nodes leave in the order in which they began, even if one asks again or restarts without a broker', () => {
  const world = new World();
  world.drain('B', true);
  world.drain('A', true);
  world.drain('B', true);
  const since = (nodeId: string): number => world.state.get('nodes', nodeId)!.drain!.since;
  assert.ok(since('B') < since('A'));
  const before = since('B');
  const drain = { since: 0, isLeaving: false };
  world.apply({ type: 'register-node', node: node({ nodeId: 'B', name: 'rabbit@B', incarnation: 2, drain }) });
  assert.deepEqual(world.state.get('nodes', 'B')?.drain, { since: before, isLeaving: true });
});
