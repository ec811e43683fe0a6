/**
 * The names, rights, queues, exchanges, policies and links of an application, in the format of a definitions file. An
 * application either imports these objects or declares them.
 */
import type { Application } from './installation.ts';

type Table = Readonly<Record<string, unknown>>;

export const PASSWORD = 'an honest password';
/** The vhost of the publishers whose messages cross a link. */
export const OTHER_SITE = 'other-site';
export const SHARED_EXCHANGE = 'events';
const HOUR_MS = 3_600_000;
const RETRY_MS = 40;

export interface Topology {
  readonly exchanges: { vhost: string; name: string; type: string; durable: true; arguments: Table }[];
  readonly queues: { vhost: string; name: string; durable: true; arguments: Table }[];
  readonly bindings: {
    vhost: string;
    source: string;
    destination: string;
    destination_type: 'queue';
    routing_key: string;
    arguments: Table;
  }[];
}

export function queueNamesOf({ name, queues }: Application): string[] {
  return Array.from({ length: queues.count }, (_, i) => `${name}.jobs-${i}`);
}

export function exchangeOf({ name, route }: Application): string {
  if (route.exchange === 'default') return '';
  return route.exchange === 'shared' ? SHARED_EXCHANGE : `${name}.in`;
}

export function routingKeyOf({ name, route }: Application): string {
  return route.exchange === 'default' ? `${name}.jobs-0` : `${name}.${route.subject}.new`;
}

export function publishersVhostOf({ vhost, route }: Application): string {
  return route.link === null ? vhost : OTHER_SITE;
}

function hasTopics({ route }: Application): boolean {
  return route.exchange === 'topic' || route.exchange === 'shared';
}

function bindingKeyOf(application: Application): string {
  const { name, route } = application;
  if (!hasTopics(application)) return routingKeyOf(application);
  return route.isBoundWidely ? `${name}.#` : `${name}.${route.subject}.*`;
}

/** Returns the objects that the application's own user may declare. */
export function topologyOf(application: Application): Topology {
  const { name, vhost, route, queues, failures } = application;
  const topology: Topology = { exchanges: [], queues: [], bindings: [] };
  const addExchange = (name: string, type: string, table: Table = {}) =>
    topology.exchanges.push({ vhost, name, type, durable: true, arguments: table });
  const addQueue = (name: string, table: Table) =>
    topology.queues.push({ vhost, name, durable: true, arguments: table });
  const bind = (destination: string, source: string, routing_key: string, table: Table = {}) =>
    topology.bindings.push({ vhost, source, destination, destination_type: 'queue', routing_key, arguments: table });

  const exchange = exchangeOf(application);
  if (route.exchange === 'delayed') addExchange(exchange, 'x-delayed-message', { 'x-delayed-type': 'direct' });
  else if (route.exchange !== 'default' && route.exchange !== 'shared') addExchange(exchange, route.exchange);

  const options = queues.optionsBy === 'arguments' ? Object.entries(optionsOf(application)) : [];
  for (const queue of queueNamesOf(application)) {
    addQueue(queue, {
      'x-queue-type': queues.type === 'quorum' ? 'quorum' : 'classic',
      ...(queues.type === 'priority' && { 'x-max-priority': 5 }),
      ...Object.fromEntries(options.map(([key, value]) => [`x-${key}`, value])),
    });
    const headers = route.exchange === 'headers' ? { 'x-match': 'all', application: name } : {};
    if (exchange !== '') bind(queue, exchange, bindingKeyOf(application), headers);
  }

  const target = failedQueueArgumentsOf(application);
  if (target !== null || failures?.handling === 'unbound-exchange') addExchange(`${name}.failed`, 'fanout');
  if (target !== null) {
    addQueue(`${name}.failed`, { 'x-queue-type': 'classic', ...target });
    bind(`${name}.failed`, `${name}.failed`, '');
  }
  return topology;
}

/** Returns null if no queue gets the rejected jobs. */
function failedQueueArgumentsOf(application: Application): Table | null {
  const back = { 'x-message-ttl': RETRY_MS, 'x-dead-letter-exchange': exchangeOf(application) };
  switch (application.failures?.handling) {
    case 'dead-queue':
      return {};
    case 'retry-queue':
      return { ...back, 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': queueNamesOf(application)[0] };
    case 'retry-exchange':
      return { ...back, 'x-dead-letter-routing-key': routingKeyOf(application) };
    case 'retry-with-own-key':
      return back;
    default:
      return null;
  }
}

/** Returns the options of the queues of jobs, with the names that they have in a policy. */
function optionsOf({ name, queues, failures }: Application): Table {
  const limit = queues.lengthMax === null ? {} : { 'max-length': queues.lengthMax, overflow: 'reject-publish' };
  switch (failures?.handling) {
    case undefined:
    case 'requeue':
      return limit;
    case 'short-delay':
      return { ...limit, 'delayed-retry-type': 'all', 'delayed-retry-min': RETRY_MS };
    case 'long-delay':
      return { ...limit, 'delayed-retry-type': 'all', 'delayed-retry-min': HOUR_MS };
    default:
      return { ...limit, 'dead-letter-exchange': `${name}.failed` };
  }
}

/** Returns the permissions of the user while it declares its objects, or afterwards. */
export function permissionsOf(application: Application, when: 'declaring' | 'running') {
  const { rights } = application.access;
  if (rights === 'all') return { configure: '.*', write: '.*', read: '.*' };
  const prefix = `^${escaped(application.name)}\\.`;
  if (rights === 'prefix' || when === 'declaring') {
    const used = `${prefix}|^${SHARED_EXCHANGE}$|^amq\\.default$`;
    return { configure: prefix, write: used, read: used };
  }
  const replies = application.replies === null ? '' : '|^amq\\.default$';
  return {
    configure: `${prefix}replies$`,
    write: `^${escaped(exchangeOf(application) || 'amq.default')}$${replies}`,
    read: `${prefix}(jobs-[0-9]+|replies)$`,
  };
}

/** Returns what the operator creates before the application starts. */
export function preparationOf(application: Application) {
  const { name, vhost, access, route, queues } = application;
  const vhosts = [...new Set([vhost, publishersVhostOf(application)])];
  const exchanges = route.exchange === 'topic' ? [SHARED_EXCHANGE, exchangeOf(application)] : [SHARED_EXCHANGE];
  const topics = { none: null, all: '.*', prefix: `^${escaped(name)}\\.`, username: '^{username}\\.' }[access.topics];
  const definition = {
    ...(queues.optionsBy === 'policy' && optionsOf(application)),
    ...(queues.type === 'mirrored' && { 'ha-mode': 'all' }),
  };
  const policy = { vhost, name, pattern: `^${escaped(name)}\\.jobs-`, 'apply-to': 'queues', definition };
  const upstream = { vhost: OTHER_SITE, name: exchangeOf(application), type: route.exchange, durable: true };
  return {
    users: [{ name, password: PASSWORD, tags: [] }],
    permissions: vhosts.map((vhost) => ({ user: name, vhost, ...permissionsOf(application, 'declaring') })),
    topic_permissions: vhosts.flatMap((vhost) =>
      topics === null
        ? []
        : exchanges.map((exchange) => ({ user: name, vhost, exchange, write: topics, read: topics })),
    ),
    policies: Object.keys(definition).length > 0 ? [policy] : [],
    exchanges: route.link === null ? [] : [upstream],
  };
}

/** @param uri names the other site */
export function linkOf(application: Application, uri: string) {
  const { name, vhost, route } = application;
  const exchange = exchangeOf(application);
  if (route.link?.kind === 'federation') {
    const pattern = `^${escaped(exchange)}$`;
    const definition = { 'federation-upstream': name };
    return {
      parameters: [{ vhost, component: 'federation-upstream', name, value: { uri } }],
      policies: [{ vhost, name: `${name}-link`, pattern, 'apply-to': 'exchanges', definition }],
    };
  }
  const source = { 'src-uri': uri, 'src-exchange': exchange, 'src-exchange-key': bindingKeyOf(application) };
  const value = { ...source, 'dest-uri': `amqp:///${vhost}`, 'dest-exchange': exchange };
  return { parameters: [{ vhost, component: 'shovel', name, value }] };
}

function escaped(name: string): string {
  return name.replaceAll('.', '\\.');
}
