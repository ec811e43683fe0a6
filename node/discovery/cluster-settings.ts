/**
 * Determines at the start which peers a node dials, and where it listens for them.
 *
 *   data directory       peers
 *   of a member          the members in the metadata, and the configured list
 *   after join_cluster   the nodes in the membership note
 *   empty                from the configuration: a list, DNS, or the pods of a StatefulSet
 *
 * A node without peers and without `cluster.port` is a single node. It loads no code for links, opens no cluster port,
 * and is the only voter of its metadata log.
 */
import {
  addressText,
  type PeerAddress,
  parsePeerAddress,
  USUAL_PEER_PORT,
} from '../../cluster/transport/peer/address.ts';
import { StartError } from '../base/start-error.ts';
import type { NodeConfig } from '../config/config.ts';
import { isPod, podsOf } from '../config/stateful-set.ts';
import type { KnownCluster } from '../stores/membership-note.ts';

export interface PeerListening {
  /** Null: all interfaces. */
  readonly host: string | null;
  readonly port: number;
}

export interface ClusterSettings {
  /**
   * Peers to dial, without this node. `configured` is always dialled. `known` is later replaced by the members in the
   * metadata.
   */
  readonly configured: readonly PeerAddress[];
  readonly known: readonly PeerAddress[];
  /** Names of the nodes that may found a cluster together. May include this node. */
  readonly peerNames: readonly string[];
  /** Number of names that must be known before a cluster is founded. Infinity if this node must not found one. */
  readonly namesMin: number;
  /** The host name for DNS discovery, or null. */
  readonly searchedHost: string | null;
  /** True if `PodSearch` decides which nodes found the cluster. */
  readonly isSearchingPods: boolean;
  /** The address of the cluster port, or null to open none. */
  readonly listen: PeerListening | null;
}

/** Returns the settings for the node `name`, or null for a single node. @throws StartError for invalid discovery */
export function clusterSettingsOf(values: NodeConfig, name: string, known: KnownCluster): ClusterSettings | null {
  const isMember = known.others.length > 0 || known.port !== 0;
  // A member needs no discovery: its metadata lists the other members.
  const isSearching = !known.isTold && known.clusterId === null;
  const configured = known.isTold ? [] : configuredPeers(values, name, known);
  const searchedHost = isSearching ? searchedHostOf(values) : null;
  const isAlone = !isMember && configured.length === 0 && searchedHost === null;
  if (isAlone && values.clusterPort === null) return null;
  const own = configured.find((address) => address.name === name);
  const port =
    values.clusterPort ?? own?.port ?? (known.port === 0 ? (values.clusterJoinPort ?? USUAL_PEER_PORT) : known.port);
  const searched = known.isTold ? known.members : configured;
  return {
    configured: configured.filter((address) => address.name !== name),
    known: known.members,
    peerNames: searched.flatMap((address) => (address.name === null ? [] : [address.name])),
    namesMin: known.isTold ? Number.POSITIVE_INFINITY : searchedHost === null ? 0 : sizeOf(values),
    searchedHost,
    isSearchingPods: isSearching && values.peerDiscovery === 'k8s',
    listen: { host: values.clusterInterface, port },
  };
}

/** Merges lists of addresses and removes duplicates. */
export function mergeAddresses(...lists: readonly (readonly PeerAddress[])[]): readonly PeerAddress[] {
  return [...new Map(lists.flat().map((address) => [addressText(address), address])).values()];
}

/** Parses node names. A name without a port gets `port`, or the default cluster port if `port` is null. */
export function peerAddressesOf(texts: readonly string[], port: number | null = null): readonly PeerAddress[] {
  return texts.map((text) => parsePeerAddress(text, port || USUAL_PEER_PORT)).filter((address) => address !== null);
}

function configuredPeers(values: NodeConfig, name: string, known: KnownCluster): readonly PeerAddress[] {
  const { peerDiscovery, clusterSizeHint, clusterNodes, clusterPort } = values;
  // A pod that has founded a cluster alone stays in contact with the next pod. If the next pod returns as a member of
  // an older cluster, this node exits: see `ClusterMember.onSuperseded`.
  const isLoneFounder = known.port !== 0 && known.others.length === 0 && isPod(name);
  const hasPods = peerDiscovery === 'k8s' && (known.clusterId === null || isLoneFounder);
  if (!hasPods) return peerAddressesOf(clusterNodes);
  return peerAddressesOf(podsOf(name, Math.max(clusterSizeHint ?? 0, 2)), clusterPort);
}

function searchedHostOf({ peerDiscovery, discoveryDnsHost }: NodeConfig): string | null {
  if (peerDiscovery !== 'dns') return null;
  if (discoveryDnsHost !== null) return discoveryDnsHost;
  throw new StartError('cluster_formation.peer_discovery_backend is dns: set cluster_formation.dns.hostname');
}

/**
 * Returns the expected cluster size. It is required, because two groups of nodes could otherwise each create their own
 * cluster.
 */
function sizeOf({ peerDiscovery, clusterSizeHint }: NodeConfig): number {
  if (clusterSizeHint !== null) return clusterSizeHint;
  throw new StartError(
    `cluster_formation.peer_discovery_backend is ${peerDiscovery}: set cluster_formation.target_cluster_size_hint to the number of nodes, so that never two clusters are formed`,
  );
}
