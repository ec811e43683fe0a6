/**
 * Peer discovery in a Kubernetes StatefulSet. The names of all pods are derived from the name of this node, so no
 * access to the Kubernetes API is needed.
 *
 *   rabbit@mq-1.mq-nodes.prod.svc.cluster.local, 3 nodes  ->  rabbit@mq-0.mq-nodes..., mq-1..., mq-2...
 *
 * Source: Kubernetes, StatefulSet, "Stable Network ID"; RabbitMQ's rabbitmq_peer_discovery_k8s with address_type =
 * hostname.
 */
import type { NodeConfig } from '../config/config.ts';
import { StartError } from '../node-options.ts';

const POD = /^([^@]+@)(.+)-(\d+)((?:\..+)?)$/;

/** Returns the names of all nodes, given this node's `name`. @throws StartError if its host has no pod number */
export function podsOf(name: string, count: number): readonly string[] {
  const match = POD.exec(name);
  if (match === null) {
    const expected = 'its host ends in the number of its pod, as in rabbit@mq-0.mq-nodes';
    throw new StartError(`this node is called ${name}, which is no pod of a StatefulSet: ${expected}`);
  }
  const [, user, set, , domain] = match;
  return Array.from({ length: count }, (_, ordinal) => `${user}${set}-${ordinal}${domain}`);
}

/** Returns the configured node name, or null. With Kubernetes discovery, a missing host is the pod's DNS name. */
export function wantedName(values: NodeConfig, hostName: string): string | null {
  const { nodeName, peerDiscovery, discoveryPodSuffix: suffix, discoveryPodService: service } = values;
  if (peerDiscovery !== 'k8s' || nodeName?.includes('@') === true) return nodeName;
  const pod = hostName.split('.')[0]!;
  if (suffix === null && service === null) return nodeName;
  return `${nodeName ?? 'rabbit'}@${pod}${suffix ?? `.${service}`}`;
}
