/**
 * The lists in which a message of a queue can be, and what each operation does with them. A message is in exactly one.
 * A row has no state, so the table takes no memory in a queue.
 *
 * The hot path keeps three sums of its own, which `checkAccounts` compares with the table.
 */
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { ContentsOwner } from '../contents-owner.ts';
import type { PendingDeadLetters } from '../dead-letters/pending-dead-letters.ts';
import type { InTransit } from '../lanes/in-transit.ts';
import type { ReadyLanes } from '../lanes/ready-lanes.ts';
import type { PagedList } from '../pager/paged-list.ts';
import type { ReadyAfterCommit } from '../publishes/ready-after-commit.ts';
import type { PendingCopies } from '../requeue/pending-copies.ts';

export interface Lists {
  readonly queue: Pick<ContentsOwner, 'unsettled'>;
  readonly lanes: ReadyLanes;
  readonly delayed: PagedList | null;
  readonly schedule: PagedList | null;
  readonly readyAfterCommit: ReadyAfterCommit | null;
  readonly inTransit: InTransit;
  readonly pendingCopies: PendingCopies | null;
  readonly pendingDeadLetters: PendingDeadLetters;
}

export interface Row {
  readonly shownAs: 'ready' | 'retry' | 'scheduled' | 'unacknowledged' | 'nothing';
  readonly countsForLength: boolean | 'if-letters-are-kept';
  readonly isPurged: boolean;
  /** Whether its messages keep their deduplication keys. `in-lane`: the keys are read with the lanes. */
  readonly holdsKey: boolean | 'in-lane';
  count(lists: Lists): number;
  /** Returns the messages that have an object. */
  inMemory(lists: Lists): Iterable<QueuedMessage>;
}

const IN_TRANSIT = { shownAs: 'unacknowledged', countsForLength: 'if-letters-are-kept' } as const;

/** Purged messages have left the queue, although their settles may take some turns. */
export const LISTS = {
  /** The arrivals, the requeued and the passed messages of all lanes. */
  ready: {
    shownAs: 'ready',
    countsForLength: true,
    isPurged: true,
    holdsKey: 'in-lane',
    count: ({ lanes }) => lanes.count,
    inMemory: ({ lanes }) => lanes.all().flatMap((lane) => (lane.scheduled === null ? lane.list(0, Infinity) : [])),
  },
  delayed: {
    shownAs: 'retry',
    countsForLength: true,
    isPurged: true,
    holdsKey: true,
    count: ({ delayed }) => delayed?.count ?? 0,
    inMemory: ({ delayed }) => delayed?.values() ?? [],
  },
  scheduled: {
    shownAs: 'scheduled',
    countsForLength: true,
    isPurged: true,
    holdsKey: 'in-lane',
    count: ({ schedule }) => schedule?.count ?? 0,
    inMemory: ({ schedule }) => schedule?.values() ?? [],
  },
  /** A purge waits until the earlier ones are ready. */
  uncommitted: {
    shownAs: 'nothing',
    countsForLength: true,
    isPurged: false,
    holdsKey: true,
    count: ({ readyAfterCommit }) => readyAfterCommit?.count ?? 0,
    inMemory: ({ readyAfterCommit }) => readyAfterCommit?.values() ?? [],
  },
  /** The count includes the messages of released holders, which cannot be listed. An operation requeues them first. */
  unsettled: {
    shownAs: 'unacknowledged',
    countsForLength: false,
    isPurged: false,
    holdsKey: true,
    count: ({ queue }) => queue.unsettled.count,
    inMemory: ({ queue }) => Array.from(queue.unsettled.all()).flatMap(({ items }) => [...items.values()]),
  },
  pendingCopies: {
    ...IN_TRANSIT,
    isPurged: false,
    holdsKey: true,
    count: ({ pendingCopies }) => pendingCopies?.count ?? 0,
    inMemory: ({ inTransit, pendingCopies }) => [...inTransit.values()].filter((item) => pendingCopies?.has(item)),
  },
  /** The dead letters on their way. An object does not tell whether its letter waits, so this row has those of all three. */
  leavingLetters: {
    ...IN_TRANSIT,
    isPurged: false,
    holdsKey: false,
    count: ({ inTransit, pendingCopies, pendingDeadLetters: { waitingCount, stranded } }) =>
      inTransit.count - (pendingCopies?.count ?? 0) - waitingCount - stranded.count,
    inMemory: ({ inTransit, pendingCopies }) => [...inTransit.values()].filter((item) => !pendingCopies?.has(item)),
  },
  waitingLetters: {
    ...IN_TRANSIT,
    isPurged: true,
    holdsKey: false,
    count: ({ pendingDeadLetters }) => pendingDeadLetters.waitingCount,
    inMemory: () => [],
  },
  strandedLetters: {
    ...IN_TRANSIT,
    shownAs: 'nothing',
    isPurged: true,
    holdsKey: false,
    count: ({ pendingDeadLetters }) => pendingDeadLetters.stranded.count,
    inMemory: () => [],
  },
} as const satisfies Record<string, Row>;

export const ROWS: readonly Row[] = Object.values(LISTS);

/** Chooses lists. */
export type Question = (row: Row) => boolean;

export const isKept: Question = () => true;
export const isPurged: Question = (row) => row.isPurged;
/** The messages that wait for a consumer, for their time or for their commit. */
export const isWaiting: Question = (row) => row.countsForLength === true;
export const isUnacknowledged: Question = (row) => row.shownAs === 'unacknowledged';
