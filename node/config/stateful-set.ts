/**
 * Peer discovery in a Kubernetes StatefulSet. The names of all pods are derived from the name of this node. Their
 * number is configured, or `pod-search.ts` gets it from the Kubernetes API.
 *
 *   rabbit@mq-1.mq-nodes.prod.svc.cluster.local, 3 nodes  ->  rabbit@mq-0.mq-nodes..., mq-1..., mq-2...
 *
 * Source: Kubernetes, StatefulSet, "Stable Network ID"; RabbitMQ's rabbitmq_peer_discovery_k8s with address_type =
 * hostname.
 */

import { StartError } from '../base/start-error.ts';
import type { NodeConfig } from './config.ts';

const POD = /^([^@]+@)(.+?)-(\d+)((?:\..+)?)$/;

export interface Pod {
  /** Name of the StatefulSet. */
  readonly set: string;
  readonly ordinal: number;
  /** Name of the headless service, or null if the host has no domain. */
  readonly service: string | null;
}

export function isPod(name: string): boolean {
  return POD.test(name);
}

/** Returns the pod of the node `name`. @throws StartError if its host has no pod number */
export function podOf(name: string): Pod {
  const [, , set, ordinal, domain] = partsOf(name);
  return { set: set!, ordinal: Number(ordinal), service: domain!.split('.')[1] ?? null };
}

/** Returns the names of all nodes, given this node's `name`. @throws StartError if its host has no pod number */
export function podsOf(name: string, count: number, firstOrdinal = 0): readonly string[] {
  const [, user, set, , domain] = partsOf(name);
  return Array.from({ length: count }, (_, index) => `${user}${set}-${firstOrdinal + index}${domain}`);
}

function partsOf(name: string): readonly string[] {
  const match = POD.exec(name);
  if (match === null) {
    const expected = 'its host ends in the number of its pod, as in rabbit@mq-0.mq-nodes';
    throw new StartError(`this node is called ${name}, which is no pod of a StatefulSet: ${expected}`);
  }
  return match;
}

/** Returns the configured node name, or null. With Kubernetes discovery, a missing host is the pod's DNS name. */
export function wantedName(values: NodeConfig, hostName: string): string | null {
  const { nodeName, peerDiscovery, discoveryPodSuffix: suffix, discoveryPodService: service } = values;
  if (peerDiscovery !== 'k8s' || nodeName?.includes('@') === true) return nodeName;
  const pod = hostName.split('.')[0]!;
  if (suffix === null && service === null) return nodeName;
  return `${nodeName ?? 'rabbit'}@${pod}${suffix ?? `.${service}`}`;
}
