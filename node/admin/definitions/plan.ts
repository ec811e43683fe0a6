/**
 * Compares the items of a definitions file with the metadata, and decides which of them an import has to apply.
 *
 * An existing queue or exchange is kept if it is equivalent, and is an error if it is not. Users, virtual hosts,
 * permissions, policies and parameters are replaced, as in RabbitMQ.
 *
 * A restore leaves out only what cannot be stored. It keeps an invalid item, because the saved cluster had it too.
 */

import { predeclaredExchanges } from '../../../cluster/metadata/apply-vhost.ts';
import type { Command, CommandReply } from '../../../cluster/metadata/commands.ts';
import {
  type BindingDefinition,
  type ExchangeDefinition,
  type QueueDefinition,
  rowKey,
  type VhostDefinition,
} from '../../../cluster/metadata/definitions.ts';
import { whyTooEarly } from '../../../cluster/metadata/gated-values.ts';
import { whyNoGroupSettings } from '../../../cluster/metadata/group-settings.ts';
import { bindingKey } from '../../../cluster/metadata/keys.ts';
import { behaviourProblem } from '../../../cluster/metadata/quorum-behaviour.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import type { Steps } from '../../base/slices.ts';
import type { DestinationType } from '../../broker/exchange/exchange.ts';
import type { ExchangeTypes } from '../../broker/exchange/registry.ts';
import { hasHiddenCredentials, isStored, LINK_STATE } from '../parameters/stored-parameters.ts';
import {
  argumentProblems,
  bindingProblems,
  exchangeDifference,
  exchangeProblems,
  nameProblems,
  obstacleOf,
  type Problems,
  queueDifference,
  settingProblems,
} from './checks.ts';
import { importedLinkState } from './link-queue-names.ts';
import { type DefinitionItem, mistakeAt, type ReadDefinitions } from './reader.ts';

/**
 * Maximum size of a refusal, enough for about 200 mistakes. gRPC sends it percent-encoded in headers of at most 64 KiB.
 */
const REFUSAL_BYTES_MAX = 48_000;
const LINE_CHARS_MAX = 1500;
const SKIP_ADVICE =
  'To import everything except unsupported types, use import_definitions --skip-unsupported, ' +
  '?skip_unsupported=true in the HTTP API, or the setting definitions.skip_unsupported = true.';

export interface ImportPlan {
  readonly items: readonly DefinitionItem[];
  /** One line for each item that is skipped, with the reason. */
  readonly skipped: readonly string[];
}

export interface RestorePlan {
  readonly items: readonly DefinitionItem[];
  /** One line for each item that is left out or will not work. */
  readonly problems: readonly string[];
  /** The queues and exchanges that are left out, by `rowKey(kind, vhost, name)`. Others of their names may exist. */
  readonly leftOut: ReadonlySet<string>;
}

export function* planRestore(view: MetadataView, types: ExchangeTypes, read: ReadDefinitions): Steps<RestorePlan> {
  const planner = new Planner(view, types, read, true);
  yield* planner.addAll(read.items);
  const { items, mistakes, unsupported, skipped, invalid, leftOut } = planner;
  const lines = [...mistakes, ...unsupported, ...skipped].map((line) => `left out: ${line}`);
  return { items, leftOut, problems: [...lines, ...invalid.map((line) => `restored, but invalid here: ${line}`)] };
}

/** @throws AdminRefusal bad-definitions */
export function* planImport(
  view: MetadataView,
  types: ExchangeTypes,
  read: ReadDefinitions,
  skipsUnsupported: boolean,
): Steps<ImportPlan> {
  const planner = new Planner(view, types, read, false);
  yield* planner.addAll(read.items);
  const { items, mistakes, unsupported, skipped } = planner;
  if (!skipsUnsupported && unsupported.length > 0) refuseIfAny([...mistakes, ...unsupported], SKIP_ADVICE);
  refuseIfAny(mistakes);
  return { items, skipped: [...unsupported, ...skipped] };
}

class Planner {
  readonly items: DefinitionItem[] = [];
  readonly skipped: string[] = [];
  readonly mistakes: string[];
  readonly unsupported: string[];
  /** Only a restore fills these two. */
  readonly invalid: string[] = [];
  readonly leftOut = new Set<string>();
  private readonly isRestore: boolean;
  private readonly view: MetadataView;
  private readonly types: ExchangeTypes;
  private readonly names: Readonly<Record<'vhosts' | 'users', Set<unknown>>>;
  /** The objects of earlier items. The reader returns each object before those that refer to it. */
  private readonly vhosts = new Map<string, VhostDefinition>();
  private readonly exchanges = new Map<string, ExchangeDefinition>();
  private readonly queues = new Map<string, QueueDefinition>();

  constructor(
    view: MetadataView,
    types: ExchangeTypes,
    { mistakes, unsupported, names }: ReadDefinitions,
    isRestore: boolean,
  ) {
    this.isRestore = isRestore;
    this.view = view;
    this.types = types;
    this.mistakes = [...mistakes];
    this.unsupported = [...unsupported];
    // An import reports an invalid vhost or user only once. A restore must leave out the items that need it.
    this.names = { vhosts: new Set(isRestore ? [] : names.vhosts), users: new Set(isRestore ? [] : names.users) };
  }

  *addAll(items: readonly DefinitionItem[]): Steps<void> {
    // Default users come with their vhosts, and may be replaced by later items.
    for (const { command } of items) if (command.type === 'put-user') this.names.users.add(command.user.name);
    for (const item of items) {
      this.add(item);
      yield;
    }
  }

  private add(item: DefinitionItem): void {
    const { command } = item;
    if (command.type === 'put-vhost') this.addVhost(item, command);
    else if (command.type === 'declare-exchange') this.addExchange(item, command.exchange);
    else if (command.type === 'declare-queue') this.addQueue(item, command);
    else if (command.type === 'declare-binding') this.addBinding(item, command.binding);
    else if (command.type === 'put-parameter') this.addParameter(item, command);
    else if (command.type === 'change-groups') this.addGroups(item, command);
    else this.accept(item, settingProblems(command, this.view, this.types.policyKeys));
  }

  /** A virtual host stays protected from deletion unless the file says otherwise. */
  private addVhost(item: DefinitionItem, command: Extract<Command, { type: 'put-vhost' }>): void {
    const { isProtected: wanted, ...rest } = command.vhost;
    let isProtected = this.view.get('vhosts', rest.name)?.isProtected;
    if (wanted !== undefined && wanted !== (isProtected === true)) isProtected = wanted;
    const vhost = isProtected === undefined ? rest : { ...rest, isProtected };
    this.vhosts.set(vhost.name, vhost);
    if (this.accept({ ...item, command: { ...command, vhost } }, [])) this.names.vhosts.add(vhost.name);
  }

  private addExchange(item: DefinitionItem, exchange: ExchangeDefinition): void {
    const key = rowKey(exchange.vhost, exchange.name);
    const found = this.exchanges.get(key) ?? this.view.get('exchanges', key);
    const difference = found === null ? null : exchangeDifference(found, exchange);
    if (found !== null && difference === null) return;
    const type = this.types.get(exchange.type);
    const unknown = () => `unknown exchange type '${exchange.type}': expected ${this.types.names().join(', ')}`;
    if (type === null && !this.isRestore) this.unsupported.push(mistakeAt(item, unknown()));
    else if (
      !this.accept(item, type ? exchangeProblems(exchange, type) : [`${unknown()}. Enable its plugin`], difference)
    )
      this.leftOut.add(rowKey('exchange', exchange.vhost, exchange.name));
    else if (found === null) this.exchanges.set(key, exchange);
  }

  private addQueue(item: DefinitionItem, command: Extract<Command, { type: 'declare-queue' }>): void {
    const key = rowKey(command.queue.vhost, command.queue.name);
    const found = this.queues.get(key) ?? this.view.get('queues', key);
    // The default type does not apply to an existing classic queue, which may have been created before the default was
    // set.
    const queue = item.hasType || found?.type === 'classic' ? command.queue : this.withDefaultType(command.queue);
    const difference = found === null ? null : queueDifference(found, queue, this.view);
    if (found !== null && difference === null) return;
    if (!this.accept({ ...item, command: { ...command, queue } }, argumentProblems(queue), difference))
      this.leftOut.add(rowKey('queue', queue.vhost, queue.name));
    else if (found === null) this.queues.set(key, queue);
  }

  private addGroups(item: DefinitionItem, { vhost, name }: Extract<Command, { type: 'change-groups' }>): void {
    const exists = this.queues.has(rowKey(vhost, name)) || this.view.get('queues', rowKey(vhost, name)) !== null;
    if (!exists) this.skip(item, 'the queue does not exist');
    else this.accept(item, [], whyNoGroupSettings(this.view));
  }

  private withDefaultType(queue: QueueDefinition): QueueDefinition {
    const type = (this.vhosts.get(queue.vhost) ?? this.view.get('vhosts', queue.vhost))?.defaultQueueType;
    if ((type !== 'quorum' && type !== 'stream') || !queue.isDurable || queue.isAutoDelete) return queue;
    return { ...queue, type, arguments: [...queue.arguments, ['x-queue-type', { t: 'S', v: type }]] };
  }

  /**
   * Adds a binding to the plan. A missing source or destination is not an error, because RabbitMQ exports the bindings
   * of internal exchanges without the exchanges.
   */
  private addBinding(item: DefinitionItem, binding: BindingDefinition): void {
    if (this.view.get('bindings', bindingKey(binding)) !== null) return;
    const source = this.exchange(binding.vhost, binding.source);
    const destinationType = this.destinationType(binding);
    const ends = [
      ['exchange', binding.source],
      [binding.destinationKind, binding.destination],
    ] as const;
    const lost =
      this.leftOut.size > 0 && ends.find(([kind, name]) => this.leftOut.has(rowKey(kind, binding.vhost, name)));
    if (lost) this.skip(item, `${lost[0]} '${lost[1]}' was left out`);
    else if (source === null) this.skip(item, `exchange '${binding.source}' does not exist`);
    else if (destinationType === null)
      this.skip(item, `${binding.destinationKind} '${binding.destination}' does not exist`);
    else this.accept(item, bindingProblems(binding, source, this.types.get(source.type), destinationType));
  }

  /** Returns null if the exchange will not exist after the import. */
  private exchange(vhost: string, name: string): ExchangeDefinition | null {
    const key = rowKey(vhost, name);
    const declared = this.exchanges.get(key) ?? this.view.get('exchanges', key);
    return declared ?? predeclaredExchanges(vhost).find((known) => known.name === name) ?? null;
  }

  /** Returns null if the destination will not exist after the import. */
  private destinationType({ vhost, destination, destinationKind }: BindingDefinition): DestinationType | null {
    if (destinationKind === 'exchange') return this.exchange(vhost, destination) === null ? null : 'exchange';
    const key = rowKey(vhost, destination);
    return (this.queues.get(key) ?? this.view.get('queues', key))?.type ?? null;
  }

  private addParameter(item: DefinitionItem, { parameter }: Extract<Command, { type: 'put-parameter' }>): void {
    if (isStored(this.view, parameter)) return;
    if (parameter.component === LINK_STATE && !this.isRestore) {
      const state = importedLinkState(this.view, parameter);
      if (state !== null)
        this.accept({ ...item, command: { type: 'put-parameter', parameter: state }, isAuxiliary: true }, []);
      return;
    }
    if (hasHiddenCredentials(parameter) && !this.isRestore) this.skip(item, 'a URI has *** instead of its credentials');
    else if (parameter.vhost === '') this.accept(item, [behaviourProblem(parameter)]);
    else this.accept({ ...item, command: { type: 'put-parameter', parameter: { ...parameter, user: '' } } }, []);
  }

  /**
   * Adds the item to the plan, and its problems to the mistakes. An import with mistakes is never applied.
   * @param difference from an existing object of the same name
   * @returns false if a restore leaves the item out
   */
  private accept(item: DefinitionItem, problems: Problems, difference: string | null = null): boolean {
    const { command } = item;
    const user = 'permission' in command ? command.permission.user : null;
    const missing = [this.missing('vhost', vhostOf(command)), this.missing('user', user)];
    // The saved messages of a stream have their own offsets.
    const tooEarly = this.isRestore && command.type === 'declare-queue' ? null : whyTooEarly(command, this.view);
    const obstacles = [...missing, difference, tooEarly, obstacleOf(command)];
    const linesOf = (all: Problems) => all.filter((text) => text !== null).map((text) => mistakeAt(item, text));
    const mistakes = linesOf(this.isRestore ? obstacles : [...obstacles, ...nameProblems(command), ...problems]);
    this.mistakes.push(...mistakes);
    if (this.isRestore && mistakes.length > 0) return false;
    if (this.isRestore) this.invalid.push(...linesOf(problems));
    this.items.push(item);
    return true;
  }

  private missing(kind: 'vhost' | 'user', name: string | null): string | null {
    if (name === null || this.names[`${kind}s`].has(name) || this.view.get(`${kind}s`, name) !== null) return null;
    return `${kind} '${name}' does not exist`;
  }

  private skip({ place }: DefinitionItem, reason: string): void {
    this.skipped.push(`${place}: ${reason}`);
  }
}

/** Returns the virtual host that a command needs, or null for an object of the whole cluster. */
function vhostOf(command: Command): string | null {
  switch (command.type) {
    case 'declare-exchange':
      return command.exchange.vhost;
    case 'declare-queue':
      return command.queue.vhost;
    case 'declare-binding':
      return command.binding.vhost;
    case 'put-policy':
      return command.policy.vhost;
    case 'put-permission':
    case 'put-topic-permission':
      return command.permission.vhost;
    case 'put-parameter':
      return command.parameter.vhost || null;
    case 'change-groups':
      return command.vhost;
    case 'change-vhost':
      return command.name;
    default:
      return null;
  }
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
export function refuseIfAny(mistakes: readonly string[], advice: string | null = null): void {
  if (mistakes.length === 0) return;
  const lines = refusalLines(mistakes);
  if (advice !== null) lines.push(advice);
  throw new AdminRefusal('bad-definitions', `nothing was imported:\n${lines.join('\n')}`);
}

/** Returns as many indented lines as fit into a refusal. */
export function refusalLines(mistakes: readonly string[]): string[] {
  const lines: string[] = [];
  let bytes = 0;
  for (const mistake of mistakes) {
    const line = `  ${mistake.slice(0, LINE_CHARS_MAX).replace(/\p{Surrogate}/gu, '\uFFFD')}`;
    bytes += encodeURI(line).length;
    if (bytes > REFUSAL_BYTES_MAX) break;
    lines.push(line);
  }
  if (lines.length < mistakes.length) lines.push(`  and ${mistakes.length - lines.length} more`);
  return lines;
}
