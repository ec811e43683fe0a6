/** `migrate check`: reads the old broker, verifies our access to it, and previews the import. It changes nothing. */
import { errorText } from '../../../proto/base/error-text.ts';
import { compilePattern } from '../../../proto/base/pattern.ts';
import type { ServedNode } from '../../plugin-host/built-in.ts';
import { parseUri } from '../../plugin-host/links/uri.ts';
import { returnExchangeOf } from './bridge.ts';
import { keyOf, type Plan, type QueueName } from './plan.ts';
import { copyOf, type Definitions, type Finding, findingOf, findingsOf, isMoved, QUEUES_MAX } from './review.ts';
import { countReady, inVhosts, lacksPermissions, MigrationFault, type Source, type SourceQueue } from './source.ts';

interface Overview {
  readonly cluster_name?: string;
  readonly rabbitmq_version?: string;
  readonly listeners?: readonly { readonly protocol: string; readonly port: number }[];
}

export type Report = {
  readonly source: string;
  readonly version: string;
  /** The number of objects of each kind. */
  readonly moves: Readonly<Record<string, number>>;
  readonly findings: readonly Finding[];
};

export interface Checked {
  readonly report: Report;
  readonly plan: Plan;
  readonly copy: Definitions;
}

/** @throws MigrationFault, AdminRefusal */
export async function check(node: ServedNode, source: Source, givenAmqpUrl: string | null): Promise<Checked> {
  const overview = await source.get<Overview>('overview');
  const all = await source.get<Definitions>('definitions');
  const live = await source.list<SourceQueue>('queues');
  const { tags } = await source.get<{ tags?: string | string[] }>('whoami');
  const hasUser = (name: string): boolean => node.metadata.view.get('users', name) !== null;
  const copy = copyOf(all, hasUser);
  const moved = copy.queues.filter(isMoved);
  if (moved.length > QUEUES_MAX) {
    const remedy = 'delete unused ones, or use import_definitions and shovels';
    throw new MigrationFault(`The old broker has ${moved.length} queues, expected at most ${QUEUES_MAX}: ${remedy}.`);
  }
  const amqpUrl = amqpUrlOf(source, overview, givenAmqpUrl);
  await checkIdentity(node, amqpUrl, overview, copy.queues.slice(0, 1));
  checkPermissions(parseUri(amqpUrl).user, all, moved);
  const ready = await countReady(amqpUrl, moved);
  const queues = moved.map(({ vhost, name }) => ({
    vhost,
    name,
    backlog: ready.get(keyOf({ vhost, name })) ?? 0,
  }));
  const { skipped } = await node.operations.definitions.preview(JSON.stringify(copy), { skipsUnsupported: true });
  const kinds = ['vhosts', 'users', 'permissions', 'policies', 'exchanges', 'queues', 'bindings'] as const;
  const report = {
    source: source.shown,
    version: String(overview.rabbitmq_version),
    moves: {
      ...Object.fromEntries(kinds.map((kind) => [kind, copy[kind].length])),
      messages: queues.reduce((sum, { backlog }) => sum + backlog, 0),
    },
    findings: [
      ...findingsOf(all, live, hasUser),
      ...findingOf(
        'stays',
        skipped.map((line) => line.replace(/^line \d+, column \d+: /, '')),
        'Warren lacks the type of these exchanges, so they and their bindings are not copied.',
        'Enable its plugin with rabbitmq-plugins, and repeat this command.',
      ),
    ],
  };
  const mayImpersonate = givenAmqpUrl === null && tags?.includes('impersonator') === true;
  return { report, copy, plan: { url: source.url.href, amqpUrl, phase: 'moving', mayImpersonate, queues } };
}

/** Returns a URL with credentials and without a virtual host. */
function amqpUrlOf({ url, shown }: Source, { listeners = [] }: Overview, given: string | null): string {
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
  const protocols = url.protocol === 'https:' ? ['amqp/ssl', 'amqp'] : ['amqp', 'amqp/ssl'];
  const [listener] = protocols.flatMap((name) => listeners.filter(({ protocol }) => protocol === name));
  if (listener === undefined) throw new MigrationFault(`${shown} reports no AMQP port: name it with --amqp-url.`);
  return `${listener.protocol === 'amqp' ? 'amqp' : 'amqps'}://${credentials}${url.hostname}:${listener.port}`;
}

/** Behind a proxy or in a container, the reported port can belong to another broker, even to this one. */
function checkIdentity(node: ServedNode, amqpUrl: string, overview: Overview, queues: readonly QueueName[]) {
  const { shown } = parseUri(amqpUrl);
  return inVhosts(amqpUrl, queues, ({ connection }) => {
    const { cluster_name: name, platform } = connection.serverProperties;
    if (name === node.operations.node.status().clusterName && !String(platform).includes('Erlang')) {
      throw new MigrationFault(`${shown} is this cluster: name the old broker, and its AMQP port with --amqp-url.`);
    }
    if (name !== overview.cluster_name) {
      const names = `'${name}', expected '${overview.cluster_name}'`;
      throw new MigrationFault(`${shown} belongs to the cluster ${names}: name the right port with --amqp-url.`);
    }
  });
}

function checkPermissions(user: string, { users = [], permissions = [] }: Definitions, queues: readonly QueueName[]) {
  if (!users.some(({ name }) => name === user)) return; // a login backend decides
  const own = new Map(permissions.filter((row) => row.user === user).map((row) => [row.vhost, row]));
  const allows = (pattern: string | undefined, name: string): boolean => {
    const compiled = compilePattern(pattern || '^$');
    return compiled.type === 'error' || compiled.test(name) === 'match';
  };
  for (const { vhost, name } of queues) {
    const { configure, write, read } = own.get(vhost) ?? {};
    const mayReturn = [configure, write, read].every((pattern) => allows(pattern, returnExchangeOf(name)));
    if (!mayReturn || !allows(read, name) || !allows(write, name)) throw lacksPermissions(user, vhost);
  }
}
