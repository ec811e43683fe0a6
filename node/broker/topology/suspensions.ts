/**
 * Suspends a binding while a topic permission of its user refuses its key. That follows from the metadata alone, so all
 * nodes agree. A suspended binding is absent from the table of its exchange, and costs a publish nothing.
 *
 * A fleet can share one user, and each of its client ids gives another pattern. So a changed permission is applied in
 * slices, the first immediately and then one per turn.
 */
import type { BindingDefinition } from '../../../cluster/metadata/definitions.ts';
import {
  FILTER_ARGUMENT,
  isSessionQueue,
  memberOf,
  sessionOfQueue,
} from '../../../cluster/metadata/subscription-queue.ts';
import { findField } from '../../../proto/amqp091/field-table.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/time/turn-queue.ts';
import type { Binding } from '../exchange/binding.ts';
import type { BindingTable, Exchange } from '../exchange/exchange.ts';
import { TopicTable } from '../exchange/topic.ts';

/** Number of bindings that are checked per turn. With a pattern for each of them, that takes a few milliseconds. */
export const CHECKED_PER_TURN = 128;
/** A longer name is part of no key. */
const KEY_LENGTH_MAX = 255;

export interface BindingRights {
  /** Asks the topic permission of the binding's user, like `Rights.isTopicAllowed`, but never waits. */
  allowsBinding(binding: BindingDefinition, clientId: string | null, topic: string | null): boolean;
}

export interface SuspensionParts {
  /** With null, no binding is suspended. */
  readonly rights: BindingRights | null;
  readonly turn: TurnQueue;
  /** Base of the seeds for `ExchangeType.createTable`. */
  readonly seed: number;
}

/** The subscription of an MQTT session is judged as MQTT does it, with its client id and its filter. */
export function isSuspended(binding: BindingDefinition, source: Exchange, rights: BindingRights): boolean {
  if (!source.type.hasTopicPermissions || binding.isExternal === true) return false;
  const { destinationKind, destination } = binding;
  const isOfSession = destinationKind === 'queue' && isSessionQueue(destination);
  const clientId = isOfSession ? (sessionOfQueue(destination)?.clientId ?? memberOf(binding)) : null;
  const filter = clientId === null ? null : findField(binding.arguments, FILTER_ARGUMENT);
  return !rights.allowsBinding(binding, clientId, filter?.t === 'S' ? filter.v : null);
}

/**
 * Returns the bindings that depend on the topic permissions of these users. Those of `ann` also depend on that of
 * `ann.lee`, or of any other name that contains hers.
 */
export function bindingsUnder({ bindingsByUser }: Exchange, users: readonly string[]): Binding[] {
  if (bindingsByUser === null) return [];
  const names = new Set(users);
  for (const user of users.filter(({ length }) => length <= KEY_LENGTH_MAX)) {
    for (let start = 0; start < user.length; start++) {
      for (let end = start + 1; end <= user.length; end++) {
        if (bindingsByUser.has(user.slice(start, end))) names.add(user.slice(start, end));
      }
    }
  }
  return [...names].flatMap((name) => [...(bindingsByUser.get(name) ?? [])]);
}

export class Suspensions implements Flushable {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  private readonly parts: SuspensionParts;
  private readonly onRerouted: () => void;
  private readonly unchecked = new Set<Binding>();

  constructor(parts: SuspensionParts, onRerouted: () => void) {
    this.parts = parts;
    this.onRerouted = onRerouted;
  }

  /** Puts a binding into one of the two tables of its exchange. */
  add(binding: Binding): void {
    binding.isSuspended = this.judge(binding);
    this.tableOf(binding).add(binding);
    addToUser(binding);
  }

  remove(binding: Binding): void {
    this.unchecked.delete(binding);
    this.tableOf(binding).remove(binding);
    removeFromUser(binding);
  }

  changeUser(binding: Binding, definition: BindingDefinition): void {
    removeFromUser(binding);
    binding.definition = definition;
    addToUser(binding);
    this.check(binding);
  }

  /** Call `flush` afterwards. */
  checkLater(bindings: Iterable<Binding>): void {
    for (const binding of bindings) this.unchecked.add(binding);
  }

  flush(): void {
    if (this.unchecked.size === 0) return;
    for (const binding of this.unchecked.values().take(CHECKED_PER_TURN)) {
      this.unchecked.delete(binding);
      this.check(binding);
    }
    if (this.unchecked.size > 0) this.parts.turn.markDirty(this);
  }

  private check(binding: Binding): void {
    if (this.judge(binding) === binding.isSuspended) return;
    this.remove(binding);
    this.add(binding);
    this.onRerouted();
  }

  private judge({ definition, source }: Binding): boolean {
    return this.parts.rights !== null && isSuspended(definition, source, this.parts.rights);
  }

  private tableOf({ source, isSuspended }: Binding): BindingTable {
    if (!isSuspended) return source.table;
    source.suspendedTable ??= new TopicTable(this.parts.seed);
    return source.suspendedTable;
  }
}

function addToUser(binding: Binding): void {
  const { source, definition } = binding;
  if (!source.type.hasTopicPermissions) return;
  source.bindingsByUser ??= new Map();
  source.bindingsByUser.getOrInsertComputed(definition.user, () => new Set()).add(binding);
}

function removeFromUser(binding: Binding): void {
  const { source, definition } = binding;
  const own = source.bindingsByUser?.get(definition.user);
  if (own?.delete(binding) && own.size === 0) source.bindingsByUser?.delete(definition.user);
}
