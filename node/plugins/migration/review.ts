/** Selects the definitions to copy, and lists the findings of `migrate check`. Pure. */
import { keyOf, OWN_PREFIX, type QueueName, textOf } from './plan.ts';
import type { SourceExchange, SourceQueue } from './source.ts';

const COPIED_COMPONENTS = ['operator_policy', 'vhost-limits'];
const IDENTITY = ['cluster_name', 'internal_cluster_id', 'imported_definition_hash'];
/** A node opens at most this many connections, and each queue needs one. */
export const QUEUES_MAX = 2000;
const NAMES_MAX = 5;

type Fields = Readonly<Record<string, unknown>>;
type Policy = QueueName & { readonly 'apply-to'?: string; readonly definition: Fields };
export type Permission = Readonly<Record<'user' | 'vhost' | 'configure' | 'write' | 'read', string>>;

export interface Definitions {
  readonly vhosts?: readonly Fields[];
  readonly users?: readonly { readonly name: string }[];
  readonly permissions?: readonly Permission[];
  readonly parameters?: readonly (QueueName & { readonly component: string })[];
  readonly global_parameters?: readonly { readonly name: string; readonly value: unknown }[];
  readonly policies?: readonly Policy[];
  readonly exchanges?: readonly SourceExchange[];
  readonly queues?: readonly SourceQueue[];
  readonly bindings?: readonly Readonly<Record<'vhost' | 'source' | 'destination' | 'destination_type', string>>[];
}

export type Finding = {
  readonly kind: 'differs' | 'stays';
  /** The first few. */
  readonly names: readonly string[];
  readonly count: number;
  readonly text: string;
  readonly remedy: string;
};

export function findingOf(kind: Finding['kind'], names: readonly string[], text: string, remedy: string): Finding[] {
  return names.length === 0 ? [] : [{ kind, names: names.slice(0, NAMES_MAX), count: names.length, text, remedy }];
}

export function isStream(queue: SourceQueue): boolean {
  return (queue.type ?? queue.arguments?.['x-queue-type']) === 'stream';
}

/** Such a queue is never consumed, because the end of our consumer could delete it. */
function isTemporary(queue: SourceQueue): boolean {
  return queue.exclusive === true || queue.auto_delete === true;
}

function isSession({ name }: SourceQueue): boolean {
  return name.startsWith('mqtt-subscription-');
}

function isOfFederation(queue: SourceQueue): boolean {
  return queue.arguments?.['x-internal-purpose'] === 'federation';
}

function isCopied(queue: SourceQueue): boolean {
  return ![isTemporary, isSession, isOfFederation].some((test) => test(queue));
}

/** The messages of a stream do not move, because a consumer cannot remove them from the old broker. */
export function isMoved(queue: SourceQueue): boolean {
  return isCopied(queue) && !isStream(queue);
}

/** @param hasUser true for a user of Warren, which keeps its password and tags */
export function copyOf(all: Definitions, hasUser: (name: string) => boolean): Required<Definitions> {
  const queues = (all.queues ?? []).filter(isCopied);
  const isInternal = ({ name, type }: SourceExchange) =>
    type === 'x-federation-upstream' || name.startsWith(OWN_PREFIX);
  const internal = new Set((all.exchanges ?? []).filter(isInternal).map(keyOf));
  const copied = new Set(queues.map(keyOf));
  return {
    ...all,
    vhosts: all.vhosts ?? [],
    users: (all.users ?? []).filter(({ name }) => !hasUser(name)),
    permissions: all.permissions ?? [],
    parameters: (all.parameters ?? []).filter(({ component }) => COPIED_COMPONENTS.includes(component)),
    global_parameters: (all.global_parameters ?? []).filter(({ name }) => !IDENTITY.includes(name)),
    policies: (all.policies ?? []).flatMap(copiedPolicy),
    exchanges: (all.exchanges ?? []).filter((exchange) => !isInternal(exchange)),
    queues,
    bindings: (all.bindings ?? []).filter(({ vhost, source, destination, destination_type: kind }) => {
      const key = keyOf({ vhost, name: destination });
      return !internal.has(keyOf({ vhost, name: source })) && (kind === 'queue' ? copied.has(key) : !internal.has(key));
    }),
  };
}

function copiedPolicy(policy: Policy): Policy[] {
  const entries = Object.entries(policy.definition).filter(([key]) => !key.startsWith('federation-'));
  const definition = Object.fromEntries(entries);
  const nodes = definition['ha-params'];
  if (Array.isArray(nodes)) Object.assign(definition, { 'ha-mode': 'exactly', 'ha-params': nodes.length });
  return entries.length === 0 ? [] : [{ ...policy, definition }];
}

/** @param live the queues with their statistics */
export function findingsOf(
  all: Definitions,
  live: readonly SourceQueue[],
  hasUser: (name: string) => boolean,
): readonly Finding[] {
  const named = <Item extends QueueName>(items: readonly Item[] | undefined, test: (item: Item) => unknown) =>
    (items ?? []).filter(test).map(textOf);
  const moving = live.filter(isMoved);
  const has = (queue: SourceQueue, key: string) =>
    queue.arguments?.[`x-${key}`] ?? queue.effective_policy_definition?.[key];
  const ofType = (...types: string[]) => named(all.exchanges, ({ type }) => types.includes(type));
  return [
    findingOf(
      'differs',
      (all.users ?? []).filter(({ name }) => hasUser(name)).map(({ name }) => `'${name}'`),
      'Users that exist in Warren keep the password and the tags that they have here.',
      'If the passwords differ, use warrenctl change_password.',
    ),
    findingOf(
      'differs',
      named(all.policies, ({ definition }) => definition['ha-mode'] === 'nodes'),
      'Policies that name nodes get ha-mode exactly, with the same number of replicas.',
      "Set them again with the names of Warren's nodes if the place matters.",
    ),
    findingOf(
      'differs',
      named(all.policies, ({ definition: it }) => it['ha-mode'] && it['ha-promote-on-failure'] === undefined),
      'After a failure, a mirrored queue waits for a replica that has all messages.',
      'Set ha-promote-on-failure to always if availability matters more than messages.',
    ),
    findingOf(
      'differs',
      named(moving, (queue) => has(queue, 'message-ttl') !== undefined),
      'A moved message starts its TTL again.',
      'Let short delays run out before the start, if they must be exact.',
    ),
    findingOf(
      'differs',
      named(moving, (queue) => has(queue, 'single-active-consumer') === true || queue.exclusive_consumer_tag),
      'Each broker has its own single active or exclusive consumer, and a move refuses an exclusive one.',
      'Stop all consumers of such a queue, and start them on Warren when its messages have moved.',
    ),
    findingOf(
      'differs',
      named(moving, ({ message_stats: stats }) => stats?.get || stats?.get_no_ack),
      'Readers that poll with basic.get are not consumers, so their messages move to Warren at once.',
      'Switch these readers first.',
    ),
    findingOf(
      'differs',
      ofType('x-consistent-hash', 'x-modulus-hash'),
      'A hash exchange may choose another queue for a key in Warren.',
      'Switch its publishers together, when its queues are empty, if the order for each key matters.',
    ),
    findingOf(
      'stays',
      named(live, isTemporary),
      'Exclusive and auto-delete queues, and direct reply-to, get only what is published on their own broker.',
      'Switch these subscribers, and clients that wait for replies, together with their publishers.',
    ),
    findingOf(
      'stays',
      named(live, isStream),
      'Streams are declared in Warren, but their messages and stored offsets are not copied.',
      'Switch their publishers and consumers together, copy old messages with a shovel, and end with migrate finish --force.',
    ),
    findingOf(
      'stays',
      named(live, isSession),
      'MQTT sessions and retained messages cannot be read out.',
      'Let these clients read their messages, and switch them together with their publishers.',
    ),
    findingOf(
      'stays',
      ofType('x-delayed-message'),
      'Delayed messages cannot be read out. They move when they are due.',
      'Keep the old broker until then: migrate finish counts them.',
    ),
    findingOf(
      'stays',
      ofType('x-recent-history', 'x-lvc', 'x-message-deduplication'),
      'The memory of an exchange cannot be read out.',
      'Publish the current values again on Warren.',
    ),
    findingOf(
      'stays',
      [
        ...named(all.parameters, ({ component }) => !COPIED_COMPONENTS.includes(component)),
        ...named(all.policies, ({ definition }) =>
          Object.keys(definition).some((key) => key.startsWith('federation-')),
        ),
        ...named(live, isOfFederation),
      ],
      'Shovels and federation are not copied, because they must not run on both brokers.',
      'Treat each as an application: delete it there, then set it here.',
    ),
  ].flat();
}
