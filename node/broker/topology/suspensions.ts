/**
 * Suspends a binding while a topic permission of its user refuses its key. That follows from the metadata alone, so all
 * nodes agree. A suspended binding is absent from the table of its exchange, and costs a publish nothing.
 *
 * A fleet can share one user, and each of its client ids gives another pattern. So a changed permission is applied in
 * slices, the first immediately and then one per turn.
 */
import type { BindingDefinition } from '../../../cluster/metadata/definitions.ts';
import { clientOf, FILTER_ARGUMENT } from '../../../cluster/metadata/subscription-queue.ts';
import { findField } from '../../../proto/amqp091/field-table.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/time/turn-queue.ts';
import type { Binding } from '../exchange/binding.ts';
import type { BindingTable, Exchange } from '../exchange/exchange.ts';
import type { TopicRights } from '../exchange/matches.ts';
import { TopicTable } from '../exchange/topic.ts';

/** Number of bindings that are checked per turn. With a pattern for each of them, that takes a few milliseconds. */
export const CHECKED_PER_TURN = 128;
/** For more users, checking all bindings is cheaper than selecting theirs. */
const SELECTED_USERS_MAX = 8;

export const TAKEOVER_ADVICE =
  'A suspended binding routes nothing. To keep its messages, bind it again as a user who may read the topic.';

export function describeBinding({ user, source, destinationKind, destination, routingKey }: BindingDefinition): string {
  return `the binding of user '${user}' from exchange '${source}' to ${destinationKind} '${destination}' with key '${routingKey}'`;
}

/** The subscription of an MQTT session is judged as MQTT does it, with its client id and its filter. */
export function isSuspended(
  {
    definition,
    source,
  }: { readonly definition: BindingDefinition; readonly source: Pick<Exchange, 'hasTopicPermissions'> },
  rights: TopicRights | null,
): boolean {
  if (rights === null || !source.hasTopicPermissions || definition.isExternal === true) return false;
  const clientId = clientOf(definition);
  const filter = clientId === null ? null : findField(definition.arguments, FILTER_ARGUMENT);
  return !rights.allowsBinding(definition, clientId, filter?.t === 'S' ? filter.v : null);
}

/** Returns the bindings that may depend on the permissions of these users. Those of `ann` depend on `ann.lee` too. */
export function bindingsUnder(source: Exchange, users: readonly string[]): Binding[] {
  const all = source.hasTopicPermissions ? [...source.bindingsFrom] : [];
  if (users.length > SELECTED_USERS_MAX) return all;
  return all.filter(({ definition }) => users.some((user) => user.includes(definition.user)));
}

export interface SuspensionParts {
  readonly guards: { readonly rights: TopicRights | null };
  readonly turn: TurnQueue;
  /** Base of the seeds for `ExchangeType.createTable`. */
  readonly seed: number;
  /** Gets the current warning for the operator, or null. An upgrade or an import can suspend a binding without a preview. */
  readonly onSuspensions?: ((warning: string | null) => void) | undefined;
}

export class Suspensions implements Flushable {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  private readonly parts: SuspensionParts;
  private readonly onRerouted: () => void;
  private readonly changedUsers = new Map<Exchange, string[]>();
  private readonly unchecked = new Set<Binding>();
  /** The suspended bindings, except those of MQTT sessions, whose clients notice it when they are refused. */
  private readonly unnoticed = new Set<Binding>();

  constructor(parts: SuspensionParts, onRerouted: () => void) {
    this.parts = parts;
    this.onRerouted = onRerouted;
  }

  /** Puts a binding into one of the two tables of its exchange. */
  add(binding: Binding): void {
    binding.isSuspended = isSuspended(binding, this.parts.guards.rights);
    if (binding.isSuspended && clientOf(binding.definition) === null) this.unnoticed.add(binding);
    else this.unnoticed.delete(binding);
    this.tableOf(binding).add(binding);
  }

  remove(binding: Binding): void {
    this.unchecked.delete(binding);
    this.unnoticed.delete(binding);
    this.tableOf(binding).remove(binding);
  }

  /** Call `flush` after the last change of a command. */
  onPermissionChanged(exchange: Exchange, user: string): void {
    this.changedUsers.getOrInsert(exchange, []).push(user);
  }

  flush(): void {
    for (const [exchange, users] of this.changedUsers) {
      for (const binding of bindingsUnder(exchange, users)) this.unchecked.add(binding);
      this.changedUsers.delete(exchange);
    }
    for (const binding of this.unchecked.values().take(CHECKED_PER_TURN)) {
      this.unchecked.delete(binding);
      if (isSuspended(binding, this.parts.guards.rights) === binding.isSuspended) continue;
      this.remove(binding);
      this.add(binding);
      this.onRerouted();
    }
    if (this.unchecked.size > 0) this.parts.turn.markDirty(this);
    else this.parts.onSuspensions?.(this.warning());
  }

  /** Names only the first binding, so that the text changes rarely. */
  private warning(): string | null {
    const [first] = this.unnoticed;
    if (first === undefined) return null;
    const { definition } = first;
    const others = this.unnoticed.size > 1 ? ', and others' : '';
    const text = `a topic permission suspends ${describeBinding(definition)} in vhost '${definition.vhost}'${others}`;
    return `${text}; delete such a binding, or bind it again as a user who may read the topic`;
  }

  private tableOf({ source, isSuspended }: Binding): BindingTable {
    if (isSuspended) source.suspendedTable ??= new TopicTable(this.parts.seed);
    return isSuspended ? source.suspendedTable! : source.table;
  }
}
