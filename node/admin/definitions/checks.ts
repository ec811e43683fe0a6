/**
 * Validates one imported object with the checks of declarations and of warrenctl's commands, and returns their
 * messages. Checks that involve several objects are in `plan.ts`.
 */

import { isDeepStrictEqual } from 'node:util';
import type { Command } from '../../../cluster/metadata/commands.ts';
import {
  type BindingDefinition,
  type ExchangeDefinition,
  type QueueDefinition,
  rowKey,
} from '../../../cluster/metadata/definitions.ts';
import { canonicalArguments } from '../../../cluster/metadata/keys.ts';
import type { PolicyKeys } from '../../../cluster/metadata/policy-rules.ts';
import { hasComparedWorkArguments } from '../../../cluster/metadata/work-keys.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { exportedTable, importedTable } from '../../../proto/amqp091/definitions-json.ts';
import { fieldTable, plainTable } from '../../../proto/amqp091/plain-table.ts';
import { compilePattern } from '../../../proto/base/patterns/pattern.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { checkNotDefaultExchange, checkNotReserved } from '../../broker/base/names.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { DestinationType, ExchangeType } from '../../broker/exchange/exchange.ts';
import { checkQueueArguments, checkQueueEquivalent } from '../../broker/queue/settings/arguments.ts';
import { alternateOf, checkExchangeEquivalent } from '../../broker/sessions/declare/declare-exchange.ts';
import { policyProblem, userProblem } from '../../broker/topology/definition-problems.ts';
import { checkUserName, invalidPatternText } from '../access/user-operations.ts';
import { clusterNameOf } from '../parameters/parameter-operations.ts';

/** AMQP 0-9-1 cannot transmit longer names and routing keys. */
const NAME_BYTES_MAX = 255;
const DIFFERENT = 'exists with other properties';

/** One entry for each check: its message, or null if it has passed. */
export type Problems = readonly (string | null)[];

export function exchangeProblems(exchange: ExchangeDefinition, type: ExchangeType): Problems {
  const { name, vhost } = exchange;
  return [
    refusalOf(() => alternateOf(name, vhost, exchange.arguments)),
    refusalOf(() => type.checkExchange?.(exchange)),
  ];
}

/** Checks the name of a new object. A restore accepts every name. */
export function nameProblems(command: Command): Problems {
  if (command.type === 'declare-binding') return [lengthProblem('routing_key', command.binding.routingKey)];
  if (command.type !== 'declare-queue' && command.type !== 'declare-exchange') return [];
  const [kind, { name }] =
    command.type === 'declare-queue' ? (['queue', command.queue] as const) : (['exchange', command.exchange] as const);
  // Accept names that the server has generated, because exports contain such durable queues.
  const isGenerated = kind === 'queue' && name.startsWith('amq.gen-');
  return [lengthProblem('name', name), isGenerated ? null : refusalOf(() => checkNotReserved(kind, name))];
}

/**
 * Returns the problems of a queue's arguments. Each argument is also checked alone, because a declaration reports only
 * the first invalid one.
 */
export function argumentProblems(queue: QueueDefinition): Problems {
  const check = (table: QueueDefinition['arguments']) =>
    refusalOf(() => checkQueueArguments(queue.name, queue.vhost, queue.type, queue, table));
  const first = check(queue.arguments);
  if (first === null) return [];
  // Other arguments are valid only together with these.
  const needed = queue.arguments.filter(([name]) =>
    /^x-(dead-letter-exchange|delayed-retry-.*|message-group-by)$/.test(name),
  );
  return [...new Set([first, ...queue.arguments.map((argument) => check([argument, ...needed]))])];
}

/** @param sourceType null if this node lacks the type */
export function bindingProblems(
  binding: BindingDefinition,
  source: ExchangeDefinition,
  sourceType: ExchangeType | null,
  destinationType: DestinationType,
): Problems {
  return [refusalOf(() => sourceType?.checkBinding?.(binding, source, destinationType))];
}

/** Returns why the metadata cannot store an item at all. The other checks find items that would not work. */
export function obstacleOf(command: Command): string | null {
  if (command.type === 'put-vhost' && command.vhost.name === '') return 'virtual host name cannot be empty';
  if (command.type !== 'declare-binding' || command.binding.destinationKind !== 'exchange') return null;
  return refusalOf(() => checkNotDefaultExchange(command.binding.destination));
}

/**
 * Checks an object that an import replaces. An object that equals the stored one is always accepted, because an earlier
 * release may have allowed it.
 */
export function settingProblems(command: Command, view: MetadataView, pluginKeys: PolicyKeys): Problems {
  switch (command.type) {
    case 'set-cluster-name':
      if (view.get('cluster', 'cluster')?.name === command.name) return [];
      return [refusalOf(() => clusterNameOf(command.name))];
    case 'put-policy': {
      const { policy, isOperator } = command;
      const stored = view.get(isOperator ? 'operatorPolicies' : 'policies', rowKey(policy.vhost, policy.name));
      if (isDeepStrictEqual(stored, policy)) return [];
      return [policyProblem(policy, isOperator, pluginKeys)];
    }
    case 'put-user': {
      const { user } = command;
      const stored = view.get('users', user.name);
      return isDeepStrictEqual(stored, user) ? [] : [refusalOf(() => checkUserName(user.name)), userProblem(user)];
    }
    case 'put-permission': {
      const { user, vhost, ...patterns } = command.permission;
      const stored = view.get('permissions', rowKey(user, vhost));
      return isDeepStrictEqual(stored, command.permission) ? [] : patternProblems(patterns);
    }
    case 'put-topic-permission': {
      const { user, vhost, exchange, ...patterns } = command.permission;
      const stored = view.get('topicPermissions', rowKey(user, vhost, exchange));
      return isDeepStrictEqual(stored, command.permission) ? [] : patternProblems(patterns);
    }
    default:
      return [];
  }
}

/** Returns a message about the difference, or null if the exchanges are equivalent. */
export function exchangeDifference(found: ExchangeDefinition, wanted: ExchangeDefinition): string | null {
  const refusal = refusalOf(() => checkExchangeEquivalent(found, { ...wanted, isPassive: false }));
  return refusal === null ? null : `${DIFFERENT}: ${refusal}`;
}

/** Returns a message about the difference, or null if the queues are equivalent. */
export function queueDifference(found: QueueDefinition, wanted: QueueDefinition, view: MetadataView): string | null {
  if (found.type !== wanted.type) return `${DIFFERENT}: its type is ${found.type}, not ${wanted.type}`;
  // JSON has fewer types than AMQP, so stored arguments are compared as they would be after an export and an import.
  // The second form is that of earlier releases, which wrote long integers as text.
  const exported = [importedTable(exportedTable(found.arguments)), fieldTable(plainTable(found.arguments))];
  const isSame = exported.map(canonicalArguments).includes(canonicalArguments(wanted.arguments));
  const table = isSame ? found.arguments : wanted.arguments;
  const refusal = refusalOf(() => checkQueueEquivalent(found, wanted, table, hasComparedWorkArguments(view, found)));
  return refusal === null ? null : `${DIFFERENT}: ${refusal}`;
}

function patternProblems(patterns: Readonly<Record<string, string>>): Problems {
  return Object.entries(patterns).map(([field, pattern]) => {
    const compiled = compilePattern(pattern);
    if (compiled.type !== 'error') return null;
    return `${field} ${invalidPatternText(pattern, compiled.message)}`;
  });
}

function lengthProblem(field: string, text: string): string | null {
  return Buffer.byteLength(text) > NAME_BYTES_MAX ? `${field}: expected at most ${NAME_BYTES_MAX} bytes` : null;
}

function refusalOf(check: () => unknown): string | null {
  try {
    check();
    return null;
  } catch (error) {
    if (error instanceof Refusal || error instanceof AdminRefusal) return error.message;
    throw error;
  }
}
