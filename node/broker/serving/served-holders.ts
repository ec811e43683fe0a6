/**
 * The holders of one client node, indexed by their id on that node and by queue. The second index keeps work on one
 * queue fast if the node has consumers on thousands of queues.
 */
import type { ServedHolder } from './served-holder.ts';

export class ServedHolders {
  private readonly byRemoteId = new Map<number, ServedHolder>();
  private readonly byQueue = new Map<number, Set<ServedHolder>>();

  get size(): number {
    return this.byRemoteId.size;
  }

  get(remoteId: number): ServedHolder | undefined {
    return this.byRemoteId.get(remoteId);
  }

  all(): IterableIterator<ServedHolder> {
    return this.byRemoteId.values();
  }

  ofQueue(queueId: number): Iterable<ServedHolder> {
    return this.byQueue.get(queueId) ?? [];
  }

  /** Adds a holder. The caller must first remove one with the same id. */
  add(holder: ServedHolder): void {
    this.byRemoteId.set(holder.remoteId, holder);
    const others = this.byQueue.get(holder.queue.id);
    if (others === undefined) this.byQueue.set(holder.queue.id, new Set([holder]));
    else others.add(holder);
  }

  remove(holder: ServedHolder): void {
    holder.window.release();
    this.byRemoteId.delete(holder.remoteId);
    const others = this.byQueue.get(holder.queue.id);
    if (others?.delete(holder) === true && others.size === 0) this.byQueue.delete(holder.queue.id);
  }
}
