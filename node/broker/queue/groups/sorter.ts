/**
 * Sorts the messages of the lanes into the tracks of their groups, within the queue's share of the memory.
 *
 * A fair queue sorts all its messages in advance, and so does one with a length limit for groups. Other queues sort only as far as a consumer has to look.
 */
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import { ENTRY_BYTES } from '../../base/limits.ts';
import type { ReadyLane } from '../lanes/ready-lane.ts';
import type { ReadyLanes } from '../lanes/ready-lanes.ts';
import { isUncommitted } from '../publishes/ready-after-commit.ts';
import type { QueueShare } from '../queue-share.ts';
import type { Delayed } from '../requeue/delayed.ts';
import type { Group } from './group.ts';
import type { GroupTable } from './group-table.ts';
import { LaneTracks, type TracksOwner } from './lane-tracks.ts';

/** Maximum number of messages that are sorted ahead in one turn: a few milliseconds of work. */
const SORTS_PER_TURN_MAX = 4096;
/** The memory of a position in a track. */
const POSITION_BYTES = 5;
const ARRIVED_BYTES = 40;
/** Positions count only with this weight against the sorting, so that one large import hides no other group. */
const POSITION_WEIGHT = 1 / 16;
/** Without consumers, the groups serve only operators. They then take this part of the room at most. */
const UNCONSUMED_SHARE = 1 / 8;

export interface SortedContents {
  readonly lanes: ReadyLanes;
  readonly delayed: Delayed | null;
  readonly share: QueueShare;
  readonly timeMs: number;
  readonly traffic: { onSkipped(): void };
  readonly eviction: { isDelayed(item: QueuedMessage): boolean };
  delayAgain(item: QueuedMessage): void;
}

export interface SorterOwner extends TracksOwner {
  review(group: Group): void;
}

export class Sorter {
  /** By lane. */
  readonly tracks: (LaneTracks | undefined)[] = [];
  private readonly owner: SorterOwner;
  private readonly table: GroupTable;
  private readonly contents: SortedContents;
  private readonly queue: { readonly consumerCount: number };
  private sortsLeft = SORTS_PER_TURN_MAX;

  constructor(owner: SorterOwner, contents: SortedContents, queue: Sorter['queue']) {
    this.owner = owner;
    this.table = owner.table;
    this.contents = contents;
    this.queue = queue;
  }

  /** Forgets the tracks. The passed messages stay in their lanes. */
  clear(): void {
    for (const tracks of this.tracks.splice(0)) if (tracks !== undefined) tracks.passed.index = null;
  }

  beginTurn(): void {
    this.sortsLeft = SORTS_PER_TURN_MAX;
    this.sortAhead();
  }

  /** True if the sorting must continue in the next turn. */
  get isInterrupted(): boolean {
    return this.sortsLeft <= 0;
  }

  tracksOf(lane: ReadyLane): LaneTracks {
    this.tracks[lane.lane] ??= new LaneTracks(this.owner, lane, lane.openPassed(), this.table.settings.isFair);
    return this.tracks[lane.lane]!;
  }

  get sortedCount(): number {
    let count = 0;
    for (let i = 0; i < this.tracks.length; i++) count += this.tracks[i]?.messageCount ?? 0;
    return count;
  }

  get memoryBytes(): number {
    return (
      this.table.byHash.size * ENTRY_BYTES + this.table.arrived.size * ARRIVED_BYTES + this.sortedCount * POSITION_BYTES
    );
  }

  /** While true, only returned messages are sorted. */
  get isAtLimit(): boolean {
    const positionCount = (this.sortedCount * POSITION_BYTES * POSITION_WEIGHT) / ENTRY_BYTES;
    return this.contents.share.stops(this.table.byHash.size + positionCount, this.memoryBytes);
  }

  /** True if the queue may sort messages that no consumer asks for yet. */
  private get maySortAhead(): boolean {
    const { isFair, hasMaxLength } = this.table.settings;
    if (!(isFair || hasMaxLength) || this.isAtLimit) return false;
    const { share } = this.contents;
    const isSmall = share.isNearlyEmpty(this.memoryBytes / ENTRY_BYTES);
    const isNeeded = hasMaxLength || this.queue.consumerCount > 0;
    return isNeeded || isSmall || this.memoryBytes < share.roomBytes * UNCONSUMED_SHARE;
  }

  /** True if a message may be delivered before older ones of its group, which have not been read yet. */
  get mayOvertake(): boolean {
    return this.table.settings.isFair && this.table.settings.concurrency > 1;
  }

  /** Sorts the returned messages, and all that are in memory if the queue sorts ahead. */
  sortAhead(): void {
    const lanes = this.contents.lanes.all();
    for (let i = 0; i < lanes.length; i++) {
      const lane = lanes[i]!;
      const tracks = this.tracksOf(lane);
      for (; this.sortsLeft > 0; this.sortsLeft--) {
        const isOpen = this.maySortAhead;
        const hasOldest = (isOpen || lane.requeued.count > 0) && this.sort(tracks, tracks.peekUnsorted());
        const mayOvertake = isOpen && this.mayOvertake;
        const hasNewest = mayOvertake && this.sort(tracks, lane.arrivals.peekAfterGap());
        if (!hasOldest && !hasNewest) break;
      }
    }
  }

  /** Puts a message into its track, or delays it. Returns false if that is not possible now. */
  sort(tracks: LaneTracks, item: QueuedMessage | null): boolean {
    if (item === null || (item.isPersistent && isUncommitted(item)) || this.isStuck(item)) return false;
    const { contents } = this;
    contents.traffic.onSkipped();
    if (contents.eviction.isDelayed(item)) {
      tracks.lane.take(item);
      contents.delayAgain(item);
      return true;
    }
    // A returned message competes for its slot again.
    const former =
      this.table.vacate(item) ?? this.table.takeDelayed(item.position) ?? this.table.takeArrived(item.position);
    tracks.add(item, former ?? this.table.groupOf(item.message!));
    if (former !== null) this.owner.review(former);
    return true;
  }

  /** Returns whether a delayed message must stay in its lane, because far too many are set aside. */
  isStuck({ dueAtMs }: QueuedMessage): boolean {
    return dueAtMs > this.contents.timeMs && this.contents.delayed?.isOverfull === true;
  }
}
