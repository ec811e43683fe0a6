/** Collects the state of an exchange. Each node knows the unroutable keys of its own publishers. */
import type { Slices } from '../../../base/slices.ts';
import type { Exchange } from '../../../broker/exchange/exchange.ts';
import { UNROUTABLE_KEYS_MAX, type UnroutableKey } from '../../../broker/exchange/unroutable-keys.ts';
import type { Vhost } from '../../../broker/topology/vhost.ts';
import type { Viewer } from '../finding.ts';
import type { ExchangeState, MissedKey } from './explain-exchange.ts';
import { nearBinding } from './near-binding.ts';
import { storingSteps, walkRoute } from './route-walk.ts';

/** Returns the recent unroutable keys on this node, except keys that have become routable. */
export function unroutableKeysOf(vhost: Vhost, exchange: Exchange, monotonicMs: number): readonly UnroutableKey[] {
  const keys = exchange.unroutable?.recent(monotonicMs) ?? [];
  return keys.filter(({ routingKey }) => {
    const walk = walkRoute(vhost, exchange, routingKey, null);
    return walk.queues.length + storingSteps(walk).length === 0;
  });
}

/** @param keys from all nodes */
export async function exchangeStateOf(
  vhost: Vhost,
  exchange: Exchange,
  keys: readonly UnroutableKey[],
  viewer: Viewer | null,
  slices: Slices,
): Promise<ExchangeState> {
  const { definition, alternateExchange: alternate } = exchange;
  const missed: MissedKey[] = [];
  for (const key of merged(keys)) {
    await slices.pause();
    const isVisible = viewer === null || (await viewer.mayRead(exchange, key.routingKey));
    missed.push({ ...key, isVisible, near: isVisible ? nearBinding(exchange, key.routingKey) : null });
  }
  return {
    name: definition.name,
    type: definition.type,
    bindingCount: exchange.bindingsFrom.size,
    missingAlternate: alternate === null || vhost.exchanges.has(alternate) ? null : alternate,
    missed,
  };
}

function merged(keys: readonly UnroutableKey[]): readonly UnroutableKey[] {
  const sums = new Map<string, UnroutableKey>();
  for (const { routingKey, count, ageMs } of keys) {
    const sum = sums.get(routingKey) ?? { count: 0, ageMs };
    sums.set(routingKey, { routingKey, count: sum.count + count, ageMs: Math.min(sum.ageMs, ageMs) });
  }
  return [...sums.values()].sort((a, b) => b.count - a.count).slice(0, UNROUTABLE_KEYS_MAX);
}
