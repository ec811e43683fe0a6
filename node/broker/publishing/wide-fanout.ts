/**
 * Spreads the copies of messages with very many queues over several turns. All publishers of a node share one instance,
 * and take turns.
 *
 *   QueueWriter.write -> a buffer for each queue -> some queues in each turn, each with all its buffered messages
 *
 * A queue gets its messages in order, and in one batch, which costs little more than a single message. Every queue
 * stores its own copy of a body, so the unanswered copies are limited too. A queue that waits for another node, or is
 * very slow, does not count towards that limit (replication rule 65).
 *
 * Large copies for a queue that waits for another node stay here for some seconds. After a broken link or a failover,
 * thousands of queues would otherwise get theirs in one step, which breaks the next link.
 */
import type { Clock } from '../../../proto/base/clock.ts';
import { RingQueue } from '../../../proto/base/ring-queue.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { DeadlineItem, Deadlines } from '../base/deadlines.ts';
import type { PublishTarget } from './publish-target.ts';

/** A message with more queues than this, or with larger copies in all, is spread. */
export const AT_ONCE_COUNT_MAX = 500;
const AT_ONCE_BYTES_MAX = 16 * 1024 * 1024;
/** Work is measured in bytes. A queue takes a large body in parts, so only this much of it counts. */
const BODY_BYTES_MAX = 4 * 1024 * 1024;
const COPY_BYTES = 256;
const BATCH_BYTES = 8192;
/** The work of one turn: 250 queues with a small message each, or 20 with 100 kB. */
const TURN_BYTES = 2 * 1024 * 1024;
/** A publisher is paused above this much buffered work, and resumes at half of it. */
export const WAITING_BYTES_MAX = 64 * 1024 * 1024;
const UNANSWERED_BYTES_MAX = 6 * 1024 * 1024;
const UNANSWERED_MS_MAX = 2000;
const CHECK_MS = 2;
/** This much work of one queue waits here while the queue waits for a node, but at most for this time. */
const WITHHELD_BYTES_MIN = 4096;
const WITHHELD_MS_MAX = 5000;
const WITHHELD_CHECK_MS = 20;
const RETURNED_CHECK_MS = 200;

export function isWide(queueCount: number, message: Message): boolean {
  return queueCount > AT_ONCE_COUNT_MAX || queueCount * workOf(message) > AT_ONCE_BYTES_MAX;
}

function workOf({ bodyBytes }: Message): number {
  return COPY_BYTES + Math.min(bodyBytes, BODY_BYTES_MAX);
}

function isWithheld(target: PublishTarget, nowMs: number): boolean {
  if (target.destination.isGone || target.destination.queue.waitsForNodes !== true) {
    target.withheldUntilMs = 0;
    return false;
  }
  target.withheldUntilMs ||= Math.ceil(nowMs) + WITHHELD_MS_MAX;
  return target.waitingBytes >= WITHHELD_BYTES_MIN && nowMs < target.withheldUntilMs;
}

export interface WideWriter {
  /** Gives a queue its buffered messages. */
  giveWaiting(target: PublishTarget): void;
  /** Called after each slice of this writer. */
  onSliceGiven(): void;
}

/** The queues of one publisher that wait for their turn. */
export class WaitingTargets {
  readonly writer: WideWriter;
  readonly targets = new RingQueue<PublishTarget>();
  bytes = 0;
  /** True while `WideFanout` has it in its list. */
  isListed = false;
  onEmpty: (() => void)[] = [];

  constructor(writer: WideWriter) {
    this.writer = writer;
  }
}

interface Unanswered {
  readonly target: PublishTarget;
  readonly bytes: number;
  readonly sinceMs: number;
}

export class WideFanout implements Flushable, DeadlineItem {
  readonly turnStage = TurnStage.queues;
  readonly workText = 'a publish to many queues';
  isDirty = false;
  deadlineIndex = -1;
  deadlineAtMs = 0;
  private readonly clock: Clock;
  private readonly turn: TurnQueue;
  private readonly deadlines: Deadlines;
  private readonly publishers = new RingQueue<WaitingTargets>();
  private unanswered: Unanswered[] = [];
  private unansweredBytes = 0;
  private returnedCheckAtMs = 0;

  constructor(clock: Clock, turn: TurnQueue, deadlines: Deadlines) {
    this.clock = clock;
    this.turn = turn;
    this.deadlines = deadlines;
  }

  get isIdle(): boolean {
    return this.publishers.length === 0;
  }

  /** Notes a message that was added to the buffer of `target`. */
  add(waiting: WaitingTargets, target: PublishTarget, message: Message): void {
    if (target.waitingBytes === 0) waiting.targets.push(target);
    target.waitingBytes += workOf(message);
    waiting.bytes += workOf(message);
    if (waiting.isListed) return;
    waiting.isListed = true;
    this.publishers.push(waiting);
    this.turn.markDirty(this);
  }

  advance(): void {
    this.turn.markDirty(this);
  }

  flush(): void {
    const nowMs = this.clock.monotonicMs();
    this.forgetAnswered(nowMs);
    if (nowMs >= this.returnedCheckAtMs) this.noteReturned(nowMs);
    const isFull = this.unansweredBytes >= UNANSWERED_BYTES_MAX;
    let done = 0;
    for (let left = isFull ? 0 : this.publishers.length; left > 0 && done < TURN_BYTES; left--) {
      done += this.giveSlice(TURN_BYTES - done, nowMs);
    }
    if (this.isIdle) {
      if (this.unanswered.length > 0) this.deadlines.set(this, nowMs + UNANSWERED_MS_MAX);
    } else if (done > 0) this.turn.markDirty(this);
    else this.deadlines.set(this, nowMs + (isFull ? CHECK_MS : WITHHELD_CHECK_MS));
  }

  /** Serves the next publisher. Returns the work that was done. */
  private giveSlice(bytesMax: number, nowMs: number): number {
    const waiting = this.publishers.shift()!;
    let done = 0;
    for (let left = waiting.targets.length; left > 0 && done < bytesMax; left--) {
      const target = waiting.targets.shift()!;
      if (isWithheld(target, nowMs)) {
        waiting.targets.push(target);
        continue;
      }
      const bytes = target.waitingBytes;
      target.waitingBytes = 0;
      waiting.bytes -= bytes;
      done += BATCH_BYTES + bytes;
      waiting.writer.giveWaiting(target);
      if (target.outstanding === 0) continue;
      this.unanswered.push({ target, bytes: BATCH_BYTES + bytes, sinceMs: nowMs });
      this.unansweredBytes += BATCH_BYTES + bytes;
    }
    waiting.isListed = waiting.targets.length > 0;
    if (waiting.isListed) this.publishers.push(waiting);
    else for (const resolve of waiting.onEmpty.splice(0)) resolve();
    waiting.writer.onSliceGiven();
    return done;
  }

  /** Ends the waits of queues whose node is back before their turn. Two short silences would otherwise seem one long one. */
  private noteReturned(nowMs: number): void {
    this.returnedCheckAtMs = nowMs + RETURNED_CHECK_MS;
    for (let i = 0; i < this.publishers.length; i++) {
      const { targets } = this.publishers.at(i);
      for (let k = 0; k < targets.length; k++) {
        const target = targets.at(k);
        if (target.withheldUntilMs > 0 && target.destination.queue.waitsForNodes !== true) target.withheldUntilMs = 0;
      }
    }
  }

  private forgetAnswered(nowMs: number): void {
    this.unanswered = this.unanswered.filter(
      ({ target, sinceMs }) =>
        target.outstanding > 0 &&
        target.destination.queue.waitsForNodes !== true &&
        nowMs - sinceMs < UNANSWERED_MS_MAX,
    );
    this.unansweredBytes = this.unanswered.reduce((sum, { bytes }) => sum + bytes, 0);
  }
}
