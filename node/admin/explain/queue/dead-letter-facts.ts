/**
 * Finds where the dead letters of a queue go, and whether they come back to it.
 */
import type { Exchange } from '../../../broker/exchange/exchange.ts';
import type { LiveQueue } from '../../../broker/queue/live-queue.ts';
import { endsUnbound, isPassedOver } from '../../../broker/topology/forwarding-rule.ts';
import type { Vhost } from '../../../broker/topology/vhost.ts';
import { storingSteps, walkRoute } from '../route/route-walk.ts';
import type { DeadLetterTarget } from './queue-state.ts';

/** Maximum number of queues that are followed in search of a cycle. */
const FOLLOWED_MAX = 100;
/** Types whose routes follow from the routing key alone. */
const BY_KEY: ReadonlySet<string> = new Set(['direct', 'topic', 'fanout']);
const WILDCARD = /(^|\.)[*#](\.|$)/;

export function deadLetterTarget(vhost: Vhost, queue: LiveQueue): DeadLetterTarget | null {
  const { deadLetterExchange: exchange, deadLetterRoutingKey: routingKey } = queue.settings;
  if (exchange === null) return null;
  const live = vhost.exchanges.get(exchange);
  return {
    exchange,
    routingKey,
    exists: live !== undefined,
    isFilter:
      live !== undefined && isPassedOver({ hasOwnKey: routingKey === null, isUnbound: endsUnbound(vhost, [live]) }),
    queues: queuesAfter(vhost, queue),
    cycle: cycleOf(vhost, queue),
  };
}

/** Returns the queues that get the dead letters. Returns null if that depends on a task, or on unknown keys or headers. */
export function queuesAfter(vhost: Vhost, queue: LiveQueue): readonly string[] | null {
  const { deadLetterExchange, deadLetterRoutingKey } = queue.settings;
  const exchange = deadLetterExchange === null ? undefined : vhost.exchanges.get(deadLetterExchange);
  if (exchange === undefined || !BY_KEY.has(exchange.definition.type)) return null;
  if (deadLetterRoutingKey !== null || exchange.definition.type === 'fanout') {
    return queuesFor(vhost, exchange, [deadLetterRoutingKey ?? '']);
  }
  return queuesForOwnKeys(vhost, queue, exchange);
}

/**
 * Returns the queues that get dead letters with their original routing key: the name of the queue, or one of its
 * binding keys.
 */
function queuesForOwnKeys(vhost: Vhost, queue: LiveQueue, exchange: Exchange): readonly string[] | null {
  const { name } = queue.definition;
  const keys = new Set([name]);
  for (const { definition, source } of vhost.queues.get(name)?.bindingsTo.values() ?? []) {
    // Such a binding can match any routing key.
    if (!['direct', 'topic'].includes(source.definition.type) || WILDCARD.test(definition.routingKey)) return null;
    keys.add(definition.routingKey);
  }
  return queuesFor(vhost, exchange, [...keys]);
}

function queuesFor(vhost: Vhost, exchange: Exchange, keys: readonly string[]): readonly string[] | null {
  const walks = keys.map((key) => walkRoute(vhost, exchange, key, null));
  if (walks.some((walk) => storingSteps(walk).length > 0)) return null;
  return [...new Set(walks.flatMap((walk) => walk.queues))];
}

/** Returns the shortest path of dead letters from the queue back to it, or null. */
function cycleOf(vhost: Vhost, first: LiveQueue): readonly string[] | null {
  const start = first.definition.name;
  const cameFrom = new Map<string, string>();
  const waiting: LiveQueue[] = [first];
  for (let queue = waiting.shift(); queue !== undefined; queue = waiting.shift()) {
    const { name } = queue.definition;
    for (const next of queuesAfter(vhost, queue) ?? []) {
      if (next === start) return wayTo(name, cameFrom, start);
      if (cameFrom.has(next) || cameFrom.size >= FOLLOWED_MAX) continue;
      cameFrom.set(next, name);
      const destination = vhost.queues.get(next);
      if (destination !== undefined) waiting.push(destination.queue);
    }
  }
  return null;
}

function wayTo(last: string, cameFrom: ReadonlyMap<string, string>, start: string): readonly string[] {
  const way = [start];
  for (let name: string | undefined = last; name !== undefined && name !== start; name = cameFrom.get(name))
    way.unshift(name);
  return [start, ...way];
}
