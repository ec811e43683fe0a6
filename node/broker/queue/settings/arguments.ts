/**
 * Checks the queue arguments of `queue-options.ts`, and combines them with the policy. Also defines which arguments a
 * redeclaration must repeat.
 *
 * In: the arguments of queue.declare and the effective policy.
 * Out: the settings of the queue, or a Refusal with RabbitMQ's exact text (behaviours 68, 71, 80 to 91).
 * If both an argument and a policy set a number, the lower one applies. For other values, the argument takes precedence
 * (behaviour 151).
 *
 * Must not know: exchanges, permissions, the owner of an exclusive queue.
 */

import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import { type KeySetBy, type OptionSubject, QUEUE_OPTIONS } from '../../../../cluster/metadata/queue-options.ts';
import { stricterLimit, WORK_KEYS, type WorkKeyName } from '../../../../cluster/metadata/work-keys.ts';
import { type FieldTable, type FieldValue, fieldTypeName, findField } from '../../../../proto/amqp091/field-table.ts';
import { queueText, resourceText } from '../../../../proto/base/text/resource-text.ts';
import { ageMsOf } from '../../../../proto/stream/age.ts';
import { differenceText, isEquivalent, valueText } from '../../base/field-values.ts';
import { preconditionFailed, type Refusal } from '../../base/refusal.ts';
import {
  anything,
  boolean,
  type Check,
  deadLetterRoutingKey,
  deadLetterStrategy,
  filterSize,
  initialOffset,
  integerOf,
  longString,
  maxAge,
  notNegative,
  oneOf,
  positive,
  priorityRange,
  queueMode,
  queueType,
  queueVersion,
} from './argument-checks.ts';
import { type Behaviour, isSparedTimeout, selectedBehaviour } from './behaviour.ts';
import {
  invalidWorkArguments,
  isExemptFromWork,
  type WorkSettings,
  workArguments,
  workSettings,
} from './work-settings.ts';

export type QueueTypeName = QueueDefinition['type'];
export type Overflow = 'drop-head' | 'reject-publish' | 'reject-publish-dlx';

/** The definition of the policy that applies, merged with the operator policy. Null if no policy applies. */
export type EffectivePolicy = Readonly<Record<string, unknown>> | null;

/** The settings that result from arguments and policy. Null means not set. */
export interface QueueSettings extends WorkSettings {
  readonly messageTtlMs: number | null;
  /** The queue is deleted after this time without use. */
  readonly expiresMs: number | null;
  readonly maxLength: number | null;
  readonly maxBytes: number | null;
  readonly overflow: Overflow;
  /** '' is the default exchange. */
  readonly deadLetterExchange: string | null;
  readonly deadLetterRoutingKey: string | null;
  readonly deadLetterStrategy: DeadLetterStrategy;
  /** Highest priority level; 0 for a queue without priorities. */
  readonly maxPriority: number;
  readonly isSingleActive: boolean;
  /** x-committed-delivery: a classic queue with replicas delivers only committed messages, like a quorum queue. */
  readonly waitsForCommit: boolean;
  /** A classic queue has a limit only together with retries or groups. */
  readonly deliveryLimit: number | null;
  readonly consumerTimeoutMs: number | null;
  /** x-message-deduplication: the queue stores no message whose key it holds. */
  readonly isDeduplicated: boolean;
  readonly behaviour: Behaviour;
}

/** Decides whether a dead letter waits if no queue takes it. With null, it waits while there is room. */
export type DeadLetterStrategy = 'at-least-once' | 'at-most-once' | null;

/** Returns true if the queue dead-letters the messages that it refuses. */
export function deadLettersRefused({ overflow, deadLetterExchange }: QueueSettings): boolean {
  return overflow === 'reject-publish-dlx' && deadLetterExchange !== null;
}

export interface StreamSettings {
  readonly maxAgeMs: number | null;
  readonly maxBytes: number | null;
  readonly segmentBytes: number | null;
  readonly filterBytes: number;
  readonly initialOffset: number;
}

export interface QueueProperties {
  readonly isDurable: boolean;
  readonly isExclusive: boolean;
  readonly isAutoDelete: boolean;
}

export interface QueueArgument {
  readonly name: string;
  /** Key in a policy; null where policies cannot set it. */
  readonly policyKey: string | null;
  readonly types: readonly OptionSubject[];
  readonly check: Check;
}

/** The names of the queue types in RabbitMQ's error texts. */
export const RABBIT_TYPE_NAMES: Readonly<Record<QueueTypeName, string>> = {
  classic: 'rabbit_classic_queue',
  quorum: 'rabbit_quorum_queue',
  stream: 'rabbit_stream_queue',
};
const FILTER_SIZE = 'x-stream-filter-size-bytes';
const INITIAL_OFFSET = 'x-stream-initial-offset';
/** Maximum message TTL: about 4,400 years, because a message's deadline has 48 bits on disk. */
const MESSAGE_TTL_MS_MAX = 2 ** 47;

/**
 * These have checks of their own: `checkWorkArguments`, and the filter size and initial offset, which only streams read.
 * Deduplication is neither checked nor compared, as in RabbitMQ's plugin. Earlier releases accepted any value too.
 */
type CheckedApart = WorkKeyName | 'stream-filter-size-bytes' | 'stream-initial-offset' | 'message-deduplication';

/** In RabbitMQ's order, because the client gets the error for the first invalid argument. */
const CHECKS: Readonly<Record<Exclude<KeySetBy<'argument'>, CheckedApart>, Check>> = {
  expires: positive,
  'message-ttl': notNegative,
  'dead-letter-exchange': longString,
  'dead-letter-routing-key': deadLetterRoutingKey,
  'dead-letter-strategy': deadLetterStrategy,
  'max-length': notNegative,
  'max-length-bytes': notNegative,
  'max-in-memory-length': notNegative,
  'max-in-memory-bytes': notNegative,
  'max-priority': priorityRange,
  overflow: oneOf(['drop-head', 'reject-publish', 'reject-publish-dlx'], 'invalid_overflow'),
  'queue-mode': queueMode,
  'queue-version': queueVersion,
  'single-active-consumer': boolean,
  'queue-type': queueType,
  'quorum-initial-group-size': positive,
  'max-age': maxAge,
  'stream-max-segment-size-bytes': notNegative,
  'initial-cluster-size': positive,
  'queue-leader-locator': oneOf(['client-local', 'balanced', 'random', 'least-leaders'], 'invalid_queue_locator_arg'),
  'delivery-limit': anything, // not checked, as in RabbitMQ
  'queue-master-locator': anything,
  'consumer-timeout': notNegative,
};

/** Streams accept and ignore these. Imports accept any value, as earlier releases did. */
const LENIENT_ARGUMENTS = [...WORK_KEYS.keys(), 'message-deduplication'].map(
  (key): QueueArgument => ({ ...argument(key, anything), types: ['classic', 'quorum', 'stream'] }),
);

export const queueArguments: readonly QueueArgument[] = [
  ...Object.entries(CHECKS).map(([key, check]) => argument(key, check)),
  ...LENIENT_ARGUMENTS,
];

/** The arguments that a redeclaration compares, by the type of the existing queue, in RabbitMQ's order. */
const comparedArguments: Readonly<Record<QueueTypeName, readonly string[]>> = {
  classic: namesFor('classic'),
  stream: namesFor('stream'),
  quorum: [
    ...new Set([
      'x-dead-letter-exchange',
      'x-dead-letter-routing-key',
      'x-dead-letter-strategy',
      'x-expires',
      'x-max-length',
      'x-max-length-bytes',
      'x-max-in-memory-length',
      'x-max-in-memory-bytes',
      'x-overflow',
      'x-single-active-consumer',
      'x-queue-type',
      'x-quorum-initial-group-size',
      'x-delivery-limit',
      'x-message-ttl',
      ...namesFor('quorum'),
    ]),
  ],
};

/**
 * Returns the queue type that a declaration asks for.
 * @throws Refusal precondition-failed for an unknown type
 */
export function queueTypeOf(name: string, vhost: string, table: FieldTable, defaultType: QueueTypeName): QueueTypeName {
  const value = findField(table, 'x-queue-type');
  if (value === null) return defaultType;
  const wrong = queueType(value);
  if (wrong !== null) throw invalidArgument('x-queue-type', name, vhost, wrong);
  return value.t === 'S' && (value.v === 'quorum' || value.v === 'stream') ? value.v : 'classic';
}

/**
 * Checks the arguments of a new queue (behaviours 80 to 91).
 * @throws Refusal precondition-failed for the first invalid argument
 */
export function checkQueueArguments(
  name: string,
  vhost: string,
  type: QueueTypeName,
  properties: QueueProperties,
  table: FieldTable,
): void {
  const exchange = findField(table, 'x-dead-letter-exchange');
  if (exchange !== null && exchange.t !== 'S') {
    throw preconditionFailed(
      `invalid type '${fieldTypeName(exchange)}' for arg 'x-dead-letter-exchange' in ${resourceText('queue', name, vhost)}`,
    );
  }
  for (const rule of queueArguments) {
    const value = rule.types.includes(type) ? findField(table, rule.name) : null;
    const wrong = value === null ? null : rule.check(value, table);
    if (wrong !== null) throw invalidArgument(rule.name, name, vhost, wrong);
  }
  for (const key of table.map(([key]) => key).sort()) {
    const rule = queueArguments.find((known) => known.name === key);
    if (rule === undefined || rule.types.includes(type)) continue;
    if (key === 'x-delivery-limit' && type === 'classic' && declaresRetryOrGroups(table)) continue;
    throw preconditionFailed(
      `invalid arg '${key}' for ${resourceText('queue', name, vhost)} of queue type ${RABBIT_TYPE_NAMES[type]}`,
    );
  }
  if (type !== 'classic') checkDurable(name, vhost, properties);
  if (type !== 'stream') return;
  for (const [key, check] of [
    [FILTER_SIZE, filterSize],
    [INITIAL_OFFSET, initialOffset],
  ] as const) {
    const value = findField(table, key);
    const wrong = value === null ? null : check(value);
    if (wrong !== null) throw invalidArgument(key, name, vhost, wrong);
  }
}

/** Checks the arguments of retries, groups and limits of deliveries. @throws Refusal precondition-failed */
export function checkWorkArguments(name: string, vhost: string, table: FieldTable): void {
  for (const [argumentName, expected] of invalidWorkArguments(table)) {
    throw invalidArgument(
      argumentName,
      name,
      vhost,
      `${expected}, got ${valueAndType(findField(table, argumentName))}`,
    );
  }
}

/**
 * Checks that a redeclaration matches the queue (behaviours 68 and 71). The caller checks exclusive use first.
 * @param comparesWork see `hasComparedWorkArguments`
 * @throws Refusal precondition-failed with the first difference
 */
export function checkQueueEquivalent(
  existing: QueueDefinition,
  properties: QueueProperties,
  table: FieldTable,
  comparesWork = false,
): void {
  const where = queueText(existing);
  checkFlag('durable', where, existing.isDurable, properties.isDurable);
  checkFlag('auto_delete', where, existing.isAutoDelete, properties.isAutoDelete);
  const work = comparesWork ? comparedWorkArguments(existing.arguments, table) : [];
  // Clients may omit it, because earlier releases did not compare it.
  const offset = existing.type === 'stream' && findField(table, INITIAL_OFFSET) !== null ? [INITIAL_OFFSET] : [];
  checkSameArguments(existing, table, [...comparedArguments[existing.type], ...work, ...offset]);
}

/** The check of `relaxed_checks_on_redeclaration`, which ignores the flags. @throws Refusal precondition-failed */
export function checkQueueSimilar(existing: QueueDefinition, table: FieldTable): void {
  checkSameArguments(existing, table, [
    ...['x-dead-letter-exchange', 'x-dead-letter-routing-key', 'x-expires', 'x-max-length', 'x-max-length-bytes'],
    ...['x-single-active-consumer', 'x-message-ttl'],
  ]);
}

function checkSameArguments(existing: QueueDefinition, table: FieldTable, names: readonly string[]): void {
  const where = queueText(existing);
  for (const name of names) {
    const current = findField(existing.arguments, name);
    const received = findField(table, name);
    if (name === 'x-queue-type' && isClassicType(current) && isClassicType(received)) continue;
    if (name === 'x-max-age' && isSameAge(current, received)) continue;
    const difference = differenceOf(current, received);
    if (difference !== null) throw preconditionFailed(`inequivalent arg '${name}' for ${where}: ${difference}`);
  }
}

/** Combines arguments and policy. Ignores invalid values, which earlier releases could import. */
export function effectiveSettings(definition: QueueDefinition, policy: EffectivePolicy): QueueSettings {
  const table = definition.arguments;
  const overflow = stringSetting(table, policy, 'x-overflow');
  const maxLength = numberSetting(table, policy, 'x-max-length');
  const maxBytes = numberSetting(table, policy, 'x-max-length-bytes');
  // As in RabbitMQ, at-least-once does not apply with drop-head, because the queue could not keep its limit.
  const isDropping = (maxLength !== null || maxBytes !== null) && !overflow?.startsWith('reject-publish');
  const strategy = stringSetting(table, policy, 'x-dead-letter-strategy');
  const { retry, groups, maxUnacked, rate } = workSettings(definition, policy);
  // Otherwise, broad policies that were written for quorum queues would drop messages of classic queues.
  const isLimited = definition.type === 'quorum' || retry !== null || groups !== null;
  const behaviour = selectedBehaviour(definition, policy);
  const deliveryLimit = isLimited ? (deliveryLimitOf(table, policy) ?? behaviour.defaultDeliveryLimit) : null;
  const messageTtlMs = numberSetting(table, policy, 'x-message-ttl');
  const maxPriority = numberSetting(table, policy, 'x-max-priority');
  return {
    messageTtlMs: messageTtlMs === null ? null : Math.min(messageTtlMs, MESSAGE_TTL_MS_MAX),
    expiresMs: numberSetting(table, policy, 'x-expires', 1),
    maxLength,
    maxBytes,
    overflow: overflow === 'reject-publish' || overflow === 'reject-publish-dlx' ? overflow : 'drop-head',
    deadLetterExchange: stringSetting(table, policy, 'x-dead-letter-exchange'),
    deadLetterRoutingKey: stringSetting(table, policy, 'x-dead-letter-routing-key'),
    deadLetterStrategy: strategy === 'at-most-once' || (strategy === 'at-least-once' && !isDropping) ? strategy : null,
    // As in RabbitMQ, a queue with this argument has at least two priorities (behaviour 130).
    maxPriority: maxPriority === null ? 0 : Math.max(1, maxPriority),
    isSingleActive: isTrue(findField(table, 'x-single-active-consumer')),
    waitsForCommit: isTrue(findField(table, 'x-committed-delivery')),
    deliveryLimit: deliveryLimit !== null && deliveryLimit < 0 ? null : deliveryLimit,
    consumerTimeoutMs:
      numberSetting(table, policy, 'x-consumer-timeout') ?? (isSparedTimeout(definition, policy) ? 0 : null),
    isDeduplicated: isDeduplicated(definition, policy),
    behaviour,
    retry,
    groups,
    maxUnacked,
    rate,
  };
}

function isDeduplicated(definition: QueueDefinition, policy: EffectivePolicy): boolean {
  const own = findField(definition.arguments, 'x-message-deduplication');
  const value = own?.t === 't' ? own.v : (policy?.['message-deduplication'] ?? policy?.['x-message-deduplication']);
  return value === true && !isExemptFromWork(definition);
}

/** Returns the stricter delivery limit of argument and policy: negative for unlimited, and null if neither has one. */
function deliveryLimitOf(table: FieldTable, policy: EffectivePolicy): number | null {
  const own = numberSetting(table, null, 'x-delivery-limit', Number.NEGATIVE_INFINITY);
  const set = numberSetting([], policy, 'x-delivery-limit', Number.NEGATIVE_INFINITY);
  return own === null || set === null ? (own ?? set) : stricterLimit(own, set);
}

/** Combines the arguments and the policy of a stream. As in RabbitMQ, the policy takes precedence. */
export function streamSettings({ arguments: table }: QueueDefinition, policy: EffectivePolicy): StreamSettings {
  const number = (name: string): number | null => numberSetting([], policy, name) ?? numberSetting(table, null, name);
  const age = stringSetting([], policy, 'x-max-age') ?? stringSetting(table, null, 'x-max-age');
  const filterBytes =
    numberFrom(16, policy?.['stream-filter-size-bytes']) ?? numberSetting(table, null, FILTER_SIZE, 16) ?? 16;
  const offset = findField(table, INITIAL_OFFSET);
  return {
    maxAgeMs: ageMsOf(age ?? '') || null,
    maxBytes: number('x-max-length-bytes'),
    segmentBytes: number('x-stream-max-segment-size-bytes'),
    filterBytes: Math.min(Math.floor(filterBytes), 255),
    initialOffset: offset !== null && initialOffset(offset) === null ? integerOf(offset)! : 0,
  };
}

function argument(key: string, check: Check): QueueArgument {
  const { of, setBy } = QUEUE_OPTIONS.get(key)!;
  // For the replicas of a stream, `placement.ts` chooses between argument and policy by its own rule.
  const isCombined = setBy.includes('policy') && key !== 'initial-cluster-size';
  return { name: `x-${key}`, policyKey: isCombined ? key : null, types: of, check };
}

function namesFor(type: QueueTypeName): readonly string[] {
  return queueArguments
    .filter((rule) => rule.types.includes(type) && !LENIENT_ARGUMENTS.includes(rule))
    .map(({ name }) => name);
}

/**
 * Returns only arguments that the redeclaration has, because clients such as those of STOMP cannot repeat them. Returns
 * none if the queue was imported with invalid values, which an earlier release or RabbitMQ has ignored.
 */
function comparedWorkArguments(current: FieldTable, received: FieldTable): readonly string[] {
  if (invalidWorkArguments(current).size > 0) return [];
  const names = Object.keys(workArguments(received)).map((key) => `x-${key}`);
  const hasLimit = declaresRetryOrGroups(current) && findField(received, 'x-delivery-limit') !== null;
  return hasLimit ? [...names, 'x-delivery-limit'] : names;
}

function declaresRetryOrGroups(table: FieldTable): boolean {
  const { 'delayed-retry-type': type = 'disabled', 'message-group-by': by } = workArguments(table);
  return type !== 'disabled' || by !== undefined;
}

function checkDurable(name: string, vhost: string, properties: QueueProperties): void {
  const wrong = properties.isAutoDelete
    ? 'auto-delete'
    : properties.isExclusive
      ? 'exclusive-owner'
      : properties.isDurable
        ? null
        : 'non-durable';
  if (wrong !== null) throw preconditionFailed(`invalid property '${wrong}' for ${resourceText('queue', name, vhost)}`);
}

// Equivalence

/** Returns whether a value of x-queue-type means classic. A missing value does. */
export function isClassicType(value: FieldValue | null): boolean {
  return value === null || (value.t === 'S' && value.v === 'classic');
}

function isSameAge(a: FieldValue | null, b: FieldValue | null): boolean {
  return a?.t === 'S' && b?.t === 'S' && ageMsOf(a.v) !== null && ageMsOf(a.v) === ageMsOf(b.v);
}

function checkFlag(flag: string, where: string, current: boolean, received: boolean): void {
  if (current === received) return;
  throw preconditionFailed(
    `inequivalent arg '${flag}' for ${where}: received '${received}' but current is '${current}'`,
  );
}

/** Describes how two values differ, or returns null if they are equivalent. Integer width does not matter. */
function differenceOf(current: FieldValue | null, received: FieldValue | null): string | null {
  if (current === null && received === null) return null;
  if (current === null || received === null) {
    return `received ${valueAndType(received)} but current is ${valueAndType(current)}`;
  }
  if (isEquivalent(current, received)) return null;
  return differenceText(received, current);
}

function valueAndType(value: FieldValue | null): string {
  return value === null ? 'none' : `the value '${valueText(value)}' of type '${fieldTypeName(value)}'`;
}

// Settings

/**
 * Returns a numeric setting from the argument and the policy.
 * @param least a value below this one counts as absent
 */
function numberSetting(table: FieldTable, policy: EffectivePolicy, name: string, least = 0): number | null {
  const own = findField(table, name);
  const fromArgument = numberFrom(least, own === null ? null : integerOf(own));
  const key = policyKeyOf(name);
  const set = key === null || policy === null ? null : policy[key];
  const fromPolicy = numberFrom(least, set);
  if (fromArgument === null) return fromPolicy;
  return fromPolicy === null ? fromArgument : Math.min(fromArgument, fromPolicy);
}

function numberFrom(least: number, value: unknown): number | null {
  return typeof value === 'number' && Number.isFinite(value) && value >= least
    ? Math.min(value, Number.MAX_SAFE_INTEGER)
    : null;
}

function stringSetting(table: FieldTable, policy: EffectivePolicy, name: string): string | null {
  const own = findField(table, name);
  if (own !== null && own.t === 'S') return own.v;
  const key = policyKeyOf(name);
  const set = key === null || policy === null ? null : policy[key];
  return typeof set === 'string' ? set : null;
}

function policyKeyOf(name: string): string | null {
  return queueArguments.find((rule) => rule.name === name)?.policyKey ?? null;
}

function isTrue(value: FieldValue | null): boolean {
  return value !== null && value.t === 't' && value.v;
}

function invalidArgument(argumentName: string, name: string, vhost: string, term: string): Refusal {
  return preconditionFailed(`invalid arg '${argumentName}' for ${resourceText('queue', name, vhost)}: ${term}`);
}
