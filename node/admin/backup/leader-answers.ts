/**
 * The leader's side of a backup and a restore: reads slices of a queue's log, which has the unacknowledged messages too.
 *
 * Every question can be repeated, also to the next leader: a slice has only committed positions. The answer null means
 * that the caller should look up the leader and retry.
 */

import { encodeMessages } from '../../../proto/backup/contents.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { within } from '../../base/within.ts';
import { byPosition } from '../../broker/queue/collections/ordered-ring.ts';
import type { BackupWatch, Cursors } from '../../broker/queue/contents/backup-watches.ts';
import { SLICE_BYTES_MAX } from '../../broker/queue/inspection/browser.ts';
import type { LocalQueue } from '../../broker/queue/local-queue.ts';
import type { QueueReply } from '../../broker/queue/queue.ts';
import { ledQueueOf } from '../../broker/stored/internal-queues.ts';
import type { Topology } from '../../broker/topology/topology.ts';
import { readLog } from '../messages/leader-reads.ts';
import { REPORT_TIMEOUT_MS } from '../peers/peer-questions.ts';
import { ATTEMPTS_MAX } from './header.ts';
import type { Watches } from './watches.ts';

/** Limits for a slice, to which a watch can add any number of messages. The last message may exceed the size. */
const MERGED_COUNT_MAX = 8192;
const MERGED_BYTES_MAX = 2 * SLICE_BYTES_MAX;

export type Question =
  /** Reads the highest lane whose cursor is below `until`. Null stands for the cut, or else the end of the queue. */
  | {
      readonly type: 'slice';
      readonly cursors: Cursors;
      readonly until: number | null;
      readonly cutId?: string | undefined;
    }
  | { readonly type: 'state'; readonly backupId: number };

export interface Answers {
  readonly slice: {
    readonly cursors: Cursors;
    readonly until: number;
    readonly hasMore: boolean;
    readonly count: number;
    readonly payload: Buffer;
    /** True if no moved message has been missed since the cut. */
    readonly isWatched: boolean;
    /** True if the watch has moved messages for further slices. */
    readonly hasMoved: boolean;
  };
  readonly state: {
    readonly count: number;
    readonly transientCount: number;
    /** The number of the backup's publisher ids that the queue knows. */
    readonly attempts: number;
  };
}

export async function answerAsLeader(
  topology: Topology,
  watches: Watches,
  queueId: number,
  question: Question,
): Promise<Answers[keyof Answers] | null> {
  const queue = ledQueueOf(topology.queuesById.get(queueId)?.queue ?? null);
  const watch = question.type === 'slice' ? watches.find(question.cutId, queueId) : null;
  if (question.type === 'slice' && watch?.state === 'deleted') return takeSlice(null, watch, question.cursors, null);
  if (queue === null || queue.isOpening) return null;
  if (question.type === 'slice') {
    const { cursors, until } = question;
    if (watch?.state === 'open' && watch.end !== null) return takeSlice(queue, watch, cursors, until);
    // A message that is requeued without end would leave its position during every read.
    const brief = queue.inspector.watchForBackup({ freeBytes: SLICE_BYTES_MAX }, 0);
    brief.cut();
    const slice = await sliceOf(queue, brief, cursors, until).finally(() => brief.close());
    return slice && { ...slice, isWatched: false, hasMoved: false };
  }
  if (!(await isCommitted(queue))) return null;
  let attempts = 0;
  while (attempts < ATTEMPTS_MAX && queue.inspector.knowsPublisher(question.backupId + attempts)) attempts++;
  return { ...queue.inspector.backupCounts, attempts };
}

/** The last slice closes the watch. */
async function takeSlice(queue: LocalQueue | null, watch: BackupWatch, before: Cursors, asked: number | null) {
  const slice = await sliceOf(queue, watch, before, asked);
  if (slice?.hasMore === false) watch.close();
  return slice;
}

/**
 * Merges the log and the watch. The slice may go beyond `asked`, so that the last one of a lane has everything that was there
 * at one moment.
 * @param queue null if it was deleted
 */
export async function sliceOf(
  queue: LocalQueue | null,
  watch: BackupWatch,
  before: Cursors,
  asked: number | null,
): Promise<Answers['slice'] | null> {
  const { end } = watch;
  if (end === null) return null;
  const until = asked ?? end;
  const cursors = { ...before };
  const isUnread = ({ lane }: { readonly lane: number }): boolean => (cursors[lane] ?? 0) < until;
  const nextLane = () => (watch.items.find(isUnread) ?? queue?.inspector.lanes.find(isUnread))?.lane;
  watch.advance(before);
  if (queue !== null && !(await isCommitted(queue))) return null;
  const lane = nextLane();
  const items: QueuedMessage[] = [];
  if (lane !== undefined) {
    const slice = await readLog(queue, lane, { from: cursors[lane] ?? 0, until: end });
    if (slice === null) return null;
    const moved = watch.items.filter((item) => item.lane === lane && item.position < slice.next);
    cursors[lane] = slice.next;
    let bytes = 0;
    for (const item of [...moved, ...slice.items].sort(byPosition)) {
      if (!item.isPersistent || item.position === items.at(-1)?.position) continue;
      // A restore would make it ready, and consumers would get all that they have ever rejected.
      if (queue?.inspector.leadsNowhere(item) === true) continue;
      if (items.length === MERGED_COUNT_MAX || bytes >= MERGED_BYTES_MAX) {
        cursors[lane] = item.position;
        break;
      }
      bytes += item.bodyBytes + item.message!.headBytes;
      items.push(item);
    }
  }
  if (queue?.isDeleted === true) return null; // it has no lanes any more
  const [hasMore, isWatched] = [nextLane() !== undefined, watch.state !== 'closed'];
  const hasMoved = watch.items.some((item) => item.position >= (cursors[item.lane] ?? 0));
  return { cursors, until, hasMore, isWatched, hasMoved, count: items.length, payload: encodeMessages(items) };
}

async function isCommitted(queue: LocalQueue): Promise<boolean> {
  const stored = new Promise<QueueReply>((done) => queue.barrier({ onQueueReply: (_q, _t, reply) => done(reply) }, 0));
  return (await within(REPORT_TIMEOUT_MS, stored))?.type === 'stored' && !queue.isDeleted;
}
