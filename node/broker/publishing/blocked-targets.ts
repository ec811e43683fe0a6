/**
 * The queues of one publisher that the alarm of another node blocks. Their messages are held here until the alarm ends.
 * The publisher is blocked while it has such a queue, or after it has sent a direct reply to a node that is low on memory.
 *
 * Held messages outlive their publisher, unless the node already held too many when that publisher was blocked.
 */
import type { Clock } from '../../../proto/base/clock.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { PeerAlarms, PeerBlock } from '../alarms/peer-alarms.ts';
import type { PublishTarget } from './publish-target.ts';

/** Estimated memory of a closed publisher, with its connection, that its held messages keep alive. */
const HELD_OVERHEAD_BYTES = 16 * 1024;

export interface BlockedWriter {
  /** Gives the buffered messages of a target to its queue. */
  giveWaiting(target: PublishTarget): void;
  /** Rejects the buffered messages of a target. */
  rejectWaiting(target: PublishTarget): void;
  /** Called when the publisher is blocked, when the reason changes, and with null at the end. */
  onBlockChanged(block: PeerBlock | null): void;
}

export class BlockedTargets {
  private readonly alarms: PeerAlarms;
  private readonly clock: Clock;
  private readonly writer: BlockedWriter;
  private readonly isClient: boolean;
  private readonly targets = new Set<PublishTarget>();
  private block: PeerBlock | null = null;
  /** The node to which the publisher has sent a direct reply during its alarm. */
  private replyNodeId: string | null = null;
  /** Whether the node held too many messages already when `block` began. */
  private isSurplus = false;

  constructor(alarms: PeerAlarms, clock: Clock, writer: BlockedWriter, isClient: boolean) {
    this.alarms = alarms;
    this.clock = clock;
    this.writer = writer;
    this.isClient = isClient;
  }

  get isBlocked(): boolean {
    return this.block !== null;
  }

  get heldCount(): number {
    let count = 0;
    for (const target of this.targets) count += target.heldCount;
    return count;
  }

  get heldBytes(): number {
    let bytes = 0;
    for (const target of this.targets) bytes += target.heldBytes;
    return bytes;
  }

  /** Blocks a target. Only `review` frees it, so that its held messages come before newer ones. */
  add(target: PublishTarget, alarm: string): void {
    target.alarm = alarm;
    this.targets.add(target);
    this.countHeld(target, HELD_OVERHEAD_BYTES);
    this.report();
  }

  /** Blocks the publisher until this node has memory for direct replies again. */
  addReplyNode(nodeId: string | null): void {
    this.replyNodeId = nodeId;
    this.report();
  }

  hold(target: PublishTarget, message: Message, token: number): void {
    target.buffer(token, message);
    target.heldCount++;
    this.countHeld(target, message.memoryBytes);
  }

  /** Frees the targets whose alarm has ended. Call `report` afterwards. */
  review(): void {
    for (const target of [...this.targets]) {
      const alarm = this.alarms.reasonFor(target.destination, this.isClient);
      if (alarm === null) this.free(target);
      else target.alarm = alarm;
    }
  }

  /** Tells the writer if the reason for which the publisher is blocked has changed. */
  report(): void {
    const [first] = this.targets;
    const forReplies = this.alarms.reasonForReplies(this.replyNodeId);
    if (forReplies === null) this.replyNodeId = null;
    const what = first?.alarm ?? forReplies;
    if (what === (this.block?.what ?? null)) return;
    if (this.block === null) this.isSurplus = this.alarms.isFull;
    this.block = what === null ? null : { what, sinceMs: this.block?.sinceMs ?? this.clock.wallMs() };
    this.writer.onBlockChanged(this.block);
  }

  /** Called when the publisher has closed. Discards the held messages if the node has no room for them. */
  close(): void {
    this.replyNodeId = null;
    this.report();
    if (this.block === null || !this.isSurplus || !this.alarms.isFull) return;
    this.alarms.reportLoss(this.block.what);
    for (const target of [...this.targets]) {
      this.writer.rejectWaiting(target);
      this.free(target);
    }
    this.report();
  }

  private free(target: PublishTarget): void {
    this.targets.delete(target);
    this.countHeld(target, -target.heldBytes);
    target.heldCount = 0;
    target.alarm = null;
    this.writer.giveWaiting(target);
  }

  private countHeld(target: PublishTarget, bytes: number): void {
    target.heldBytes += bytes;
    this.alarms.heldBytes += bytes;
  }
}
