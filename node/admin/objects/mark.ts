/**
 * The mark of a preview separates the messages that were there at that moment from later ones:
 *
 *   TIME                                  those that were published by this message time, in any number of queues
 *   TIME-QUEUE.END.COUNT                  only those that one queue has first stored below END. The preview counted COUNT
 *   TIME-QUEUE.END.COUNT-LANE.FIRST.LAST  the count has ended at a limit; one range for each lane in which it found messages
 *
 * END is exact, whereas the times of nodes differ a little. TIME excludes the messages to which the next leader gives a
 * position below END. A message that gets a new position keeps its `Origin`, so a mark needs no state on any node.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { MessageTime } from '../../../proto/base/time/clock.ts';
import type { Origin } from '../../../proto/entry/queued-message.ts';
import { preconditionFailed } from '../../broker/base/refusal.ts';
import type { Place } from '../../broker/queue/inspection/browser.ts';

/** It covers the difference between the times of two nodes. */
export const MARGIN_MS = 10;
const MARK = /^\d{1,14}(-\d{1,15}(\.\d{1,15}){2}){0,257}$/;

export interface Mark {
  readonly timeMs: number;
  readonly end: number;
  readonly count: number;
  /** Empty for all lanes. */
  readonly ranges: readonly (readonly [lane: number, first: number, last: number])[];
}

export function markText({ id }: QueueDefinition, { timeMs, end, count, ranges }: Mark): string {
  return [timeMs, ...[[id, end, count], ...ranges].map((numbers) => numbers.join('.'))].join('-');
}

/** Returns a time that follows all earlier publishes on every node, and precedes all later ones. */
export async function separatingTime(time: MessageTime): Promise<number> {
  const timeMs = time.nowMs() + MARGIN_MS;
  await pause(2 * MARGIN_MS);
  return timeMs;
}

/** Parses the mark of a deletion, which has only the time. @throws Refusal */
export function parseTime(text: string): number {
  if (!/^\d{1,14}$/.test(text)) throw preconditionFailed('until: expected the value of a dry run: count again');
  return Number(text);
}

/** Parses the mark of one queue. @throws Refusal */
export function parseMark({ id, name }: QueueDefinition, text: string): Mark {
  const [time, ...triples] = MARK.test(text) ? text.split('-') : [];
  const [queue, ...ranges] = triples.map((triple) => triple.split('.').map(Number) as [number, number, number]);
  if (queue === undefined) throw preconditionFailed('until: expected the value of a dry run: count again');
  if (queue[0] !== id) throw preconditionFailed(`queue '${name}' is new since the count: count again`);
  return { timeMs: Number(time), end: queue[1], count: queue[2], ranges };
}

/** @param place where the message is now */
export function isMarked({ timeMs, end, ranges }: Mark, place: Place, origin: Origin): boolean {
  if (origin.arrivedAtMs > timeMs || origin.position >= end) return false;
  const { lane, position } = place.position < end ? place : origin;
  return (
    ranges.length === 0 || ranges.some(([of, first, last]) => of === lane && position >= first && position <= last)
  );
}
