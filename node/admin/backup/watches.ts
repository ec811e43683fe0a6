/**
 * The watches that backups keep on the queues that this node leads (`node/broker/queue/contents/backup-watches.ts`).
 * They are only in memory, and end if their backup falls silent. A backup notices a missing watch when it reads the
 * queue.
 */

import type { BackupWatch, WatchBudget } from '../../broker/queue/contents/backup-watches.ts';
import { ledQueueOf } from '../../broker/stored/internal-queues.ts';
import type { Topology } from '../../broker/topology/topology.ts';

/** Maximum size of the moved messages that this node keeps for all backups. */
const KEPT_BYTES_MAX = 64 * 1024 * 1024;
/** From this size on, a backup is asked to read the queues with the most moved messages first. */
const URGENT_BYTES = KEPT_BYTES_MAX / 8;
const URGENT_COUNT_MAX = 256;
/** Maximum number of backups with watches. A further one gets none. */
const CUTS_MAX = 16;
const SILENCE_MS = 60_000;

export type WatchStep =
  /** Each queue with the position below which it has been read. */
  | { readonly type: 'watch'; readonly queues: readonly (readonly [id: number, from: number])[] }
  | { readonly type: 'cut' | 'poll' | 'end' };

export class Watches {
  private readonly budget: WatchBudget = { freeBytes: KEPT_BYTES_MAX };
  private readonly cuts = new Map<
    string,
    { readonly byQueue: Map<number, BackupWatch>; readonly timer: NodeJS.Timeout }
  >();

  find(cutId: string | undefined, queueId: number): BackupWatch | null {
    return this.cuts.get(cutId ?? '')?.byQueue.get(queueId) ?? null;
  }

  /** Returns the ids of the queues that should be read first. */
  answer(topology: Topology, cutId: string, step: WatchStep): { readonly urgent: readonly number[] } {
    if (step.type === 'watch' && !this.cuts.has(cutId) && this.cuts.size < CUTS_MAX) {
      this.cuts.set(cutId, { byQueue: new Map(), timer: setTimeout(() => this.end(cutId), SILENCE_MS).unref() });
    }
    if (step.type === 'end') this.end(cutId);
    const cut = this.cuts.get(cutId);
    if (cut === undefined) return { urgent: [] };
    cut.timer.refresh();
    for (const [id, from] of step.type === 'watch' ? step.queues : []) {
      const queue = ledQueueOf(topology.queuesById.get(id)?.queue ?? null);
      if (queue === null || queue.isDeleted || cut.byQueue.has(id)) continue;
      cut.byQueue.set(id, queue.inspector.watchForBackup(this.budget, from));
    }
    if (step.type === 'cut') for (const watch of cut.byQueue.values()) watch.cut();
    if (KEPT_BYTES_MAX - this.budget.freeBytes < URGENT_BYTES) return { urgent: [] };
    const fullest = [...cut.byQueue].filter(([, { bytes }]) => bytes > 0).sort(([, a], [, b]) => b.bytes - a.bytes);
    return { urgent: fullest.slice(0, URGENT_COUNT_MAX).map(([id]) => id) };
  }

  private end(cutId: string): void {
    const cut = this.cuts.get(cutId);
    this.cuts.delete(cutId);
    clearTimeout(cut?.timer);
    for (const watch of cut?.byQueue.values() ?? []) watch.close();
  }
}
