/**
 * Decides whether a queue is known to be empty. A missing or old figure proves nothing. Pure.
 *
 * Source: observed with clusters of RabbitMQ 3.13.7 and 4.2.5.
 * - Statistics can be 20 s old. With `enable_queue_totals`, a classic queue counts when it is asked.
 * - The totals of a quorum queue are those of its leader's last tick, or 0 before the first one. They include dead letters.
 * - A passive declare gets 0 from a quorum queue whose leader is gone or slow, and hangs on a classic queue that is down.
 * - The list with totals omits a classic queue that is down, and can call a quorum queue without a leader `running`.
 */
import { keyOf, type QueueName } from './plan.ts';

/** A figure that lags is younger than this. RabbitMQ's `quorum_tick_interval` is 5 s. */
export const LAG_MS = 6000;

/** The state of a transient auto-delete queue that has died with its node. RabbitMQ 3.13 can list it for ever. */
export const ENDED = 'ended';

/** What a broker has reported about one queue. */
export interface Sighting extends QueueName {
  /** `running`, or why it is not. */
  readonly state: string;
  /** The node of its leader, or '' if that is not known. */
  readonly node: string;
  readonly isStream: boolean;
  readonly isLagging: boolean;
  /** All that it holds. Null if the broker gives no figure. */
  readonly messages: number | null;
  readonly ready: number;
  readonly unacknowledged: number;
}

export interface Survey {
  readonly queues: readonly Sighting[];
  /** Needed only if a queue is missing. */
  readonly downNodes: readonly string[];
}

/** Why messages remain, or why their number is unknown. Each has its advice. */
export type Cause =
  | ('down' | 'vanished' | 'lost' | 'unstreamed' | 'uncounted' | 'silent' | 'unasked' | 'unsteady')
  | ('unacknowledged' | 'delayed' | 'undelivered' | 'refused' | 'unconfirmed' | 'uncopied' | 'earlier' | 'failed');

export interface Problem {
  readonly cause: Cause;
  readonly reason: string;
}

export type Verdict =
  | { readonly kind: 'empty' }
  /** A later survey will tell. */
  | { readonly kind: 'early' }
  | ({ readonly kind: 'filled'; readonly messages: number } & Problem)
  | ({ readonly kind: 'unknown' } & Problem);

export interface Evidence {
  /** Null if the broker has no such queue. */
  readonly sighting: Sighting | null;
  readonly downNodes: readonly string[];
  /** The time from the last known change of its messages to the start of the survey. Negative if the survey is older. */
  readonly quietMs: number;
  /** The time for which earlier surveys have found it in this state on this node. */
  readonly steadyMs: number;
}

export function verdictOf({ sighting, downNodes, quietMs, steadyMs }: Evidence): Verdict {
  const isSettled = Math.min(quietMs, steadyMs) >= LAG_MS;
  if (sighting === null) {
    // The queues of a node disappear before the node is reported as down.
    if (downNodes.length === 0) return { kind: isSettled ? 'empty' : 'early' };
    return {
      kind: 'unknown',
      cause: 'vanished',
      reason: `it has disappeared, and a node is down (${downNodes.join(', ')})`,
    };
  }
  const { state, node, isLagging, messages, ready, unacknowledged } = sighting;
  if (state === ENDED) return { kind: steadyMs >= LAG_MS ? 'empty' : 'early' };
  if (state !== 'running') {
    const reason = state === 'minority' ? 'it has no majority' : `it is ${state}${node === '' ? '' : ` on ${node}`}`;
    return { kind: 'unknown', cause: 'down', reason };
  }
  if (isLagging ? !isSettled : quietMs < 0) return { kind: 'early' };
  if (messages === null) return { kind: 'unknown', cause: 'uncounted', reason: 'the broker gives no count for it' };
  if (messages === 0) return { kind: 'empty' };
  const filled = (cause: Cause, reason: string): Verdict => ({ kind: 'filled', messages, cause, reason });
  if (unacknowledged > 0) return filled('unacknowledged', `${unacknowledged} messages are unacknowledged`);
  if (ready > 0) return filled('uncopied', `${ready} messages are ready`);
  return filled('delayed', `${messages} dead letters or retries wait`);
}

/** Remembers the last survey of a broker, and since when each queue has been as it is. */
export class Watch {
  startedAtMs = Number.NEGATIVE_INFINITY;
  endedAtMs = Number.NEGATIVE_INFINITY;
  private downNodes: readonly string[] = [];
  private seen = new Map<string, { readonly sighting: Sighting | null; readonly sinceMs: number }>();
  private firstEndedAtMs: number | null = null;

  add({ queues, downNodes }: Survey, startedAtMs: number, endedAtMs: number): void {
    const now = new Map(queues.map((sighting) => [keyOf(sighting), sighting]));
    const entries = [...new Set([...this.seen.keys(), ...now.keys()])].map((key) => {
      const [before, sighting] = [this.seen.get(key), now.get(key) ?? null];
      const isSame = before?.sighting?.state === sighting?.state && before?.sighting?.node === sighting?.node;
      return [key, { sighting, sinceMs: isSame ? before!.sinceMs : endedAtMs }] as const;
    });
    this.seen = new Map(entries);
    this.firstEndedAtMs ??= endedAtMs;
    [this.downNodes, this.startedAtMs, this.endedAtMs] = [downNodes, startedAtMs, endedAtMs];
  }

  sightingOf(queue: QueueName): Sighting | null {
    return this.seen.get(keyOf(queue))?.sighting ?? null;
  }

  verdictOf(queue: QueueName, changedAtMs = Number.NEGATIVE_INFINITY): Verdict {
    const { downNodes, startedAtMs } = this;
    const { sighting = null, sinceMs = this.firstEndedAtMs! } = this.seen.get(keyOf(queue)) ?? {};
    return verdictOf({ sighting, downNodes, quietMs: startedAtMs - changedAtMs, steadyMs: startedAtMs - sinceMs });
  }
}

/**
 * Tells a node that does not answer from other faults, to choose the advice. It reads the text, because a task reports
 * nothing else about its error. Quoted names do not count: a queue may be called `heartbeat`.
 */
export function causeOf(fault: string): Cause {
  const withoutNames = fault.replace(/(?<!\w)'[^']*'/g, '');
  return /no answer|heartbeat|Cannot reach|timed out|in time|status 5\d\d/i.test(withoutNames) ? 'silent' : 'failed';
}

/** @param side the broker that is to get the messages */
export function adviceFor(cause: Cause, side: 'warren' | 'source'): string {
  const [from, to] = side === 'warren' ? ['the old broker', 'Warren'] : ['Warren', 'the old broker'];
  return {
    down: 'Start the nodes of the queues that are down or have no majority.',
    vanished: 'Start that node. If the queue was transient, its messages are lost.',
    lost: 'The old broker has lost the messages of these queues. Accept that with --force.',
    unstreamed: 'Only a cutover copies a stream. Delete it on the old broker, or run migrate abort and finish again.',
    uncounted: 'Set management.enable_queue_totals = true on the old broker, so that it counts its queues.',
    silent: 'Find the node that does not answer. If it is frozen, stop or restart it.',
    unasked:
      'Each node must run in one cluster with the others. If Warren does not reach one, run migrate start with its URL.',
    unsteady: 'Wait until these queues keep their leaders.',
    unacknowledged: `A connection to ${from} holds messages. Close it, or wait until that of a failed node times out.${side === 'source' ? ' Dead letters that wait for a full queue count too.' : ''}`,
    delayed:
      'Delayed messages move when they are due. Dead letters need a target queue that exists and has room; RabbitMQ retries them every 3 minutes.',
    undelivered: `Resume paused queues on ${from}, close their other consumers, and check that no node is frozen.`,
    refused: `A full queue on ${to} needs a consumer or a higher limit, and an alarm there must end.`,
    unconfirmed: `Find the node of ${to} that is frozen or overloaded, and restart it.`,
    uncopied: `Declare the queues that ${to} lacks${side === 'warren' ? ', as with migrate start' : ''}.`,
    earlier: 'Warren had these messages before migrate start. To move them, run migrate finish first.',
    failed: 'Correct the error. The cutover retries by itself.',
  }[cause];
}
