/**
 * Knows which queues the alarms of the nodes block. A queue is blocked by the memory alarm of another node that leads it,
 * and if it has no room on the disk of its leader or of a replica in sync, which may be this node (disk-room.ts). A
 * memory alarm also blocks those who send direct replies to the node.
 *
 * A node without an alarm takes one message beyond its room if the queue can do without that node. The write raises its
 * alarm, and only that takes it out of the in-sync set.
 *
 * A migration blocks queues in the same way until their backlog has arrived, but only for clients.
 *
 * A publisher keeps its messages for a blocked queue in its line (publishing/publish-line.ts).
 *
 * Source: docs/operating/alarms.md.
 */
import type { NodeDefinition, QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { ChurnSet } from '../../../proto/base/collections/churn-set.ts';
import type { Clock } from '../../../proto/base/time/clock.ts';
import type { DiskRoom } from '../../../proto/peer/member-frames.ts';
import type { DeadlineItem, Deadlines } from '../base/deadlines.ts';
import { isClient, type SenderKind } from '../base/sender-kind.ts';
import type { Queue } from '../queue/queue.ts';
import { type AlarmedResource, lowOn } from './alarm-board.ts';
import { DiskAccount } from './disk-room.ts';

/** The part of a `QueueDestination` that decides which alarms concern it. */
interface Blockable {
  readonly queue: Queue;
  readonly isGone: boolean;
  readonly findStore: (() => Blockable | null) | null;
}

/** The alarm for which the messages of a publisher wait. */
export interface PeerBlock {
  /** Names the resource, and the node if that is another one. */
  readonly what: string;
  /** Wall clock. */
  readonly sinceMs: number;
}

/** A queue whose disk has no room for a message or a transaction of `bytes`. */
export interface RoomWait extends Pick<QueueDefinition, 'vhost' | 'name'> {
  readonly reason: string;
  readonly bytes: number;
}

export interface PeerAlarmWatcher {
  /** Called when a queue may have become blocked or free. Must not publish within the call. */
  onPeerAlarms(): void;
}

interface WatchedNode extends Readonly<Record<AlarmedResource, boolean>> {
  /** True for a ram node, whose memory takes the place of a disk. */
  readonly isRam: boolean;
  readonly reason: string;
  readonly account: DiskAccount;
  room(): DiskRoom | null;
}

/** The names of queues by their vhost. */
export type AwaitedBacklogs = ReadonlyMap<string, ReadonlySet<string> | 'all'>;

const AWAITS_BACKLOG = 'waiting for the backlog of a migration';

/** Without an alarm, smaller messages are not charged. The monitor of a disk keeps up with them. */
export const CHARGED_BYTES_MIN = 16 * 1024;
/** Publishers that wait for room on a disk ask again after this time. */
const RETRY_MS = 200;
/** A wait for room is reported after this time. It has ended if no publisher has asked for as long. */
const LASTING_MS = 1000;

export class PeerAlarms implements DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = 0;
  /** True during any alarm or migration. A field, because every publish reads it. */
  isAny = false;
  /** The limit of this node's disk alarm. Other nodes do not report theirs, and usually have the same. */
  diskLimitBytes = 0;
  private readonly context: { readonly nodeId: string; readonly clock: Clock; readonly deadlines: Deadlines };
  private readonly nodes = new Map<string, WatchedNode>();
  /** By the id of the queue. */
  private readonly waits = new Map<number, RoomWait & { readonly sinceMs: number; readonly askedMs: number }>();
  private backlogs: AwaitedBacklogs = new Map();
  /** See `beginStop`. */
  private lastBytes = 0;
  private readonly watchers = new ChurnSet<PeerAlarmWatcher>();

  constructor(context: PeerAlarms['context']) {
    this.context = context;
  }

  get firstAlarm(): string | null {
    return this.nodes.values().find(({ memory, disk }) => memory || disk)?.reason ?? null;
  }

  /** Replaces the alarms of a node. @param room and `check`: see `DiskAccount` */
  set(
    { nodeId, name, kind }: Pick<NodeDefinition, 'nodeId' | 'name' | 'kind'>,
    { memory, disk }: Readonly<Record<AlarmedResource, boolean>>,
    room: () => DiskRoom | null = () => null,
    check?: () => void,
  ): void {
    const low = lowOn((resource) => (resource === 'memory' ? memory : disk || !memory))!;
    const reason = nodeId === this.context.nodeId ? low : `${low} on node ${name}`;
    const account = this.nodes.get(nodeId)?.account ?? new DiskAccount(room, check);
    this.nodes.set(nodeId, { memory, disk, isRam: kind === 'ram', reason, account, room });
    this.onChange();
  }

  awaitBacklogs(backlogs: AwaitedBacklogs): void {
    this.backlogs = backlogs;
    this.onChange();
  }

  /** Lets clients' messages use this much of this node's disk in spite of its alarm, because the stop would lose them. */
  beginStop(bytes: number): void {
    this.lastBytes = bytes;
    this.advance();
  }

  /** Call it when queues were deleted, or their leaders or in-sync sets have changed. */
  onQueuesChanged(): void {
    if (this.isAny) this.advance();
  }

  /** Returns why a queue cannot take a message of this size, or null. @param isTaken charges the disks if it can */
  reasonFor(destination: Blockable | null, kind: SenderKind, bytes = 0, isTaken = false): string | null {
    if (!this.isAny && bytes < CHARGED_BYTES_MIN) return null;
    const store = storeOf(destination);
    if (store === null) return null;
    const { queue } = store;
    const { leader, replication, vhost, name } = queue.definition;
    const awaited = isClient(kind) ? this.backlogs.get(vhost) : undefined;
    if (awaited === 'all' || awaited?.has(name) === true) return AWAITS_BACKLOG;
    const nodeCount = replication?.inSync.length ?? 1;
    // A task moves messages between the queues of its exchange.
    const isMove = kind === 'task' && store !== destination;
    // A transaction has waited before its commit, which must not be torn.
    const skipsOwn = kind === 'transaction' || (bytes < this.lastBytes && isClient(kind) && kind !== 'link');
    for (let i = 0; i < nodeCount; i++) {
      const nodeId = replication?.inSync[i] ?? leader;
      const node = this.nodes.get(nodeId);
      if (node === undefined || (skipsOwn && nodeId === this.context.nodeId)) continue;
      if (node.memory && (nodeId === leader || node.isRam)) return node.reason;
      if (!node.disk && bytes < CHARGED_BYTES_MIN) continue;
      const room = roomOn(node, queue, isMove);
      if (bytes < room || (!node.disk && room > 0 && this.fitsEnoughReplicas(queue, isMove, bytes))) continue;
      return this.awaitRoom(node, queue, bytes);
    }
    if (!isTaken) return null;
    if (this.lastBytes > 0) this.lastBytes -= bytes;
    for (let i = 0; i < nodeCount; i++) this.nodes.get(replication?.inSync[i] ?? leader)?.account.charge(queue, bytes);
    return null;
  }

  /** Returns whether the replicas with room suffice for a confirm (rules min-in-sync and second-copy). */
  private fitsEnoughReplicas(queue: Queue, isMove: boolean, bytes: number): boolean {
    const { inSync = [], minInSync = 1 } = queue.definition.replication ?? {};
    const fitting = inSync.filter((nodeId) => {
      const node = this.nodes.get(nodeId);
      return node !== undefined && !node.isRam && bytes < roomOn(node, queue, isMove);
    });
    return fitting.length >= Math.max(2, minInSync);
  }

  /**
   * Returns whether a disk that stores a queue has its alarm, or less than a quarter of the limit left before it. The memory
   * alarm of another ram node counts as that of a disk.
   */
  isDiskShort(queue: Queue): boolean {
    const { leader, replication } = queue.definition;
    return (replication?.inSync ?? [leader]).some((nodeId) => {
      const node = this.nodes.get(nodeId);
      if (node === undefined) return false;
      return node.disk || (node.isRam && node.memory) || (node.room()?.bytes ?? Infinity) < this.diskLimitBytes / 4;
    });
  }

  /** Returns whether the disk of this node takes the messages of a queue. */
  isHere(destination: Blockable): boolean {
    const { nodeId } = this.context;
    const definition = storeOf(destination)?.queue.definition;
    return definition?.replication?.inSync.includes(nodeId) ?? definition?.leader === nodeId;
  }

  /** Returns why this node cannot store a commit of this size in its queues, or null. */
  reasonForCommit(destinations: readonly Blockable[], bytes: number): string | null {
    const node = this.nodes.get(this.context.nodeId);
    if (node === undefined || bytes < this.lastBytes || (!node.disk && bytes < CHARGED_BYTES_MIN)) return null;
    for (const destination of destinations) {
      const queue = storeOf(destination)?.queue;
      if (queue !== undefined && bytes >= roomOn(node, queue, false)) return this.awaitRoom(node, queue, bytes);
    }
    return null;
  }

  /** Plans the next attempt, and returns the reason of the wait. */
  private awaitRoom({ disk, reason }: WatchedNode, { definition }: Queue, bytes: number): string {
    const askedMs = this.context.clock.monotonicMs();
    if (this.deadlineIndex === -1) this.context.deadlines.set(this, askedMs + RETRY_MS);
    if (disk) return reason;
    const known = this.waits.get(definition.id);
    const sinceMs = known !== undefined && askedMs - known.askedMs < LASTING_MS ? known.sinceMs : askedMs;
    this.waits.set(definition.id, { vhost: definition.vhost, name: definition.name, reason, bytes, sinceMs, askedMs });
    return reason;
  }

  /** The lasting waits of this node's publishers for disks that have no alarm. */
  get roomWaits(): RoomWait[] {
    this.forgetEndedWaits();
    return [...this.waits.values()].filter(({ sinceMs, askedMs }) => askedMs - sinceMs >= LASTING_MS);
  }

  private forgetEndedWaits(): void {
    const nowMs = this.context.clock.monotonicMs();
    for (const [id, { askedMs }] of this.waits) if (nowMs - askedMs >= LASTING_MS) this.waits.delete(id);
  }

  /** Returns why those who send direct replies to a node are blocked, or null. */
  reasonForReplies(nodeId: string | null): string | null {
    const node = nodeId === null ? undefined : this.nodes.get(nodeId);
    return node?.memory === true ? node.reason : null;
  }

  watch(watcher: PeerAlarmWatcher): void {
    this.watchers.add(watcher);
  }

  unwatch(watcher: PeerAlarmWatcher): void {
    this.watchers.delete(watcher);
  }

  private onChange(): void {
    this.isAny = this.firstAlarm !== null || this.backlogs.size > 0;
    this.advance();
  }

  /** Tells the watchers. */
  advance(): void {
    this.forgetEndedWaits();
    for (const watcher of [...this.watchers]) watcher.onPeerAlarms();
  }
}

/** Returns the queue that stores the messages of a destination, or null if it does not exist. */
function storeOf(destination: Blockable | null): Blockable | null {
  const store = destination === null || destination.findStore === null ? destination : destination.findStore();
  return store === null || store.isGone ? null : store;
}

function roomOn({ account, disk }: WatchedNode, queue: Queue, isMove: boolean): number {
  return account.roomFor(queue, isMove) ?? (disk ? 0 : Infinity);
}
