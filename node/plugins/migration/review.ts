/** Lists the findings of `migrate check`. Pure. */
import type { Tables } from '../../../cluster/metadata/features.ts';
import {
  BEHAVIOUR_PARAMETER,
  type BehaviourName,
  behaviourNameOf,
  storedBehaviour,
} from '../../../cluster/metadata/quorum-behaviour.ts';
import { type Definitions, type Differences, isSession, isWill, labelOf } from './items.ts';
import { type QueueName, quotedName } from './plan.ts';
import type { Targets } from './relays.ts';
import type { SourceConnection, SourceQueue } from './source.ts';

export const NAMES_MAX = 5;
/** The cutover and the mover each use a delivery, and so does an interruption. */
const DELIVERIES_MIN = 3;
/** RabbitMQ's default limit for the expiry of an MQTT session. */
const MQTT_EXPIRY_MS = 86_400_000;

export type Finding = {
  readonly kind: 'differs' | 'stays';
  /** The first few. */
  readonly names: readonly string[];
  readonly count: number;
  readonly text: string;
  readonly remedy: string;
};

export function findingOf(
  kind: Finding['kind'],
  names: readonly string[],
  text: string,
  remedy: string,
  namesMax = NAMES_MAX,
): Finding[] {
  return names.length === 0 ? [] : [{ kind, names: names.slice(0, namesMax), count: names.length, text, remedy }];
}

/** Returns the value of an argument or of the policy. */
export function settingOf(queue: SourceQueue, key: string): unknown {
  return queue.arguments?.[`x-${key}`] ?? queue.effective_policy_definition?.[key];
}

/** Its messages only wait until they expire. */
export function isDelayQueue(queue: SourceQueue): boolean {
  return settingOf(queue, 'dead-letter-exchange') !== undefined && !queue.consumers;
}

export function dropsUnacknowledged(queue: SourceQueue): boolean {
  return settingOf(queue, 'delivery-limit') === 0 && (queue.consumers ?? 0) + (queue.messages_unacknowledged ?? 0) > 0;
}

export function canRelay({ protocol, hasCertificateLogin }: SourceConnection, targets: Targets): boolean {
  if (hasCertificateLogin) return false;
  if (/MQTT|STOMP/.test(protocol)) return targets[protocol.includes('MQTT') ? 'mqtt' : 'stomp'] !== null;
  // A new connection has no statistics yet, and a direct one belongs to a link.
  return /^(AMQP 0-|Direct|$)/.test(protocol);
}

export function findingsOfCopies(copies: readonly Differences[]): readonly Finding[] {
  const labels = (part: keyof Differences) => copies.flatMap((copy) => copy[part].map(labelOf));
  return [
    ...findingOf(
      'differs',
      labels('kept'),
      'These stay as they are in Warren, where they were created, changed or deleted.',
      "Change them in Warren if the old broker's version must apply, as with warrenctl change_password. For a queue or exchange of a relayed virtual host, use the HTTP API with ?copy=true.",
    ),
    ...findingOf(
      'differs',
      labels('restored'),
      'These were deleted in Warren, and are declared again because the old broker has them.',
      'Delete them on the old broker.',
    ),
  ];
}

/** Returns the value of `quorum_queue_behaviour` that matches the old broker. Another Warren may have its own value. */
export function behaviourOfSource({
  rabbit_version: version = '',
  global_parameters: all,
}: Definitions): BehaviourName {
  const own = behaviourNameOf(all?.find(({ name }) => name === BEHAVIOUR_PARAMETER)?.value);
  const [major = 0, minor = 0] = version.match(/\d+/g)?.map(Number) ?? [];
  return own ?? (major < 4 ? '3.13' : major > 4 || minor > 3 ? '4.4' : minor < 3 ? '4.0' : '4.3');
}

/** Returns whether `migrate start` must set `quorum_queue_behaviour`. It never replaces a value. */
export function setsBehaviour(wanted: BehaviourName, view: Tables): boolean {
  return wanted !== '3.13' && storedBehaviour(view) === null;
}

export function findingsOfBehaviour(wanted: BehaviourName, view: Tables): readonly Finding[] {
  const present = storedBehaviour(view) ?? '3.13';
  if (present === wanted || (present >= '4.3' && wanted >= '4.3')) return []; // 4.4 has the rules of 4.3
  const names = [`global parameter '${BEHAVIOUR_PARAMETER}'`];
  const command = (name: string) => `warrenctl set_global_parameter ${BEHAVIOUR_PARAMETER} ${name}`;
  if (setsBehaviour(wanted, view)) {
    const text = `migrate start gives all quorum queues in Warren the rules of RabbitMQ ${wanted}, like those of the old broker.`;
    return findingOf('differs', names, text, `None is needed. To keep the rules of 3.13, run ${command('3.13')}.`);
  }
  const text = `Quorum queues follow the rules of RabbitMQ ${present} in Warren, and those of ${wanted} on the old broker.`;
  return findingOf('differs', names, text, `Run ${command(wanted)}.`);
}

/** @param live the queues with their statistics */
export function findingsOf(all: Definitions, live: readonly SourceQueue[]): readonly Finding[] {
  const named = <Item extends QueueName>(items: readonly Item[] | undefined, test: (item: Item) => unknown) =>
    (items ?? []).filter(test).map(quotedName);
  const ofType = (...types: string[]) => named(all.exchanges, ({ type }) => types.includes(type));
  const limitOf = (queue: SourceQueue) => Number(settingOf(queue, 'delivery-limit'));
  return [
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
      named(live, (queue) => settingOf(queue, 'message-ttl') !== undefined),
      'A moved message starts its TTL again.',
      'Let short delays run out before the cutover, if they must be exact.',
    ),
    findingOf(
      'differs',
      named(live, (queue) => limitOf(queue) >= 0 && limitOf(queue) < DELIVERIES_MIN),
      'These queues allow few deliveries. The cutover uses one of each unacknowledged message, and so does each interruption.',
      'Raise their delivery limit on the old broker until the end.',
    ),
    findingOf(
      'differs',
      named(
        live,
        (queue) => queue.type === 'classic' && (settingOf(queue, 'delayed-retry-type') ?? 'disabled') !== 'disabled',
      ),
      'These classic queues delay their retries in Warren, and then also obey a delivery limit. RabbitMQ ignores both.',
      'Apply the policy to quorum_queues only, if that is not wanted.',
    ),
    findingOf(
      'differs',
      (all.bindings ?? [])
        .filter(({ arguments: table = {} }) =>
          Object.values(table).some((it) => typeof it === 'number' && it % 1 !== 0),
        )
        .map(({ vhost, destination: name }) => quotedName({ vhost, name })),
      'Bindings of these have a fraction in their arguments. RabbitMQ exports a decimal wrongly, so it would not match.',
      'If it is a decimal, let the application bind again when it reconnects.',
    ),
    findingOf(
      'differs',
      ofType('x-consistent-hash', 'x-modulus-hash'),
      'A hash exchange may choose another queue for a key in Warren.',
      'Cut over when its queues are empty, if the order for each key matters.',
    ),
    findingOf(
      'differs',
      named(live, (queue) => isSession(queue.name) && settingOf(queue, 'expires') === MQTT_EXPIRY_MS),
      'RabbitMQ deletes these MQTT sessions a day after their clients have left. By default, Warren keeps a session as long as its client asks, which is for ever in MQTT 3.',
      'To keep the limit, set mqtt.max_session_expiry_interval_seconds = 86400.',
    ),
    findingOf(
      'stays',
      named(live, (queue) => queue.exclusive === true || (queue.auto_delete === true && queue.consumers)),
      'Exclusive and auto-delete queues end with their connections at the cutover, as in a restart.',
      'Their applications must declare them again, and repeat the requests that have no reply.',
    ),
    findingOf(
      'stays',
      named(live, ({ name }) => isSession(name) || isWill(name)),
      'Persistent MQTT sessions move, but retained messages, delayed wills and in 3.13 the options of subscriptions do not.',
      'Publish the retained messages again after the cutover, and let clients with such options subscribe again.',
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
      'Publish the current values again after the cutover.',
    ),
    findingOf(
      'stays',
      named(all.parameters, ({ component }) => !['operator_policy', 'vhost-limits'].includes(component)),
      'Shovels and federation upstreams are not copied, because they must not run on both brokers.',
      'Delete each on the old broker before the cutover, and set it here. It starts with the cutover.',
    ),
  ].flat();
}
