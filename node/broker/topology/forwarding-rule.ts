/**
 * Decides the fate of a forwarded message that reaches no queue: a dead letter, or a message of a shovel. Its publisher has
 * a confirm and cannot repeat it. So the message waits for its destination, unless a filter has passed it over.
 *
 * Source: docs/getting-started/dead-letters.md.
 */
import type { Exchange } from '../exchange/exchange.ts';
import type { Vhost } from './vhost.ts';

export interface MissedRoute {
  /** False if the sender gives one routing key to all its messages. */
  readonly hasOwnKey: boolean;
  /** True if its way ends in an exchange without a binding. */
  readonly isUnbound: boolean;
}

/** Returns true if the bindings of the user have declined the message, which is then dropped. Any other one waits. */
export function isPassedOver(missed: MissedRoute): boolean {
  return missed.hasOwnKey && !missed.isUnbound;
}

/**
 * Returns whether one of the exchanges that a message has reached has no binding and no alternate exchange. That includes
 * the default exchange, which is no filter.
 */
export function endsUnbound(vhost: Vhost, reached: readonly Exchange[]): boolean {
  return reached.some(
    ({ bindingsFrom, alternateExchange }) =>
      bindingsFrom.size === 0 && (alternateExchange === null || !vhost.exchanges.has(alternateExchange)),
  );
}
