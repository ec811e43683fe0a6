/**
 * Prepares a running queue that is not durable for its first replicas. A replicated log adopts only the persistent
 * messages of an ordinary log, so all messages are written as such, once, with their epochs and positions. The clients
 * keep their unsettled messages, as in a change of leader.
 *
 * Lanes are written one after the other, in slices, so a backlog on disk needs no additional memory.
 */
import { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { QueueLog } from '../../../storage/messages/message-store.ts';
import type { Contents } from './contents.ts';
import { byPosition } from './ordered-ring.ts';
import type { ReadyLane } from './ready-lane.ts';
import type { Unsettled } from './unsettled.ts';

/** Maximum number of messages in one slice from memory, and in one from disk. */
const SLICE_COUNT_MAX = 1024;
const SLICE_BYTES_MAX = 1024 * 1024;

/**
 * Writes all messages, and forgets their holders. The queue must not deliver any more.
 * @param done called when they are on disk
 */
export function storeAll(contents: Contents, unsettled: Unsettled, done: () => void): void {
  const { log, aside, dying, nextPosition } = contents;
  const lanes = [...contents.lanes.all()];
  const held = [...unsettled.all()].flatMap(({ items }) => [...items.values()]);
  const outside = [...held, ...(aside?.values() ?? []), ...dying.values()];
  // Copied now, because a message that is being paged out loses its content.
  const inMemory = lanes.map((lane) =>
    [...lane.list(0, Infinity), ...outside.filter((item) => item.lane === lane.lane)]
      .filter(({ message }) => message !== null)
      .sort(byPosition)
      .map(persistentCopy),
  );
  unsettled.clear();
  dying.clear();
  const next = (): void => {
    const lane = lanes.pop();
    if (lane === undefined) done();
    else storeLane(log, lane, inMemory.pop()!, nextPosition, next);
  };
  log.barrier({ onBarrier: next }, 0);
}

/** Merges the messages in memory with the paged ones. Some are in both places. */
function storeLane(log: QueueLog, lane: ReadyLane, inMemory: QueuedMessage[], end: number, done: () => void): void {
  let from = 0;
  const step = (): void => {
    if (from >= end) done();
    else if (lane.isReading) log.barrier({ onBarrier: step }, 0);
    else read(inMemory[SLICE_COUNT_MAX]?.position ?? end);
  };
  const read = (until: number): void =>
    lane.readForBrowser(log, { from, until }, SLICE_COUNT_MAX, SLICE_BYTES_MAX, (paged, isEnd) => {
      from = isEnd ? until : (paged.at(-1)?.position ?? from - 1) + 1;
      const slice = new Map(paged.map((item) => [item.position, persistentCopy(item)]));
      const later = inMemory.findIndex(({ position }) => position >= from);
      for (const item of inMemory.splice(0, later < 0 ? inMemory.length : later)) slice.set(item.position, item);
      for (const item of [...slice.values()].sort(byPosition)) {
        log.append(item);
        if (item.dueAtMs !== 0) log.requeue(item); // an entry has only the counts
      }
      log.barrier({ onBarrier: step }, 0);
    });
  step();
}

function persistentCopy(item: QueuedMessage): QueuedMessage {
  const { epoch, position, message, lane, bodyBytes, arrivedAtMs, expiresAtMs } = item;
  const copy = new QueuedMessage(epoch, position, message, lane, true, bodyBytes, arrivedAtMs, expiresAtMs);
  copy.deliveryCount = item.deliveryCount;
  copy.failedCount = item.failedCount;
  copy.dueAtMs = item.dueAtMs;
  copy.isRedelivered = item.isRedelivered;
  copy.isRepeated = item.isRepeated;
  return copy;
}
