/**
 * Compares the definitions of two brokers. Pure.
 *
 * A record has the content that each item had when both sides last agreed. An item is copied only if the destination
 * still has that content, so a change that was made there is never overwritten.
 */
import { createHash } from 'node:crypto';
import { WORK_KEYS } from '../../../cluster/metadata/work-keys.ts';
import { isObject } from '../../../proto/base/text/json.ts';
import { namedValues, parameterValue } from '../../admin/definitions/fields.ts';
import type { SourceExchange, SourceQueue } from './source.ts';

type Fields = Readonly<Record<string, unknown>>;
export type Permission = Readonly<Record<'user' | 'vhost' | 'configure' | 'write' | 'read', string>>;

/** RabbitMQ's definitions.json. */
export interface Definitions {
  readonly rabbit_version?: string;
  readonly vhosts?: readonly { readonly name: string }[];
  readonly users?: readonly { readonly name: string }[];
  readonly permissions?: readonly Permission[];
  readonly topic_permissions?: readonly Fields[];
  readonly parameters?: readonly Readonly<Record<'vhost' | 'name' | 'component', string>>[];
  readonly global_parameters?: readonly { readonly name: string; readonly value: unknown }[];
  readonly policies?: readonly {
    readonly vhost: string;
    readonly name: string;
    readonly 'apply-to'?: string;
    readonly definition: Fields;
  }[];
  readonly exchanges?: readonly SourceExchange[];
  readonly queues?: readonly SourceQueue[];
  readonly bindings?: readonly (Readonly<Record<'vhost' | 'source' | 'destination' | 'destination_type', string>> & {
    readonly routing_key?: string;
    readonly arguments?: Fields;
  })[];
}

export type Kind = Exclude<keyof Definitions, 'rabbit_version'>;

export interface Item {
  readonly kind: Kind;
  /** The same on both brokers for the same content. Both import it. */
  readonly json: Fields;
  /** Null for an item of the whole cluster. */
  readonly vhost: string | null;
  /** Hashes of the fields that identify the item, and of all its fields. */
  readonly key: string;
  readonly content: string;
}

/** `content` by `key`. */
export type Agreed = ReadonlyMap<string, string>;

export interface Differences {
  readonly puts: readonly Item[];
  /** Items of the destination. A changed queue or exchange is also in `puts`. */
  readonly removals: readonly Item[];
  /** Items that were changed or deleted on the destination, and stay so. */
  readonly kept: readonly Item[];
  /** Virtual hosts, queues and exchanges that were deleted on the destination, and are in `puts` because applications use them. */
  readonly restored: readonly Item[];
}

/** The fields that identify an item, in the order in which items can be created. */
const IDENTITIES: Readonly<Record<Kind, readonly string[]>> = {
  vhosts: ['name'],
  users: ['name'],
  permissions: ['vhost', 'user'],
  topic_permissions: ['vhost', 'user', 'exchange'],
  global_parameters: ['name'],
  parameters: ['vhost', 'name'],
  policies: ['vhost', 'name'],
  exchanges: ['vhost', 'name'],
  queues: ['vhost', 'name'],
  bindings: ['vhost', 'source', 'destination_type', 'destination', 'routing_key', 'arguments'],
};
const OWN_PARAMETERS = ['cluster_name', 'internal_cluster_id', 'imported_definition_hash', 'cluster_tags'];

export function isTopology({ kind }: Item): boolean {
  return kind === 'exchanges' || kind === 'queues' || kind === 'bindings';
}

export function isSession(queue: string): boolean {
  return queue.startsWith('mqtt-subscription-');
}

/** RabbitMQ keeps a delayed will in such a queue. In Warren, the return of its client would not cancel it. */
export function isWill(queue: string): boolean {
  return queue.startsWith('mqtt-will-');
}

export function typeOf(queue: Pick<SourceQueue, 'type' | 'arguments'>): 'classic' | 'quorum' | 'stream' {
  const given = String(queue.arguments?.['x-queue-type'] ?? queue.type);
  return (['quorum', 'stream'] as const).find((type) => given.includes(type)) ?? 'classic';
}

/** Returns the items that are copied. MQTT sessions have another form on each broker, and links must not run twice. */
export function itemsOf(all: Definitions): readonly Item[] {
  return (Object.keys(IDENTITIES) as Kind[]).flatMap((kind) =>
    (all[kind] ?? []).flatMap((given) => {
      const json = normalized(kind, given as Fields, all);
      return json === null ? [] : [itemOf(kind, json)];
    }),
  );
}

export function itemOf(kind: Kind, json: Fields): Item {
  const vhost = (kind === 'vhosts' ? json['name'] : json['vhost']) as string | undefined;
  // A broker may add the default type to the arguments of a queue.
  const { 'x-queue-type': _type, ...rest } = namedValues(json['arguments']);
  const content = hashOf(kind === 'queues' ? { ...json, arguments: rest } : json);
  return { kind, json, vhost: vhost ?? null, key: keyIn(kind, json), content };
}

export function keyIn(kind: Kind, json: Fields): string {
  return hashOf([kind, ...IDENTITIES[kind].map((field) => json[field])]);
}

export function documentOf(items: readonly Item[]): Definitions {
  const document: Partial<Record<Kind, object[]>> = {};
  for (const { kind, json } of items) (document[kind] ??= []).push(json);
  return document as Definitions;
}

/** Returns a policy or operator policy without the keys that this version of RabbitMQ refuses, unless none is left. */
export function acceptedBy(version: string, item: Item): readonly Item[] {
  const { kind, json } = item;
  const policy = kind === 'policies' ? json : kind === 'parameters' ? json['value'] : null;
  if (!isObject(policy) || !isObject(policy['definition'])) return [item];
  const isFrom = (least: string): boolean => version.localeCompare(least, 'en', { numeric: true }) >= 0;
  const accepted = Object.entries(policy['definition']).filter(([key, value]) => {
    if (key === 'message-deduplication') return false;
    if (WORK_KEYS.has(key)) return isFrom('4.3') && /^delayed-retry-(type|min|max)$/.test(key);
    return isFrom('4') ? !key.startsWith('ha-') : key !== 'delivery-limit' || value !== -1;
  });
  const changed = { ...policy, definition: Object.fromEntries(accepted) };
  return accepted.length === 0 ? [] : [{ ...item, json: kind === 'policies' ? changed : { ...json, value: changed } }];
}

export function labelOf({ kind, json, vhost }: Item): string {
  const { name, user, source, destination } = json;
  const word =
    kind === 'parameters' ? 'operator policy' : kind.replace(/ies$/, 'y').replace(/s$/, '').replace('_', ' ');
  const what = kind === 'bindings' ? `from '${source}' to '${destination}'` : name ? `'${name}'` : `of '${user}'`;
  return `${word} ${what}${vhost === null || vhost === '/' || kind === 'vhosts' ? '' : ` in '${vhost}'`}`;
}

/**
 * @param isWanted selects the items to compare
 * @param mayRemove is asked for each item of the destination that would be deleted or declared again
 */
export function differencesOf(
  from: readonly Item[],
  to: readonly Item[],
  agreed: Agreed,
  isWanted: (item: Item) => boolean,
  mayRemove: (item: Item) => boolean,
): Differences {
  const [puts, removals, kept, restored]: [Item[], Item[], Item[], Item[]] = [[], [], [], []];
  const present = new Map(to.map((item) => [item.key, item]));
  const created = new Set<string>();
  /** Queues and exchanges that were declared again in another form, and have lost their bindings that way. */
  const replaced = new Set<string>();
  for (const item of from.filter(isWanted)) {
    const { key, kind } = item;
    const [other, before] = [present.get(key), agreed.get(key)];
    const needs = needsOf(item);
    const isNeeded = needs.some((need) => created.has(need) || (other === undefined && replaced.has(need)));
    const isDeclared = kind === 'queues' || kind === 'exchanges' || (kind === 'vhosts' && other === undefined);
    if (other?.content === item.content && !isNeeded) continue;
    if (needs.some((need) => !present.has(need) && !created.has(need))) continue;
    const isChanged = other?.content !== before && other?.content !== item.content;
    if (other === undefined ? isChanged && !isDeclared && !isNeeded : isChanged || (isDeclared && !mayRemove(other))) {
      if (isDeclared) replaced.add(key);
      kept.push(item);
      continue;
    }
    if (isDeclared && other !== undefined) removals.push(other);
    if (isDeclared && isChanged && item.json['durable'] !== false) restored.push(item);
    if (isDeclared || other === undefined) created.add(key);
    puts.push(item);
  }
  const given = new Set(from.map(({ key }) => key));
  for (const item of to) {
    if (given.has(item.key) || !agreed.has(item.key) || !isWanted(item)) continue;
    (agreed.get(item.key) === item.content && mayRemove(item) ? removals : kept).push(item);
  }
  return { puts, removals, kept, restored };
}

/** Returns the record after a copy. It forgets the items that neither side has. */
export function agreedBetween(one: readonly Item[], other: readonly Item[], before: Agreed): Agreed {
  const contents = new Map(one.map(({ key, content }) => [key, content]));
  const agreed = new Map<string, string>();
  for (const { key } of [...one, ...other]) if (before.has(key)) agreed.set(key, before.get(key)!);
  for (const { key, content } of other) if (contents.get(key) === content) agreed.set(key, content);
  return agreed;
}

/** Returns the keys of the items without which this one cannot exist, among those that are compared with it. */
function needsOf({ kind, json, vhost }: Item): readonly string[] {
  if ('user' in json) return [keyIn('users', { name: json['user'] }), keyIn('vhosts', { name: vhost })];
  if (kind === 'policies' || kind === 'parameters') return [keyIn('vhosts', { name: vhost })];
  if (kind !== 'bindings') return [];
  const ends = [
    ['exchanges', json['source']],
    [json['destination_type'] === 'queue' ? 'queues' : 'exchanges', json['destination']],
  ] as [Kind, string][];
  return ends
    .filter(([each, name]) => each === 'queues' || !name.startsWith('amq.'))
    .map(([each, name]) => keyIn(each, { vhost, name }));
}

function normalized(kind: Kind, json: Fields, all: Definitions): Fields | null {
  const pick = (...fields: string[]) => Object.fromEntries(fields.map((field) => [field, json[field]]));
  const [name, table] = [String(json['name']), namedValues(json['arguments'])];
  const valueIn = (parameter: object) => parameterValue(parameter as Fields, all as Fields);
  switch (kind) {
    case 'vhosts': {
      const fields: Fields = { ...json, ...namedValues(json['metadata']) };
      const { description, tags, default_queue_type: type, protected_from_deletion: isProtected } = fields;
      const guarded = isProtected === true ? { protected_from_deletion: true } : {};
      const given = all.parameters?.find(({ component, vhost }) => component === 'vhost-limits' && vhost === name);
      const limits = namedValues(given === undefined ? json['limits'] : valueIn(given));
      const typed = type === 'quorum' || type === 'stream' ? { default_queue_type: type } : {};
      return { name, limits, metadata: { description: description || '', tags: listOf(tags), ...typed, ...guarded } };
    }
    case 'users': {
      const login = pick('password_hash', 'hashing_algorithm');
      return { name, ...login, tags: listOf(json['tags']), limits: namedValues(json['limits']) };
    }
    case 'permissions':
      return pick('vhost', 'user', 'configure', 'write', 'read');
    case 'topic_permissions':
      return pick('vhost', 'user', 'exchange', 'write', 'read');
    case 'global_parameters':
      return OWN_PARAMETERS.includes(name) ? null : { name, value: valueIn(json) };
    case 'parameters':
      if (json['component'] !== 'operator_policy') return null;
      return { ...pick('vhost', 'component', 'name'), value: policyOf(namedValues(valueIn(json))) };
    case 'policies':
      return { ...pick('vhost', 'name'), ...policyOf(json) };
    case 'exchanges':
      if (name === '' || name.startsWith('amq.')) return null;
      return { ...pick('vhost', 'name', 'type', 'durable', 'auto_delete', 'internal'), arguments: table };
    case 'queues':
      if (isSession(name) || isWill(name) || json['exclusive'] === true) return null;
      return { ...pick('vhost', 'name', 'durable', 'auto_delete'), type: typeOf(json), arguments: table };
    case 'bindings':
      if (json['source'] === '' || isSession(String(json['destination']))) return null;
      return { ...pick(...IDENTITIES.bindings), arguments: withVoids(table) };
  }
}

/** RabbitMQ exports a void value, which asks only for the presence of a header, as the text `undefined`. */
function withVoids(table: Fields): Fields {
  return Object.fromEntries(Object.entries(table).map(([name, value]) => [name, value === 'undefined' ? null : value]));
}

/** The nodes of the old broker do not exist in Warren, so a list of them becomes a number. */
function policyOf({ pattern, priority = 0, 'apply-to': applyTo = 'all', definition: given }: Fields): Fields {
  const definition = namedValues(given);
  const nodes = definition['ha-params'];
  const counted = Array.isArray(nodes) ? { 'ha-mode': 'exactly', 'ha-params': nodes.length } : {};
  return { pattern, priority, 'apply-to': applyTo, definition: { ...definition, ...counted } };
}

function listOf(tags: unknown): readonly string[] {
  return String(tags ?? '').match(/[^,\s]+/g) ?? [];
}

function hashOf(value: unknown): string {
  const sorted = (_key: string, part: unknown) =>
    isObject(part) ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1))) : part;
  return createHash('sha256').update(JSON.stringify(value, sorted)).digest('base64url').slice(0, 12);
}
