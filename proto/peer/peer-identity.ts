/**
 * How nodes of a cluster identify each other: in the handshake of a direct link,
 * and in the lists of nodes that can be reached through another node.
 */

/** The identity that a member, or a joining node, stated in a handshake authenticated by the cookie. */
export interface PeerIdentity {
  /** Its disk id: 32 hexadecimal digits. */
  readonly nodeId: string;
  /** name@host. */
  readonly name: string;
  /** Incremented at each start of the node. */
  readonly incarnation: number;
  /** The node's version of Warren, for display only. */
  readonly version: string;
  /** The highest protocol version that both ends speak. */
  readonly protocolVersion: number;
  /** Null: it belongs to no cluster yet. */
  readonly clusterId: string | null;
  readonly kind: 'disc' | 'ram';
  /** True if the node agrees that features are enabled automatically. Absent on a relayed link. */
  readonly enablesFeatures?: boolean;
}
