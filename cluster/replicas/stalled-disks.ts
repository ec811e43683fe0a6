/**
 * Moves the leadership of queues whose leader is alive but cannot confirm: its disk has completed no write for
 * `cluster.disk_stall_max` although writes are waiting, or its links lose data. The controller gives these queues to
 * another in-sync member without asking the leader, as if its node were dead. Publishes that the former leader had
 * not committed are sent again by the nodes of the clients.
 *
 * A link that loses data is closed. If no other node can relay within 300 ms, the node counts as cut off, even if it
 * was heard a moment ago.
 */
import { type MoveLeader, together } from '../metadata/commands.ts';
import type { QueueDefinition } from '../metadata/definitions.ts';
import { isReplicated } from '../metadata/election.ts';
import type { PeerIdentity, PeerListener } from '../peer-network.ts';
import type { ReplicationOptions } from './options.ts';

/** Maximum number of leaders that are moved by one command. */
const MOVES_MAX = 1000;
/** Time until the next check if no other member can take over. */
const AGAIN_MS = 500;
/** Time in which a relayed link must replace one that lost data. */
const RELAY_MS = 300;

export class StalledDisks implements PeerListener {
  private readonly options: ReplicationOptions;
  private isAsked = false;
  private lookAtMs = 0;
  /** By node id: the time when the last link ended because it lost data. */
  private readonly lossyAtMs = new Map<string, number>();

  constructor(options: ReplicationOptions) {
    this.options = options;
    options.network.subscribe(this);
  }

  onLinkUp({ nodeId }: PeerIdentity): void {
    this.lossyAtMs.delete(nodeId);
  }

  onLinkDown(nodeId: string, _link: number, _isRefused: boolean, isLossy = false): void {
    if (isLossy) this.lossyAtMs.set(nodeId, this.options.clock.monotonicMs());
  }

  /** Call this every 50 ms on the controller. */
  tick(nowMs: number): void {
    const { metadata, events } = this.options;
    if (this.isAsked || nowMs < this.lookAtMs) return;
    const stalled = this.stalledNodes(nowMs);
    if (stalled.size === 0) return;
    const moves: MoveLeader[] = [];
    for (const queue of metadata.view.rows('queues')) {
      if (!stalled.has(queue.leader)) continue;
      const move = this.moveOf(queue, stalled);
      if (move !== null && moves.push(move) === MOVES_MAX) break;
    }
    if (moves.length === 0) {
      this.lookAtMs = nowMs + AGAIN_MS;
      return;
    }
    const names = [...stalled.values()].join(', ');
    events.warn(
      `other leaders for ${moves.length} queues of ${names}: its disk takes no writes, or its links lose data`,
    );
    this.isAsked = true;
    const over = (): void => {
      this.isAsked = false; // the records show which moves were applied
    };
    metadata.submit(together(moves), false, { resolve: over, reject: over });
  }

  /** Returns the ids and names of nodes that cannot confirm. */
  private stalledNodes(nowMs: number): ReadonlyMap<string, string> {
    const { metadata, health, network, node } = this.options;
    const rows = [...metadata.view.rows('nodes')];
    const linked = rows.filter(({ nodeId }) => nodeId === node.nodeId || network.linkOf(nodeId) !== 0);
    // If this node has no links to a majority, it is probably the one that is cut off.
    const isConnected = linked.length > rows.length / 2;
    const isCutOff = (nodeId: string): boolean => nowMs - (this.lossyAtMs.get(nodeId) ?? nowMs) >= RELAY_MS;
    const stalled = rows.filter(({ nodeId }) => health.severityOf(nodeId) === 3 || (isConnected && isCutOff(nodeId)));
    return new Map(stalled.map(({ nodeId, name }) => [nodeId, name]));
  }

  private moveOf(queue: QueueDefinition, stalled: ReadonlyMap<string, string>): MoveLeader | null {
    if (!isReplicated(queue)) return null;
    const { metadata } = this.options;
    const { vhost, name, id, epoch, replication } = queue;
    const { inSync, marked, version } = replication;
    const able = inSync.filter((nodeId) => {
      const isUp = metadata.view.get('nodes', nodeId)?.isUp !== false;
      return isUp && !marked.includes(nodeId) && !stalled.has(nodeId);
    });
    if (able.length === 0) return null;
    return { type: 'move-leader', queue: { vhost, name, id }, epoch, version, to: able[id % able.length]! };
  }
}
