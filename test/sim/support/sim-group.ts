/**
 * A group of stream consumers with a single active member, in a simulated cluster. Its checks:
 *
 *   - When a member becomes active, all others were told to stop, unless their process is paused or has ended.
 *   - Only the member that became active last gets chunks.
 *
 * An active member begins at the stored offset. It stores its offset after each chunk, and when it must stop.
 */
import assert from 'node:assert/strict';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import type { ChunkReader, ChunkSink, Stream } from '../../../node/broker/stream/stream.ts';
import type { BrokerWorld } from './broker-world.ts';
import type { SimConnection } from './sim-connection.ts';
import type { SimNode } from './sim-node.ts';

const AGAIN_MS = 100;
/** The time that a client needs for a chunk, or to stop. It leaves fetched chunks waiting on its node. */
const WORK_MS = 20;
export const GROUP = 'group';

export class SimGroup {
  readonly world: BrokerWorld;
  readonly streamName: string;
  readonly partition: number;
  readonly members = new Set<Member>();
  /** The member that became active last. */
  latest: Member | null = null;
  /** Each change, as the name of the node with + or -. */
  readonly changes: string[] = [];
  /** The offset after the last chunk that a member has read. */
  offset = 0;

  constructor(world: BrokerWorld, streamName: string, partition: number) {
    this.world = world;
    this.streamName = streamName;
    this.partition = partition;
  }

  get active(): readonly Member[] {
    return [...this.members].filter(({ isActive }) => isActive);
  }

  /** Keeps a member on this node, which subscribes again after a restart or an error. */
  add(node: SimNode): void {
    const part = node.isPaused ? null : this.world.brokerOf(node);
    const connection = part === null ? null : this.world.connectTo(part);
    const stream = connection?.find(this.streamName) ?? null;
    if (stream === null) this.world.after(AGAIN_MS, () => this.add(node));
    else this.members.add(new Member(this, node, connection!, stream as Stream));
  }
}

class Member implements ChunkSink {
  readonly node: SimNode;
  isActive = false;
  private readonly group: SimGroup;
  private readonly connection: SimConnection;
  private readonly stream: Stream;
  private reader: ChunkReader | null = null;
  private offset: number | null = null;
  private changeCount = 0;
  private isWorking = false;

  constructor(group: SimGroup, node: SimNode, connection: SimConnection, stream: Stream) {
    this.group = group;
    this.node = node;
    this.connection = connection;
    this.stream = stream;
    connection.onLost = () => this.onEnded();
    const description = { connectionName: connection.name, channelNumber: 0, user: 'guest', arguments: {} };
    const request = { holder: connection.nextHolderId, consumerTag: 't', description, filter: null };
    stream
      .read({ ...request, group: { name: GROUP, partition: group.partition } }, this)
      .then((reader) => (this.reader = reader), this.fail);
  }

  onActive(isActive: boolean): void {
    const { group } = this;
    const changeCount = ++this.changeCount;
    group.changes.push(`${this.node.name}${isActive ? '+' : '-'}`);
    group.world.tally(`member of a group ${isActive ? 'begins' : 'stops'}`);
    if (isActive) {
      const others = group.active.filter(({ node }) => !node.isPaused);
      group.world.check(() => assert.ok(others.length === 0, `two active members: ${group.changes}`));
      group.latest = this;
      this.stream
        .queryOffset(GROUP)
        .then(async (stored) => {
          if (changeCount === this.changeCount)
            await this.reader!.seek({ type: 'offset', offset: Number(stored ?? 0) });
        })
        .catch(this.fail);
    } else {
      this.connection.later(WORK_MS, () => {
        if (this.offset !== null) this.stream.storeOffset(GROUP, BigInt(this.offset));
        this.offset = null;
        this.reader!.stepDown();
      });
    }
    this.isActive = isActive;
  }

  onReadable(): void {
    if (this.isWorking) return;
    this.isWorking = true;
    this.connection.later(WORK_MS, () => {
      const { group } = this;
      const chunk = this.reader!.next();
      this.isWorking = false;
      if (chunk === null) return;
      group.world.check(() => assert.ok(group.latest === this, `${this.node.name} reads after ${group.changes}`));
      this.offset = chunk.firstOffset + chunk.records;
      group.offset = this.offset;
      this.stream.storeOffset(GROUP, BigInt(this.offset));
      this.onReadable();
    });
  }

  onEnded(): void {
    if (!this.group.members.delete(this)) return;
    this.changeCount++;
    if (this.connection.isOpen) this.reader?.close();
    this.group.world.after(AGAIN_MS, () => this.group.add(this.node));
  }

  private readonly fail = (error: unknown): void => {
    if (error instanceof Refusal) this.onEnded();
    else this.group.world.fail(error);
  };
}
