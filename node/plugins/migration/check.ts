/** `migrate check`: reads the old broker, verifies our access to it, and previews the copy. It changes nothing. */

import { once } from 'node:events';
import { connect } from 'node:net';
import type { BehaviourName } from '../../../cluster/metadata/quorum-behaviour.ts';
import { compilePattern } from '../../../proto/base/patterns/pattern.ts';
import { errorText } from '../../../proto/base/text/error-text.ts';
import { checksWaysInto } from '../../broker/sessions/declare/ways-in.ts';
import type { ServedNode } from '../../plugin-host/built-in.ts';
import { parseUri } from '../../plugin-host/links/uri.ts';
import { ChunkReader } from './chunk-reader.ts';
import { Copy, importText } from './copy.ts';
import { returnExchangeOf } from './cutover.ts';
import { isTlsUrl, type Service } from './failover.ts';
import { type Definitions, documentOf, type Item, itemsOf, typeOf } from './items.ts';
import { OTHER_LIMITS, OTHER_LIMITS_REMEDY, otherLimits } from './limits.ts';
import { findNodes, greetingOf, isOfCluster, isOpen, listenersOf, membersOf, type Overview, urlOf } from './nodes.ts';
import { type Access, allStored, quotedName } from './plan.ts';
import { findingsOfNodes, findingsOfProtection, type OldBroker } from './protection.ts';
import { findingsOfRefusals } from './refusals.ts';
import type { Targets } from './relays.ts';
import {
  behaviourOfSource,
  canRelay,
  type Finding,
  findingOf,
  findingsOf,
  findingsOfBehaviour,
  findingsOfCopies,
} from './review.ts';
import { ClosedVhost, inVhost, MigrationFault, Source, type SourceQueue } from './source.ts';
import { trackingOf } from './streams.ts';
import { messagesOnWarren } from './usage.ts';

const PROBE_MS = 3000;
/** The listeners with TLS whose clients Warren relays. */
const RELAYED_TLS = /^(amqp|mqtt|stomp)\/ssl$|^https\/web-(mqtt|stomp)$/;

/** The addresses that the operator has named instead of those that the old broker reports. */
export type GivenUrls = Readonly<Record<'amqp' | 'mqtt' | 'stomp', string | null>>;
export type Given = GivenUrls & { readonly allowsPlainText?: boolean };

export type Report = {
  readonly source: string;
  readonly version: string;
  /** The number of objects of each kind. */
  readonly moves: Readonly<Record<string, number>>;
  readonly findings: readonly Finding[];
};

export interface Checked {
  readonly report: Report;
  readonly vhosts: readonly string[];
  readonly items: readonly Item[];
  readonly live: readonly SourceQueue[];
  readonly behaviour: BehaviourName;
  /** The queues that would get other limits. They prevent the start, and the cutover of their virtual host. */
  readonly limits: readonly { readonly vhost: string; readonly text: string }[];
}

/**
 * @param earlier those of the running migration from this cluster
 * @throws MigrationFault
 */
export async function accessTo(
  node: ServedNode,
  source: Source,
  given: Given,
  earlier: Targets | null = null,
): Promise<Access> {
  const cluster = await source.get<Overview>('overview');
  // Each node can have other ports.
  const overview = { ...cluster, listeners: (cluster.listeners ?? []).filter((it) => it.node === cluster.node) };
  const all = await source.definitions();
  const { tags } = await source.get<{ tags?: string | string[] }>('whoami');
  const amqp = await amqpUrlOf(source, overview, given, earlier !== null && isTlsUrl(earlier.amqp));
  const { user, host, isTls } = parseUri(amqp);
  checkPermissions(user, all);
  const named = new Source(node, source.failover, { url: source.url.href, targets: { amqp, mqtt: null, stomp: null } });
  await checkIdentity(named, cluster, all.queues?.[0]?.vhost).catch((error: unknown) => {
    // The permissions of an internal user are checked, so the applications have taken all connections.
    if (!(error instanceof ClosedVhost && all.users?.some(({ name }) => name === user))) throw error;
  });
  const portOf = async (protocol: 'mqtt' | 'stomp'): Promise<string | null> => {
    const url = given[protocol];
    if (url === null) {
      const [plain, secure] = [false, true].map((it) => listenerUrl(overview, protocol, it, host!));
      const prefersTls = secure && (isTls || !given.allowsPlainText) && (await isOpen(source, secure, amqp));
      return (prefersTls ? secure : (plain ?? secure)) ?? null;
    }
    if (/^(mqtt|stomp)s?:\/\/[^/@?]+:\d+$/.exec(url)?.[1] === protocol) return url;
    throw new MigrationFault(`--${protocol}-url: expected ${protocol}[s]://HOST:PORT.`);
  };
  const mayImpersonate = user === source.user && tags?.includes('impersonator') === true;
  const [mqtt, stomp] = [await portOf('mqtt'), await portOf('stomp')];
  const targets = { amqp, mqtt, stomp, refusesPlainText: !given.allowsPlainText };
  const access = {
    url: source.url.href,
    targets,
    streamPort: await streamPortOf(node, overview, cluster, amqp),
    mayImpersonate,
  };
  return { ...access, targets: { ...targets, nodes: await findNodes(source, cluster, access, earlier?.nodes ?? []) } };
}

/** Returns null if the port that the old broker reports is closed to us, or leads to another cluster. */
async function streamPortOf(
  node: ServedNode,
  overview: Overview,
  cluster: Overview,
  amqpUrl: string,
): Promise<number | null> {
  const uri = parseUri(amqpUrl);
  const port = overview.listeners?.find(({ protocol }) => protocol === (uri.isTls ? 'stream/ssl' : 'stream'))?.port;
  if (port === undefined) return null;
  const socket = connect({ host: uri.host!, port, signal: AbortSignal.timeout(PROBE_MS) });
  const peer = await once(socket, 'connect')
    .then(() => ChunkReader.greet(socket, uri, node))
    .catch(() => null); // a finding names the consequence
  socket.destroy();
  return peer !== null && isOfCluster(peer, cluster) ? port : null;
}

async function findingsOfStreams(
  source: Source,
  { listeners }: OldBroker,
  streamPort: number | null,
  streams: readonly SourceQueue[],
) {
  if (streams.length === 0) return [];
  const hasProtocol = listeners.some(({ protocol }) => protocol.startsWith('stream'));
  const names = streams.map(quotedName);
  return [
    ...findingOf(
      hasProtocol ? 'stays' : 'differs',
      streamPort === null ? names : [],
      "Without the old broker's stream port, streams get new timestamps, and messages of stream clients can be missed.",
      'Enable rabbitmq_stream there, let Warren reach its port, and run migrate start.',
    ),
    ...findingOf(
      'stays',
      hasProtocol && (await trackingOf(source, streams[0]!)) === null ? names : [],
      'The stored offsets and publishing ids of these streams cannot be read out.',
      'Enable rabbitmq_stream_management on RabbitMQ 3.13 or later, or give the consumers their offsets.',
    ),
  ];
}

/** @throws MigrationFault, AdminRefusal */
export async function check(node: ServedNode, source: Source, access: Access): Promise<Checked> {
  const { targets, streamPort } = access;
  const { view } = node.metadata;
  const [all, live, connections] = await Promise.all([source.definitions(), source.queues(), source.connections()]);
  checkPermissions(parseUri(targets.amqp).user, all);
  const [members, { listeners = [] }] = await Promise.all([membersOf(source), source.get<Overview>('overview')]);
  const old = { all, members, listeners };
  const warren = { view, settings: node.config.values, listeners: node.operations.node.status().listeners };
  const items = itemsOf(all);
  const vhosts = (all.vhosts ?? []).map(({ name }) => name);
  const copies = await Promise.all([null, ...vhosts].map((vhost) => new Copy(node, vhost, items).plan()));
  // An object that is declared again would collide with the one that it replaces.
  const replaced = new Set(copies.flatMap(({ removals }) => removals.map(({ key }) => key)));
  const puts = copies.flatMap((copy) => copy.puts).filter(({ key }) => !replaced.has(key));
  const { skipped } = await node.operations.definitions.preview(importText(node, puts), { skipsUnsupported: true });
  const known = allStored(view, 'progress');
  const present = vhosts.filter((vhost) => !known.has(vhost) && view.get('vhosts', vhost) !== null);
  const filled = await Promise.all(present.map((vhost) => messagesOnWarren(node, vhost)));
  const copied = documentOf(items);
  const kinds = ['vhosts', 'users', 'permissions', 'policies', 'exchanges', 'queues', 'bindings'] as const;
  const behaviour = behaviourOfSource(all);
  const limits = otherLimits(items, await source.queuePolicies()).filter(
    ({ vhost }) => known.get(vhost)?.phase !== 'serving',
  );
  const report = {
    source: source.shown,
    version: String(all.rabbit_version),
    moves: {
      ...Object.fromEntries(kinds.map((kind) => [kind, copied[kind]?.length ?? 0])),
      messages: live.reduce((sum, queue) => sum + (isCounted(queue) ? (queue.messages ?? 0) : 0), 0),
    },
    findings: [
      ...findingOf(
        'differs',
        limits.map(({ text }) => text),
        OTHER_LIMITS,
        `${OTHER_LIMITS_REMEDY} Until then, migrate start refuses.`,
      ),
      ...findingsOfNodes(old, access),
      ...findingsOfProtection(old, warren, access),
      ...(await findingsOfRefusals(all, live, {
        checksWaysInto: (exchange) => checksWaysInto(node.config.values, exchange),
        isPassiveFree: behaviour < '4.3',
      })),
      ...findingsOfBehaviour(behaviour, view),
      ...findingsOfCopies(copies),
      ...findingOf(
        'differs',
        present.filter((_, index) => filled[index]!.length > 0).map((vhost) => `'${vhost}'`),
        'Warren has messages in these virtual hosts. They wait there until the cutover.',
        'Consume or purge them before the start.',
      ),
      ...findingsOf(all, live),
      ...(await findingsOfStreams(
        source,
        old,
        streamPort,
        live.filter((queue) => typeOf(queue) === 'stream'),
      )),
      ...findingOf(
        'stays',
        [...new Set(connections.filter((it) => !canRelay(it, targets)).map((it) => `${it.name} (${it.protocol})`))],
        'Warren cannot relay these clients because of their protocol or certificate, and refuses them until the cutover.',
        'Switch them last, directly before migrate finish.',
      ),
      ...findingOf(
        'stays',
        skipped.map((line) => line.replace(/^line \d+, column \d+: /, '')),
        'Warren lacks the type of these exchanges, so they and their bindings are not copied.',
        'Enable its plugin with rabbitmq-plugins, and repeat this command.',
      ),
    ],
  };
  return { report, vhosts, items, live, behaviour, limits };
}

function isCounted(queue: SourceQueue): boolean {
  return queue.exclusive !== true && typeOf(queue) !== 'stream';
}

/**
 * Returns a URL with credentials and without a virtual host. A TLS port that Warren cannot use is passed over if nothing
 * else in the migration has TLS.
 * @param hadTls true if the running migration uses a TLS port
 */
async function amqpUrlOf(source: Source, overview: Overview, { amqp: given, allowsPlainText }: Given, hadTls: boolean) {
  const { url, shown, node } = source;
  const credentials = `${url.username}:${url.password}@`;
  if (given !== null) {
    try {
      const { host, vhost } = parseUri(given);
      if (host === null || vhost !== null) throw new Error('expected a host, and no virtual host');
    } catch (error) {
      throw new MigrationFault(`--amqp-url: ${errorText(error)}.`);
    }
    return given.includes('@') ? given : given.replace('://', () => `://${credentials}`);
  }
  const [plain, secure] = [false, true].map((isTls) => listenerUrl(overview, 'amqp', isTls, url.hostname));
  const isHttps = url.protocol === 'https:';
  const hasTlsClients = node.operations.node.status().listeners.some(({ protocol }) => RELAYED_TLS.test(protocol));
  const greets = (port: string) => greetingOf(source, port).then(Boolean, () => false); // `checkIdentity` names the fault
  const isPassedOver = async () =>
    !hadTls && !hasTlsClients && plain && secure && !(await greets(secure)) && (await greets(plain));
  const found = !isHttps && (allowsPlainText || (await isPassedOver())) ? (plain ?? secure) : (secure ?? plain);
  if (!found) throw new MigrationFault(`${shown} reports no AMQP port: name it with --amqp-url.`);
  if (isHttps && found === plain && !allowsPlainText) {
    const remedy = 'name one with --amqp-url amqps://HOST:PORT, or add --allow-plain-text';
    throw new MigrationFault(`${shown} reports no AMQP port with TLS, which would protect the password: ${remedy}.`);
  }
  return found.replace('://', () => `://${credentials}`);
}

function listenerUrl(overview: Overview, service: Service, isTls: boolean, host: string): string | null {
  const [listener] = listenersOf(overview, service, isTls);
  return listener === undefined ? null : urlOf(service, isTls, host, listener.port);
}

/**
 * Behind a proxy or in a container, the reported port can belong to another broker, even to this one. The password
 * follows only after the greeting.
 */
async function checkIdentity(source: Source, overview: Overview, vhost: string | undefined) {
  const { amqp } = source.targets!;
  const { shown, isTls } = parseUri(amqp);
  const greeting = await greetingOf(source, amqp).catch((error: unknown) => {
    const remedy = isTls
      ? "name its certificates with --amqp-url 'amqps://HOST:PORT?cacertfile=PATH', or add --allow-plain-text"
      : 'open it, or name another with --amqp-url';
    throw new MigrationFault(`Cannot reach the AMQP port ${shown} (${errorText(error)}): ${remedy}.`);
  });
  if (greeting.isOwn) {
    throw new MigrationFault(`${shown} is this cluster: name the old broker, and its AMQP port with --amqp-url.`);
  }
  if (!isOfCluster(greeting, overview)) {
    const names = `'${greeting.clusterName}', expected '${overview.cluster_name}'`;
    throw new MigrationFault(`${shown} belongs to the cluster ${names}: name the right port with --amqp-url.`);
  }
  if (vhost !== undefined) await inVhost(source, vhost, () => {});
}

function checkPermissions(user: string, { users = [], permissions = [], queues = [] }: Definitions): void {
  if (!users.some(({ name }) => name === user)) return; // a login backend decides
  const own = new Map(permissions.filter((row) => row.user === user).map((row) => [row.vhost, row]));
  const allows = (pattern: string | undefined, name: string): boolean => {
    const compiled = compilePattern(pattern || '^$');
    return compiled.type === 'error' || compiled.test(name) === 'match';
  };
  for (const { vhost, name } of queues) {
    const { configure, write, read } = own.get(vhost) ?? {};
    const mayReturn = [configure, write, read].every((pattern) => allows(pattern, returnExchangeOf(name)));
    if (mayReturn && allows(read, name) && allows(write, name)) continue;
    const remedy = `rabbitmqctl set_permissions -p '${vhost}' '${user}' '.*' '.*' '.*'`;
    throw new MigrationFault(
      `The user '${user}' lacks permissions in '${vhost}' on the old broker: run ${remedy} there.`,
    );
  }
}
