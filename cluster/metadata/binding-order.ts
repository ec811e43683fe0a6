/**
 * The order of the bindings of an exchange. A consistent hash depends on it, so it must be the same on every node and
 * after every restart. The order of rows is not: the disk and snapshots do not keep it.
 *
 * The exchange types of AMQP need no order, so only the bindings of other types store one. Pure.
 */
import type { BindingDefinition, ExchangeDefinition } from './definitions.ts';
import { bindingKey } from './keys.ts';

const UNORDERED_TYPES: readonly string[] = ['direct', 'fanout', 'topic', 'headers'];

export function hasOrderedBindings({ type }: ExchangeDefinition): boolean {
  return !UNORDERED_TYPES.includes(type);
}

/** Sorts bindings from the oldest to the newest. Those of an earlier release have no order, and come first. */
export function compareBindings(a: BindingDefinition, b: BindingDefinition): number {
  return (a.order ?? 0) - (b.order ?? 0) || (bindingKey(a) < bindingKey(b) ? -1 : 1);
}
