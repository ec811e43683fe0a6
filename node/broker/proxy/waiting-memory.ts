/**
 * Counts the publishes that wait: those in the lines of publishers, and those that were sent to a stalled queue. They
 * belong to their vhost's share of the account, and a shortage there pauses their publishers.
 *
 * A message is given up only because of other waiting publishes, never because of what else the account holds. They may
 * use `keptBytesMax` together, and each vhost may use an equal part of that, whatever the others have taken. A holder may
 * use as much as remains free for its vhost, so a fast publisher always leaves room for the others.
 *
 * Source: replication rule stalled-queue; Choudhury and Hahne, dynamic queue length thresholds.
 */
import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { Claim } from '../base/claim.ts';
import type { NodeShares, Share } from '../base/shares.ts';

/** Estimated memory of one queue's reference to a message. */
const COPY_BYTES = 64;
/** A shortage in the account pauses no holder of fewer bytes, because a pause also stops its acknowledgements. */
export const SMALL_HOLDER_BYTES = 1024 * 1024;

export class WaitingMemory {
  usedBytes = 0;
  /** The number of vhosts whose publishes wait. */
  vhostCount = 0;
  readonly shares: NodeShares;
  readonly bytesMax: number;
  readonly onNote: (text: string) => void;
  private readonly vhosts = new WeakMap<Share, VhostWaiting>();

  constructor(shares: NodeShares, bytesMax: number, onNote: (text: string) => void) {
    this.shares = shares;
    this.bytesMax = bytesMax;
    this.onNote = onNote;
  }

  of(vhost: string): VhostWaiting {
    return this.vhosts.getOrInsertComputed(this.shares.ofVhost(vhost), (share) => new VhostWaiting(this, share));
  }
}

export class VhostWaiting {
  readonly node: WaitingMemory;
  readonly claim: Claim;
  /** The number of clients' publishers that an alarm or a lack of room blocks. */
  blockedCount = 0;
  /** The number of holders that have each message. The content of a fan-out counts once. */
  private readonly copies = new Map<Message, number>();
  /** The ids of the queues whose losses were logged since hardly anything waited. */
  private readonly lossyQueues = new Set<number>();

  constructor(node: WaitingMemory, share: Share) {
    this.node = node;
    this.claim = new Claim(share);
  }

  /** Returns the room within this fraction of the limit. */
  freeBytes(fraction: number): number {
    const { bytesMax, usedBytes, vhostCount } = this.node;
    const { bytes } = this.claim;
    const equalBytes = bytesMax / (vhostCount + (bytes === 0 ? 1 : 0));
    return Math.max(fraction * bytesMax - usedBytes, fraction * equalBytes - bytes);
  }

  get isFull(): boolean {
    return this.freeBytes(1) <= 0;
  }

  /** A new publisher adds some messages before it is paused, so the limit may be exceeded by a quarter. */
  get isOverrun(): boolean {
    return this.freeBytes(1.25) <= 0;
  }

  get isHalfFull(): boolean {
    return this.freeBytes(0.5) <= 0;
  }

  add(bytes: number): void {
    const { node, claim } = this;
    node.usedBytes += bytes;
    node.vhostCount += Math.sign(claim.bytes + bytes) - Math.sign(claim.bytes);
    claim.add(bytes);
    if (this.lossyQueues.size > 0 && this.freeBytes(1 / 8) > 0) this.lossyQueues.clear();
  }

  count(message: Message, change: 1 | -1): void {
    const before = this.copies.get(message) ?? 0;
    const after = before + change;
    if (isChecking) invariant(after >= 0, 'a holder releases only the messages that it has');
    if (after > 0) this.copies.set(message, after);
    else this.copies.delete(message);
    this.add(change * (COPY_BYTES + (before === 0 || after === 0 ? message.memoryBytes : 0)));
  }

  /** Notes that a message for a queue was dropped. Returns true if the caller should log that. */
  isFirstLoss(queueId: number): boolean {
    const isFirst = !this.lossyQueues.has(queueId);
    this.lossyQueues.add(queueId);
    return isFirst;
  }
}

/** The messages of one holder: a line or a gate. */
export class WaitingShare {
  bytes = 0;
  private allowedBytes = 0;
  readonly memory: VhostWaiting;

  constructor(memory: VhostWaiting) {
    this.memory = memory;
  }

  get isUsedUp(): boolean {
    const { bytes, memory } = this;
    return bytes >= memory.freeBytes(1) || (bytes > SMALL_HOLDER_BYTES && memory.claim.isBeyondShare);
  }

  /**
   * True if more than half as much was added as has left since `beginBacklog`. Publishers that pause then do not wait for
   * the whole backlog, and yet the backlog ends.
   */
  get isAhead(): boolean {
    return this.bytes > this.allowedBytes;
  }

  beginBacklog(): void {
    this.allowedBytes = this.bytes;
  }

  add(message: Message): void {
    this.memory.count(message, 1);
    this.bytes += message.memoryBytes;
  }

  remove(message: Message): void {
    this.memory.count(message, -1);
    this.bytes -= message.memoryBytes;
    this.allowedBytes -= message.memoryBytes / 2;
  }
}
