/**
 * The mark of a dry run names the positions of the messages that it has counted:
 *
 *   QUEUE-EPOCH-END                   all below END
 *   QUEUE-EPOCH-END-LANE.FIRST.LAST   a count has ended early; one range for each lane in which it found messages
 *
 * Both may end with `_COUNT.RETURNS`: the number of counted messages, and the queue's token of returns. A dry run does not
 * count unacknowledged messages. If one of them is ready now, the token has changed, and tells whether it is marked as redelivered.
 *
 * It names the epoch, because the next leader may give a position to a new message.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { preconditionFailed } from '../../broker/base/refusal.ts';
import type { Place } from '../../broker/queue/inspection/browser.ts';

const MARK = /^(\d+-\d+-\d{1,14}(?:-\d{1,3}(?:\.\d{1,14}){2}){0,256})(?:_(\d{1,14})\.([\da-f.]{1,40}))?$/;

export type Ranges = Map<number, readonly [first: number, last: number]>;

export interface Mark {
  readonly end: number;
  readonly ranges: Ranges | null;
  readonly counted: { readonly count: number; readonly returns: string } | null;
}

export function markText({ id, epoch }: QueueDefinition, { end, ranges, counted }: Mark): string {
  const positions = [id, epoch, end, ...Array.from(ranges ?? [], (range) => range.flat().join('.'))].join('-');
  return counted === null ? positions : `${positions}_${counted.count}.${counted.returns}`;
}

export function includes({ end, ranges }: Mark, { lane, position }: Place): boolean {
  const [first, last] = ranges === null ? [0, end - 1] : (ranges.get(lane) ?? [0, -1]);
  return position >= first && position <= last;
}

/** @throws Refusal */
export function parseMark({ id, epoch, name }: QueueDefinition, text: string): Mark {
  const [, positions, count, returns] = MARK.exec(text) ?? [];
  if (positions === undefined) throw preconditionFailed('until: expected the value of a dry run');
  if (!text.startsWith(`${id}-${epoch}-`)) {
    throw preconditionFailed(`queue '${name}' is new or has a new leader since the count: count again`);
  }
  const counted = returns === undefined ? null : { count: Number(count), returns };
  const [end, ...lanes] = positions
    .split('-')
    .slice(2)
    .map((part) => part.split('.').map(Number));
  if (lanes.length === 0) return { end: end![0]!, ranges: null, counted };
  const ranges: Ranges = new Map(lanes.map(([lane, first, last]) => [lane!, [first!, last!]]));
  return { end: Math.max(...lanes.map(([, , last]) => last!)) + 1, ranges, counted };
}
