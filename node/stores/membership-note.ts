/**
 * What a stopped node knows about its cluster. The source is the metadata on its disk. If there is none, the source is
 * the note that an operator command wrote to the data directory (`storage/directory/reset-data-dir.ts`):
 *
 *   {"name":"rabbit@c","kind":"ram","members":["rabbit@a:25672","rabbit@b:25672"]}
 *
 * If the note lists members, the node joins their cluster and never founds one. After a plain reset, the list is empty.
 * A ram node stores no metadata, so it keeps its note up to date.
 */

import type { NodeDefinition } from '../../cluster/metadata/definitions.ts';
import { type PeerAddress, parsePeerAddress } from '../../cluster/transport/peer/address.ts';

export interface MembershipNote {
  /** The name of the node, which survives a reset. */
  readonly name: string;
  readonly kind: 'disc' | 'ram';
  /** The other members, as name@host:port. */
  readonly members: readonly string[];
}

export interface KnownCluster {
  /** The name of this node before a reset, or null if it was never reset. */
  readonly formerName: string | null;
  readonly clusterId: string | null;
  /** Addresses of the other members that have a cluster port. */
  readonly members: readonly PeerAddress[];
  /** All other members, with or without an address. */
  readonly others: readonly Pick<NodeDefinition, 'name' | 'kind'>[];
  /** True if the note names a cluster to join. The node then never founds one. */
  readonly isTold: boolean;
  /** The last cluster port of this node, or 0 if it had none. */
  readonly port: number;
}

export const NO_CLUSTER: KnownCluster = {
  formerName: null,
  clusterId: null,
  members: [],
  others: [],
  isTold: false,
  port: 0,
};

/** Parses a note. Returns null for an empty text. */
export function parseNote(text: string): MembershipNote | null {
  return text === '' ? null : (JSON.parse(text) as MembershipNote); // written by `noteText`
}

export function noteText(note: MembershipNote): string {
  return JSON.stringify(note);
}

export function clusterOfNote({ name: formerName, members }: MembershipNote): KnownCluster {
  const addresses = members.map((text) => parsePeerAddress(text)).filter((address) => address !== null);
  const others = addresses.map(({ name, host }) => ({ name: name ?? host, kind: 'disc' as const }));
  return { ...NO_CLUSTER, formerName, members: addresses, others, isTold: others.length > 0 };
}

/** Returns the cluster that the metadata rows describe. Falls back to `note` if they describe none. */
export function clusterOfRows(
  clusterId: string | null,
  nodes: readonly NodeDefinition[],
  ownId: string,
  note: MembershipNote | null,
): KnownCluster {
  const others = nodes.filter(({ nodeId }) => nodeId !== ownId);
  if (others.length === 0 && clusterId === null && note !== null) return clusterOfNote(note);
  const port = nodes.find(({ nodeId }) => nodeId === ownId)?.port ?? 0;
  return { formerName: note?.name ?? null, clusterId, members: addressesOf(others), others, isTold: false, port };
}

/** Returns the addresses of the nodes that have a cluster port. The host is taken from the node name. */
export function addressesOf(nodes: Iterable<NodeDefinition>): readonly PeerAddress[] {
  return [...nodes].flatMap(({ name, port }) => {
    const address = port === undefined ? null : parsePeerAddress(`${name}:${port}`);
    return address === null ? [] : [address];
  });
}

export function memberText({ name, host, port }: PeerAddress): string {
  return `${name ?? host}:${port}`;
}
