/**
 * The link of an exchange. It keeps these objects on the upstream, with the names that RabbitMQ uses:
 *
 *   exchange --the bindings of the downstream--> "QUEUE A" or "QUEUE B" --> QUEUE --> this link
 *
 * Each run binds the other of the two exchanges, and then deletes the former one. So stale bindings disappear, and no
 * message is missed meanwhile.
 */
import type * as api from '../../plugin-api/index.ts';
import { hasVisited, hopsIn, mayTravel, RECEIVED_FROM, siteOf, upstreamType } from './hops.ts';
import {
  declarationOf,
  forwardingOf,
  type Link,
  type NamedLink,
  openDownstream,
  openUpstream,
  upstreamQueueOf,
} from './upstreams.ts';

const BOUND_FROM = 'x-bound-from';
const PURPOSE = { 'x-internal-purpose': 'federation' };
const SUFFIXES = ['B', 'A'];
/** The limit of a name, without the suffix of the exchange. */
const QUEUE_BYTES_MAX = 253;
/** The link checks this often that its exchange still exists. */
const CHECK_MS = 30_000;

export async function runExchangeLink(task: api.Task, link: NamedLink): Promise<void> {
  const { upstream, remoteName, object, clusterName } = link;
  const from = await openUpstream(task, link);
  const to = await openDownstream(task, link);
  const queue = await queueOf(link, from);
  task.describe({ uri: from.uri, upstream_queue_name: queue });
  const here = downstreamOf(link);
  const there = siteOf(from);
  if (hasVisited([there], here) && from.uri.match(/^amqps?:\/\/[^/]/)) {
    task.warn(`the upstream has this cluster's name '${clusterName}', so messages from further brokers are dropped`);
  }
  await declareQueue(task, from, link, queue);
  const exchanges = SUFFIXES.map((suffix) => `${queue} ${suffix}`);
  const destination = { 'dest-uri': `amqp:///${encodeURIComponent(task.vhost)}`, 'dest-exchange': object.name };
  const isLeftAlone = upstream['resource-cleanup-mode'] === 'never';
  await from.useOwnQueue(queue, isLeftAlone ? null : { bindings: [], exchanges, destination });
  await from.ensure('exchange.declare', declarationOf(link));
  const exchange = await followBindings(task, link, from, queue);

  const { properties, ...forwarding } = forwardingOf(link);
  await beginWhenBound(task, link, from, queue, () =>
    from.forward({
      ...forwarding,
      queue,
      to,
      change: ({ headers, isRedelivered: redelivered }) => {
        const hops = hopsIn(headers[RECEIVED_FROM]);
        if (!mayTravel(hops, upstream['max-hops'] ?? 1, here)) return null;
        const hop = { uri: from.uri, exchange: remoteName, redelivered, ...there };
        return { exchange: object.name, properties, headers: { [RECEIVED_FROM]: [hop, ...hops] } };
      },
    }),
  );
  const check = async (): Promise<void> => {
    await from.call('exchange.declare', { exchange, passive: true });
    task.after(CHECK_MS, check);
  };
  task.after(CHECK_MS, check);
}

/**
 * Begins to forward, unless that would drop a backlog because the exchange has no binding yet. It then begins at the first
 * binding. The queue gets no further messages meanwhile.
 */
async function beginWhenBound(
  task: api.Task,
  link: Link,
  from: api.Broker,
  queue: string,
  begin: () => Promise<unknown>,
) {
  let hasBegun = false;
  await task.watchBindings(link.object.name, async (bindings) => {
    if (hasBegun) return;
    const backlog = bindings.length > 0 ? 0 : (await from.call('queue.declare', { queue, passive: true })).messageCount;
    if (backlog > 0) return task.warn(`${backlog} messages wait on the upstream until the exchange has a binding`);
    hasBegun = true;
    await begin();
  });
}

/** Moves the bindings to the other exchange, and keeps them up to date. Returns the name of that exchange. */
async function followBindings(task: api.Task, link: Link, from: api.Broker, queue: string): Promise<string> {
  const [hasB, hasA] = await Promise.all(SUFFIXES.map((suffix) => exists(from, `${queue} ${suffix}`)));
  // If both exist, a run has ended in the middle, and either may be incomplete or stale. So B is completed first.
  const switches = hasB ? (hasA ? ['B', 'A'] : ['A']) : ['B'];
  let exchange = '';
  let bind: api.BindingsListener;
  await task.watchBindings(link.object.name, async (bindings) => {
    for (const suffix of switches.splice(0)) {
      exchange = `${queue} ${suffix}`;
      if (suffix === 'A' || !hasB) await declareExchange(task, link, exchange);
      await from.call('queue.bind', { queue, exchange });
      bind = binderOf(link, from, exchange, `${task.vhost}:${link.object.name} ${suffix}`);
      await bind(bindings);
      await from.call('exchange.delete', { exchange: `${queue} ${suffix === 'A' ? 'B' : 'A'}` });
    }
    await bind(bindings);
  });
  return exchange;
}

function downstreamOf(link: Link): api.Fields {
  return siteOf({ ...link, vhost: link.object.vhost });
}

function queueOf(link: NamedLink, from: api.Broker): Promise<string> {
  const queue = upstreamQueueOf(link, from.vhost);
  const bytes = Buffer.byteLength(queue);
  if (bytes <= QUEUE_BYTES_MAX) return from.ownQueue(queue);
  throw new Error(
    `the queue on the upstream would have a name of ${bytes} bytes, expected at most ${QUEUE_BYTES_MAX}: ${queue}`,
  );
}

async function declareQueue(task: api.Task, from: api.Broker, { upstream }: Link, queue: string): Promise<void> {
  const { expires, 'message-ttl': ttl, 'queue-type': type = 'classic' } = upstream;
  const table = { ...PURPOSE, 'x-queue-type': type, 'x-expires': expires || undefined, 'x-message-ttl': ttl };
  await from.call('queue.declare', { queue, durable: true, arguments: table }).catch(async (error: api.BrokerError) => {
    if (error.code !== 406) throw error;
    await from.call('queue.declare', { queue, passive: true }).catch(() => Promise.reject(error));
    task.warn(`the queue on the upstream keeps its earlier arguments; delete it when it is empty: ${error.message}`);
  });
}

function exists(from: api.Broker, exchange: string): Promise<boolean> {
  return from.call('exchange.declare', { exchange, passive: true }).then(
    () => true,
    (error: api.BrokerError) => (error.code === 404 ? false : Promise.reject(error)),
  );
}

/** A broker without the type may close the connection, so each attempt has its own. */
async function declareExchange(task: api.Task, link: Link, exchange: string): Promise<void> {
  const declare = async (type: string, table: api.Fields): Promise<void> => {
    const from = await openUpstream(task, link, true);
    const fields = { exchange, type, durable: true, internal: true, autoDelete: true, arguments: table };
    await from.call('exchange.declare', fields).finally(() => from.close());
  };
  const own = {
    'x-max-hops': link.upstream['max-hops'] ?? 1,
    'x-downstream-name': link.clusterName,
    'x-downstream-vhost': task.vhost,
    'x-downstream-id': downstreamOf(link)['cluster-id'],
  };
  await declare(upstreamType.name, { ...own, ...PURPOSE }).catch((error: api.BrokerError) =>
    error.code === 406 || error.code === 503 ? declare('fanout', PURPOSE) : Promise.reject(error),
  );
}

/** Returns a listener that repeats the bindings of the downstream on the upstream. Equal ones share one binding. */
function binderOf(link: Link, from: api.Broker, destination: string, ownName: string): api.BindingsListener {
  const hopsMax = link.upstream['max-hops'] ?? 1;
  let bound = new Map<string, api.Fields>();
  return async (bindings) => {
    const wanted = new Map<string, api.Fields>();
    for (const { routingKey, arguments: table } of bindings) {
      const earlier = hopsIn(table[BOUND_FROM]);
      const hops = earlier.length === 0 ? hopsMax : Math.min(Number(earlier[0]!['hops']) - 1, hopsMax);
      if (!(hops > 0) || hasVisited(earlier, siteOf(from))) continue;
      const own = { ...downstreamOf(link), exchange: ownName, hops };
      const path = [own, ...earlier].map((hop) => ({ ...hop, hops: { '!': 'short', value: Number(hop.hops) || 0 } }));
      const fields = { destination, source: link.remoteName, routingKey, arguments: { ...table, [BOUND_FROM]: path } };
      wanted.set(
        JSON.stringify(fields, (_key, value) => (typeof value === 'bigint' ? `${value}n` : value)),
        fields,
      );
    }
    for (const [key, fields] of wanted) if (!bound.has(key)) await from.call('exchange.bind', fields);
    for (const [key, fields] of bound) if (!wanted.has(key)) await from.call('exchange.unbind', fields);
    bound = wanted;
  };
}
