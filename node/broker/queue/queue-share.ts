/**
 * The share of a queue in the memory that cannot be read again: the objects of its deliveries, delayed and returned
 * messages, and its groups. Each of these parts asks before it grows, and the queue reports their sum once in a turn.
 *
 * A refused queue asks again in its next turn, and at the latest after `SHORT_RETRY_MS`.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { ENTRY_BYTES, type Limits } from '../base/limits.ts';
import { type NodeShares, RESERVE_SHARE, Share } from '../base/shares.ts';

export const SHORT_RETRY_MS = 1000;

/** Why a queue is at the limit of its delayed messages or groups. */
export type AsideLimit = {
  /** The queue with the largest share, if that is another one. The name is null if it is in another vhost. */
  readonly culprit: { readonly name: string | null; readonly count: number } | null;
};

export interface ShareContext {
  readonly shares: NodeShares;
  /** The queues that are not nearly empty, for operators. */
  readonly largeQueues: Set<QueueShare>;
  readonly limits: Limits;
}

export class QueueShare extends Share {
  readonly definition: Pick<QueueDefinition, 'vhost' | 'name'>;
  /** True if a part was refused. The queue resets it. */
  wasShort = false;
  private readonly context: ShareContext;

  /** The user of an internal queue has its own limits, and may need all messages at once. */
  constructor(definition: QueueDefinition, context: ShareContext) {
    super(isInternalQueue(definition) ? null : context.shares.ofVhost(definition.vhost));
    this.definition = definition;
    this.context = context;
  }

  set(bytes: number): void {
    if (bytes === this.bytes) return;
    const largeBytes = this.context.limits.ownAsideMax * ENTRY_BYTES;
    if (bytes < largeBytes && this.bytes >= largeBytes) this.context.largeQueues.delete(this);
    else if (bytes >= largeBytes && this.bytes < largeBytes) this.context.largeQueues.add(this);
    this.add(bytes - this.bytes);
  }

  /** Counts a new entry at once, so that the same turn sees it. Hot path. */
  onEntry(): void {
    this.set(this.bytes + ENTRY_BYTES);
  }

  /** Returns whether a part with this many entries may grow. Hot path. */
  allows(count: number): boolean {
    if (this.roomOf(count * ENTRY_BYTES) > 0) return true;
    this.wasShort = true;
    return false;
  }

  isNearlyEmpty(count: number): boolean {
    return count < this.context.limits.ownAsideMax;
  }

  /**
   * The opposite of `allows`, for a part of which the queue has only one. That part goes on while it is nearly empty, or
   * within the reserve that the other parts had to leave. Other queues may have taken that room since.
   * @param bytes the memory of the part, if `count` understates it
   */
  stops(count: number, bytes = count * ENTRY_BYTES): boolean {
    const reserveBytes = ((this.bytes - bytes) * RESERVE_SHARE) / (1 - RESERVE_SHARE);
    const isSmall = this.isNearlyEmpty(Math.min(count, (bytes - reserveBytes) / ENTRY_BYTES));
    return !isSmall && !this.allows(count);
  }

  /** True if the node has more than all its holders may, as after it has taken over the queues of another one. */
  get isNodeOverfull(): boolean {
    return this.context.shares.roomBytes < 0;
  }

  /** The queue that has taken the room. Null if this one is the largest itself. Cold path. */
  get culprit(): QueueShare | null {
    let largest: QueueShare = this;
    for (const other of this.context.largeQueues) if (other.bytes > largest.bytes) largest = other;
    return largest === this ? null : largest;
  }

  limitStatus(): AsideLimit {
    const { culprit } = this;
    if (culprit === null) return { culprit };
    const { name, vhost } = culprit.definition;
    const count = Math.round(culprit.bytes / ENTRY_BYTES);
    return { culprit: { name: vhost === this.definition.vhost ? name : null, count } };
  }
}
