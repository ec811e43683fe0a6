/**
 * Converts between the messages of a queue and the entries of its replicated log: encodes a message, finds messages by
 * position, and extends positions to the parts of large bodies.
 */
import type { PositionSet } from '../../proto/base/position-set.ts';
import type { AddressCache } from '../../proto/entry/address-cache.ts';
import { entryBytes, writeEntry } from '../../proto/entry/entry-codec.ts';
import type { QueuedMessage } from '../../proto/entry/queued-message.ts';
import type { LeaderLog } from '../replication/leader-log.ts';
import { LaneReading } from './lane-reading.ts';

/** Claimed messages are read in slices of this size, so that their contents are not in memory together. */
const CLAIM_READ_BYTES = 512 * 1024;
/** Maximum number of unneeded messages that are read in order to avoid a second read. */
const RUN_GAP_MAX = 256;

/** Encodes a message with the publisher and sequence that it had for this queue. A start reads them from the entry. */
export function entryOf(leader: LeaderLog, item: QueuedMessage, publisherId: number, sequence: number): Buffer {
  const message = item.message!;
  const { publisherId: latestId, sequence: latestSequence } = message;
  message.publisherId = publisherId;
  message.sequence = sequence;
  const entry = leader.entryRoom(entryBytes(item, message));
  writeEntry(entry, 0, item, message, 0);
  message.publisherId = latestId;
  message.sequence = latestSequence;
  return entry;
}

/** Returns the first position of a message with its parts, which are directly before `position`. */
export function startWithParts(parts: PositionSet, position: number): number {
  const first = parts.startOf(position - 1);
  return first < 0 ? position : first;
}

export function removeWithParts(ranges: PositionSet, messages: PositionSet, parts: PositionSet): void {
  for (let i = 0; i < messages.rangeCount; i++) {
    ranges.remove(startWithParts(parts, messages.first(i)), messages.last(i));
  }
}

/** Sees a message with its properties, but possibly without its whole body. */
export type Inspect = (item: QueuedMessage) => void;

/**
 * Finds the live messages at these positions, without their content.
 * @param isEnded stops the search; `done` is then not called
 */
export function findMessages(
  leader: LeaderLog,
  addresses: AddressCache,
  positions: PositionSet,
  isEnded: () => boolean,
  done: (items: readonly QueuedMessage[]) => void,
  inspect?: Inspect,
): void {
  const found: QueuedMessage[] = [];
  const runs = joinedRuns(positions);
  const next = (): void => {
    const run = runs.shift();
    if (isEnded()) return;
    if (run === undefined) {
      done(found);
      return;
    }
    const reading = new LaneReading(leader, addresses, Infinity, CLAIM_READ_BYTES, (items, isEnd) => {
      for (const item of items) {
        if (!positions.has(item.position)) continue;
        inspect?.(item);
        item.message = null;
        found.push(item);
      }
      if (!isEnd && reading.readThrough < run.last) runs.unshift({ first: reading.readThrough + 1, last: run.last });
      next();
    });
    reading.isContentWanted = false;
    reading.start(null, run.first, run.last);
  };
  next();
}

/** Returns the ranges, joined if the gap between them is small, because each range needs a separate read. */
function joinedRuns(positions: PositionSet): { readonly first: number; readonly last: number }[] {
  const runs: { first: number; last: number }[] = [];
  for (let i = 0; i < positions.rangeCount; i++) {
    const before = runs.at(-1);
    if (before !== undefined && positions.first(i) - before.last <= RUN_GAP_MAX) before.last = positions.last(i);
    else runs.push({ first: positions.first(i), last: positions.last(i) });
  }
  return runs;
}
