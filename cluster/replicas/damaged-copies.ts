/**
 * Repairs replicas on this node that have damaged records.
 *
 *   found -> report-damage is applied: a new epoch, in which this replica cannot be elected
 *         -> the damaged records are deleted -> the replica joins, and fetches their messages
 *
 * While no other replica is complete, nothing is deleted, and the replica keeps its role.
 *
 * Source: docs/replication.md, rules 44 and 45.
 */
import { canLeadInstead } from '../metadata/apply-replication.ts';
import { hasFeature } from '../metadata/features.ts';
import type { ReplicationOptions } from './options.ts';
import type { QueueCopy } from './queue-copy.ts';

/** Time after which a report that was not applied is sent again. */
const AGAIN_MS = 500;
/** Maximum number of repairs of one replica until the node restarts. More show that they do not help. */
const REPAIRS_MAX = 10;

interface Damage {
  reportAtMs: number;
  /** The epoch in which the damaged records are being deleted, or -1. */
  droppingIn: number;
}

export class DamagedCopies {
  /** Number of times that damaged records were deleted since the start. */
  repairCount = 0;
  private readonly options: ReplicationOptions;
  private readonly wantJoin: (copy: QueueCopy) => void;
  private readonly damaged = new Map<QueueCopy, Damage>();
  private readonly repairs = new WeakMap<QueueCopy, number>();

  constructor(options: ReplicationOptions, wantJoin: (copy: QueueCopy) => void) {
    this.options = options;
    this.wantJoin = wantJoin;
  }

  /** Begins the repair of a replica. @returns false if it cannot be repaired */
  add(copy: QueueCopy, text: string): boolean {
    if (this.damaged.has(copy)) return true;
    const { metadata, events } = this.options;
    const repairs = this.repairs.get(copy) ?? 0;
    const hasOthers = copy.queue.replication.replicas.length > 1 && !copy.replica.log.hasOwnParts;
    if (!hasOthers || repairs >= REPAIRS_MAX || !hasFeature(metadata.view, 'repaired_replicas')) return false;
    this.repairs.set(copy, repairs + 1);
    this.damaged.set(copy, { reportAtMs: 0, droppingIn: -1 });
    events.warn(`${copy.name}: ${text}; this replica will fetch the messages from another one`);
    return true;
  }

  remove(copy: QueueCopy): void {
    this.damaged.delete(copy);
  }

  /** Returns the replicas whose damaged records have not been deleted yet. */
  list(): readonly QueueCopy[] {
    return [...this.damaged.keys()];
  }

  /** True while the replica must not join its leader. */
  isDropping(copy: QueueCopy): boolean {
    return this.damaged.get(copy)?.droppingIn === copy.queue.epoch;
  }

  /**
   * Deletes the damaged records if this replica cannot be elected. Call it when the replica becomes a follower, before
   * its first join: only a join can make it electable in this epoch.
   */
  onFollowing(copy: QueueCopy): void {
    const damage = this.damaged.get(copy);
    const { nodeId } = this.options.node;
    const { leader, epoch, replication } = copy.queue;
    const isElectable = replication.inSync.includes(nodeId) && !replication.marked.includes(nodeId);
    if (damage === undefined || leader === '' || isElectable) return;
    damage.droppingIn = epoch;
    copy.replica.dropDamaged({
      isWanted: () => copy.follower?.epoch === epoch,
      onDropped: (lost) => {
        this.damaged.delete(copy);
        this.repairCount++;
        this.options.events.warn(`${copy.name}: damaged records were deleted, ${lost.size} messages are fetched again`);
        this.wantJoin(copy);
      },
    });
  }

  /** Reports the damage to the cluster. Call this periodically. */
  tick(nowMs: number): void {
    const { metadata, node } = this.options;
    for (const [copy, damage] of this.damaged) {
      if (nowMs < damage.reportAtMs || this.isDropping(copy)) continue;
      if (!canLeadInstead(metadata.view, copy.queue, node.nodeId)) continue;
      damage.reportAtMs = Number.POSITIVE_INFINITY;
      const over = (): void => {
        damage.reportAtMs = this.options.clock.monotonicMs() + AGAIN_MS; // the record shows whether it was applied
      };
      const { vhost, name, id, epoch, replication } = copy.queue;
      const { version } = replication;
      const command = {
        type: 'report-damage',
        queue: { vhost, name, id },
        epoch,
        version,
        nodeId: node.nodeId,
      } as const;
      metadata.submit(command, false, { resolve: over, reject: over });
    }
  }
}
