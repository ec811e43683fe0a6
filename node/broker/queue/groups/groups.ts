/**
 * Message groups: a message is delivered only with one of the slots of its key. With one slot, a group is processed in
 * order by any number of consumers. This class takes and frees the slots; `Backlog` chooses the messages.
 *
 * With one slot, a message keeps it while it is delayed. A slot becomes free when the removal or the death of its
 * message is committed; otherwise, a new leader could deliver the message again after its successor. No slot is stored:
 * claims and stored retries take their slots again, and the other messages follow in the order of their lanes.
 *
 * Source: replication rules group-slot and derived-slots.
 */

import { invariant } from '../../../../proto/base/invariant.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { LogBarrier, QueueLog } from '../../../../storage/messages/message-store.ts';
import { REST_BYTES } from '../../base/limits.ts';
import type { Unsettled } from '../consumers/unsettled.ts';
import type { ContentsOwner } from '../contents-owner.ts';
import type { QueueContext } from '../context.ts';
import type { GroupSettings } from '../settings/work-settings.ts';
import { Backlog, type BacklogOwner } from './backlog.ts';
import type { Group } from './group.ts';
import { GroupRate } from './group-rate.ts';
import { GroupTable } from './group-table.ts';
import { Regrouping } from './regrouping.ts';

/**
 * The steps after a change of the key or the order. Only an open queue delivers.
 * - waiting: messages that are returning, or are about to be copied, cannot be listed yet
 * - regrouping: the held and the delayed messages take their slots
 * - committing: earlier settles are committed. A new leader begins here, because it may know uncommitted ones
 */
type Step = 'waiting' | 'regrouping' | 'committing' | 'open';

const ARRIVED_MAX = 65_536;

export interface GroupsOwner extends BacklogOwner {
  readonly log: QueueLog;
  readonly isCopying: boolean;
}

export class Groups implements LogBarrier {
  backlog: Backlog;
  readonly rate: GroupRate;
  private readonly contents: GroupsOwner;
  private readonly queue: ContentsOwner;
  private readonly context: QueueContext;
  private step: Step;
  private regrouping: Regrouping | null = null;
  /** The slots of the messages that were removed since the last barrier. */
  private ended: Group[] = [];
  /** The slots that each barrier frees, by its token. */
  private readonly committing = new Map<number, readonly Group[]>();
  private lastToken = 0;
  /** The barrier that ends the step `committing`. 0 until it is requested. */
  private openingToken = 0;
  private allowsDelay = false;

  /** @param isInUse the queue may have delivered messages without slots */
  constructor(
    contents: GroupsOwner,
    queue: ContentsOwner,
    settings: GroupSettings,
    context: QueueContext,
    isInUse: boolean,
  ) {
    this.contents = contents;
    this.queue = queue;
    this.context = context;
    this.rate = new GroupRate(contents.log, context, !isInUse && queue.definition.epoch > 1);
    this.backlog = this.newBacklog(settings);
    this.step = isInUse ? 'waiting' : 'committing';
    this.configure(settings);
  }

  private newBacklog(settings: GroupSettings): Backlog {
    const table = new GroupTable(settings, this.context.hashSeed, this.contents.share, this.rate);
    return new Backlog(this.contents, this.queue, table);
  }

  get table(): GroupTable {
    return this.backlog.table;
  }

  get memoryBytes(): number {
    return this.backlog.sorter.memoryBytes + this.rate.rests.count * REST_BYTES;
  }

  configure(settings: GroupSettings): void {
    const { key, settings: former } = this.table;
    const isOrderKept =
      settings.isFair === former.isFair && (settings.concurrency === 1) === (former.concurrency === 1);
    if (!key.isDefinedBy(settings) || !isOrderKept) {
      this.end();
      this.backlog = this.newBacklog(settings);
    }
    const { backlog, table, rate } = this;
    table.settings = settings;
    rate.configure(settings);
    const hasOtherRate = settings.intervalMs !== former.intervalMs && settings.own.size > 0;
    if (settings.concurrency <= former.concurrency && !hasOtherRate && textOf(settings) === textOf(former)) return;
    const resting = rate.resting.takeAll();
    for (const group of table.byHash.values()) group.own = settings.own.get(group.key) ?? null;
    for (const group of resting) rate.resting.push(group);
    for (const group of table.byHash.values()) backlog.review(group);
  }

  /** Forgets all groups. The lanes keep their messages, and the rate its rests. */
  end(): void {
    this.step = 'waiting';
    this.regrouping = null;
    this.openingToken = 0;
    this.committing.clear();
    this.ended = [];
    this.rate.resting.takeAll();
    this.backlog.sorter.clear();
  }

  // Length limits

  /**
   * Returns whether a publish is refused because its group is full. Dead letters pass, so that a retry loop keeps turning.
   * Without the feature, the next leader might not know that this queue can refuse (rule last-sequence).
   */
  refuses(message: Message): boolean {
    const isLetter = message.deaths > 0 || message.sourceId !== 0;
    if (!this.table.settings.hasMaxLength || message.isRestored || isLetter) return false;
    return this.table.isFull(message) && this.context.cluster.hasFeature('group_settings');
  }

  /** Counts a new message. If the sorting is far behind, a group may exceed its limit instead. */
  onAdded(position: number, message: Message): void {
    const { table } = this;
    if (!table.settings.hasMaxLength || table.arrived.size >= ARRIVED_MAX || this.backlog.sorter.isAtLimit) return;
    table.addArrived(position, table.groupOf(message));
  }

  // Delivering

  /** False if `take` has no message before a slot is free, a rest ends, or the queue opens. */
  get hasNext(): boolean {
    return this.step === 'open' && this.backlog.hasNext;
  }

  /** Takes the next message that may be delivered out of its lane. @param preferred see `Backlog.take` */
  take(preferred: QueuedMessage | null = null): QueuedMessage | null {
    return this.step === 'open' ? this.backlog.take(preferred) : null;
  }

  /** True if a message may become deliverable without a further settle, and without a wait for the rate. */
  get expectsReady(): boolean {
    if (this.step !== 'open') return this.contents.lanes.count > 0;
    const hasWaiting = (groups: readonly Group[]): boolean => groups.some(({ track }) => track !== null);
    return this.hasNext || hasWaiting(this.ended) || this.committing.values().some(hasWaiting);
  }

  /** The memory of the passed messages, unless no consumer can drain them now. */
  get drainableBytes(): number {
    return this.hasNext
      ? this.contents.lanes.all().reduce((sum, { passed }) => sum + (passed?.memoryBytes ?? 0), 0)
      : 0;
  }

  /** True while nothing is delivered because the key has changed. This ends without any settle. */
  get isRegrouping(): boolean {
    return this.step === 'waiting' || this.step === 'regrouping';
  }

  // Slots

  /** Gives a slot to a held or delayed message, even if none is free. That needs its content. */
  occupy(item: QueuedMessage, content = item.message): void {
    const { table } = this;
    if (this.step === 'waiting' || content === null || table.slots.has(item.position)) return;
    const group = table.groupOf(content);
    table.occupy(item, group);
    this.backlog.review(group);
  }

  /** Like `occupy`, for a message that a client has got from a former leader. The log may lack its rest. */
  claim(item: QueuedMessage): void {
    this.occupy(item);
    const group = this.table.slots.get(item.position);
    if (group !== undefined) this.rate.onClaim(group, item.arrivedAtMs);
  }

  /** Called when a message begins to wait for its retry. It has a slot meanwhile only if its group has an order. */
  onDelayed(item: QueuedMessage): void {
    if (this.table.settings.concurrency === 1) {
      this.occupy(item);
      return;
    }
    this.regrouping?.finished.add(item.position);
    const group = this.table.vacate(item) ?? (item.message === null ? null : this.table.groupOf(item.message));
    if (group === null) return;
    this.table.addDelayed(item.position, group);
    this.backlog.review(group);
  }

  /** Returns whether the log must record a death at once, because the group does not wait for the dead letter. */
  needsMark({ position }: QueuedMessage): boolean {
    return this.table.slots.has(position) || this.step !== 'open';
  }

  /** Called when a message is settled in the log, or marked there as dead. */
  onFinished({ position }: QueuedMessage): void {
    this.regrouping?.finished.add(position);
    const countedIn = this.table.takeDelayed(position) ?? this.table.takeArrived(position);
    if (countedIn !== null) this.backlog.review(countedIn);
    const group = this.table.endRun(position);
    if (group === null) return;
    this.backlog.review(group);
    this.ended.push(group);
    this.queue.wake();
  }

  onStored(): void {
    const { backlog } = this;
    const { isFair, hasMaxLength } = this.table.settings;
    if (isFair || hasMaxLength || backlog.uncommittedPosition !== Number.POSITIVE_INFINITY) this.queue.wake();
    backlog.uncommittedPosition = Number.POSITIVE_INFINITY;
  }

  onBarrier(token: number): void {
    const groups = this.committing.get(token);
    if (groups === undefined) return;
    this.committing.delete(token);
    if (token === this.openingToken) this.step = 'open';
    for (const group of groups) {
      group.takenCount--;
      this.backlog.review(group);
    }
    this.queue.wake();
  }

  // Turns

  /** The monotonic time at which the queue must be woken, or Infinity. */
  get deadlineMs(): number {
    return this.step === 'open' ? this.rate.deadlineMs : Number.POSITIVE_INFINITY;
  }

  /** Sorts messages, or continues a change of the key. @param isReturning the end of the returns wakes the queue */
  beginTurn(unsettled: Unsettled, isReturning: boolean): void {
    if (this.step === 'open') this.backlog.beginTurn();
    if (this.step === 'waiting' && !isReturning && !this.contents.isCopying) this.regroup(unsettled);
    if (this.regrouping?.step() === true) {
      this.regrouping = null;
      this.step = 'committing';
    }
    if (this.step !== 'committing' || this.openingToken !== 0) return;
    this.openingToken = this.lastToken + 1;
    this.commit(false);
  }

  private regroup(unsettled: Unsettled): void {
    const { lanes, delayed: aside } = this.contents;
    const held = [...unsettled.all()].flatMap(({ items }) => [...items.values()]);
    const items = [...(this.table.settings.concurrency === 1 ? (aside?.values() ?? []) : []), ...held];
    const regrouping: Regrouping = new Regrouping(lanes, this.queue, items, (item, content) => {
      if (this.regrouping === regrouping) this.occupy(item, content); // the key may change again during a read
    });
    this.regrouping = regrouping;
    this.step = 'regrouping';
  }

  /** Requests one commit for the removals of this turn. It may be delayed as usual unless a message waits for it. */
  endTurn(): void {
    const { backlog } = this;
    if (this.step === 'open') backlog.endTurn();
    const allowsDelay =
      backlog.sorter.sortedCount === 0 || this.table.settings.concurrency === Number.POSITIVE_INFINITY;
    if (this.ended.length > 0 || (this.allowsDelay && !allowsDelay && this.committing.size > 0))
      this.commit(allowsDelay);
  }

  private commit(allowsDelay: boolean): void {
    this.committing.set(++this.lastToken, this.ended);
    this.ended = [];
    this.allowsDelay = allowsDelay;
    this.contents.log.barrier(this, this.lastToken, allowsDelay);
  }

  /** Checks, in tests, that a slot is taken by a message or by an uncommitted settle (rule group-slot). */
  recount(): void {
    const { slots, byHash, arrived } = this.table;
    const arrivedCount = byHash.values().reduce((sum, group) => sum + group.arrivedCount, 0);
    invariant(arrivedCount === arrived.size, 'the new messages of the groups add up');
    const counts = new Map<Group, number>();
    for (const group of [...slots.values(), ...this.ended, ...[...this.committing.values()].flat()]) {
      invariant(byHash.get(group.hash) === group, 'a key has one group (rule group-slot)');
      counts.set(group, (counts.get(group) ?? 0) + 1);
    }
    for (const group of byHash.values()) {
      invariant(group.takenCount === (counts.get(group) ?? 0), 'the slots of a group add up (rule group-slot)');
      invariant(!group.isIdle, 'an idle group is deleted');
    }
  }
}

function textOf({ own }: GroupSettings): string {
  return JSON.stringify([...own]);
}
