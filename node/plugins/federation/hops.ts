/** The rule that ends the journey of a federated message, and the exchange type that applies it on the upstream. */
import type { Binding, ExchangeType, Fields, FieldValue } from '../../plugin-api/index.ts';

export const RECEIVED_FROM = 'x-received-from';

/** Returns the tables in a list of earlier brokers, newest first. */
export function hopsIn(value: FieldValue | undefined): readonly Fields[] {
  return Array.isArray(value) ? value.filter((hop) => typeof hop === 'object' && hop !== null) : [];
}

export function hasVisited(hops: readonly Fields[], clusterName: unknown, vhost: unknown): boolean {
  return hops.some((hop) => hop['cluster-name'] === clusterName && hop['vhost'] === vhost);
}

export function mayTravel(hops: readonly Fields[], hopsMax: number, clusterName: unknown, vhost: unknown): boolean {
  return hops.length < hopsMax && !hasVisited(hops, clusterName, vhost);
}

/** A fanout that leaves out the messages that the downstream would drop. */
export const upstreamType: ExchangeType = {
  name: 'x-federation-upstream',
  checkExchange({ arguments: { 'x-max-hops': hopsMax } }) {
    if (hopsMax === undefined) return 'Argument x-max-hops missing';
    return Number.isInteger(hopsMax) ? null : 'Argument x-max-hops must be of type long';
  },
  createTable({ arguments: { 'x-max-hops': hopsMax, 'x-downstream-name': name, 'x-downstream-vhost': vhost } }) {
    const bindings = new Set<Binding>();
    return {
      add: (binding) => void bindings.add(binding),
      remove: (binding) => void bindings.delete(binding),
      match(_routingKey, route) {
        if (!mayTravel(hopsIn(route.headers[RECEIVED_FROM]), Number(hopsMax), name, vhost)) return;
        for (const binding of bindings) route.take(binding);
      },
    };
  },
};
