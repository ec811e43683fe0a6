/**
 * Goal: a replay on the node of a follower reads that node's files, and has every message once whatever happens to them.
 *
 * Method: a simulated cluster whose disks count the bytes that are read. The stream is larger than what nodes keep in memory.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StreamStart } from '../../node/broker/queue/stream-types.ts';
import type { ChunkReader, Stream } from '../../node/broker/stream/stream.ts';
import { ReplicationKind } from '../../proto/peer/replication-frames.ts';
import { headOf } from '../../proto/peer/split-frame.ts';
import { appendOf } from '../broker/stream/scene.ts';
import { fault } from '../support/storage/sim-files.ts';
import { BrokerWorld } from './support/broker-world.ts';
import type { SimNode } from './support/sim-node.ts';

const CHUNKS = 60;
const TEXT = 'x'.repeat(30_000);
const SEGMENTS = ['x-stream-max-segment-size-bytes', 100_000] as const;
const PLAN = { name: 's', policy: null, arguments: [SEGMENTS], isLossy: false, deadLetters: null, purgedUntilMs: -1 };

class Replay {
  readonly world = new BrokerWorld(1, {
    replicaLagMaxMs: 2000,
    tailBytesMax: 1e5,
    windowBytesMax: 1e6,
    isLevel: false,
  });
  leader!: SimNode;
  follower!: SimNode;
  private count = 0;

  async begin(): Promise<this> {
    const { world } = this;
    const nodes = ['a@h', 'b@h', 'c@h'].map((name) => world.addNode(name));
    for (const node of nodes) world.start(node, nodes);
    const isReady = (node: SimNode): boolean => world.brokerOf(node) !== null;
    await world.liveUntil(() => world.isAtRest(nodes) && nodes.every(isReady), 20_000, 'the cluster');
    const plan = { ...PLAN, type: 'stream' } as const;
    world.streams.push(plan);
    void world.declare(plan, world.connect()!);
    await world.liveUntil(() => world.definitionOf('s')?.replication?.inSync.length === 3, 5000, 'the stream');
    await world.live(100);
    this.leader = nodes.find(({ nodeId }) => nodeId === world.definitionOf('s')!.leader)!;
    this.follower = nodes.find((node) => node !== this.leader)!;
    await this.append();
    return this;
  }

  async append(): Promise<void> {
    const { world } = this;
    const stream = this.streamOn(this.leader);
    const sink = { onPublished: () => this.count++, onFlow() {} };
    for (const until = this.count + CHUNKS; this.count < until;) {
      const before = this.count;
      stream.append(appendOf('', [[TEXT]]), sink, 0);
      await world.liveUntil(() => this.count > before, 10_000, 'a confirm');
    }
    await world.live(500);
  }

  /** Starts a reader. Returns the offsets that it gets. @param halfway is called after ten of them */
  subscribe(node: SimNode, start: StreamStart, halfway = (): void => {}): readonly number[] {
    const connection = this.world.connectTo(this.world.brokerOf(node)!);
    const description = { connectionName: connection.name, channelNumber: 0, user: 'guest', arguments: {} };
    const request = { holder: connection.nextHolderId, consumerTag: 't', description, filter: null, group: null };
    const offsets: number[] = [];
    let reader: ChunkReader;
    const take = (): void => {
      for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) {
        if (offsets.push(chunk.firstOffset) === 10) connection.later(0, halfway);
      }
    };
    void (connection.find('s') as Stream)
      .read(request, { onReadable: take, onActive() {}, onEnded: assert.fail })
      .then((made) => (reader = made).seek(start));
    return offsets;
  }

  /** Reads the whole stream on the follower's node. @param halfway is called during the replay */
  async read(halfway = (): void => {}): Promise<void> {
    const offsets = this.subscribe(this.follower, { type: 'first' }, halfway);
    await this.world.liveUntil(() => offsets.at(-1) === this.count - 1, 20_000, 'the last message');
    assert.deepEqual(offsets, [...new Array(this.count).keys()]);
  }

  streamOn(node: SimNode): Stream {
    return this.world.connectTo(this.world.brokerOf(node)!).find('s') as Stream;
  }

  filesOf(node: SimNode) {
    return this.world.brokerOf(node)!.streamFiles;
  }
}

test('the leader reads nothing for a replay on the node of a follower', async () => {
  const replay = await new Replay().begin();
  const files = replay.filesOf(replay.leader);
  const before = files.readBytes;
  await replay.read();
  assert.equal(files.readBytes - before, 0);
});

test('a replay continues with the leader when the files of its node are damaged', async () => {
  const replay = await new Replay().begin();
  const files = replay.filesOf(replay.follower);
  const damaged = [...files.list().keys()].filter((name) => name.endsWith('.segment'))[2];
  files.faultOf = (call, name) => (call === 'read' && name === damaged ? fault('EIO') : null);
  await replay.read();
  const { driver } = replay.world.brokerOf(replay.follower)!;
  await replay.world.liveUntil(() => driver.damaged.repairCount === 1, 10_000, 'the repair');
});

test('a replay continues after the death of the leader', async () => {
  const replay = await new Replay().begin();
  await replay.read(() => replay.leader.kill());
});

test('a replay skips nothing while the replica of its node lacks chunks', async () => {
  const replay = await new Replay().begin();
  const { world, follower, leader } = replay;
  follower.kill();
  await replay.append();
  const { driver } = world.brokerOf(leader)!;
  // The follower gets its sync point and later chunks, but none of those that it has missed.
  const { send } = driver.links;
  driver.links.send = (nodeId, frame) => {
    if (headOf(frame)[0] !== ReplicationKind.bodies) send.call(driver.links, nodeId, frame);
  };
  world.start(follower, world.nodes);
  await world.liveUntil(() => world.brokerOf(follower) !== null, 10_000, 'the restart');
  await replay.append();
  await replay.read();
});

/** Cuts the leader off, and gives its successor more messages and a stored offset. Returns the former leader. */
async function replaceLeader(replay: Replay): Promise<SimNode> {
  const { world, leader } = replay;
  for (const { name } of world.nodes.filter((node) => node !== leader)) {
    world.network.block(leader.name, name);
    world.network.block(name, leader.name);
  }
  await world.liveUntil(() => world.definitionOf('s')!.leader !== leader.nodeId, 10_000, 'another leader');
  replay.leader = replay.follower;
  replay.streamOn(replay.leader).storeOffset('reader', 70n);
  await replay.append();
  return leader;
}

test('rule follower-reads: a replaced leader tells no reader an old end or an old stored offset', async () => {
  const replay = await new Replay().begin();
  const { world } = replay;
  const former = await replaceLeader(replay);
  const starts: StreamStart[] = [{ type: 'offset', offset: 2 * CHUNKS }, { type: 'next' }, { type: 'last' }];
  const readers = starts.map((start) => replay.subscribe(former, start));
  const stored = replay.streamOn(former).queryOffset('reader');
  await world.live(100);
  world.network.unblockAll();
  await world.live(2000);
  await replay.append();
  assert.deepEqual(
    readers.map((offsets) => [offsets[0], offsets.length]),
    [0, 0, 1].map((earlier) => [2 * CHUNKS - earlier, CHUNKS + earlier]),
  );
  assert.equal(await stored, 70n);
});

test('a reader that asks the present leader for an offset beyond the end begins with the next message', async () => {
  const replay = await new Replay().begin();
  const offsets = replay.subscribe(replay.follower, { type: 'offset', offset: 1000 });
  await replay.world.live(100);
  await replay.append();
  assert.deepEqual([offsets[0], offsets.length], [CHUNKS, CHUNKS]);
});
