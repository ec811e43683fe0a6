/**
 * Members of quorum queues that an operator adds and removes. The placement does not undo these changes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply } from '../../../cluster/metadata/apply.ts';
import { type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { memberStep, membersOf } from '../../../cluster/metadata/members.ts';
import { nextStep, type PlacementNode, replicationWish } from '../../../cluster/metadata/placement.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { node, putVhost, queue } from '../builders.ts';

class World {
  readonly state = new MetadataState();
  readonly lost = new Set<string>();
  private index = 0;

  constructor(replicas: readonly string[]) {
    this.apply(putVhost());
    for (const nodeId of ['A', 'B', 'C', 'D', 'E']) {
      this.apply({ type: 'register-node', node: node({ nodeId, name: `rabbit@${nodeId}` }) });
    }
    const placement = { replicas, minInSync: Math.floor(replicas.length / 2) + 1, promoteOnFailure: 'when-synced' };
    const definition = queue({ name: 'q', type: 'quorum' });
    this.apply({ type: 'declare-queue', queue: definition, nodeId: replicas[0]!, placement } as never);
  }

  apply(command: Parameters<typeof apply>[1]): void {
    assert.notEqual(apply(this.state, command, ++this.index).reply.type, 'refused', JSON.stringify(command));
  }

  get queue(): QueueDefinition {
    return this.state.get('queues', rowKey('/', 'q'))!;
  }

  private nodes(): PlacementNode[] {
    return [...this.state.rows('nodes')].map((row) => ({
      ...row,
      replicas: 0,
      leaders: 0,
      isLost: this.lost.has(row.nodeId),
    }));
  }

  /** Brings all replicas in sync. */
  private fill(): void {
    const { vhost, name, id, epoch, replication } = this.queue;
    const { version, replicas, inSync } = replication!;
    const added = replicas
      .filter(({ nodeId }) => !inSync.includes(nodeId) && this.state.get('nodes', nodeId)?.isUp !== false)
      .map(({ nodeId, assignment }) => ({ nodeId, assignment, incarnation: 1 }));
    const all = [...inSync, ...added.map(({ nodeId }) => nodeId)];
    const ref = { vhost, name, id };
    this.apply({ type: 'alter-in-sync', queue: ref, epoch, version, inSync: all, marked: [], added });
  }

  /** Applies the steps of the operator's change, and then the steps of the placement until none is left. */
  change(nodeId: string, isMember: boolean): string {
    for (let step = memberStep(this.queue, { nodeId, isMember }, this.wish, this.nodes()); step !== null;) {
      this.apply(step);
      step = memberStep(this.queue, { nodeId, isMember }, this.wish, this.nodes());
    }
    return this.settle();
  }

  settle(): string {
    this.fill();
    for (let step = nextStep(this.queue, this.wish, this.nodes()); step !== null;) {
      this.apply(step);
      this.fill();
      step = nextStep(this.queue, this.wish, this.nodes());
    }
    const { leader, replication } = this.queue;
    return `${leader}: ${[...membersOf(this.queue)].sort().join('')}, ${replication!.minInSync} confirm`;
  }

  private get wish() {
    return replicationWish(this.queue, null)!;
  }
}

test('added members stay, and removed members are not added again', () => {
  const world = new World(['A', 'B', 'C']);
  assert.equal(world.settle(), 'A: ABC, 2 confirm');
  assert.equal(world.change('D', true), 'A: ABCD, 3 confirm');
  assert.equal(world.change('E', true), 'A: ABCDE, 3 confirm');
  assert.equal(world.change('E', true), 'A: ABCDE, 3 confirm', 'it is one already');
  for (const [nodeId, expected] of [
    ['B', 'A: ACDE, 3 confirm'],
    ['A', 'C: CDE, 2 confirm'], // another member leads first
    ['E', 'C: CD, 2 confirm'],
    ['D', 'C: C, 1 confirm'],
    ['C', 'C: C, 1 confirm'], // the last member
  ] as const) {
    assert.equal(world.change(nodeId, false), expected, nodeId);
  }
});

test('a member whose node is lost is replaced on another node, up to the chosen number', () => {
  const world = new World(['A', 'B', 'C']);
  assert.equal(world.change('C', false), 'A: AB, 2 confirm');
  world.apply({ type: 'node-down', nodeId: 'B', incarnation: 1 });
  assert.equal(world.settle(), 'A: AB, 2 confirm');
  world.lost.add('B');
  assert.equal(world.settle(), 'A: AC, 2 confirm');
});
