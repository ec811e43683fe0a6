/**
 * The leader's side of a backup and a restore: reads slices of a queue's log, which has the unacknowledged messages too.
 *
 * Every question can be repeated, also to the next leader: a slice has only committed positions. The answer null means
 * that the caller should look up the leader and retry.
 */
import { encodeMessages } from '../../../proto/backup/contents.ts';
import { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { within } from '../../base/within.ts';
import { ledQueueOf } from '../../broker/internal-queues.ts';
import { type LogSlice, SLICE_BYTES_MAX } from '../../broker/queue/browser.ts';
import type { LocalQueue } from '../../broker/queue/local-queue.ts';
import { byPosition } from '../../broker/queue/ordered-ring.ts';
import type { QueueReply } from '../../broker/queue/queue.ts';
import type { Topology } from '../../broker/topology.ts';
import { REPORT_TIMEOUT_MS } from '../peers/peer-questions.ts';
import { ATTEMPTS_MAX } from './header.ts';

/** The next position to read in each lane. 0 if it is absent. */
export type Cursors = Readonly<Record<number, number>>;

export type Question =
  /** Reads the highest lane whose cursor is below `until`. Null stands for the present end of the queue. */
  | { readonly type: 'slice'; readonly cursors: Cursors; readonly until: number | null }
  | { readonly type: 'state'; readonly backupId: number };

export interface Answers {
  readonly slice: {
    readonly cursors: Cursors;
    readonly until: number;
    readonly hasMore: boolean;
    readonly count: number;
    readonly payload: Buffer;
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
  queueId: number,
  question: Question,
): Promise<Answers[keyof Answers] | null> {
  const queue = ledQueueOf(topology.queuesById.get(queueId)?.queue ?? null);
  if (queue === null || queue.isOpening) return null;
  if (question.type === 'slice') return sliceOf(queue, question.cursors, question.until);
  if (!(await isCommitted(queue))) return null;
  const { contents } = queue;
  const count = contents.waitingCount + queue.unsettledCount + (contents.uncommitted?.count ?? 0);
  let attempts = 0;
  while (attempts < ATTEMPTS_MAX && contents.repeats.knows(question.backupId + attempts, 1)) attempts++;
  return { count, transientCount: count - contents.persistentCount, attempts };
}

/** The slice may go beyond `asked`, so that the last one of a lane has everything that was there at one moment. */
async function sliceOf(queue: LocalQueue, before: Cursors, asked: number | null): Promise<Answers['slice'] | null> {
  const { contents } = queue;
  const end = contents.nextPosition;
  const until = asked ?? end;
  const cursors = { ...before };
  const nextLane = () => contents.lanes.all().find(({ lane }) => (cursors[lane] ?? 0) < until);
  // A message that is requeued without end would leave its position during every read.
  const requeued: QueuedMessage[] = [];
  let bytes = 0;
  const unwatch = contents.watchRequeues(({ epoch, position, lane, bodyBytes }, message) => {
    if (position >= end || position < (before[lane] ?? 0) || bytes >= SLICE_BYTES_MAX) return;
    bytes += message.memoryBytes;
    requeued.push(new QueuedMessage(epoch, position, message, lane, true, bodyBytes, 0, 0));
  });
  try {
    if (!(await isCommitted(queue))) return null;
    const lane = nextLane();
    let items: QueuedMessage[] = [];
    if (lane !== undefined) {
      const range = { from: cursors[lane.lane] ?? 0, until: end };
      const read = new Promise<LogSlice | null>((done) => queue.browse({ lane, range, done }));
      const slice = await within(REPORT_TIMEOUT_MS, read);
      if (slice === null) return null;
      const found = new Set(requeued.length === 0 ? [] : slice.items.map(({ position }) => position));
      const moved = requeued.filter(
        (it) => it.lane === lane.lane && it.position < slice.next && !found.has(it.position),
      );
      items = [...slice.items.filter(({ isPersistent }) => isPersistent), ...moved].sort(byPosition);
      cursors[lane.lane] = slice.next;
    }
    if (queue.isDeleted) return null; // it has no lanes any more
    return { cursors, until, hasMore: nextLane() !== undefined, count: items.length, payload: encodeMessages(items) };
  } finally {
    unwatch();
  }
}

async function isCommitted(queue: LocalQueue): Promise<boolean> {
  const stored = new Promise<QueueReply>((done) => queue.barrier({ onQueueReply: (_q, _t, reply) => done(reply) }, 0));
  return (await within(REPORT_TIMEOUT_MS, stored))?.type === 'stored' && !queue.isDeleted;
}
