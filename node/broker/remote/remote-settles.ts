/**
 * The settles that this node has sent to a queue's leader, kept until the leader reports them as safe. Consecutive
 * settles, as from an ack with `multiple`, are kept as one run.
 *
 * Source: replication rule 33.
 */
import { RingQueue } from '../../../proto/base/ring-queue.ts';
import { HELD_MAX, type HeldMessage } from '../../../proto/peer/queue-frames.ts';
import { type HolderId, SettleOutcome } from '../queue/queue.ts';
import type { QueueRequests } from './queue-session.ts';

/** A run of `count` consecutive settles, whose numbers and positions rise by one. */
class SettleRun {
  number: number;
  readonly holder: HolderId;
  readonly epoch: number;
  position: number;
  readonly outcome: SettleOutcome;
  count = 1;

  constructor(number: number, holder: HolderId, epoch: number, position: number, outcome: SettleOutcome) {
    this.number = number;
    this.holder = holder;
    this.epoch = epoch;
    this.position = position;
    this.outcome = outcome;
  }

  /** Adds the next settle if it continues this run. */
  extend(holder: HolderId, epoch: number, position: number, outcome: SettleOutcome): boolean {
    if (position !== this.position + this.count || holder !== this.holder || epoch !== this.epoch) return false;
    if (outcome !== this.outcome || this.count === HELD_MAX) return false;
    this.count++;
    return true;
  }

  /** Removes the first `count` settles, which have been answered. */
  drop(count: number): void {
    this.number += count;
    this.position += count;
    this.count -= count;
  }
}

export class RemoteSettles {
  private readonly queueId: number;
  private readonly runs = new RingQueue<SettleRun>();
  private lastNumber = 0;
  /** Settles that the leader has not answered. */
  count = 0;

  constructor(queueId: number) {
    this.queueId = queueId;
  }

  /** Keeps and sends a settle. @param writer null while there is no link */
  add(holder: HolderId, epoch: number, position: number, outcome: SettleOutcome, writer: QueueRequests | null): void {
    const number = ++this.lastNumber;
    if (this.runs.peekLast()?.extend(holder, epoch, position, outcome) !== true) {
      this.runs.push(new SettleRun(number, holder, epoch, position, outcome));
    }
    this.count++;
    writer?.settle(this.queueId, number, holder, epoch, position, outcome, 1);
  }

  /** Forgets the settles up to this number, which are safe. */
  answer(through: number): void {
    for (let first = this.runs.peek(); first !== null && first.number <= through; first = this.runs.peek()) {
      const answered = Math.min(first.count, through - first.number + 1);
      this.count -= answered;
      first.drop(answered);
      if (first.count > 0) return;
      this.runs.shift();
    }
  }

  /** Returns the messages of the holder's unanswered settles. */
  of(holder: HolderId): HeldMessage[] {
    const found: HeldMessage[] = [];
    for (let i = 0; i < this.runs.length; i++) {
      const run = this.runs.at(i);
      if (run.holder !== holder) continue;
      const { epoch, position, count } = run;
      for (let j = 0; j < count; j++) found.push({ epoch, position: position + j });
    }
    return found;
  }

  /**
   * Drops the settles that return a message. Call it before `repeat`. The leader requeues unclaimed messages
   * anyway, and may already have delivered them again.
   */
  forgetReturned(): void {
    for (let left = this.runs.length; left > 0; left--) {
      const run = this.runs.shift()!;
      if (run.outcome === SettleOutcome.requeue || run.outcome === SettleOutcome.unsent) this.count -= run.count;
      else this.runs.push(run);
    }
  }

  /**
   * Sends all settles again, in order. A new leader accepts a settle only from the message's holder. A released holder
   * is therefore attached before the settles, and released again after them.
   * @param isHolder returns whether a holder is attached already
   */
  repeat(writer: QueueRequests, isHolder: (holder: HolderId) => boolean): void {
    const released = new Set<HolderId>();
    for (let i = 0; i < this.runs.length; i++) {
      const { holder } = this.runs.at(i);
      if (!isHolder(holder)) released.add(holder);
    }
    for (const holder of released) writer.attach(this.queueId, holder, this.of(holder));
    for (let i = 0; i < this.runs.length; i++) {
      const { number, holder, epoch, position, outcome, count } = this.runs.at(i);
      writer.settle(this.queueId, number, holder, epoch, position, outcome, count);
    }
    for (const holder of released) writer.release(this.queueId, holder);
  }

  clear(): void {
    this.runs.clear();
    this.count = 0;
  }
}
