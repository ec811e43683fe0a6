/**
 * The groups of a queue by their keys, and which messages have their slots. There is a new table for each key and order.
 * It knows no waiting messages. `Groups` decides when a slot is free again.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { QueueShare } from '../queue-share.ts';
import type { GroupSettings } from '../settings/work-settings.ts';
import { Group } from './group.ts';
import { GroupKey, NO_KEY } from './group-key.ts';
import type { GroupRate } from './group-rate.ts';

export class GroupTable {
  readonly key: GroupKey;
  readonly byHash = new Map<number, Group>();
  /** By the position of the message that has the slot. */
  readonly slots = new Map<number, Group>();
  /** By the position of a message that waits for its retry without a slot. */
  readonly delayed = new Map<number, Group>();
  /** The number of groups that have such messages. */
  delayedGroupCount = 0;
  /** By the position of a new message that counts towards a length limit before it is sorted. */
  readonly arrived = new Map<number, Group>();
  readonly rate: GroupRate;
  settings: GroupSettings;
  private readonly share: QueueShare;

  constructor(settings: GroupSettings, hashSeed: number, share: QueueShare, rate: GroupRate) {
    this.rate = rate;
    this.settings = settings;
    this.share = share;
    this.key = new GroupKey(settings, hashSeed);
  }

  /** Returns the group of a message, and creates it at first use. */
  groupOf(content: Message): Group {
    const hash = this.key.hashOf(content);
    let group = this.byHash.get(hash);
    if (group === undefined) {
      group = this.newGroup(hash, content);
      this.byHash.set(hash, group);
      this.share.onEntry();
      if (this.needsRests(group, content)) this.rate.onCreated(group);
    }
    return group;
  }

  /** Returns a group that is not in the table. */
  newGroup(hash: number, content: Message): Group {
    const group = new Group(hash, this.key.shownKey(content));
    if (this.settings.own.size > 0) group.own = this.settings.own.get(group.key) ?? null;
    return group;
  }

  /** Returns whether a rate applies to a group, and then gives it its `restKey`. */
  needsRests(group: Group, content: Message): boolean {
    if ((group.own ?? this.settings).intervalMs === 0 || this.isExempt(group)) return false;
    group.restKey ||= this.key.stableHashOf(content);
    return true;
  }

  /** Unless the queue is fair, a message without a key waits for no other. */
  isExempt({ hash }: Group): boolean {
    return hash === NO_KEY && !this.settings.isFair;
  }

  isBlocked(group: Group): boolean {
    return group.isResting || group.takenCount >= (group.own ?? this.settings).concurrency;
  }

  /** Returns whether the group of a new message is at its length limit. */
  isFull(content: Message): boolean {
    const group = this.byHash.get(this.key.hashOf(content));
    if (group === undefined || this.isExempt(group)) return false;
    return group.waitingCount + group.delayedCount + group.arrivedCount >= (group.own ?? this.settings).maxLength;
  }

  addArrived(position: number, group: Group): void {
    this.arrived.set(position, group);
    group.arrivedCount++;
  }

  /** Ends the count of a new message. Returns its group, which the caller must `review`. */
  takeArrived(position: number): Group | null {
    const group = this.arrived.size > 0 ? this.arrived.get(position) : undefined;
    if (group === undefined) return null;
    this.arrived.delete(position);
    group.arrivedCount--;
    return group;
  }

  /** Gives a slot to a message, even if none is free. The caller must `review` the group. */
  occupy({ position }: QueuedMessage, group: Group): void {
    if (this.isExempt(group)) return;
    this.slots.set(position, group);
    group.takenCount++;
    group.runningCount++;
    group.takerPosition = position;
  }

  /** Takes a message out of its slot, which stays taken. Returns its group, which the caller must `review`. */
  endRun(position: number): Group | null {
    const group = this.slots.get(position);
    if (group === undefined) return null;
    this.slots.delete(position);
    group.runningCount--;
    return group;
  }

  /** Like `endRun`, and frees the slot at once. */
  vacate({ position }: QueuedMessage): Group | null {
    const group = this.endRun(position);
    if (group !== null) group.takenCount--;
    return group;
  }

  /** The caller must `review` the group. */
  addDelayed(position: number, group: Group): void {
    this.delayed.set(position, group);
    if (group.delayedCount++ === 0) this.delayedGroupCount++;
  }

  /** Ends the count of a delayed message. Returns its group, which the caller must `review`. */
  takeDelayed(position: number): Group | null {
    const group = this.delayed.size > 0 ? this.delayed.get(position) : undefined;
    if (group === undefined) return null;
    this.delayed.delete(position);
    if (--group.delayedCount === 0) this.delayedGroupCount--;
    return group;
  }
}
