/**
 * Sends replication frames to other nodes, on the bulk channel. Applies back-pressure: a replica that finds the send
 * buffer of a node full is woken when the buffer has drained.
 */
import { PEER_QUEUE_HIGH_BYTES, PeerChannel, type PeerNetwork } from '../peer-network.ts';
import type { QueueCopy } from './queue-copy.ts';

export class ReplicaLinks {
  private readonly network: PeerNetwork;
  /** By node: replicas with more to send, which wait until the node's send buffer has room. */
  private readonly blocked = new Map<string, Set<QueueCopy>>();
  /** Nodes to which there was a link since this node started. */
  private readonly known = new Set<string>();

  constructor(network: PeerNetwork) {
    this.network = network;
  }

  onLinkUp(nodeId: string): void {
    this.known.add(nodeId);
  }

  onLinkDown(nodeId: string): void {
    this.blocked.delete(nodeId);
  }

  isLinked(nodeId: string): boolean {
    return this.network.linkOf(nodeId) !== 0;
  }

  wasEverLinked(nodeId: string): boolean {
    return this.known.has(nodeId);
  }

  send(nodeId: string, frame: Buffer): void {
    const { network } = this;
    network.send(nodeId, network.linkOf(nodeId), PeerChannel.bulk, frame);
  }

  broadcast(frame: Buffer): void {
    // The network keeps each frame, so every node needs a copy.
    for (const nodeId of this.known) this.send(nodeId, Buffer.from(frame));
  }

  /** Returns false if too much data is waiting for that node. `copy` is then woken when there is room. */
  canSend(nodeId: string, copy: QueueCopy): boolean {
    const { network } = this;
    if (network.queuedBytes(nodeId) <= PEER_QUEUE_HIGH_BYTES) return true;
    const blocked = this.blocked.get(nodeId);
    if (blocked !== undefined) blocked.add(copy);
    else {
      this.blocked.set(nodeId, new Set([copy]));
      network.whenDrained(nodeId, () => this.onDrained(nodeId));
    }
    return false;
  }

  private onDrained(nodeId: string): void {
    const blocked = this.blocked.get(nodeId) ?? [];
    this.blocked.delete(nodeId);
    for (const copy of blocked) copy.wake();
  }
}
