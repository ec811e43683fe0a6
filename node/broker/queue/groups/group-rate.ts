/**
 * Keeps the deliveries of each group one interval apart. After a delivery, a group rests until the next one is due. A
 * group without messages is deleted meanwhile, and finds its rest again in `Rests`, as it does under the next leader.
 *
 * Source: replication rule stored-rests.
 */
import { IndexedHeap } from '../../../../proto/base/collections/heap.ts';
import type { QueueLog } from '../../../../storage/messages/message-store.ts';
import { ENTRY_BYTES, REST_BYTES } from '../../base/limits.ts';
import type { QueueContext } from '../context.ts';
import type { QueueShare } from '../queue-share.ts';
import type { GroupSettings } from '../settings/work-settings.ts';
import type { Group } from './group.ts';
import { noteKeyOf } from './old-notes.ts';
import { Rests } from './rests.ts';

/** A shorter interval than this is below the precision of timers. Its unused time is saved, up to this limit. */
const SAVED_MS = 10;
/** Up to this interval, a rest of all groups after a failover costs less than rows in the log. */
const UNSTORED_MS_MAX = 250;
/** The longest interval for which all groups rest because their rests are unknown. */
const UNKNOWN_MS_MAX = 1000;
/** Rests give way until they could still grow by this part, so that nothing else waits for their memory. */
const SPARE_SHARE = 1 / 16;
const ROWS_PER_TURN_MAX = 4096;

export class GroupRate {
  readonly rests: Rests;
  /** The groups that rest, and have messages. */
  readonly resting = new IndexedHeap<Group>(
    (a, b) => this.dueMsOf(a) - this.dueMsOf(b),
    (group, index) => (group.restIndex = index),
  );
  private readonly context: QueueContext;
  /** The interval of a group without its own, and the longest one. 0 without a rate. */
  private intervalMs = 0;
  private intervalMsMax = 0;
  /** A former leader may have served any group until this time. */
  private readonly takeoverMs: number;

  constructor(log: QueueLog, context: QueueContext, isTakeover: boolean) {
    this.context = context;
    this.rests = new Rests(log, context);
    this.takeoverMs = isTakeover ? context.clock.monotonicMs() : Number.NEGATIVE_INFINITY;
  }

  /** If the groups have different intervals, the caller must sort `resting` again. */
  configure({ intervalMs, own }: GroupSettings): void {
    this.intervalMs = intervalMs;
    this.intervalMsMax = own.values().reduce((max, limits) => Math.max(max, limits.intervalMs), intervalMs);
  }

  private intervalOf({ own }: Group): number {
    return own?.intervalMs ?? this.intervalMs;
  }

  private dueMsOf(group: Group | null): number {
    return group === null ? Number.POSITIVE_INFINITY : group.servedAtMs! + this.intervalOf(group);
  }

  private get isStored(): boolean {
    return this.intervalMsMax > UNSTORED_MS_MAX && this.context.cluster.hasFeature('stored_rests');
  }

  /** The monotonic time at which the next rest ends, or Infinity. */
  get deadlineMs(): number {
    return Math.min(this.rests.oldestMs + this.intervalMsMax, this.dueMsOf(this.resting.peek()));
  }

  /** Lets a new group rest if it was served within the interval. It must have its `restKey`. */
  onCreated(group: Group): void {
    const { rests } = this;
    const intervalMs = this.intervalOf(group);
    const unknownMs = intervalMs <= UNKNOWN_MS_MAX && !this.isStored ? this.takeoverMs : Number.NEGATIVE_INFINITY;
    const servedAtMs = rests.timeOf(group.restKey) ?? rests.timeOf(noteKeyOf(group.key)) ?? unknownMs;
    if (servedAtMs + intervalMs <= this.context.clock.monotonicMs()) return;
    group.servedAtMs = servedAtMs;
    this.resting.push(group);
  }

  /** Records a delivery, after which the group may have to rest. It must have its `restKey`. */
  onDelivery(group: Group): void {
    const intervalMs = this.intervalOf(group);
    const nowMs = this.context.clock.monotonicMs();
    const earliestMs = nowMs - Math.max(0, SAVED_MS - intervalMs);
    group.servedAtMs = group.servedAtMs === null ? nowMs : Math.max(group.servedAtMs + intervalMs, earliestMs);
    if (group.servedAtMs + intervalMs <= nowMs) return;
    this.resting.push(group);
    this.rests.add(group.restKey, group.servedAtMs);
    if (this.isStored) this.rests.store(1);
  }

  /** A client holds a message of a former leader. If it has arrived within the interval, its delivery did so too. */
  onClaim(group: Group, arrivedAtMs: number): void {
    const isRecent = arrivedAtMs + this.intervalOf(group) > this.context.messageTime.nowMs();
    if (isRecent && group.restKey !== 0 && !group.isResting) this.onDelivery(group);
  }

  /** Returns a group whose rest has ended, or null. */
  nextRested(): Group | null {
    const isOver = this.resting.length > 0 && this.dueMsOf(this.resting.peek()) <= this.context.clock.monotonicMs();
    return isOver ? this.resting.shift() : null;
  }

  /** Removes the rests that have ended, and the oldest ones beyond the limits. Returns true if it needs another turn. */
  trim(share: QueueShare): boolean {
    const { rests, context } = this;
    if (rests.count === 0) return false;
    for (const nowMs = context.clock.monotonicMs(); rests.count > 0; rests.removeOldest()) {
      const bytes = rests.count * REST_BYTES;
      if (rests.oldestMs + this.intervalMsMax > nowMs) {
        const hasRoom = share.isNearlyEmpty(bytes / ENTRY_BYTES) || share.roomOf(bytes) >= bytes * SPARE_SHARE;
        if (hasRoom && rests.count <= context.limits.restsMax) break;
        context.meters.forgottenRestCount++;
      }
      share.set(share.heldBytes - REST_BYTES);
    }
    return rests.store(this.isStored ? ROWS_PER_TURN_MAX : 0);
  }
}
