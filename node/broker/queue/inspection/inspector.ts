/**
 * What code outside this folder may know and do about the messages of a queue: operators' reads, backups, tasks and
 * retained messages. It hides the lanes and the lists. It has no state. Cold path.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { QueueLog } from '../../../../storage/messages/message-store.ts';
import type { BackupWatch, WatchBudget } from '../contents/backup-watches.ts';
import type { Contents } from '../contents/contents.ts';
import { isKept, isPurged, isUnacknowledged, isWaiting } from '../contents/lists.ts';
import type { Tap } from '../contents/tap.ts';
import type { LogRequest, LogSlice } from '../contents-owner.ts';
import type { GroupKey } from '../groups/group-key.ts';
import { SCHEDULED_LANE } from '../lanes/ready-lanes.ts';
import type { Requeuer } from '../requeue/requeuer.ts';
import { deliveryTimeOf } from '../schedule/delivery-time.ts';
import type { Place } from './browser.ts';
import { isBlocked, oldestStartableMs } from './group-figures.ts';

export class QueueInspector {
  private readonly contents: Contents;

  constructor({ contents }: { readonly contents: Contents }) {
    this.contents = contents;
  }

  get log(): QueueLog {
    return this.contents.log;
  }

  get nextPosition(): number {
    return this.contents.nextPosition;
  }

  /** See `Intake.readyEnd`. */
  get readyEnd(): number {
    return this.contents.intake.readyEnd;
  }

  get waitingCount(): number {
    return this.contents.total(isWaiting);
  }

  /** The most memory that the bodies of the waiting messages can take. */
  get windowBytes(): number {
    return Math.min(this.contents.waitingBytes, this.contents.pager.window.bytesMax);
  }

  get hasHeldLetters(): boolean {
    return this.contents.pendingDeadLetters.hasHeld;
  }

  get groupKey(): GroupKey | null {
    return this.contents.groups?.table.key ?? null;
  }

  /** Highest priority first. */
  get lanes(): readonly { readonly lane: number; readonly handedOutBelow: number }[] {
    return this.contents.lanes.all();
  }

  /** Compares places in the order of delivery. */
  get order(): (a: Place, b: Place) => number {
    const { lanes } = this.contents;
    return (a, b) => lanes.rankOf(b.lane) - lanes.rankOf(a.lane) || a.position - b.position;
  }

  /** Says what a message waits for. */
  waitOf(item: QueuedMessage, message: Message) {
    const { contents } = this;
    const retryAtMs = contents.requeuer.isDelayed(item) ? item.dueAtMs : null;
    const isScheduled = item.lane === SCHEDULED_LANE;
    const dueAtMs = isScheduled ? deliveryTimeOf(message) : retryAtMs;
    return { dueAtMs, isScheduled, isBlocked: isBlocked(contents, item, message) };
  }

  /** Returns a message that its group has passed, if it is in memory. */
  passedAt({ lane, position }: Place): QueuedMessage | null {
    return this.contents.lanes.laneOf(lane).passed?.get(position) ?? null;
  }

  /** Returns the time since an arrival, as of the queue's last turn. */
  ageMs(arrivedAtMs: number): number {
    return Math.max(0, Math.round(this.contents.timeMs - arrivedAtMs));
  }

  oldestStartableMs(messageTimeMs: number): number | null {
    return oldestStartableMs(this.contents, messageTimeMs);
  }

  /** Reads a slice of a lane's log. Resolves with null if the queue was deleted or has another leader. */
  readLog(index: number, range: LogRequest['range']): Promise<LogSlice | null> {
    const lane = this.contents.lanes.all().find(({ lane }) => lane === index);
    if (lane === undefined) return Promise.resolve({ items: [], next: range.until });
    return new Promise((done) => this.contents.queue.browse({ lane, range, done }));
  }

  // Retries

  /** The ranges of the lanes that may have retries which are not set aside yet. */
  get rangesWithRetries(): { readonly from: Place; readonly until: number }[] {
    const { lanes, requeuer } = this.contents;
    return lanes.all().map(({ lane, arrivals }) => ({
      from: { lane, position: arrivals.firstPosition },
      until: requeuer.delayedBelow(lane),
    }));
  }

  get requeuer(): Pick<Requeuer, 'release' | 'releaseAll' | 'onStoredReleased'> {
    return this.contents.requeuer;
  }

  get retries(): { readonly count: number; readonly isReleasing: boolean } | null {
    return this.contents.delayed;
  }

  // Purges that leave later messages

  get purgeableCount(): number {
    return this.contents.total(isPurged);
  }

  /** Counts the dead letters that a purge takes. They leave together, so it is null unless all of them are chosen. */
  countLetters(end: number, isChosen: (item: QueuedMessage) => boolean): number | null {
    const { contents } = this;
    const count = contents.total((row) => isPurged(row) && !isWaiting(row));
    const areChosen = () => contents.inMemory((row) => !row.holdsKey).every(isChosen);
    return count === 0 || (contents.inTransit.heldEnd <= end && areChosen()) ? count : null;
  }

  /** Returns their number without the stranded ones, which clients do not count. */
  purgeLetters(): number {
    const unseenCount = this.contents.pendingDeadLetters.stranded.count;
    return this.contents.purgeLetters() - unseenCount;
  }

  get isPurging(): boolean {
    return this.contents.isPurging;
  }

  // Backups

  watchForBackup(budget: WatchBudget, from: number): BackupWatch {
    return this.contents.watchForBackup(budget, from);
  }

  /** The count leaves out stranded letters. */
  get backupCounts(): { readonly count: number; readonly transientCount: number } {
    const { contents } = this;
    const count = contents.total((row) => isWaiting(row) || isUnacknowledged(row));
    return { count, transientCount: contents.total(isKept) - contents.persistent.count };
  }

  knowsPublisher(id: number): boolean {
    return this.contents.intake.duplicates.knows(id, 1);
  }

  leadsNowhere(item: QueuedMessage): boolean {
    return this.contents.pendingDeadLetters.leadsNowhere(item);
  }

  /** The epoch of this leadership. The definition of the queue may have a later one. */
  get epoch(): number {
    return this.contents.intake.epoch;
  }

  get persistent(): { readonly count: number; readonly bytes: number } {
    return this.contents.persistent;
  }

  /** Lets a standby site record the changes of the queue. Null ends that. */
  setTap(tap: Tap | null): void {
    this.contents.tap = tap;
  }
}
