/**
 * Explains a connection: why its publishers wait or its consumers get nothing. Pure.
 */

import { count, duration } from '../../../base/words.ts';
import type { SessionStatus } from '../../../broker/front-end/front-end.ts';
import { DISK_REMEDY, explainAlarms, type NodeAlarmState } from '../explain-alarms.ts';
import { type Explanation, explanationOf, type Finding, note, problem, warning } from '../finding.ts';
import { explainLinks } from './explain-links.ts';

/** A warning is given if the client has more unread output than this. */
const UNREAD_BYTES = 64 * 1024;
/** A publisher with more unconfirmed messages than this waits for confirms. */
const UNCONFIRMED_MANY = 1000;

export interface ChannelState {
  readonly number: number;
  readonly consumers: number;
  readonly unsettled: number;
  readonly unconfirmed: number;
  readonly uncommitted: number;
  /** 0 for none. */
  readonly globalPrefetch: number;
}

export interface ConnectionState {
  readonly name: string;
  readonly nodeName: string;
  readonly user: string;
  readonly vhost: string;
  readonly state: string;
  /** The reason why the node does not read the client's socket, or null. */
  readonly heldBy: string | null;
  /** Names a queue that does not answer the publishes of the client. */
  readonly stuckQueue?: string | null;
  /** The leader of a queue reports a consumer of this connection as stuck. */
  readonly isStuck?: boolean;
  /** Null if unknown. */
  readonly heldMs: number | null;
  readonly heartbeatSeconds: number;
  readonly unreadBytes: number;
  readonly channels: readonly ChannelState[];
  /** Null for other protocols than AMQP 1.0. */
  readonly sessions: readonly SessionStatus[] | null;
  /** The wall clock, for the times in `sessions`. */
  readonly nowMs: number;
  readonly alarms: readonly NodeAlarmState[];
}

export function explainConnection(connection: ConnectionState): Explanation {
  const { name, nodeName, sessions, nowMs } = connection;
  const findings = [...explainLinks(sessions ?? [], nowMs), ...rules.map((rule) => rule(connection))];
  return explanationOf(`connection '${name}' on node '${nodeName}'`, findings);
}

const rules: readonly ((connection: ConnectionState) => Finding | null)[] = [
  held,
  login,
  unread,
  globalPrefetch,
  uncommitted,
  unconfirmed,
  heartbeat,
  summary,
];

function held({ state, heldBy, heldMs, alarms, sessions }: ConnectionState): Finding | null {
  if (state === 'blocked' || state === 'blocking') {
    const alarm = explainAlarms(alarms);
    // Without an alarm, a disk blocks only a message that is too large for it.
    if (alarm === null && heldBy?.includes('low on disk') === true) {
      return problem(
        state,
        `The connection is blocked: a message does not fit${since(heldMs)}.`,
        [heldBy],
        DISK_REMEDY,
      );
    }
    const text =
      state === 'blocked'
        ? `The connection is blocked: it published while its node, or that of a queue, had a resource alarm${since(heldMs)}.`
        : 'The connection will be blocked as soon as it publishes: the node has a resource alarm.';
    const advice = alarm?.advice ?? 'Check the alarms with status.';
    return (state === 'blocked' ? problem : warning)(
      state,
      text,
      [...(heldBy === null ? [] : [heldBy]), ...(alarm?.evidence ?? [])],
      advice,
    );
  }
  if (heldBy === null) return null;
  const action = sessions === null ? 'does not read from' : 'throttles a sender of';
  const text = `The node ${action} the connection${since(heldMs)}. Reason: ${heldBy}.`;
  return warning('held', text, [`state ${state}`], adviceFor(heldBy));
}

function since(ms: number | null): string {
  return ms === null ? '' : `, for ${duration(ms)}`;
}

function adviceFor(heldBy: string): string {
  if (heldBy.includes('a queue') || heldBy.includes('back-pressure'))
    return 'The queue takes messages more slowly than they are published. Use explain queue for it.';
  if (heldBy.includes('does not read')) return 'Check whether the application is stopped or busy, and its network.';
  if (heldBy.includes('unconfirmed')) return 'Use explain queue for the queues that it publishes to.';
  return 'It continues by itself. If this takes long, check the log of the node.';
}

function login({ state }: ConnectionState): Finding | null {
  if (state !== 'starting') return null;
  const text = 'The client has not finished its login.';
  return warning(
    'starting',
    text,
    [],
    'Check the log of the client. The node closes the connection after handshake_timeout.',
  );
}

function unread({ unreadBytes }: ConnectionState): Finding | null {
  if (unreadBytes < UNREAD_BYTES) return null;
  const text = `The client has not read ${Math.round(unreadBytes / 1024)} KiB that the node has sent. Its consumers get nothing more until it reads.`;
  return warning(
    'client-not-reading',
    text,
    [],
    'Check whether the application is stopped or busy, and its network. A prefetch limits how much is sent.',
  );
}

function globalPrefetch({ channels, isStuck }: ConnectionState): Finding | null {
  const full = channels.filter(({ globalPrefetch: most, unsettled }) => most > 0 && unsettled >= most);
  if (full.length === 0) return null;
  const evidence = full
    .slice(0, 5)
    .map(({ number, unsettled, globalPrefetch: most }) => `channel ${number}: ${unsettled} of ${most} unacknowledged`);
  const text = `${count(full.length, 'channel')} ${full.length === 1 ? 'has' : 'have'} reached the global prefetch: no consumer there gets a message before the next acknowledgement.`;
  if (!isStuck) return note('global-prefetch', text, evidence, 'This is normal for a busy worker.');
  return problem('global-prefetch', text, evidence, 'Acknowledge messages, or raise the prefetch.');
}

function uncommitted({ channels }: ConnectionState): Finding | null {
  const open = channels.filter((channel) => channel.uncommitted > 0);
  if (open.length === 0) return null;
  const total = open.reduce((sum, channel) => sum + channel.uncommitted, 0);
  const text = `${count(total, 'message')} ${total === 1 ? 'waits' : 'wait'} for tx.commit and ${total === 1 ? 'is' : 'are'} in no queue yet.`;
  return warning(
    'uncommitted',
    text,
    [
      `channels ${open
        .slice(0, 5)
        .map(({ number }) => number)
        .join(', ')}`,
    ],
    'Check whether the application commits.',
  );
}

function unconfirmed({ channels, stuckQueue }: ConnectionState): Finding | null {
  const open = channels.filter((channel) => channel.unconfirmed > 0);
  const total = open.reduce((sum, channel) => sum + channel.unconfirmed, 0);
  if (total === 0) return null;
  const text = `${count(total, 'published message')} ${total === 1 ? 'is' : 'are'} not confirmed yet.`;
  const evidence = open
    .slice(0, 5)
    .map(({ number, unconfirmed: waiting }) => `channel ${number}: ${waiting} unconfirmed`);
  if (stuckQueue) {
    const advice =
      'Use explain queue for it. A client that limits its unconfirmed messages also stops for other queues.';
    return warning('unconfirmed', `${text} Confirms wait for ${stuckQueue}.`, evidence, advice);
  }
  if (total < UNCONFIRMED_MANY) return note('unconfirmed', text, evidence);
  return warning(
    'unconfirmed',
    text,
    evidence,
    'Use explain queue for the queues that it publishes to: replicas may be missing, or the disk is slow.',
  );
}

function heartbeat({ heartbeatSeconds, state }: ConnectionState): Finding | null {
  if (heartbeatSeconds > 0 || state === 'starting') return null;
  const text = 'Heartbeats are off: if the client disappears, its messages stay unacknowledged until TCP notices.';
  return warning('no-heartbeat', text, [], 'Set a heartbeat of 10 to 60 seconds in the client.');
}

function summary({ user: name, vhost, state, channels, sessions }: ConnectionState): Finding {
  const consumers = channels.reduce((sum, channel) => sum + channel.consumers, 0);
  const unsettled = channels.reduce((sum, channel) => sum + channel.unsettled, 0);
  const text = `User '${name}' in vhost '${vhost}', state ${state}: ${count(channels.length, sessions === null ? 'channel' : 'session')}, ${count(consumers, 'consumer')}, ${count(unsettled, 'unacknowledged message')}.`;
  return note('summary', text);
}
