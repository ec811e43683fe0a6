/**
 * The findings of `migrate check` and `upgrade check` about requests that the old broker accepts and Warren refuses: ways into
 * topic exchanges, and passive declarations. Definitions do not say which user declares what, so every user counts that has
 * the permissions.
 */
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { ANY_KEY, type PermissionKind, whenDecided } from '../../access/access.ts';
import { InternalPermissions } from '../../access/internal-permissions.ts';
import { Slices } from '../../base/slices.ts';
import { names } from '../../base/words.ts';
import { DEFAULT_EXCHANGE_ALIAS } from '../../broker/base/names.ts';
import { literalKeyOf } from '../../broker/topology/literal-binding.ts';
import { type Definitions, isSession, type Permission } from './items.ts';
import { quotedName } from './plan.ts';
import { type Finding, findingOf } from './review.ts';
import type { SourceExchange, SourceQueue } from './source.ts';

/** An operator must act on each name, so these findings list more of them than others do. */
const LISTED_MAX = 500;
/** Maximum number of names that are matched with permissions. That takes a few seconds. */
export const CHECKS_MAX = 1_000_000;
export const RIGHTS = ['configure', 'write', 'read'] as const;
/** Definitions lack the built-in exchanges. */
const BUILT_IN = {
  '': 'direct',
  'amq.direct': 'direct',
  'amq.fanout': 'fanout',
  'amq.headers': 'headers',
  'amq.match': 'headers',
  'amq.topic': 'topic',
};
const WAYS_REMEDY =
  'Set an x-dead-letter-routing-key that the user may write, use a policy, or allow the keys. ' +
  'Or set topic_permissions.check_indirect = false on Warren, which does not apply to mqtt.exchange.';

export interface RefusalRules {
  /** Returns whether Warren checks the ways into this exchange. */
  checksWaysInto(exchange: string, vhost: string): boolean;
  /** True if the old broker needs no permission for a passive declaration. */
  readonly isPassiveFree: boolean;
  readonly checksMax?: number;
}

export type TopicPermission = Omit<Permission, 'configure'> & { readonly exchange: string };

/** A declaration that lets messages enter an exchange without a publisher. */
interface Way {
  readonly label: string;
  readonly into: string;
  /** Null if the messages keep their keys. */
  readonly routingKey: string | null;
  /** The permissions that the declaration needs besides that to write to `into`. */
  readonly needs: readonly (readonly [PermissionKind, string])[];
}

/** @param live the queues of the old broker, also the temporary ones that definitions lack */
export async function findingsOfRefusals(
  all: Definitions,
  live: readonly SourceQueue[],
  rules: RefusalRules,
): Promise<readonly Finding[]> {
  const review = new Review(all, rules);
  const [queues, exchanges, bindings] = [byVhost(live), byVhost(all.exchanges), byVhost(all.bindings)];
  const topics = byVhost(topicPermissionsOf(all));
  for (const [vhost, permissions] of byVhost(all.permissions)) {
    const objects = {
      queues: queues.get(vhost) ?? [],
      exchanges: exchanges.get(vhost) ?? [],
      bindings: bindings.get(vhost) ?? [],
    };
    await review.addWays(objects, permissions, topics.get(vhost) ?? []);
    if (rules.isPassiveFree) await review.addPassives(objects, permissions);
  }
  const listed = (list: readonly string[], text: string, remedy: string) =>
    findingOf('differs', list, text, remedy, LISTED_MAX);
  return [
    listed(
      review.ways,
      'These users lack a topic permission for the messages that these objects lead into an exchange. Warren accepts the declaration only while the object exists, and refuses it for a new one.',
      WAYS_REMEDY,
    ),
    listed(
      review.limited,
      'These users may write only some topics. Warren refuses them a new queue with this dead-letter exchange, unless its dead-letter routing key is one of those.',
      WAYS_REMEDY,
    ),
    listed(
      review.ignored,
      'Warren applies topic permissions to these exchanges, because they route by topics. The old broker ignores them.',
      'Check that the patterns allow the keys of the applications.',
    ),
    listed(
      review.passives,
      'Warren refuses a passive declaration without any permission for its name. These users may need such a declaration.',
      'If an application checks one of these objects, give its user the configure, write or read permission for it.',
    ),
    listed(
      [...review.unchecked],
      'These virtual hosts have too many users and objects, so not all refused declarations are listed.',
      'Test their applications with this version of Warren first.',
    ),
  ].flat();
}

/** Returns the permissions of the definitions, judged by the rules of this release. */
export function rightsIn(all: Definitions): InternalPermissions {
  const state = new MetadataState();
  for (const row of all.permissions ?? []) state.put('permissions', row);
  for (const row of topicPermissionsOf(all)) state.put('topicPermissions', row);
  return new InternalPermissions(state, () => {});
}

interface Objects {
  readonly queues: readonly SourceQueue[];
  readonly exchanges: readonly SourceExchange[];
  readonly bindings: NonNullable<Definitions['bindings']>;
}

class Review {
  readonly ways: string[] = [];
  readonly limited: string[] = [];
  readonly ignored: string[] = [];
  readonly passives: string[] = [];
  readonly unchecked = new Set<string>();
  private readonly rules: RefusalRules;
  private readonly rights: InternalPermissions;
  private readonly slices = new Slices();
  private checksLeft: number;

  constructor(all: Definitions, rules: RefusalRules) {
    this.rights = rightsIn(all);
    this.rules = rules;
    this.checksLeft = rules.checksMax ?? CHECKS_MAX;
  }

  async addWays(
    objects: Objects,
    permissions: readonly Permission[],
    topics: readonly TopicPermission[],
  ): Promise<void> {
    const declared = new Map(objects.exchanges.map((exchange) => [exchange.name, exchange]));
    const types = new Map([
      ...Object.entries(BUILT_IN),
      ...declared.values().map(({ name, type }) => [name, type] as const),
    ]);
    const waysInto = Map.groupBy(waysOf(objects, types), ({ into }) => into);
    const declarers = new Set(
      permissions.filter(({ configure }) => !/^(\^\$)?$/.test(configure)).map(({ user }) => user),
    );
    for (const [exchange, rows] of Map.groupBy(topics, (row) => row.exchange)) {
      const isPluginTopic = routesLikeTopic(declared.get(exchange));
      if (isPluginTopic) this.ignored.push(quotedName(declared.get(exchange)!));
      const isTopic = isPluginTopic || (types.get(exchange) ?? 'topic') === 'topic';
      if (!isTopic || !this.rules.checksWaysInto(exchange, rows[0]!.vhost)) continue;
      for (const { user, vhost } of rows) {
        const may = (kind: PermissionKind, name: string) => this.rights.isAllowed(user, vhost, kind, name);
        const mayWrite = (key: string | null) =>
          whenDecided(() => this.rights.isTopicAllowed(user, vhost, exchange, 'write', key ?? ANY_KEY, null));
        const ways = waysInto.get(exchange) ?? [];
        if (!(await this.afford(vhost, 1 + ways.length))) return;
        if (!may('write', exchange) || (await mayWrite(null))) continue;
        const countBefore = this.ways.length;
        for (const { label, routingKey, needs } of ways) {
          await this.slices.pause();
          if (needs.every((need) => may(...need)) && !(await mayWrite(routingKey)))
            this.ways.push(`user '${user}' in '${vhost}' for ${label}`);
        }
        if (this.ways.length === countBefore && declarers.has(user))
          this.limited.push(`user '${user}' in '${vhost}' for exchange '${exchange}'`);
      }
    }
  }

  /**
   * Libraries check the exchanges of the queue that they consume, and the queue to which they publish by its name. A user
   * without a right to any object can do nothing but such checks.
   */
  async addPassives({ queues, exchanges, bindings }: Objects, permissions: readonly Permission[]): Promise<void> {
    const queueNames = queues.filter(({ name, exclusive }) => !exclusive && !isSession(name)).map(({ name }) => name);
    const sources = bindings.filter((it) => it.destination_type === 'queue' && !it.source.startsWith('amq.'));
    const usable = [...queueNames, ...exchanges.map(({ name }) => name), ...Object.keys(BUILT_IN).filter(Boolean)];
    const alike = Map.groupBy(permissions, (row) => JSON.stringify(RIGHTS.map((right) => row[right])));
    for (const rows of alike.values()) {
      const { user, vhost } = rows[0]!;
      if (!(await this.afford(vhost, RIGHTS.length * usable.length + sources.length))) return;
      const may = (kind: PermissionKind, name: string) => this.rights.isAllowed(user, vhost, kind, name);
      const closed = new Set(await this.filtered(usable, (name) => !RIGHTS.some((kind) => may(kind, name))));
      const checksQueues = may('write', DEFAULT_EXCHANGE_ALIAS) || usable.every((name) => closed.has(name));
      const read = await this.filtered(sources, (it) => closed.has(it.source) && may('read', it.destination));
      const refused = Object.entries({
        queue: checksQueues ? queueNames.filter((name) => closed.has(name)) : [],
        exchange: [...new Set(read.map(({ source }) => source))],
      }).flatMap(([kind, list]) => (list.length === 0 ? [] : `${kind} ${names(list, 20)}`));
      for (const row of refused.length === 0 ? [] : rows)
        this.passives.push(`user '${row.user}' in '${vhost}' (${refused.join('; ')})`);
    }
  }

  private async filtered<Item>(items: readonly Item[], isWanted: (item: Item) => boolean): Promise<readonly Item[]> {
    const wanted: Item[] = [];
    for await (const batch of this.slices.batches(items)) wanted.push(...batch.filter(isWanted));
    return wanted;
  }

  /** Returns false if the checks would exceed their limit. */
  private async afford(vhost: string, checkCount: number): Promise<boolean> {
    await this.slices.pause();
    if (checkCount > this.checksLeft) {
      this.unchecked.add(`'${vhost}'`);
      return false;
    }
    this.checksLeft -= checkCount;
    return true;
  }
}

function* waysOf({ queues, exchanges, bindings }: Objects, types: ReadonlyMap<string, string>): Generator<Way> {
  const toDeclare = (name: string): Way['needs'] => [
    ['configure', name],
    ['read', name],
  ];
  for (const { name, arguments: table } of queues) {
    const [into, key] = [table?.['x-dead-letter-exchange'], table?.['x-dead-letter-routing-key']];
    const routingKey = typeof key === 'string' ? key : null;
    if (typeof into === 'string') yield { label: `queue '${name}'`, into, routingKey, needs: toDeclare(name) };
  }
  for (const { name, arguments: table } of exchanges) {
    const into = table?.['alternate-exchange'];
    if (typeof into === 'string') yield { label: `exchange '${name}'`, into, routingKey: null, needs: toDeclare(name) };
  }
  for (const { source, destination: into, destination_type, routing_key = '' } of bindings) {
    if (destination_type !== 'exchange') continue;
    const routingKey = literalKeyOf(types.get(source) ?? '', routing_key);
    yield {
      label: `the binding '${routing_key}' from '${source}' to '${into}'`,
      into,
      routingKey,
      needs: [['read', source]],
    };
  }
}

export function routesLikeTopic(exchange: SourceExchange | undefined): boolean {
  const isDelayed = exchange?.type === 'x-delayed-message';
  return isDelayed ? exchange.arguments?.['x-delayed-type'] === 'topic' : exchange?.type === 'x-influxdb-storage';
}

export function topicPermissionsOf({ topic_permissions: rows = [] }: Definitions): readonly TopicPermission[] {
  return rows.map(({ user, vhost, exchange, write, read }) => {
    return { user: `${user}`, vhost: `${vhost}`, exchange: `${exchange}`, write: `${write}`, read: `${read}` };
  });
}

function byVhost<Row extends { readonly vhost: string }>(rows: readonly Row[] = []): Map<string, Row[]> {
  return Map.groupBy(rows, ({ vhost }) => vhost);
}
