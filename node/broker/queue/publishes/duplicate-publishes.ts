/**
 * Recognises an idempotent publish that a queue has accepted before (see `Message.isIdempotent`), and answers it. The
 * log knows the publishes of earlier leaders and starts. This class also knows the publishes that the log does not
 * store, or has not stored yet.
 */
import { LastSequences } from '../../../../proto/entry/last-sequences.ts';
import { KEYED_ID_MIN, type Message } from '../../../../proto/entry/message.ts';
import type { QueueLog } from '../../../../storage/messages/message-store.ts';
import { PublishOutcome, type PublishSink, type Queue, type QueueReply } from '../queue.ts';

export class DuplicatePublishes {
  private readonly queue: Queue;
  private readonly log: QueueLog;
  private readonly accepted = new LastSequences();
  private readonly refused = new LastSequences();

  constructor(queue: Queue, log: QueueLog) {
    this.queue = queue;
    this.log = log;
  }

  has(message: Message): boolean {
    const { publisherId, sequence } = message;
    const isKnown = this.knows(publisherId, sequence);
    // A key must not expire while its message is being retried for another queue.
    if (isKnown && message.isRepeated && publisherId >= KEYED_ID_MIN) this.add(message);
    return isKnown;
  }

  knows(publisherId: number, sequence: number): boolean {
    return this.accepted.has(publisherId, sequence) || this.log.hasPublish?.(publisherId, sequence) === true;
  }

  /** Records a refusal. Returns true if a message with this key was refused before. */
  wasRefused({ publisherId, sequence }: Message): boolean {
    if (publisherId < KEYED_ID_MIN) return false;
    const isKnown = this.refused.has(publisherId, sequence);
    this.refused.add(publisherId, sequence);
    return isKnown;
  }

  add({ publisherId, sequence }: Message): void {
    this.accepted.add(publisherId, sequence);
  }

  /** Confirms a repetition when the original is safe. */
  confirm(sink: PublishSink, token: number): PublishOutcome {
    const { isDurable, replication } = this.queue.definition;
    if (!isDurable && replication === null) return PublishOutcome.accepted;
    this.queue.barrier({ onQueueReply: (queue, _, reply) => sink.onPublished(queue, token, outcomeOf(reply)) }, token);
    return PublishOutcome.pending;
  }
}

function outcomeOf({ type }: QueueReply): PublishOutcome {
  if (type === 'stored') return PublishOutcome.accepted;
  return type === 'gone' ? PublishOutcome.gone : PublishOutcome.moved;
}
