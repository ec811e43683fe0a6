/**
 * The holders of one client node: creates and releases them, and compares them with what the node reports on a new link.
 *
 * They are indexed by their ids on both nodes and by queue. The last index keeps work on one queue fast if the node has
 * consumers on thousands of queues.
 *
 * Source: replication rules one-leader and paused-subscription.
 */
import type { HeldMessage } from '../../../proto/peer/queue-frames.ts';
import type { Leadership } from '../leadership/leadership.ts';
import type { LiveQueue } from '../queue/live-queue.ts';
import { type HolderId, type ReleaseCause, SettleOutcome } from '../queue/queue.ts';
import { type LeaderSideClients, LeaderSideHolder } from './leader-side-holder.ts';

/** The node whose clients hold messages. */
export interface HoldingNode extends LeaderSideClients {
  /** Returns the replicated queue if this node leads it, and the other node knows its epoch. */
  leading(queueId: number): Leadership | null;
  nextHolderId(): HolderId;
}

export class LeaderSideHolders {
  private readonly node: HoldingNode;
  private readonly byRemoteId = new Map<number, LeaderSideHolder>();
  private readonly byLocalId = new Map<HolderId, LeaderSideHolder>();
  private readonly byQueue = new Map<number, Set<LeaderSideHolder>>();

  constructor(node: HoldingNode) {
    this.node = node;
  }

  get size(): number {
    return this.byRemoteId.size;
  }

  get(remoteId: number): LeaderSideHolder | undefined {
    return this.byRemoteId.get(remoteId);
  }

  withLocalId(localId: HolderId): LeaderSideHolder | undefined {
    return this.byLocalId.get(localId);
  }

  all(): IterableIterator<LeaderSideHolder> {
    return this.byRemoteId.values();
  }

  ofQueue(queueId: number): Iterable<LeaderSideHolder> {
    return this.byQueue.get(queueId) ?? [];
  }

  /** Returns the holder with this id, and creates it if necessary. A holder of another queue is released first. */
  open(remoteId: number, queue: LiveQueue): LeaderSideHolder {
    const known = this.byRemoteId.get(remoteId);
    if (known !== undefined && known.queue === queue) return known;
    if (known !== undefined) this.drop(known);
    const holder = new LeaderSideHolder(this.node, remoteId, this.node.nextHolderId(), queue);
    this.byRemoteId.set(remoteId, holder);
    this.byLocalId.set(holder.localId, holder);
    const others = this.byQueue.get(queue.id);
    if (others === undefined) this.byQueue.set(queue.id, new Set([holder]));
    else others.add(holder);
    return holder;
  }

  /** Makes the holder's messages in the queue match those that its client has. */
  compareHeld(holder: LeaderSideHolder, named: readonly HeldMessage[], isComplete: boolean): void {
    const leadership = this.node.leading(holder.queue.id);
    const held = leadership?.withoutLost(named) ?? named;
    if (leadership === null || leadership.isOpen) holder.keepOnly(held, isComplete);
    else if (leadership.claim(holder.localId, held)) holder.claimed(held);
    else {
      // The holder's earlier claim is still being looked up in the log. The messages that the client lacks can be
      // requeued only after that.
      const others = holder.forgetOthers(held);
      leadership.whenOpen(() => holder.giveBack(others, SettleOutcome.restore));
    }
  }

  /** Lets the holders continue that the node has reported on its new link, and releases the others. */
  resume(holders: Iterable<LeaderSideHolder>): void {
    for (const holder of [...holders]) {
      if (holder.isAttached) holder.updateFlow();
      else this.drop(holder);
    }
  }

  /** Releases a holder. Its queue requeues the messages. */
  drop(holder: LeaderSideHolder, cause: ReleaseCause = 'spared'): void {
    const { queue, localId } = holder;
    this.remove(holder);
    queue.release(localId, cause);
    const leadership = this.node.leading(queue.id);
    if (leadership === null || leadership.isOpen || leadership.claim(localId, [])) return;
    leadership.whenOpen(() => queue.release(localId, cause)); // for the messages that the running lookup assigns to it
  }

  dropAll(): void {
    for (const holder of [...this.all()]) this.drop(holder);
  }

  /** Removes the holders of a queue without releasing their messages. Returns their local ids. */
  forget(queueId: number): HolderId[] {
    const holders = [...this.ofQueue(queueId)];
    for (const holder of holders) this.remove(holder);
    return holders.map(({ localId }) => localId);
  }

  private remove(holder: LeaderSideHolder): void {
    holder.isAttached = false; // a get that still waits must not take a loan
    holder.window.release();
    this.byRemoteId.delete(holder.remoteId);
    this.byLocalId.delete(holder.localId);
    const others = this.byQueue.get(holder.queue.id);
    if (others?.delete(holder) === true && others.size === 0) this.byQueue.delete(holder.queue.id);
  }
}
