/**
 * Publishes of this node's clients to a queue that another node leads, kept by
 * sequence until the leader has answered them.
 */
import { RingQueue } from '../../../proto/base/ring-queue.ts';
import { type Message, NO_PARTS } from '../../../proto/entry/message.ts';
import { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { PublishOutcome, PublishSink, Queue } from '../queue/queue.ts';
import type { QueueRequests } from './queue-session.ts';

/**
 * Limits of unanswered publishes, above which publishers are paused. They are low because the acks of this node's
 * consumers wait behind these publishes on the link.
 */
const PENDING_COUNT_MAX = 16_384;
const PENDING_BYTES_MAX = 1024 * 1024;

class Pending {
  /** Points into the frame in which it was sent, so that only one copy is kept. */
  readonly message: Message;
  readonly sink: PublishSink;
  readonly token: number;
  /** `Message.isRepeated` at the time of the publish. That field can change later. */
  readonly isSecond: boolean;
  isAnswered = false;

  constructor(message: Message, sink: PublishSink, token: number) {
    this.message = message;
    this.isSecond = message.isRepeated;
    this.sink = sink;
    this.token = token;
  }
}

export class RemotePublishes {
  private readonly queue: Queue;
  /** By sequence: the first has `firstSequence`. */
  private readonly pending = new RingQueue<Pending>();
  private firstSequence = 1;
  private bytes = 0;

  constructor(queue: Queue) {
    this.queue = queue;
  }

  get isFull(): boolean {
    return this.bytes > PENDING_BYTES_MAX || this.pending.length > PENDING_COUNT_MAX;
  }

  /** Keeps and sends a publish. @param writer null while there is no link */
  add(message: Message, sink: PublishSink, token: number, writer: QueueRequests | null): void {
    const sequence = this.firstSequence + this.pending.length;
    message.lentParts = NO_PARTS; // it may be sent again after its consumer had it
    this.pending.push(new Pending(message, sink, token));
    this.bytes += message.memoryBytes;
    if (writer === null) message.own();
    else writer.publish(this.queue.id, sequence, false, unplaced(message, message.isRepeated), message);
  }

  /** Passes on the leader's answer to `count` publishes, except for those that were already answered. */
  answer(outcome: PublishOutcome, firstSequence: number, count: number): void {
    for (let sequence = firstSequence; sequence < firstSequence + count; sequence++) {
      const index = sequence - this.firstSequence;
      if (index < 0 || index >= this.pending.length) continue;
      const pending = this.pending.at(index);
      if (pending.isAnswered) continue;
      this.tell(pending, outcome);
    }
    while (this.pending.length > 0 && this.pending.at(0).isAnswered) {
      this.pending.shift();
      this.firstSequence++;
    }
  }

  /** Answers all pending publishes with `outcome`. */
  endAll(outcome: PublishOutcome): void {
    for (let pending = this.pending.shift(); pending !== null; pending = this.pending.shift()) {
      this.firstSequence++;
      if (!pending.isAnswered) this.tell(pending, outcome);
    }
  }

  /** Sends all pending publishes again, in order. The leader detects duplicates by their sequence. */
  repeat(writer: QueueRequests): void {
    for (let i = 0; i < this.pending.length; i++) {
      const { message, isAnswered, isSecond } = this.pending.at(i);
      if (!isAnswered)
        writer.publish(this.queue.id, this.firstSequence + i, true, unplaced(message, isSecond), message);
    }
  }

  private tell(pending: Pending, outcome: PublishOutcome): void {
    pending.isAnswered = true;
    this.bytes -= pending.message.memoryBytes;
    pending.sink.onPublished(this.queue, pending.token, outcome);
  }
}

/** Returns an entry without epoch and position, which the leader assigns. */
export function unplaced(message: Message, isSecond: boolean): QueuedMessage {
  const item = new QueuedMessage(0, 0, message, 0, message.isPersistent, message.bodyBytes, 0, 0);
  item.isRedelivered = isSecond;
  return item;
}
