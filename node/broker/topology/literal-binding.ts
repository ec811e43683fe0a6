/**
 * A binding between exchanges that only one key matches. Its user needs the topic permission of the destination only for
 * that key. A message with CC or BCC could carry further keys over it, so the router checks those. Pure.
 */
import type { BindingDefinition } from '../../../cluster/metadata/definitions.ts';
import { hasWildcardLevel } from '../../access/topic-variables.ts';
import type { Exchange } from '../exchange/exchange.ts';

/** Asks the topic permission that the user of a binding has for its destination. It never waits. */
export type MayCarry = (binding: BindingDefinition, routingKey: string) => boolean;

/** Returns the only key that matches a binding, or null if there can be several. */
export function literalKeyOf(sourceType: string, bindingKey: string): string | null {
  return sourceType === 'direct' || (sourceType === 'topic' && !hasWildcardLevel(bindingKey)) ? bindingKey : null;
}

/**
 * Returns why a message with CC or BCC must not enter a topic exchange, or null.
 * @param reached the exchanges that the message has reached so far
 */
export function forgedKeyProblem(
  exchange: Exchange,
  reached: readonly Exchange[],
  routingKeys: readonly string[],
  mayCarry: MayCarry,
): string | null {
  const keys = new Set(routingKeys);
  for (const { definition, source, isSuspended } of exchange.bindingsTo) {
    const literal = literalKeyOf(source.definition.type, definition.routingKey);
    if (literal === null || isSuspended || !keys.has(literal) || !reached.includes(source)) continue;
    // Such a binding is older than the permission, which then restricts only new ways.
    if (!mayCarry(definition, literal)) continue;
    const forged = routingKeys.find((key) => !mayCarry(definition, key));
    if (forged === undefined) continue;
    const binding = `the binding from '${definition.source}' to '${definition.destination}'`;
    return `CC and BCC cannot take the topic '${forged}' over ${binding}, whose user may not write it`;
  }
  return null;
}
