/**
 * Records which nodes are linked with each other, as reported by the nodes that have a direct link with this one. Finds
 * a relay for a node without a direct link.
 *
 * A node takes part once it has sent its first list of links. Pure: no time, no
 * network.
 */
import type { RelayPeersFrame } from '../../../proto/peer/relay-frames.ts';
import type { PeerIdentity } from '../../peer-network.ts';

export class RelayView {
  /** Nodes with a direct link. */
  private readonly direct = new Map<string, PeerIdentity>();
  /** By node with a direct link: the nodes that it reported links with. */
  private readonly peersOf = new Map<string, ReadonlyMap<string, PeerIdentity>>();

  onLinkUp(peer: PeerIdentity): void {
    this.direct.set(peer.nodeId, peer);
    this.peersOf.delete(peer.nodeId);
  }

  /** Forgets a direct link. Returns whether this node had reported the link to other nodes. */
  onLinkDown(nodeId: string): boolean {
    this.direct.delete(nodeId);
    return this.peersOf.delete(nodeId);
  }

  /** Stores the list of links that a node has sent. Returns whether it is the first list on this link. */
  onPeers(nodeId: string, { peers }: RelayPeersFrame): boolean {
    const isFirst = !this.peersOf.has(nodeId);
    this.peersOf.set(nodeId, new Map(peers.map((peer) => [peer.nodeId, peer])));
    return isFirst;
  }

  /** Nodes with a direct link that can relay. */
  get speakers(): readonly string[] {
    return [...this.peersOf.keys()];
  }

  /** Returns the nodes that `nodeId` can reach through this one. */
  listFor(nodeId: string): readonly PeerIdentity[] {
    return this.speakers.flatMap((other) => {
      const identity = this.direct.get(other);
      return other === nodeId || identity === undefined ? [] : [identity];
    });
  }

  /** Returns the identity of `nodeId` as reported by `via`, or null if the two have no link. */
  find(via: string, nodeId: string): PeerIdentity | null {
    return this.peersOf.get(via)?.get(nodeId) ?? null;
  }

  /** Returns the id of a node that can relay to `nodeId`, or null. */
  wayTo(nodeId: string): string | null {
    for (const [via, peers] of this.peersOf) if (peers.has(nodeId)) return via;
    return null;
  }

  isSpeaker(nodeId: string): boolean {
    return this.peersOf.has(nodeId);
  }

  /** Returns the name of a node with a direct link. */
  nameOf(nodeId: string): string {
    return this.direct.get(nodeId)?.name ?? nodeId;
  }

  /** All nodes that some relay is linked with. */
  get reachable(): ReadonlySet<string> {
    return new Set([...this.peersOf.values()].flatMap((peers) => [...peers.keys()]));
  }
}
