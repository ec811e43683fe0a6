/**
 * The mark of a preview separates the messages that a queue had at that moment from later ones:
 *
 *   QUEUE.EPOCH.END.COUNT                  those that the queue has first stored below END. The preview counted COUNT
 *   QUEUE.EPOCH.END.COUNT-LANE.FIRST.LAST  the count has ended at a limit; one range for each lane in which it found messages
 *
 * EPOCH excludes the messages to which a later leader gives a position below END. A message that gets a new position keeps
 * its `Origin`, so a mark needs no state on any node. It has no time, because the times of nodes can differ by a second.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { Origin } from '../../../proto/entry/queued-message.ts';
import { preconditionFailed } from '../../broker/base/refusal.ts';
import type { Place } from '../../broker/queue/inspection/browser.ts';

const MARK = /^\d{1,15}(\.\d{1,15}){3}(-\d{1,3}(\.\d{1,15}){2}){0,256}$/;

export interface Mark {
  readonly epoch: number;
  readonly end: number;
  readonly count: number;
  /** Empty for all lanes. */
  readonly ranges: readonly (readonly [lane: number, first: number, last: number])[];
}

export function markText({ id }: QueueDefinition, { epoch, end, count, ranges }: Mark): string {
  return [[id, epoch, end, count], ...ranges].map((numbers) => numbers.join('.')).join('-');
}

/** @throws Refusal */
export function parseMark({ id, name }: QueueDefinition, text: string): Mark {
  if (!MARK.test(text)) throw preconditionFailed('until: expected the value of a dry run: count again');
  const parts = text.split('-').map((part) => part.split('.').map(Number));
  const [[queueId, epoch, end, count], ...ranges] = parts as [[number, number, number, number], ...Mark['ranges']];
  if (queueId !== id) throw preconditionFailed(`queue '${name}' is new since the count: count again`);
  return { epoch, end, count, ranges };
}

/** @param place where the message is now */
export function isMarked({ epoch, end, ranges }: Mark, place: Place, origin: Origin): boolean {
  if (origin.epoch > epoch || origin.position >= end) return false;
  const { lane, position } = place.position < end ? place : origin;
  return (
    ranges.length === 0 || ranges.some(([of, first, last]) => of === lane && position >= first && position <= last)
  );
}
