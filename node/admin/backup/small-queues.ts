/**
 * Reads the first slices of many small queues for one question of a backup. With a round trip for each queue, a backup
 * of thousands would spend its time waiting.
 *
 * The answer leaves out queues that are large, slow, not watched, or beyond its size. The backup asks for those one by one.
 */
import { within } from '../../base/within.ts';
import type { Cursors } from '../../broker/queue/contents/backup-watches.ts';
import { ledQueueOf } from '../../broker/stored/internal-queues.ts';
import type { Topology } from '../../broker/topology/topology.ts';
import { REPORT_TIMEOUT_MS } from '../peers/peer-questions.ts';
import { type Answers, sliceOf } from './leader-answers.ts';
import type { Watches } from './watches.ts';

/** Maximum number of queues in the questions that a backup has open. */
export const GROUP_SIZE = 200;
/** Maximum size of the bodies in a small queue. */
const QUEUE_BYTES_MAX = 256 * 1024;
/** No further slice is added to an answer of this size. */
const ANSWER_BYTES_MAX = 4 * 1024 * 1024;
const READS_AT_ONCE = 32;
/** A queue that takes longer is left out, so that the others are answered in time. */
const READ_MS_MAX = REPORT_TIMEOUT_MS / 5;

export interface SmallQuestion {
  readonly cutId: string;
  readonly small: readonly (readonly [queueId: number, cursors: Cursors])[];
}

export interface SmallAnswer {
  readonly slices: readonly (Omit<Answers['slice'], 'payload'> & {
    readonly queueId: number;
    readonly bytes: number;
  })[];
  /** The payloads of the slices, one after the other. */
  readonly payload: Buffer;
}

export async function readSmallQueues(
  topology: Topology,
  watches: Watches,
  { cutId, small }: SmallQuestion,
): Promise<SmallAnswer> {
  const slices: SmallAnswer['slices'][number][] = [];
  const payloads: Buffer[] = [];
  const remaining = small.values();
  let room = ANSWER_BYTES_MAX;
  const readRemaining = async (): Promise<void> => {
    for (const [queueId, cursors] of remaining) {
      const queue = ledQueueOf(topology.queuesById.get(queueId)?.queue ?? null);
      const watch = watches.find(cutId, queueId);
      if (queue === null || queue.isOpening || watch?.state !== 'open') continue;
      if (queue.status().persistentBytes + watch.bytes > QUEUE_BYTES_MAX) continue;
      const slice = await sliceOf(queue, watch, cursors, null);
      if (room <= 0) return;
      if (slice === null) continue;
      if (!slice.hasMore) watch.close();
      const { payload, ...fields } = slice;
      slices.push({ ...fields, queueId, bytes: payload.length });
      payloads.push(payload);
      room -= payload.length;
    }
  };
  await within(READ_MS_MAX, Promise.all(Array.from({ length: READS_AT_ONCE }, readRemaining)));
  room = 0; // a later slice must leave its watch open
  return { slices, payload: Buffer.concat(payloads) };
}

/** Yields the slices of an answer with the ids of their queues. */
export function* slicesIn({ slices, payload }: SmallAnswer): Generator<[queueId: number, Answers['slice']]> {
  let start = 0;
  for (const { queueId, bytes, ...fields } of slices) {
    yield [queueId, { ...fields, payload: payload.subarray(start, start + bytes) }];
    start += bytes;
  }
}
