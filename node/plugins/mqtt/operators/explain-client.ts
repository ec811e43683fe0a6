/** Answers why an MQTT client gets no messages, from its connection, its session and the events that nodes remember. Pure. */
import type { StoredWill } from '../../../../cluster/metadata/definitions.ts';
import { type Finding, note, problem, warning } from '../../../admin/explain/finding.ts';
import { count, duration, names, shortened } from '../../../base/words.ts';
import type { ClientEvent } from '../history.ts';

/** This many takeovers within this time are taken for a fight. A device that loses its network causes one at a time. */
const FIGHT_COUNT = 3;
const FIGHT_MS = 120_000;
/** The longest time between the end of a connection and the time in its record. An older event is of an earlier connection. */
const RECORDING_MS_MAX = 10_000;
const SUBSCRIPTIONS_SHOWN_MAX = 20;

export type Presence =
  | { readonly state: 'connected'; readonly node: string; readonly connection: string; readonly forMs: number }
  | { readonly state: 'offline'; readonly forMs: number }
  /** The client was connected to a node that does not answer. */
  | { readonly state: 'unknown'; readonly node: string }
  /** Its queues come from imported definitions. */
  | { readonly state: 'imported' }
  | { readonly state: 'none' };

export interface ClientFacts {
  readonly presence: Presence;
  readonly user: string | null;
  /** Returns whether the viewer may see the addresses of a user. Several users may have had the client id. */
  seesConnectionsOf(user: string | null): boolean;
  /** The time for which the session outlasts its connection, or Infinity. */
  readonly lifetimeMs: number;
  readonly subscriptions: readonly { readonly filter: string; readonly qos: number; readonly isSuspended: boolean }[];
  readonly hasLostSubscriptions: boolean;
  /** The counts are null if the leader does not answer. */
  readonly queues: readonly {
    readonly name: string;
    readonly ready: number | null;
    readonly unacknowledged: number | null;
  }[];
  readonly will: StoredWill | null;
  /** Of all nodes, the oldest first. */
  readonly events: readonly ClientEvent[];
  /** In message time. */
  readonly nowMs: number;
  readonly silentNodes: readonly string[];
}

export function explainClient(client: ClientFacts): (Finding | null)[] {
  const hasSession = client.presence.state !== 'none';
  return [
    fight(client),
    refusedConnect(client),
    refusedSubscriptions(client),
    presence(client),
    ...(hasSession ? [subscriptions(client), suspended(client), messages(client), will(client), expiry(client)] : []),
    client.silentNodes.length === 0
      ? null
      : warning('not-examined', `The clients of ${names(client.silentNodes)} were not examined.`),
  ];
}

function presence(client: ClientFacts): Finding {
  const { presence, user, nowMs } = client;
  const left = lastOf(client, 'left', 'taken-over');
  const ofUser = user === null ? [] : [`user '${user}'`];
  switch (presence.state) {
    case 'connected': {
      const evidence = [
        ...ofUser,
        ...(client.seesConnectionsOf(user) ? [`connection ${presence.connection}`] : []),
        ...(left ? [`an earlier connection ended ${describe(client, left)}`] : []),
      ];
      const text = `The client has been connected to node '${presence.node}' for ${duration(presence.forMs)}.`;
      return note('client-connected', text, evidence);
    }
    case 'offline': {
      const isLast = left !== undefined && nowMs - left.atMs <= presence.forMs + RECORDING_MS_MAX;
      const why = isLast ? `its connection ended ${describe(client, left)}` : 'no running node remembers why it left';
      const text = `The client is offline. It was last seen ${duration(presence.forMs)} ago.`;
      return warning(
        'client-offline',
        text,
        [why, ...ofUser],
        'Check the device and its network. The log names refused logins.',
      );
    }
    case 'unknown': {
      const text = `The client was connected to node '${presence.node}', which does not answer.`;
      return warning('client-unknown', text, ofUser, 'Run explain cluster.');
    }
    case 'imported':
      return warning('client-offline', 'The client has not connected since its queues were imported or declared.');
    case 'none': {
      const ended = lastOf(client, 'session-ended');
      const evidence = [
        ...(left ? [`its connection ended ${describe(client, left)}`] : []),
        ...(ended ? [`its session ended ${describe(client, ended)}`] : []),
      ];
      const text = 'The client is not connected and has no session, so no messages are kept for it.';
      const advice =
        evidence.length === 0
          ? 'No running node remembers this client id. Check the id and the vhost. The log names refused logins.'
          : 'It must connect and subscribe again. To keep messages while it is offline, it needs a persistent session that does not expire meanwhile.';
      return problem('no-session', text, evidence, advice);
    }
  }
}

function fight(client: ClientFacts): Finding | null {
  const recent = client.events.filter(({ kind, atMs }) => kind === 'taken-over' && client.nowMs - atMs <= FIGHT_MS);
  if (recent.length < FIGHT_COUNT) return null;
  const text = `Several clients seem to use this id: they have disconnected each other at least ${recent.length} times within ${duration(FIGHT_MS)}.`;
  const hosts = [...new Set(recent.flatMap((event) => hostOf(client, event) ?? []))];
  const advice = 'Give each device an id of its own. Until then, each message goes to the one that is connected.';
  return problem('client-id-shared', text, hosts.length > 0 ? [`they connected from ${names(hosts)}`] : [], advice);
}

function refusedConnect(client: ClientFacts): Finding | null {
  const last = lastOf(client, 'refused-connect', 'left', 'taken-over');
  if (last?.kind !== 'refused-connect' || client.presence.state === 'connected') return null;
  const text = 'The last attempt of the client to connect has failed after its login.';
  return problem('connect-refused', text, [describe(client, last)]);
}

function refusedSubscriptions(client: ClientFacts): Finding | null {
  const refusals = client.events.filter(({ kind }) => kind === 'refused-subscription');
  const byFilter = new Map(refusals.map((event) => [event.subject, event]));
  for (const { filter } of client.subscriptions) byFilter.delete(filter);
  if (byFilter.size === 0) return null;
  const evidence = Array.from(byFilter, ([filter, event]) => `'${filter}', ${ago(client, event)}: ${event.reason}`);
  const advice = 'Correct the permission or the topic filter. The client must then subscribe again.';
  return problem(
    'subscription-refused',
    `The client was refused a subscription to ${names([...byFilter.keys()])}.`,
    evidence,
    advice,
  );
}

function subscriptions({ subscriptions: all, hasLostSubscriptions }: ClientFacts): Finding {
  const lines = all.map(({ filter, qos }) => `'${filter}' with QoS ${qos}`);
  const evidence = shortened(lines, SUBSCRIPTIONS_SHOWN_MAX);
  if (hasLostSubscriptions) {
    const text = 'The session has lost subscriptions, because their queue or exchange was deleted.';
    return problem('subscriptions-lost', text, evidence, 'The client must connect and subscribe again.');
  }
  if (all.length === 0) return note('subscriptions', 'The session has no subscriptions, so it gets no messages.');
  const advice = 'To see whether a message would reach it, run explain route.';
  return note('subscriptions', `The session has ${count(all.length, 'subscription')}.`, evidence, advice);
}

function suspended({ subscriptions: all }: ClientFacts): Finding | null {
  const filters = all.filter(({ isSuspended }) => isSuspended).map(({ filter }) => filter);
  if (filters.length === 0) return null;
  const text = `The session gets no messages for ${names(filters)}, because a topic permission forbids that.`;
  return problem(
    'subscription-suspended',
    text,
    [],
    'Allow the topic again, or let the client connect with a clean start.',
  );
}

function messages({ queues }: ClientFacts): Finding | null {
  if (queues.length === 0) return null;
  const evidence = queues.map(
    ({ name, ready, unacknowledged }) =>
      `queue '${name}': ${ready === null ? 'its leader does not answer' : `${ready} ready, ${unacknowledged} unacknowledged`}`,
  );
  if (queues.some(({ ready }) => ready === null)) return note('messages', 'Its messages cannot be counted.', evidence);
  const sum = queues.reduce((total, { ready, unacknowledged }) => total + ready! + unacknowledged!, 0);
  return note('messages', `The session holds ${count(sum, 'message')}.`, evidence);
}

function will({ will, presence }: ClientFacts): Finding {
  if (will === null) {
    const text =
      presence.state === 'connected' ? 'The client has no will.' : 'No will of the client is left to publish.';
    return note('will', text);
  }
  const evidence = [
    `QoS ${will.qos}, ${will.isRetain ? 'retained' : 'not retained'}`,
    ...(will.delaySeconds > 0 ? [`delayed by ${duration(will.delaySeconds * 1000)}`] : []),
  ];
  const text =
    will.isSent === true
      ? `Its will to '${will.topic}' waits for a queue.`
      : `The client has a will for the topic '${will.topic}'.`;
  return note('will', text, evidence);
}

function expiry({ presence, lifetimeMs }: ClientFacts): Finding {
  if (lifetimeMs === Infinity) return note('expiry', 'The session does not expire.');
  if (lifetimeMs === 0) {
    const advice =
      'To keep them, connect without a clean session in MQTT 3, or with a Session Expiry Interval in MQTT 5.';
    return note(
      'expiry',
      'The session ends with the connection, so no messages are kept while the client is offline.',
      [],
      advice,
    );
  }
  const leftMs = presence.state === 'offline' ? Math.max(0, lifetimeMs - presence.forMs) : null;
  const evidence = leftMs === null ? [] : [`in ${duration(leftMs)}, or later if its node has restarted`];
  return note('expiry', `The session expires ${duration(lifetimeMs)} after the client has left.`, evidence);
}

function lastOf({ events }: ClientFacts, ...kinds: readonly ClientEvent['kind'][]): ClientEvent | undefined {
  return events.findLast(({ kind }) => kinds.includes(kind));
}

function describe(client: ClientFacts, event: ClientEvent): string {
  const host = hostOf(client, event);
  return `${ago(client, event)}${host === null ? '' : ` (from ${host})`}: ${event.reason}`;
}

function ago({ nowMs }: ClientFacts, { atMs }: ClientEvent): string {
  return `${duration(Math.max(0, nowMs - atMs))} ago`;
}

/** Returns null if the event names no connection, or the viewer may not see it. */
function hostOf(client: ClientFacts, { subject, user }: ClientEvent): string | null {
  return user !== null && client.seesConnectionsOf(user) ? subject.replace(/:\d+ -> .*/, '') : null;
}
