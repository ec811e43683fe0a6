/** Federation: one task for each exchange or queue and each upstream of its policy. */
import { createHash } from 'node:crypto';
import type { Definitions, Host, Json, Plugin, TaskPlan, TaskReport } from '../../plugin-api/index.ts';
import { upstreamType } from './hops.ts';
import { type BrokenLink, components, type Link, linksOf, policyKeys, upstreamQueueOf } from './upstreams.ts';

const KIND = 'federation';
const COLUMNS = ['queue', 'upstream_queue', 'consumer_tag', 'exchange', 'upstream_exchange', 'type'];

/** The part that an upstream needs. It opens no connection, so it is always on. */
export const federationUpstream = {
  name: 'federation-upstream',
  api: 1,
  start: (host) => host.exchangeType(upstreamType),
} satisfies Plugin;

export const federation = {
  name: 'rabbitmq_federation',
  api: 1,
  description: 'Exchanges and queues that receive messages from other brokers',
  start(host) {
    for (const component of components) host.parameters(component);
    host.policyKeys(policyKeys);
    host.planTasks((definitions) => linksOf(definitions).map((link) => planOf(definitions, link)));
    addOperations(host);
  },
} satisfies Plugin;

function planOf(definitions: Definitions, found: Link | BrokenLink): TaskPlan {
  const { object, upstreamName: upstream, remoteName } = found;
  const { kind: type, vhost } = object;
  const name = `${type} ${object.name} from ${upstream}${remoteName === object.name ? '' : `: ${remoteName}`}`;
  const id = createHash('sha256').update(`${vhost}\0${name}`).digest('hex').slice(0, 8);
  const detail = { type, [type]: object.name, [`upstream_${type}`]: remoteName, upstream, id };
  const keptClusterName = definitions.keptClusterName({ kind: KIND, vhost, name });
  const link = { ...found, keptClusterName };
  const common = { kind: KIND, vhost, name, detail, ...(type === 'exchange' && { keptClusterName }) };
  // The arguments of the object are not JSON, and cannot change.
  const config = { ...link, object: { ...object, arguments: null } };
  if ('problem' in link) {
    const source = link.isUpstreamMissing ? null : undefined;
    return { ...common, config, source, run: (task) => task.setOutage(link.problem) };
  }
  const { uri, 'reconnect-delay': seconds } = link.upstream;
  const { shown, vhost: named } = definitions.uri([uri].flat()[0]!);
  const source = { uri: shown, vhost: named ?? vhost, queue: upstreamQueueOf(link, named ?? vhost) };
  return {
    ...common,
    config,
    detail: { ...detail, uri: shown },
    // A federated queue is not its own source: the queue with its name is on another broker.
    source: source.vhost === vhost && source.queue === object.name ? undefined : source,
    // Clients send 0 for an absent value. Unlike for shovels, it does not mean "never".
    retryMs: seconds ? Math.ceil(seconds * 1000) : undefined,
    run: async (task) =>
      type === 'queue'
        ? (await import('./queue-link.ts')).runQueueLink(task, link)
        : (await import('./exchange-link.ts')).runExchangeLink(task, link),
  };
}

function addOperations(host: Host): void {
  host.operation({
    name: 'federation_status',
    summary: 'Lists all federation links with their state, last error and counters',
    tag: 'administrator',
    isChange: false,
    fields: { only_down: { type: 'boolean', summary: 'Lists only links that do not run' } },
    run: async ({ only_down }) =>
      (await host.listTasks(KIND)).filter(({ state }) => !only_down || state !== 'running').map(rowOf),
  });
  host.operation({
    name: 'restart_federation_link',
    summary: 'Restarts a federation link',
    tag: 'administrator',
    isChange: true,
    fields: { id: { type: 'string', isRequired: true, isAudited: true, summary: 'The id in federation_status' } },
    run: async ({ id }, call) => {
      const task = (await host.listTasks(KIND)).find(({ detail }) => detail?.['id'] === id);
      await host
        .restartTask(task ?? call.refuse('Link with the given ID was not found'))
        .catch((error: Error) => call.refuse(error.message));
    },
  });
}

/** The columns of RabbitMQ, followed by Warren's. */
function rowOf({ vhost, state, node, detail = {}, lastError, changedAtMs, counters, gauges }: TaskReport): Json {
  return {
    ...Object.fromEntries([...COLUMNS, 'upstream', 'id', 'uri'].map((column) => [column, detail[column] ?? ''])),
    vhost,
    status: state === 'running' ? state : state === 'failed' ? 'error' : 'starting',
    last_changed: changedAtMs === undefined ? '' : new Date(changedAtMs).toISOString().slice(0, 19).replace('T', ' '),
    error: state === 'running' ? '' : (lastError ?? ''),
    node,
    forwarded: counters['forwarded'] ?? 0,
    pending: gauges['unconfirmed'] ?? 0,
    last_error: lastError ?? '',
  };
}
