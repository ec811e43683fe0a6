/** Turns the events of `GET /api/timeline` into marks for the time axis. Events that are close share a mark. */
import { plural } from '../format.ts';

export interface TimelineEvent {
  readonly timestamp: number;
  readonly node: string;
  readonly type: 'alarm_set' | 'alarm_cleared' | 'node_down' | 'node_up' | 'leader_changed';
  readonly resource?: string;
  readonly queues?: number;
}

export interface Mark {
  readonly timeMs: number;
  readonly isProblem: boolean;
  readonly text: string;
}

/** This many marks fit side by side on the narrowest chart. */
const MARKS_MAX = 14;

/** @param events oldest first */
export function marksOf(events: readonly TimelineEvent[], spanMs: number): readonly Mark[] {
  const groups: TimelineEvent[][] = [];
  for (const event of events) {
    const last = groups.at(-1);
    if (last !== undefined && event.timestamp - last[0]!.timestamp < spanMs / MARKS_MAX) last.push(event);
    else groups.push([event]);
  }
  return groups.map((group) => ({
    timeMs: group[0]!.timestamp,
    isProblem: group.some(({ type }) => type === 'alarm_set' || type === 'node_down'),
    text: describeAll(group),
  }));
}

/**
 * Describes the events of a mark. A repeated event appears once, at its last occurrence, so that the text ends with the
 * latest state.
 */
function describeAll(events: readonly TimelineEvent[]): string {
  const merged = new Map<string, readonly [TimelineEvent, count: number]>();
  for (const event of events) {
    const key = `${event.type} ${event.resource} ${event.node}`;
    const count = (merged.get(key)?.[1] ?? 0) + (event.queues ?? 1);
    merged.delete(key);
    merged.set(key, [event, count]);
  }
  return [...merged.values()].map(([event, count]) => describe(event, count)).join('; ');
}

function describe({ type, node, resource }: TimelineEvent, count: number): string {
  const times = count > 1 ? ` (${count} times)` : '';
  return {
    alarm_set: `${resource} alarm on ${node}${times}`,
    alarm_cleared: `${resource} alarm on ${node} ended${times}`,
    node_down: `${node} went down${times}`,
    node_up: `${node} came back${times}`,
    leader_changed: `${plural(count, 'queue leader')} moved to ${node}`,
  }[type];
}
