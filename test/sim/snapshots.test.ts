/**
 * A member that was away catches up with the metadata: from the log if it lacks little, and otherwise from one
 * snapshot, which crashes may interrupt at any point.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Command } from '../../cluster/metadata/commands.ts';
import { FrameKind } from '../../proto/peer/frame-kinds.ts';
import { decodeSnapshotPart } from '../../proto/peer/raft-frames.ts';
import { declareBinding, declareExchange, declareQueue, deleteQueue } from '../cluster/builders.ts';
import { MetadataWorld } from './support/metadata-world.ts';
import type { SimNode } from './support/sim-node.ts';

const UNCHANGING = declareQueue({ name: 'bound' });

/** Three nodes, of which `behind` is not the controller. */
class Scene {
  readonly world: MetadataWorld;
  readonly nodes: readonly SimNode[];
  readonly behind: SimNode;
  snapshotCount = 0;
  isSnapshotSent = false;

  constructor(seed: number) {
    const world = new MetadataWorld(seed);
    this.world = world;
    this.nodes = ['a@h', 'b@h', 'c@h'].map((name) => world.addNode(name));
    for (const node of this.nodes) world.start(node, this.nodes);
    this.untilAtRest();
    this.behind = this.nodes.find((node) => node !== world.controller)!;
    const carry = world.network.carry.bind(world.network);
    world.network.carry = (link, direction, channel, frame) => {
      if (frame[0] === FrameKind.raftSnapshotPart) {
        const { offset, bytes, totalBytes } = decodeSnapshotPart(frame);
        if (offset === 0) this.snapshotCount++;
        this.isSnapshotSent = offset + bytes.length === totalBytes;
      }
      carry(link, direction, channel, frame);
    };
    this.apply([declareExchange({ name: 'x' }), UNCHANGING]);
  }

  metadataOf(node = this.world.controller!) {
    return this.world.partOf(node)!.member.metadata;
  }

  apply(commands: readonly Command[]): void {
    let count = 0;
    const sink = { resolve: () => count++, reject: (error: Error) => this.world.fail(error) };
    for (const command of commands) this.metadataOf().submit(command, false, sink);
    this.world.runUntil(() => count === commands.length, 20_000, 'answers');
  }

  bind(count: number, prefix: string): void {
    const bindingOf = (_: unknown, i: number) =>
      declareBinding({ source: 'x', destination: 'bound', routingKey: `${prefix}.é.${i}` });
    this.apply([{ type: 'batch', commands: Array.from({ length: count }, bindingOf) }]);
  }

  /** Adds entries until the other nodes have dropped those that `behind` needs. */
  outgrowLog(): void {
    const { lastIndex } = this.metadataOf().status!;
    while (this.metadataOf().status!.snapshotIndex <= lastIndex) this.apply(Array(1000).fill(UNCHANGING));
  }

  untilAtRest(): void {
    this.world.runUntil(() => this.world.isAtRest(this.nodes), 30_000, 'rest');
    this.world.checkAtRest(this.nodes);
  }

  rowCountOnDisk(table: string): number {
    return this.behind.disk.rows.get(table)?.size ?? 0;
  }
}

test('the log is kept for an absent member while it is smaller than the metadata, and only for such a member', () => {
  const scene = new Scene(1);
  const { world, nodes, behind } = scene;
  const logLength = (): number => scene.metadataOf().status!.lastIndex - scene.metadataOf().status!.snapshotIndex;
  scene.bind(1500, 'a');
  behind.kill();
  scene.apply(Array(2200).fill(UNCHANGING));
  world.start(behind, nodes);
  scene.untilAtRest();
  assert.equal(scene.snapshotCount, 0);
  assert.ok(logLength() < 1100, `${logLength()} entries`);
});

test('a member catches up from one snapshot while declarations continue and fill the log several times', () => {
  const scene = new Scene(2);
  const { world, nodes, behind } = scene;
  behind.kill();
  scene.bind(300, 'a');
  scene.outgrowLog();
  behind.diskDelayMinMs = 400;
  world.start(behind, nodes);
  world.runUntil(() => scene.isSnapshotSent, 10_000, 'the snapshot');
  scene.apply(Array(4500).fill(UNCHANGING));
  assert.equal(scene.metadataOf(behind).view.size('bindings'), 0, 'the snapshot is not installed yet');
  behind.diskDelayMinMs = 0;
  for (let round = 0; !world.partOf(behind)!.isServing; round++) {
    assert.ok(round < 1000, 'the member does not catch up');
    scene.bind(1, `during${round}`);
    world.run(10);
  }
  scene.untilAtRest();
  assert.equal(scene.snapshotCount, 1);
});

test('a snapshot is not sent again if only its answer is lost', () => {
  const scene = new Scene(3);
  const { world, nodes, behind } = scene;
  const controller = world.controller!;
  behind.kill();
  scene.outgrowLog();
  behind.diskDelayMinMs = 100;
  const carry = world.network.carry;
  world.network.carry = (link, direction, channel, frame) => {
    if (frame[0] === FrameKind.raftSnapshotTaken) world.network.breakLinkAfter(0, controller.name, behind.name);
    else carry(link, direction, channel, frame);
  };
  world.start(behind, nodes);
  scene.untilAtRest();
  assert.equal(scene.snapshotCount, 1);
});

test('listeners get a snapshot in slices, and only after it is on disk', () => {
  const scene = new Scene(4);
  const { world, nodes, behind } = scene;
  behind.kill();
  scene.bind(1000, 'a');
  scene.outgrowLog();
  world.start(behind, nodes);
  const counts: number[] = [];
  scene.metadataOf(behind).subscribe({
    onChanges: (changes, index) => {
      const { length } = changes.filter(({ table }) => table === 'bindings');
      if (length > 0) counts.push(behind.disk.appliedIndex === index ? length : Number.NaN);
    },
  });
  scene.untilAtRest();
  assert.deepEqual([Math.max(...counts), counts.reduce((a, b) => a + b)], [200, 1000]);
});

const MOMENTS: Record<string, (scene: Scene) => boolean> = {
  'is sent': (scene) => scene.snapshotCount > 0,
  'is staged': (scene) => scene.rowCountOnDisk('staged') > 0,
  'is decided': (scene) => scene.rowCountOnDisk('stagedMark') > 0,
};

for (const [moment, hasCome] of Object.entries(MOMENTS)) {
  test(`all nodes agree after a crash while a snapshot ${moment}`, () => {
    for (let seed = 1; seed <= 3; seed++) {
      const scene = new Scene(seed);
      const { world, nodes, behind } = scene;
      scene.bind(2000, 'old');
      world.run(500);
      behind.kill();
      scene.apply([deleteQueue('bound'), UNCHANGING]);
      scene.bind(700, 'old');
      scene.bind(800, 'new');
      scene.outgrowLog();
      behind.diskDelayMs = 5;
      world.start(behind, nodes);
      world.runUntil(() => hasCome(scene), 10_000, moment);
      world.run(world.random.below(seed * 2));
      const crashed = seed % 3 === 0 ? [behind, world.controller!] : [behind];
      for (const node of crashed) node.losePower();
      for (const node of crashed) world.start(node, nodes);
      scene.untilAtRest();
      behind.kill();
      world.start(behind, nodes);
      scene.untilAtRest();
      assert.deepEqual(['bindings', 'staged', 'stagedMark'].map(scene.rowCountOnDisk, scene), [1500, 0, 0]);
    }
  });
}
