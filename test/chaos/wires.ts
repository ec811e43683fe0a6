/**
 * The interface of a network between real nodes. A test can cut each direction separately. Nodes are numbered
 * from 1.
 *
 * There are two implementations: network namespaces, which drop packets and need root, and a relay on the
 * loopback addresses of Linux for other users.
 */

/** Stands for the clients wherever a node's number is expected. */
export const CLIENTS = 0;
/** Packets above this size are dropped by `dropLarge`. */
export const SMALL_PACKET_BYTES = 1000;

export interface NodePlace {
  /** The host in the node's name, which all nodes use. */
  readonly host: string;
  /** The address on which it listens for nodes and clients. */
  readonly address: string;
  /** The command that launches the node's program, as a list of words. */
  readonly launcher: readonly string[];
  /** Addresses by host name, for hosts that the node's system cannot resolve. */
  readonly hosts: Readonly<Record<string, string>>;
}

export interface Wires {
  readonly kind: 'namespaces' | 'relay';
  /** Whether a node can be cut off from CLIENTS. */
  readonly cutsClients: boolean;
  placeOf(node: number): NodePlace;
  /** Blocks everything that `from` sends to `to`. Open connections stay open, and continue after `join`. */
  cut(from: number, to: number): Promise<void>;
  /** Ends all restrictions of this direction. */
  join(from: number, to: number): Promise<void>;
  /** Limits the rate from `from` to `to`, and adds a delay. */
  slow(from: number, to: number, limits: { readonly delayMs: number; readonly bytesPerSecond: number }): Promise<void>;
  /** Null if `dropLarge`, `dropConnection` and `reset` work. Otherwise, the reason why they do not. */
  readonly dropsNothing: string | null;
  /** Drops packets above `SMALL_PACKET_BYTES` from `from` to `to`, until `join`. */
  dropLarge(from: number, to: number): Promise<void>;
  /**
   * Drops all packets of one open connection between two nodes, in both directions, until both directions are joined.
   *
   * @param pick selects the connection: any integer from 0
   */
  dropConnection(one: number, other: number, pick: number): Promise<void>;
  /** Resets the open connections between this node and the others, as a firewall does. New connections pass. */
  reset(node: number): Promise<void>;
  close(): Promise<void>;
}
