/** Asks a broker for the state and the length of its queues. evidence.ts explains the choice of the requests. */
import type { ServedNode } from '../../plugin-host/built-in.ts';
import { ENDED, type Sighting, type Survey } from './evidence.ts';
import { isWill, typeOf } from './items.ts';
import { keyOf } from './plan.ts';
import { pathOf, type Source, type SourceQueue } from './source.ts';
import { listed } from './usage.ts';

const STATES =
  'disable_stats=true&columns=vhost,name,type,arguments,durable,auto_delete,exclusive,state,node,leader,members,online';
const TOTALS =
  'disable_stats=true&enable_queue_totals=true&columns=vhost,name,messages,messages_ready,messages_unacknowledged,messages_delayed';
/** The states of a queue that serves its clients. */
export const SERVING = /^(running|live|idle|flow|paused|unsynchronised|.?syncing.*)$/;

export interface ListedQueue extends SourceQueue {
  readonly durable?: boolean;
  readonly node?: string;
  readonly leader?: string | null;
  readonly members?: readonly string[];
  readonly online?: readonly string[] | null;
}

/**
 * Leaves out exclusive queues and wills, which do not move.
 * @param vhost null for all
 * @param expected the names of the queues that matter; null for all that are defined
 * @throws MigrationFault
 */
export async function surveySource(
  source: Source,
  vhost: string | null,
  expected: readonly string[] | null,
): Promise<Survey> {
  const path = vhost === null ? 'queues' : pathOf('queues', vhost);
  const counted = await source.list<SourceQueue>(`${path}?${TOTALS}`);
  const totals = new Map(counted.map((queue) => [keyOf(queue), queue]));
  const states = await source.list<ListedQueue>(`${path}?${STATES}`);
  const sightingsOf = (queues: readonly ListedQueue[]) =>
    queues.filter((it) => !it.exclusive && !isWill(it.name)).map((it) => sightingOf(it, totals.get(keyOf(it))));
  const names = new Set(states.map(({ name }) => name));
  if (expected?.every((name) => names.has(name))) return { queues: sightingsOf(states), downNodes: [] };
  // If the configuration enables the totals, both lists omit a queue that is down.
  const keys = new Set(states.map(keyOf));
  const omitted = ((await source.definitions(vhost)).queues ?? []).filter((queue) => !keys.has(keyOf(queue)));
  const nodes = expected === null ? [] : await source.list<{ name: string; running?: boolean }>('nodes');
  return {
    queues: sightingsOf([...states, ...omitted]),
    downNodes: nodes.filter(({ running }) => running !== true).map(({ name }) => name),
  };
}

export function sightingOf(queue: ListedQueue, totals: SourceQueue | undefined): Sighting {
  const { vhost, name, leader, members, online } = queue;
  const isLagging = typeOf(queue) === 'quorum';
  let state = SERVING.test(queue.state ?? '') ? 'running' : (queue.state ?? 'down');
  if (state === 'running' && isLagging && Array.isArray(online) && Array.isArray(members)) {
    if (2 * online.length <= members.length) state = 'minority';
    else if (!online.includes(leader)) state = 'down';
  }
  const numberOf = (figure: unknown) => (typeof figure === 'number' ? figure : 0);
  const [ready, unacknowledged] = [numberOf(totals?.messages_ready), numberOf(totals?.messages_unacknowledged)];
  const parts = ready + unacknowledged + numberOf(totals?.messages_delayed);
  const messages = typeof totals?.messages === 'number' ? Math.max(totals.messages, parts) : null;
  if (queue.auto_delete === true && queue.durable === false && (state !== 'running' || messages === null))
    state = ENDED;
  const node = leader || queue.node || '';
  return { vhost, name, state, node, isStream: typeOf(queue) === 'stream', isLagging, messages, ready, unacknowledged };
}

/** A replica reports its own length while its queue has no leader, so the state decides. */
export async function surveyWarren(node: ServedNode, vhost: string): Promise<Survey> {
  const columns = ['name', 'type', 'state', 'messages', 'messages_ready', 'messages_unacknowledged'];
  const { rows } = await listed(node, 'queues', vhost, columns);
  const queues = rows.map(([name, type, state, messages, ready, unacknowledged]) => ({
    vhost,
    name: String(name),
    state: typeof messages !== 'number' ? 'down' : SERVING.test(String(state)) ? 'running' : String(state),
    node: '',
    isStream: type === 'stream',
    isLagging: false,
    messages: Number(messages),
    ready: Number(ready),
    unacknowledged: Number(unacknowledged),
  }));
  return { queues, downNodes: [] };
}
