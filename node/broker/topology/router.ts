/**
 * Finds the queues for a message. It follows bindings to queues and to other exchanges, and uses the alternate exchange
 * of every exchange in which no binding matches (behaviour 106).
 *
 * Each exchange is visited once, so cycles are harmless (behaviour 61). Each queue is found once (behaviour 93).
 */
import type { Message } from '../../../proto/entry/message.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { Matches, type Release } from '../exchange/matches.ts';
import { forgedKeyProblem } from './literal-binding.ts';
import type { Vhost } from './vhost.ts';

export class Router {
  readonly matches = new Matches();
  private readonly onFault: (fault: string) => void;

  /** @param onFault called for each message that an exchange cannot route */
  constructor(onFault: (fault: string) => void = () => {}) {
    this.onFault = onFault;
  }

  /**
   * Routes a message. The result is valid until the next call.
   *
   * @param extraRoutingKeys the keys in the CC and BCC headers
   * @param message null to prepare a route from the key alone. That route is usable only if `isPerMessage` is false.
   * @param topic the topic from which the publisher's protocol has derived the routing key
   */
  route(
    vhost: Vhost,
    exchange: Exchange,
    routingKey: string,
    extraRoutingKeys: readonly string[],
    message: Message | null,
    topic: string | null = null,
    release: Release | null = null,
  ): Matches {
    const matches = this.matches;
    matches.begin(exchange, message, topic, release);
    for (let i = 0; i < matches.exchanges.length; i++) {
      const current = matches.exchanges[i]!;
      const problem =
        i > 0 && extraRoutingKeys.length > 0 && current.hasTopicPermissions
          ? forgedKeyProblem(current, matches.exchanges, [routingKey, ...extraRoutingKeys], vhost.guards.mayCarry)
          : null;
      if (problem === null) matches.ask(current, routingKey, extraRoutingKeys);
      else matches.refuse(problem);
      if (matches.found === 0 && current.alternateExchange !== null) {
        const alternate = vhost.exchanges.get(current.alternateExchange);
        if (alternate !== undefined) matches.walkLater(alternate);
      }
    }
    matches.end();
    if (matches.fault !== null && message !== null) this.onFault(matches.fault);
    return matches;
  }

  /** Returns whether a message reaches a queue, also after the exchanges that store it first. Overwrites `matches`. */
  leadsToQueue(...way: Parameters<Router['route']>): boolean {
    this.matches.isLookingAhead = true;
    const { hasNoRoute } = this.route(...way);
    this.matches.isLookingAhead = false;
    return !hasNoRoute;
  }
}
