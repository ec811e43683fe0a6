/**
 * Decides whether a due message may be copied to its lane. The copy is a write, so it must not outrun the disk.
 *
 * While the disk is behind, every queue may still have a few small copies unwritten. For more, the queues of the node
 * stand in one line, and together write like one publisher: the first one copies a batch, and leaves the line when that
 * is stored.
 */
import type { LogBarrier, QueueLog } from '../../../../storage/messages/message-store.ts';
import type { QueueContext } from '../context.ts';

/** The unwritten copies that need no place in the line. */
const OWN_BYTES_MAX = 64 * 1024;

export class DueWrites implements LogBarrier {
  /**
   * - free: it is not in the line
   * - waiting: it is in the line, and may write if it is the first
   * - writing: it has used its turn, and keeps the first place until its copies are stored
   */
  private state: 'free' | 'waiting' | 'writing' = 'free';
  /** The copies that were made while the disk was behind, and are not stored. Those of this turn count only as `newBytes`. */
  private unstoredBytes = 0;
  private newBytes = 0;
  /** The part of `unstoredBytes` for which the state `writing` waits. */
  private turnBytes = 0;
  /** The size of the message that was refused; 0 if there is none. */
  private nextBytes = 0;
  private readonly queue: { wake(): void };
  private readonly log: Pick<QueueLog, 'barrier'>;
  private readonly context: Pick<QueueContext, 'store' | 'limits' | 'dueLine'>;

  constructor(queue: DueWrites['queue'], log: DueWrites['log'], context: DueWrites['context']) {
    this.queue = queue;
    this.log = log;
    this.context = context;
  }

  /** False while it is useless to fetch the content of the next message. */
  get isOpen(): boolean {
    if (!this.isDiskBehind || this.unstoredBytes + this.newBytes + this.nextBytes <= OWN_BYTES_MAX) return true;
    return this.state === 'free' || (this.hasTurn && this.newBytes <= this.context.limits.unwrittenBytesMax);
  }

  /** Counts a copy, or returns false. The queue is then woken when it may go on. */
  take(bytes: number): boolean {
    if (!this.isDiskBehind) return true;
    this.nextBytes = bytes;
    if (this.state === 'free' && this.unstoredBytes + this.newBytes + bytes > OWN_BYTES_MAX) {
      this.state = 'waiting';
      this.context.dueLine.add(this.queue);
    }
    if (!this.isOpen) return false;
    this.newBytes += bytes;
    this.nextBytes = 0;
    return true;
  }

  /** @param isWanted true if a due message waits only for the disk or for its content */
  endTurn(isWanted: boolean): void {
    if (this.newBytes > 0) {
      this.log.barrier(this, this.newBytes, true);
      this.unstoredBytes += this.newBytes;
      this.newBytes = 0;
      if (this.hasTurn) {
        this.state = 'writing';
        this.turnBytes = this.unstoredBytes;
      }
    }
    if (this.state === 'waiting' && !isWanted) this.leave();
  }

  onBarrier(bytes: number): void {
    this.unstoredBytes -= bytes;
    if (this.state !== 'free') this.queue.wake();
    if (this.state !== 'writing') return;
    this.turnBytes -= bytes;
    if (this.turnBytes === 0) this.leave();
  }

  leave(): void {
    const wasFirst = this.first === this.queue;
    this.state = 'free';
    this.nextBytes = 0;
    this.context.dueLine.delete(this.queue);
    if (wasFirst) this.first?.wake();
  }

  private get isDiskBehind(): boolean {
    return this.context.store.unwrittenBytes > this.context.limits.unwrittenBytesMax;
  }

  private get first(): DueWrites['queue'] | undefined {
    return this.context.dueLine.values().next().value;
  }

  private get hasTurn(): boolean {
    return this.state === 'waiting' && this.first === this.queue;
  }
}
