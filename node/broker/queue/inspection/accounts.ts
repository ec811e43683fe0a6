/**
 * Checks the accounts of a queue at the end of its turn. Every message is in exactly one place, and each place keeps
 * running sums:
 *
 *   awaiting its commit -> lane <-> set aside
 *                           |  ^
 *                           v  |
 *                          holder -> in transit
 *
 * A wrong sum loses no message, but it stays wrong: a consumer stops at its prefetch, or publishers are paused for ever.
 * Production checks that the sums are plausible. Tests also count the messages again.
 */
import { type CheckedQueue, invariant, isChecking, queueInvariant } from '../../../../proto/base/invariant.ts';
import { type QueuedMessage, StoreState } from '../../../../proto/entry/queued-message.ts';
import { isKept, isUnacknowledged, isWaiting, ROWS } from '../contents/lists.ts';
import type { LaneTotals } from '../lanes/lane-totals.ts';
import type { PagedList } from '../pager/paged-list.ts';
import { Sums } from '../pager/sums.ts';
import type { ReleasedMessages } from '../requeue/released-messages.ts';
import type { QueueParts } from './queue-status.ts';

/** A queue with more messages and consumers in memory is not counted again. Its tests would take quadratic time. */
const RECOUNTED_MAX = 200;

interface AccountedQueue extends QueueParts, CheckedQueue {
  readonly released: ReleasedMessages;
}

export function checkAccounts(queue: AccountedQueue): void {
  const { contents, unsettled } = queue;
  const { lanes, delayed: aside, inTransit, persistent } = contents;
  queueInvariant(queue, isPlausible(lanes.totals), 'the sums of the ready messages are plausible');
  queueInvariant(queue, isPlausible(unsettled), 'the sums of the unsettled messages are plausible');
  queueInvariant(queue, aside === null || isPlausible(aside), 'the sums of the messages set aside are plausible');
  queueInvariant(queue, inTransit.count > 0 || inTransit.bytes === 0, 'only messages in transit count as such');
  if (contents.isPurging) return; // purged messages are in no place until they are settled
  const count = contents.waitingCount + unsettled.count + inTransit.count + (contents.readyAfterCommit?.count ?? 0);
  queueInvariant(queue, persistent.count >= 0 && persistent.count <= count, 'persistent messages are messages');
  if (isChecking && !queue.released.isRequeuing) recount(queue, count);
}

function isPlausible({ count, bytes, memoryCount, memoryBytes }: Readonly<LaneTotals>): boolean {
  if (count === 0) return bytes === 0 && memoryCount === 0 && memoryBytes === 0;
  return bytes >= 0 && memoryCount <= count && (memoryCount === 0 ? memoryBytes === 0 : memoryCount > 0);
}

/** The sums of messages, as they are counted again. */
class Tally implements LaneTotals {
  count = 0;
  bytes = 0;
  memoryCount = 0;
  memoryBytes = 0;

  add(items: Iterable<QueuedMessage>, all: QueuedMessage[]): this {
    for (const item of items) {
      all.push(item);
      this.count++;
      this.bytes += item.bodyBytes;
      if (item.message === null) continue;
      this.memoryCount++;
      this.memoryBytes += item.message.memoryBytes;
    }
    return this;
  }

  addSums({ count, bytes }: Pick<Sums, 'count' | 'bytes'>): this {
    this.count += count;
    this.bytes += bytes;
    return this;
  }

  equals({ count, bytes, memoryCount, memoryBytes }: Readonly<LaneTotals>): boolean {
    const isSame = count === this.count && bytes === this.bytes;
    return isSame && memoryCount === this.memoryCount && memoryBytes === this.memoryBytes;
  }
}

function recount({ contents, unsettled, scheduler }: AccountedQueue, count: number): void {
  const { lanes, delayed: aside, schedule, inTransit, readyAfterCommit } = contents;
  const { eviction, queue } = contents;
  const usedCount = contents.total(eviction.countsLetters ? (row) => row.countsForLength !== false : isWaiting);
  const isSame = count === contents.total(isKept) && queue.unsettledCount === contents.total(isUnacknowledged);
  invariant(isSame && usedCount === eviction.usedCount, 'the sums of the hot path agree with the table of lists');
  invariant(
    ROWS.every((row) => row.count(contents) >= 0),
    'the lists are disjoint',
  );
  const { onDisk } = inTransit;
  const onDiskCount = lanes.all().reduce((sum, lane) => sum + lane.onDisk.count, onDisk.count);
  if (count - onDiskCount + scheduler.count > RECOUNTED_MAX) return;
  const all: QueuedMessage[] = [];
  let persistentCount = onDisk.persistentCount;
  let persistentBytes = onDisk.persistentBytes + lanes.overcountedBytes;

  const recountList = (list: PagedList, { count, bytes } = new Sums()): void => {
    const tally = new Tally().add(list.values(), all);
    invariant(tally.addSums({ count, bytes }).equals(list), 'the sums of a list are exact');
    invariant(
      list.shelved().every((item) => list.find(item.position) === item),
      'a shelf has the messages of its list',
    );
  };

  const ready = new Tally();
  for (const lane of lanes.all()) {
    const { arrivals, requeued, passed } = lane;
    recountList(requeued);
    ready.add(arrivals.recount(), all).addSums(arrivals.gap).addSums(requeued);
    if (passed !== null) {
      recountList(passed, passed.onDisk);
      ready.addSums(passed);
    }
    persistentCount += lane.onDisk.persistentCount;
    persistentBytes += lane.onDisk.persistentBytes;
  }
  invariant(ready.equals(lanes.totals), 'the sums of the ready messages are exact');

  const held = new Tally();
  for (const { items, consumer } of unsettled.all()) {
    held.add(items.values(), all);
    invariant(consumer === null || consumer.unsettledCount === items.size, 'a prefetch counts the held messages');
  }
  invariant(held.equals(unsettled), 'the sums of the unsettled messages are exact');

  if (aside !== null) recountList(aside);
  if (schedule !== null) recountList(schedule, schedule.onDisk);
  recountList(inTransit, onDisk);
  if (readyAfterCommit !== null) {
    const { bytes, memoryBytes } = new Tally().add(readyAfterCommit.values(), all);
    const isExact = bytes === readyAfterCommit.bytes && memoryBytes === readyAfterCommit.memoryBytes;
    invariant(isExact, 'the sums of the messages that await their commit are exact');
  }

  for (const { storeState, isPersistent, message, bodyBytes } of all) {
    invariant(storeState !== StoreState.settled, 'a settled message has left its queue');
    invariant(message !== null || storeState === StoreState.stored, 'a message is in memory or on disk');
    if (!isPersistent) continue;
    persistentCount++;
    persistentBytes += bodyBytes;
  }
  invariant(
    new Set(all.map(({ position }) => position)).size === all.length,
    'a message is in one place (rule message-identity)',
  );
  invariant(persistentCount === contents.persistent.count, 'the number of persistent messages is exact');
  invariant(persistentBytes === contents.persistent.bytes, 'the size of the persistent messages is exact');
  scheduler.recount();
  contents.groups?.recount();
}
