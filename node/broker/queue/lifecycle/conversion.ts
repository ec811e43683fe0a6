/**
 * Prepares a running queue for its first replicas. A replicated log adopts only the persistent messages of an ordinary
 * log, so the transient ones are passed to it, with their epochs and positions. The clients keep their unsettled
 * messages, as in a change of leader.
 *
 * The messages are passed in slices, so a backlog on disk needs no additional memory.
 */
import type { Carry } from '../../../../cluster/replicas/copies/leaderships.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { QueueLog } from '../../../../storage/messages/message-store.ts';
import { byPosition } from '../collections/ordered-ring.ts';
import type { Contents } from '../contents/contents.ts';
import { isKept } from '../contents/lists.ts';
import type { ReadyLane } from '../lanes/ready-lane.ts';
import { PublishOutcome } from '../queue.ts';

/** Maximum number of messages in one slice from memory, and in one from each lane on disk. */
const SLICE_COUNT_MAX = 1024;
const SLICE_BYTES_MAX = 1024 * 1024;

/**
 * Passes on the transient messages, and forgets the holders of all messages. The queue must not deliver any more.
 * @param done called when all messages are on disk
 */
export function carryTransient(contents: Contents, carry: Carry, done: () => void): void {
  contents.deduplication?.end(PublishOutcome.moved);
  const { log, nextPosition: end } = contents;
  const lanes = contents.lanes.all();
  // Copied now, because a message that is being paged out loses its content.
  const inMemory = contents
    .inMemory(isKept)
    .filter(({ message, isPersistent }) => message !== null && !isPersistent)
    .sort(byPosition)
    .map(copyOf);
  contents.forgetUnsettled();
  const carryFrom = (from: number): void => {
    const paged = lanes.filter(({ lane }) => log.hasPaged?.(lane) !== false);
    const slice = new Map<number, QueuedMessage>(); // some messages are both in memory and on disk
    read(log, paged, { from, until: inMemory[SLICE_COUNT_MAX]?.position ?? end }, slice, (until) => {
      const later = inMemory.findIndex(({ position }) => position >= until);
      for (const item of inMemory.splice(0, later < 0 ? inMemory.length : later)) slice.set(item.position, item);
      const items = [...slice.values()].filter(({ position }) => position < until).sort(byPosition);
      const next = until < end ? () => carryFrom(until) : done;
      if (items.length > 0) carry(items, next);
      else next();
    });
  };
  log.barrier({ onBarrier: () => carryFrom(0) }, 0);
}

/**
 * Adds the paged messages of the lanes to `slice`, and empties `lanes`.
 * @param done receives the position below which the slice is complete
 */
function read(
  log: QueueLog,
  lanes: ReadyLane[],
  range: { readonly from: number; readonly until: number },
  slice: Map<number, QueuedMessage>,
  done: (until: number) => void,
): void {
  const lane = lanes.at(-1);
  lane?.reads.start(null); // the queue has no turns any more, so its own reads must end first
  if (lane === undefined) done(range.until);
  else if (lane.reads.isBusy) log.barrier({ onBarrier: () => read(log, lanes, range, slice, done) }, 0);
  else {
    lanes.pop();
    lane.reads.scan({
      ...range,
      countMax: SLICE_COUNT_MAX,
      bytesMax: SLICE_BYTES_MAX,
      done: (items, until) => {
        for (const item of items) if (!item.isPersistent) slice.set(item.position, copyOf(item));
        log.barrier({ onBarrier: () => read(log, lanes, { from: range.from, until }, slice, done) }, 0);
      },
    });
    lane.reads.start(null);
  }
}

function copyOf(item: QueuedMessage): QueuedMessage {
  const copy = item.copy();
  copy.isRedelivered = item.isRedelivered;
  return copy;
}
