/**
 * The share of a queue in the memory that cannot be read again: the objects of its deliveries, delayed and returned
 * messages, and its groups. Each of these parts asks before it grows, and the queue reports their sum once in a turn.
 *
 * The entries that every queue may have are not charged. They are outside the account's limit in any case, and would let
 * many small queues take the room of all others. A refused queue waits in line (delivery/share-wait.ts).
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { queueText } from '../../../proto/base/text/resource-text.ts';
import { ENTRY_BYTES, type Limits } from '../base/limits.ts';
import { type NodeShares, RESERVE_SHARE, Share } from '../base/shares.ts';

/** The search for the largest queue ends after this many, because each of them may ask. */
const SEARCHED_MAX = 1000;

/** Who holds the room for which a queue waits. With neither a culprit nor a crowd, the queue has most of it itself. */
export type AsideLimit = {
  /** The queue with the largest share, if that is another one. The name is null if it is in another vhost. */
  readonly culprit: { readonly name: string | null; readonly count: number } | null;
  /** All holders of the node. Absent if one queue has half of their memory. */
  readonly crowd?: { readonly queueCount: number; readonly queueBytes: number; readonly connectionBytes: number };
};

export interface ShareContext {
  readonly shares: NodeShares;
  /** The queues that are not nearly empty, for operators. */
  readonly largeQueues: Set<QueueShare>;
  readonly limits: Limits;
}

export class QueueShare extends Share {
  readonly definition: Pick<QueueDefinition, 'vhost' | 'name'>;
  /** The entries of the smallest part that `allows` has refused, or Infinity. The queue resets it. */
  refusedCount = Number.POSITIVE_INFINITY;
  /** Unlike `bytes`, it includes the entries that are not charged. */
  heldBytes = 0;
  /** Infinity for an internal queue, which is not in the account. */
  private readonly ownBytes: number;
  private readonly context: ShareContext;

  /** The user of an internal queue has its own limits, and may need all messages at once. */
  constructor(definition: QueueDefinition, context: ShareContext) {
    super(isInternalQueue(definition) ? null : context.shares.ofVhost(definition.vhost));
    this.definition = definition;
    this.context = context;
    this.ownBytes = isInternalQueue(definition) ? Number.POSITIVE_INFINITY : context.limits.ownAsideMax * ENTRY_BYTES;
  }

  set(heldBytes: number): void {
    this.heldBytes = heldBytes;
    const bytes = heldBytes > this.ownBytes ? heldBytes - this.ownBytes : 0;
    if (bytes === this.bytes) return;
    if (bytes === 0) this.context.largeQueues.delete(this);
    else if (this.bytes === 0) this.context.largeQueues.add(this);
    this.context.shares.queueBytes += bytes - this.bytes;
    this.add(bytes - this.bytes);
  }

  /** Counts a new entry at once, so that the same turn sees it. Hot path. */
  onEntry(): void {
    this.set(this.heldBytes + ENTRY_BYTES);
  }

  /** Returns whether a part with this many entries may grow. Hot path. */
  hasRoomFor(count: number, isProven = true): boolean {
    return this.roomOf(count * ENTRY_BYTES, isProven) > 0;
  }

  /** The same. After false, the queue is woken when the part has room. */
  allows(count: number): boolean {
    if (this.hasRoomFor(count)) return true;
    this.refusedCount = Math.min(this.refusedCount, count);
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
    const reserveBytes = ((this.heldBytes - bytes) * RESERVE_SHARE) / (1 - RESERVE_SHARE);
    const isSmall = this.isNearlyEmpty(Math.min(count, (bytes - reserveBytes) / ENTRY_BYTES));
    return !isSmall && !this.allows(count);
  }

  /** True if the node has more than all its holders may, as after it has taken over the queues of another one. */
  get isNodeOverfull(): boolean {
    return this.context.shares.roomBytes < 0;
  }

  /** The queue that has taken the room. Null if this one is the largest itself. Cold path. */
  private get culprit(): QueueShare | null {
    let largest: QueueShare = this;
    const others = this.context.largeQueues.values().take(SEARCHED_MAX);
    for (const other of others) if (other.bytes > largest.bytes) largest = other;
    return largest === this ? null : largest;
  }

  /** Names the holders of the room for the log, which may name other vhosts. Null if this queue has most of it. */
  get othersText(): string | null {
    const { crowd } = this.limitStatus();
    const { culprit } = this;
    if (crowd === undefined) return culprit && queueText(culprit.definition);
    const largest = culprit === null ? '' : `, the largest being ${queueText(culprit.definition)}`;
    return `connections with ${crowd.connectionBytes} bytes and ${crowd.queueCount} queues${largest}`;
  }

  limitStatus(): AsideLimit {
    const { culprit } = this;
    const { bytes, queueBytes } = this.context.shares;
    const holders = { queueCount: this.context.largeQueues.size, queueBytes, connectionBytes: bytes - queueBytes };
    const crowd = 2 * (culprit ?? this).bytes < bytes && { crowd: holders };
    if (culprit === null) return { culprit, ...crowd };
    const { name, vhost } = culprit.definition;
    const count = Math.round(culprit.heldBytes / ENTRY_BYTES);
    return { culprit: { name: vhost === this.definition.vhost ? name : null, count }, ...crowd };
  }
}
