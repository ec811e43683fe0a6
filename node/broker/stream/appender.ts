/**
 * Collects what this node's clients publish to one stream into batches, and sends them to the leader.
 *
 * Publishers without a name share a batch. A batch is sent at the end of the turn. While several are unanswered it keeps
 * growing, so a busy stream gets large chunks. Publishers are paused when too many bytes are unanswered.
 */

import { membersOf } from '../../../cluster/metadata/members.ts';
import { poison } from '../../../proto/base/bytes/poison.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/time/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { BatchBuilder } from '../../../proto/stream/batch.ts';
import { offsetsBatch, skipBatch, TRACKED_NAMES_MAX } from '../../../proto/stream/tracking.ts';
import { PublishOutcome, type PublishSink, type Queue } from '../queue/queue.ts';
import { codec } from './chunk-messages.ts';
import { carrierOf, type Upstream } from './questions.ts';
import { APPEND_ENTRIES_MAX, type Append } from './stream.ts';

/**
 * Maximum size of the entries of a batch, unless one of them is larger or they must stay together. With all headers, the
 * batch fits into one message of a link. A larger one would be split, and each receiver would copy it together.
 */
export const BATCH_BYTES = 255 * 1024;
/** An append of this many entries with filter values gets its own chunk, because a filter selects whole chunks. */
const FILTERED_ENTRIES_MIN = 32;
/** With this many unanswered batches, only full ones are sent. */
const EAGER_BATCHES = 4;
export const UNANSWERED_BYTES_MAX = 8 * 1024 * 1024;

export interface AppenderOwner extends Queue {
  readonly upstream: Upstream;
  readonly filterBytes: number;
  /** True while the disk of this node is behind. */
  readonly isDiskBusy: boolean;
}

interface Waiting {
  readonly sinks: PublishSink[];
  readonly tokens: number[];
}

interface SentBatch extends Waiting {
  readonly bytes: number;
  /** The memory of a full batch for a leader on this node, and the epoch of that leader. */
  readonly lent?: { readonly memory: Buffer; readonly epoch: number };
}

interface OpenBatch extends Waiting {
  readonly builder: BatchBuilder;
}

const NOBODY: SentBatch = { sinks: [], tokens: [], bytes: 0 };

/** An append whose entries are in several batches. Its sink learns of the first failure, or that all are accepted. */
class SplitAppend implements PublishSink {
  unansweredCount = 1;
  private readonly sink: PublishSink;

  constructor(sink: PublishSink) {
    this.sink = sink;
  }

  onPublished(queue: Queue, token: number, outcome: PublishOutcome): void {
    if (this.unansweredCount === 0) return;
    this.unansweredCount = outcome === PublishOutcome.accepted ? this.unansweredCount - 1 : 0;
    if (this.unansweredCount === 0) this.sink.onPublished(queue, token, outcome);
  }

  onFlow(): void {} // the appender pauses the sink itself
}

export class Appender implements PublishSink, Flushable {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  private readonly owner: AppenderOwner;
  private readonly turn: TurnQueue;
  /** By the name of the publisher. */
  private readonly open = new Map<string, OpenBatch>();
  private readonly sent = new Map<number, SentBatch>();
  /** The memory of full batches that are answered. It is kept only while others are unanswered. */
  private readonly spare: Buffer[] = [];
  private readonly offsets = new Map<string, bigint | null>();
  private readonly paused = new Set<PublishSink>();
  private lastToken = 0;
  /** The token of the unanswered batch of offsets, or 0. */
  private offsetsToken = 0;
  private lastBatchBytes = 0;
  private bytes = 0;
  private isLeaderFull = false;
  private isStalled = false;
  private isSending = false;
  /**
   * The outcome of a failed batch, until its publishers know it. Later batches get the same one. If their ids were
   * stored, a repetition of the failed ones would be dropped as a duplicate.
   */
  private failure: PublishOutcome | null = null;
  /** Answers that arrived inside a call of a publisher, which expects none there. */
  private readonly early: (readonly [token: number, outcome: PublishOutcome])[] = [];

  constructor(owner: AppenderOwner, turn: TurnQueue) {
    this.owner = owner;
    this.turn = turn;
  }

  /** Hot path. */
  publish(message: Message, sink: PublishSink, token: number): void {
    // The log recognises a repetition by the publisher and the sequence of its operation.
    const isBehindLimit = endsBefore(this.open.get('')?.builder.bytes ?? 0, message.memoryBytes) && this.crossesLink;
    if (message.isIdempotent || isBehindLimit) this.close('');
    const batch = this.batchFor('', 1);
    const { data } = batch.builder;
    const at = data.reserve(4);
    codec.write(data, message);
    data.bytes.writeUInt32BE(data.at - at - 4, at);
    batch.builder.added(1, codec.filterValueOf(message));
    this.added(batch, data.at - at, sink, token);
    this.pauseIfFull(sink);
    if (message.isIdempotent || batch.builder.bytes >= BATCH_BYTES) this.close('', message);
  }

  /** Hot path. */
  append({ name, bytes, places, filterValues, placement }: Append, sink: PublishSink, token: number): void {
    // RabbitMQ's JavaScript client reads a sub-entry only if it is alone in its chunk.
    const isSubEntry = bytes[places[1]!]! >= 0x80;
    const isSeparate =
      isSubEntry || placement !== undefined || (filterValues !== null && filterValues.length >= FILTERED_ENTRIES_MIN);
    if (isSeparate) this.close(name);
    let batch = this.batchFor(name, places.length / 3);
    let before = batch.builder.bytes;
    let split: SplitAppend | null = null;
    if (placement !== undefined) batch.builder.place(placement);
    for (let i = 0; i < places.length; i += 3) {
      const filledBytes = batch.builder.bytes;
      if (!isSeparate && endsBefore(filledBytes, places[i + 2]! - places[i + 1]!) && this.crossesLink) {
        if (i > 0) {
          split ??= new SplitAppend(sink);
          split.unansweredCount++;
          this.added(batch, filledBytes - before, split, token);
        }
        this.close(name);
        batch = this.batchFor(name, 0);
        before = 0;
      }
      batch.builder.copy(bytes, places[i]!, places[i + 1]!, places[i + 2]!, filterValues?.[i / 3] ?? null);
    }
    this.added(batch, batch.builder.bytes - before, split ?? sink, token);
    this.pauseIfFull(sink);
    if (isSeparate || batch.builder.bytes >= BATCH_BYTES) this.close(name);
  }

  /** False if this node has the only replica. Larger batches are cheaper then, so one ends only after the limit. */
  private get crossesLink(): boolean {
    const { isLed, definition } = this.owner.upstream;
    return !isLed || membersOf(definition).length > 1;
  }

  storeOffset(name: string, offset: bigint | null): void {
    // The leader would forget the oldest name too.
    if (!this.offsets.delete(name) && this.offsets.size >= TRACKED_NAMES_MAX) {
      this.offsets.delete(this.offsets.keys().next().value!);
    }
    this.offsets.set(name, offset);
    this.turn.markDirty(this);
  }

  storeSequence(name: string, id: bigint): void {
    this.send(carrierOf([offsetsBatch(new Map(), [[name, id]])]), NOBODY);
  }

  skipTo(name: string, offset: number): void {
    this.send(carrierOf([skipBatch(name, offset)]), NOBODY);
  }

  private batchFor(name: string, entries: number): OpenBatch {
    if ((this.open.get(name)?.builder.entries ?? 0) + entries > APPEND_ENTRIES_MAX) this.close(name);
    let batch = this.open.get(name);
    if (batch === undefined) {
      const expectedBytes = this.open.size === 0 ? Math.min(this.lastBatchBytes, BATCH_BYTES) * 1.5 : 0;
      const spare = expectedBytes >= BATCH_BYTES ? this.spare.pop() : undefined;
      batch = {
        builder: new BatchBuilder(name, this.owner.filterBytes, spare ?? Math.ceil(expectedBytes)),
        sinks: [],
        tokens: [],
      };
      this.open.set(name, batch);
      this.turn.markDirty(this);
    }
    return batch;
  }

  private added(batch: Waiting, bytes: number, sink: PublishSink, token: number): void {
    batch.sinks.push(sink);
    batch.tokens.push(token);
    this.bytes += bytes;
  }

  private pauseIfFull(sink: PublishSink): void {
    if (!this.isFull(1) || this.paused.has(sink)) return;
    this.paused.add(sink);
    sink.onFlow(this.owner, false);
  }

  private isFull(share: number): boolean {
    if (this.isStalled) return this.isLeaderFull;
    return (
      this.bytes > UNANSWERED_BYTES_MAX * share || (this.bytes > 0 && (this.isLeaderFull || this.owner.isDiskBusy))
    );
  }

  flush(): void {
    if (this.sent.size < EAGER_BATCHES) this.closeAll();
    if (this.offsetsToken === 0) this.sendOffsets();
    this.answerEarly();
  }

  /** Sends everything now, so that it precedes the next request. */
  sendAll(): void {
    this.closeAll();
    this.sendOffsets();
  }

  private closeAll(): void {
    for (const name of [...this.open.keys()]) this.close(name);
  }

  private sendOffsets(): void {
    if (this.offsets.size === 0) return;
    const carrier = carrierOf([offsetsBatch(this.offsets)]);
    this.offsets.clear();
    this.offsetsToken = this.lastToken + 1;
    this.send(carrier, NOBODY);
  }

  private close(name: string, last: Message | null = null): void {
    const batch = this.open.get(name);
    if (batch === undefined) return;
    this.open.delete(name);
    const { builder, sinks, tokens } = batch;
    const { bytes } = builder;
    this.lastBatchBytes = bytes;
    const carrier = carrierOf([builder.finish()]);
    if (last?.isIdempotent === true) {
      carrier.publisherId = last.publisherId;
      carrier.sequence = last.sequence;
    }
    // A link may still refer to a batch after another leader has answered it.
    const { isLed, definition } = this.owner.upstream;
    const memory = builder.data.bytes;
    const isReusable = isLed && memory.length >= BATCH_BYTES && memory.length <= 2 * BATCH_BYTES;
    this.send(carrier, { sinks, tokens, bytes, ...(isReusable && { lent: { memory, epoch: definition.epoch } }) });
  }

  private send(carrier: Message, batch: SentBatch): void {
    const token = ++this.lastToken;
    this.sent.set(token, batch);
    this.isSending = true;
    const outcome = this.failure ?? this.owner.upstream.publish(carrier, this, token);
    if (outcome !== PublishOutcome.pending) this.onPublished(this.owner, token, outcome);
    this.isSending = false;
  }

  private answerEarly(): void {
    if (this.failure !== null) this.closeAll();
    this.failure = null;
    for (const [token, outcome] of this.early.splice(0)) this.answer(token, outcome);
  }

  onPublished(_queue: Queue, token: number, outcome: PublishOutcome): void {
    this.early.push([token, outcome]);
    if (outcome !== PublishOutcome.accepted) this.failure = outcome;
    if (this.isSending) this.turn.markDirty(this);
    else this.answerEarly();
  }

  private answer(token: number, outcome: PublishOutcome): void {
    const batch = this.sent.get(token);
    if (batch === undefined) return;
    this.sent.delete(token);
    this.bytes -= batch.bytes;
    this.isStalled &&= this.sent.size > 0;
    if (token === this.offsetsToken) this.offsetsToken = 0;
    const { sinks, tokens, lent } = batch;
    const isBusy = this.sent.size > 0 && outcome === PublishOutcome.accepted;
    if (isBusy && lent !== undefined && lent.epoch === this.owner.definition.epoch) {
      poison(lent.memory);
      this.spare.push(lent.memory);
    } else this.spare.length = 0;
    for (let i = 0; i < sinks.length; i++) sinks[i]!.onPublished(this.owner, tokens[i]!, outcome);
    if (this.open.size > 0 || this.offsets.size > 0) this.turn.markDirty(this);
    this.resume();
  }

  onFlow(_queue: Queue, isOpen: boolean): void {
    this.isLeaderFull = !isOpen;
    this.resume();
  }

  onStalled(_queue: Queue, isStalled: boolean): void {
    this.isStalled = isStalled;
    this.resume();
  }

  private resume(): void {
    if (this.paused.size === 0 || this.isFull(0.5)) return;
    const sinks = [...this.paused];
    this.paused.clear();
    for (const sink of sinks) sink.onFlow(this.owner, true);
  }

  onDeleted(): void {
    this.sendAll();
    this.answerEarly();
    for (const token of [...this.sent.keys()]) this.answer(token, PublishOutcome.gone);
  }
}

/** Returns whether an entry must begin the next batch. One above the limit is split by the link in any case. */
function endsBefore(filledBytes: number, entryBytes: number): boolean {
  return filledBytes + entryBytes > BATCH_BYTES && entryBytes <= BATCH_BYTES;
}
