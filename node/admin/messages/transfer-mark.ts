/**
 * The mark of a dry run names the positions of the messages that it has counted:
 *
 *   QUEUE-EPOCH-END                   all below END
 *   QUEUE-EPOCH-END-LANE.FIRST.LAST   a count has ended early; one range for each lane in which it found messages
 *
 * Both may end with `_FIRST.LAST` for each span of positions to leave alone. Their messages were unacknowledged, so the
 * dry run has not counted them, but they may return. A refusal instead would meet every operator of a queue with retries.
 *
 * It names the epoch, because the next leader may give a position to a new message.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { preconditionFailed } from '../../broker/base/refusal.ts';

const SPANS_MAX = 256;

export type Span = readonly [first: number, last: number];
export type Ranges = Map<number, Span>;

export interface Mark {
  readonly end: number;
  readonly ranges: Ranges | null;
  /** In ascending order. */
  readonly unseen: readonly Span[];
}

export function markText({ id, epoch }: QueueDefinition, { end, ranges, unseen }: Mark): string {
  const counted = [id, epoch, end, ...Array.from(ranges ?? [], (range) => range.flat().join('.'))].join('-');
  return [counted, ...unseen.map((span) => span.join('.'))].join('_');
}

/** Adds positions to the spans. If there would be too many spans, the closest are joined, so more messages are left alone. */
export function withPositions(spans: readonly Span[], positions: readonly number[]): readonly Span[] {
  let all = [...spans, ...positions.map((position): Span => [position, position])].sort((a, b) => a[0] - b[0]);
  for (let distance = 1; distance === 1 || all.length > SPANS_MAX; distance *= 2) {
    const joined: [number, number][] = [];
    for (const [first, last] of all) {
      const previous = joined.at(-1);
      if (previous === undefined || first - previous[1] > distance) joined.push([first, last]);
      else previous[1] = Math.max(previous[1], last);
    }
    all = joined;
  }
  return all;
}

/** @throws Refusal */
export function parseMark({ id, epoch, name }: QueueDefinition, text: string): Mark {
  if (!/^\d+-\d+-\d{1,14}(-\d{1,3}(\.\d{1,14}){2}){0,256}(_\d{1,14}\.\d{1,14}){0,256}$/.test(text)) {
    throw preconditionFailed('until: expected the value of a dry run');
  }
  if (!text.startsWith(`${id}-${epoch}-`)) {
    throw preconditionFailed(`queue '${name}' is new or has a new leader since the count: count again`);
  }
  const [counted, ...spans] = text.split('_');
  const unseen = spans.map((span) => span.split('.').map(Number)).map(([first, last]): Span => [first!, last!]);
  const [end, ...lanes] = counted!
    .split('-')
    .slice(2)
    .map((part) => part.split('.').map(Number));
  if (lanes.length === 0) return { end: end![0]!, ranges: null, unseen };
  const ranges: Ranges = new Map(lanes.map(([lane, first, last]) => [lane!, [first!, last!]]));
  return { end: Math.max(...lanes.map(([, , last]) => last!)) + 1, ranges, unseen };
}
