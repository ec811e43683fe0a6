/**
 * Compares the items of a definitions file with the metadata, and decides which of them an import has to apply.
 *
 * An existing queue or exchange is kept if it is equivalent, and is an error if it is not. Users, virtual hosts,
 * permissions, policies and parameters are replaced, as in RabbitMQ.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Command, CommandReply } from '../../../cluster/metadata/commands.ts';
import {
  type BindingDefinition,
  type ExchangeDefinition,
  type QueueDefinition,
  rowKey,
} from '../../../cluster/metadata/definitions.ts';
import { canonicalArguments } from '../../../cluster/metadata/keys.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import {
  exchangeProblem,
  permissionProblem,
  policyProblem,
  queueProblem,
  userProblem,
} from '../../broker/definition-problems.ts';
import { missingFeature } from '../../broker/exchange/registry.ts';
import { AdminRefusal } from '../operations.ts';
import { hasHiddenCredentials, withStoredCredentials } from '../parameters/stored-parameters.ts';
import { fieldTable, plainTable } from '../plain-table.ts';
import type { DefinitionItem, ReadDefinitions } from './reader.ts';
import type { Steps } from './steps.ts';

const MISTAKES_SHOWN_MAX = 20;
/** AMQP 0-9-1 cannot transmit longer names. */
const NAME_BYTES_MAX = 255;

export interface ImportPlan {
  readonly items: readonly DefinitionItem[];
  /** One line for each item that is skipped, with the reason. */
  readonly skipped: readonly string[];
}

/** @throws AdminRefusal bad-definitions */
export function* planImport(view: MetadataView, read: ReadDefinitions): Steps<ImportPlan> {
  const mistakes = [...read.mistakes];
  const items: DefinitionItem[] = [];
  const skipped: string[] = [];
  const declared: Declared = { queue: new Set(), exchange: new Set() };
  for (const item of read.items) {
    yield;
    const { command, place } = item;
    if (command.type === 'declare-queue') declared.queue.add(keyOf(command.queue));
    if (command.type === 'declare-exchange') declared.exchange.add(keyOf(command.exchange));
    const existing = compareWithExisting(view, command);
    if (existing === 'different') mistakes.push(`${place}: exists with other properties`);
    if (existing !== 'none') continue;
    const reason = reasonToSkip(view, command, declared);
    const problem = problemOf(command, view);
    if (reason !== null) skipped.push(`${place}: ${reason}`);
    else if (problem !== null) mistakes.push(`${place}: ${problem}`);
    else items.push(item);
  }
  refuseIfAny(mistakes);
  return { items, skipped };
}

/** Keys of the queues and exchanges in the file. The reader returns them before the bindings. */
type Declared = Readonly<Record<'queue' | 'exchange', Set<string>>>;

function keyOf({ vhost, name }: QueueDefinition | ExchangeDefinition): string {
  return rowKey(vhost, name);
}

/** Returns `none` also for an object that the import may replace. */
function compareWithExisting(view: MetadataView, command: Command): 'none' | 'equivalent' | 'different' {
  if (command.type === 'declare-queue') {
    const found = view.get('queues', keyOf(command.queue));
    if (found !== null) return isSameQueue(found, command.queue) ? 'equivalent' : 'different';
  } else if (command.type === 'declare-exchange') {
    const found = view.get('exchanges', keyOf(command.exchange));
    if (found !== null) return isSameExchange(found, command.exchange) ? 'equivalent' : 'different';
  } else if (command.type === 'put-parameter') {
    if (withStoredCredentials(view, command.parameter) !== command.parameter) return 'equivalent';
  }
  return 'none';
}

function reasonToSkip(view: MetadataView, command: Command, declared: Declared): string | null {
  if (command.type === 'declare-binding') return missingEnd(view, command.binding, declared);
  const isHidden = command.type === 'put-parameter' && hasHiddenCredentials(command.parameter);
  return isHidden ? 'a URI has *** instead of its credentials' : null;
}

/** RabbitMQ exports the bindings of internal exchanges without the exchanges, and skips such bindings on import. */
function missingEnd(view: MetadataView, binding: BindingDefinition, declared: Declared): string | null {
  const missing = (kind: 'queue' | 'exchange', name: string): string | null => {
    const key = rowKey(binding.vhost, name);
    const isPredeclared = kind === 'exchange' && name.startsWith('amq.');
    const exists = isPredeclared || declared[kind].has(key) || view.get(`${kind}s`, key) !== null;
    return exists ? null : `${kind} '${name}' does not exist`;
  };
  return missing('exchange', binding.source) ?? missing(binding.destinationKind, binding.destination);
}

/** Returns why the object would not work. An identical stored object is accepted: an earlier release has allowed it. */
function problemOf(command: Command, view: MetadataView): string | null {
  switch (command.type) {
    case 'declare-exchange':
      return (
        nameProblem(command.exchange) ??
        exchangeProblem(command.exchange) ??
        missingFeature(view, command.exchange.type)
      );
    case 'declare-queue':
      return nameProblem(command.queue) ?? queueProblem(command.queue);
    case 'put-policy': {
      const { policy, isOperator } = command;
      const present = view.get(isOperator ? 'operatorPolicies' : 'policies', rowKey(policy.vhost, policy.name));
      return isSameRow(present, policy) ? null : policyProblem(policy, isOperator);
    }
    case 'put-user':
      return isSameRow(view.get('users', command.user.name), command.user) ? null : userProblem(command.user);
    case 'put-permission': {
      const { permission } = command;
      const present = view.get('permissions', rowKey(permission.user, permission.vhost));
      return isSameRow(present, permission) ? null : permissionProblem(permission);
    }
    default:
      return null;
  }
}

function nameProblem({ name }: QueueDefinition | ExchangeDefinition): string | null {
  return Buffer.byteLength(name) > NAME_BYTES_MAX ? `name: expected at most ${NAME_BYTES_MAX} bytes` : null;
}

function isSameRow(present: object | null, wanted: object): boolean {
  return present !== null && isDeepStrictEqual(present, wanted);
}

function isSameExchange(found: ExchangeDefinition, wanted: ExchangeDefinition): boolean {
  return hasSameTypeAndFlags(found, wanted) && found.isInternal === wanted.isInternal;
}

function isSameQueue(found: QueueDefinition, wanted: QueueDefinition): boolean {
  return hasSameTypeAndFlags(found, wanted) && comparableArguments(found) === comparableArguments(wanted);
}

function hasSameTypeAndFlags(found: QueueDefinition | ExchangeDefinition, wanted: typeof found): boolean {
  return (
    found.type === wanted.type && found.isDurable === wanted.isDurable && found.isAutoDelete === wanted.isAutoDelete
  );
}

/** JSON has fewer types than AMQP, so arguments are compared as they would be after an export and an import. */
function comparableArguments(queue: QueueDefinition): string {
  return canonicalArguments(fieldTable(plainTable(queue.arguments)));
}

/** Returns why the metadata refused a command. */
export function reasonOf(reply: CommandReply): string {
  switch (reply.type) {
    case 'refused':
      return reply.reason;
    case 'batch-refused':
      return reasonOf(reply.reply);
    case 'not-found':
      return `${reply.what} does not exist`;
    case 'exists':
      return 'exists with other properties';
    case 'in-use':
      return 'is in use';
    default:
      return reply.type;
  }
}

/** @throws AdminRefusal bad-definitions, with one line for each mistake */
export function refuseIfAny(mistakes: readonly string[]): void {
  if (mistakes.length === 0) return;
  const shown = mistakes.slice(0, MISTAKES_SHOWN_MAX);
  const more = mistakes.length - shown.length;
  const lines = more > 0 ? [...shown, `and ${more} more`] : shown;
  throw new AdminRefusal('bad-definitions', `nothing was imported:\n${lines.map((line) => `  ${line}`).join('\n')}`);
}
