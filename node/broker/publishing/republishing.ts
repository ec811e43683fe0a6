/**
 * Republishes messages that a local replica has and its leader lacks. They are appended to the queue and marked as
 * redelivered.
 *
 * In: a replica's log to read from. Out: the number of messages, when the queue has confirmed all of them. Reads and
 * publishes in batches; each batch waits for the confirms of the one before it. After a failure, some messages may
 * already be published. This file never removes messages from the replica.
 */

import { LaneReading, type ReadableLog } from '../../../cluster/replicas/lane-reading.ts';
import type { Replica } from '../../../cluster/replication/replica.ts';
import type { PositionSet } from '../../../proto/base/position-set.ts';
import { AddressCache } from '../../../proto/entry/address-cache.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { Refusal } from '../base/refusal.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import { type PublisherSink, PublishResult } from '../front-end/session.ts';
import { QueueWriter, type QueueWriterContext } from './queue-writer.ts';

const BATCH_MESSAGES = 500;
const BATCH_BYTES = 4 * 1024 * 1024;

/** A replica's log, and the positions of the messages to publish. */
export interface MessageSource extends ReadableLog {
  readonly disputedMessages: PositionSet;
  readonly replica: Pick<Replica, 'log'>;
}

export class Republishing implements PublisherSink {
  private readonly destination: QueueDestination;
  private readonly source: MessageSource;
  private readonly positions: PositionSet;
  private readonly writer: QueueWriter;
  private readonly addresses = new AddressCache();
  private readonly done: (count: number) => void;
  private readonly fail: (error: Refusal) => void;
  private count = 0;
  private lastToken = 0;
  private pending = 0;
  private isRefused = false;
  /** Where the next batch begins. */
  private next: number;
  private isEnd = false;

  /** @param done called with the number of messages that were published */
  constructor(
    context: QueueWriterContext,
    destination: QueueDestination,
    source: MessageSource,
    done: (count: number) => void,
    fail: (error: Refusal) => void,
  ) {
    this.destination = destination;
    this.source = source;
    this.positions = source.disputedMessages.copy();
    this.next = this.positions.isEmpty ? 0 : this.positions.first(0);
    this.writer = new QueueWriter(context, this, 'retrying');
    this.done = done;
    this.fail = fail;
  }

  start(): void {
    if (this.positions.isEmpty) this.done(0);
    else this.read();
  }

  private read(): void {
    const last = this.positions.last(this.positions.rangeCount - 1);
    const onItems = (items: readonly QueuedMessage[], isEnd: boolean): void => this.publish(items, isEnd);
    new LaneReading(this.source, this.addresses, BATCH_MESSAGES, BATCH_BYTES, onItems).start(null, this.next, last);
  }

  private publish(items: readonly QueuedMessage[], isEnd: boolean): void {
    this.isEnd = isEnd || items.length === 0;
    this.pending = 1; // keeps the count above 0 until the loop ends
    const targets = [this.writer.target(this.destination)];
    for (const { position, message } of items) {
      this.next = position + 1;
      if (message === null || !this.positions.has(position)) continue;
      message.isRepeated = true;
      message.publisherId = 0;
      message.sequence = 0;
      this.count++;
      const result = this.writer.write(targets, message, ++this.lastToken);
      if (result === PublishResult.pending) this.pending++;
      else if (result === PublishResult.rejected) this.isRefused = true;
    }
    this.answered(true);
  }

  onPublishDone(_token: number, isAccepted: boolean): void {
    this.answered(isAccepted);
  }

  private answered(isAccepted: boolean): void {
    if (!isAccepted) this.isRefused = true;
    if (--this.pending > 0) return;
    if (this.isRefused) this.fail(new Refusal('unavailable', 'the queue refuses messages: it is full'));
    else if (this.isEnd) this.done(this.count);
    else this.read();
  }

  /** Ignored: only one small batch is pending at a time. */
  onPublisherFlow(_isOpen: boolean): void {}
}
