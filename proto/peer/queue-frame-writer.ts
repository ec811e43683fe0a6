/**
 * Writes the frames of `queue-frames`. Entries of one queue or holder share one record, and bodies of large
 * messages follow in parts.
 */

import type { ByteWriter } from '../base/byte-writer.ts';
import type { Message } from '../entry/message.ts';
import type { QueuedMessage } from '../entry/queued-message.ts';
import { QueueFramePacker } from './queue-frame-packer.ts';
import {
  AnswerType,
  type FrameSink,
  HELD_MAX,
  type HeldMessage,
  type QueueQuestion,
  RequestType,
  type SubscribeFields,
} from './queue-frames.ts';

/** Writes requests. */
export class QueueRequestWriter extends QueueFramePacker {
  private blockQueue = -1;
  private nextSequence = -1;
  private blockRepeats = false;
  /** End of the last record if it contains settles and can be extended; else -1. */
  private runEnd = -1;
  private runQueue = 0;
  private runHolder = 0;
  private runEpoch = 0;
  private runOutcome = 0;
  private runNumber = 0;
  private runPosition = 0;
  private runCount = 0;

  constructor(kind: number, sink: FrameSink) {
    super(kind, RequestType.part, sink);
  }

  /** Writes a publish. The caller keeps the message, which now points into the frame (see `Message.pointTo`). */
  publish(queueId: number, sequence: number, isRepeated: boolean, item: QueuedMessage, message: Message): void {
    const continues =
      this.isBlockOpen &&
      this.blockQueue === queueId &&
      this.nextSequence === sequence &&
      this.blockRepeats === isRepeated;
    if (!continues) {
      const out = this.record(RequestType.publishes);
      out.u64(queueId);
      out.u64(sequence);
      out.u8(isRepeated ? 1 : 0);
      this.beginBlock();
      this.blockQueue = queueId;
      this.blockRepeats = isRepeated;
    }
    this.nextSequence = sequence + 1;
    this.entry(item, message, true);
  }

  subscribe(fields: SubscribeFields): void {
    const out = this.record(RequestType.subscribe);
    out.u64(fields.request);
    out.u64(fields.queueId);
    out.u64(fields.holder);
    out.u8((fields.isAutoAck ? 1 : 0) | (fields.isExclusive ? 2 : 0) | (fields.isFlowOpen ? 4 : 0));
    out.f64(fields.priority);
    out.u32(fields.prefetch);
    out.u64(fields.ackTimeoutMs);
    text(out, fields.consumerTag);
    text(out, fields.description);
    writeHeld(out, fields.held);
  }

  attach(queueId: number, holder: number, held: readonly HeldMessage[]): void {
    const out = this.record(RequestType.attach);
    out.u64(queueId);
    out.u64(holder);
    writeHeld(out, held);
  }

  cancel(request: number, queueId: number, holder: number): void {
    const out = this.record(RequestType.cancel);
    out.u64(request);
    out.u64(queueId);
    out.u64(holder);
  }

  flow(queueId: number, holder: number, isOpen: boolean): void {
    const out = this.record(RequestType.flow);
    out.u64(queueId);
    out.u64(holder);
    out.u8(isOpen ? 1 : 0);
  }

  get(request: number, queueId: number, holder: number, isAutoAck: boolean): void {
    const out = this.record(RequestType.get);
    out.u64(request);
    out.u64(queueId);
    out.u64(holder);
    out.u8(isAutoAck ? 1 : 0);
  }

  /** Writes `count` settles, beginning with `number` and `position`. Consecutive settles share one record. */
  settle(
    queueId: number,
    number: number,
    holder: number,
    epoch: number,
    position: number,
    outcome: number,
    count: number,
  ): void {
    if (
      this.runEnd === this.out.at &&
      this.runNumber + this.runCount === number &&
      this.runPosition + this.runCount === position &&
      this.runHolder === holder &&
      this.runQueue === queueId &&
      this.runEpoch === epoch &&
      this.runOutcome === outcome &&
      this.runCount + count <= HELD_MAX
    ) {
      this.runCount += count;
      this.out.bytes.writeUInt32BE(this.runCount, this.out.at - 4);
      return;
    }
    const out = this.record(RequestType.settle);
    out.u64(queueId);
    out.u64(number);
    out.u64(holder);
    out.u32(epoch);
    out.u64(position);
    out.u8(outcome);
    out.u32(count);
    this.runEnd = out.at;
    this.runQueue = queueId;
    this.runHolder = holder;
    this.runEpoch = epoch;
    this.runOutcome = outcome;
    this.runNumber = number;
    this.runPosition = position;
    this.runCount = count;
  }

  override flush(): void {
    super.flush();
    this.runEnd = -1;
  }

  release(queueId: number, holder: number): void {
    const out = this.record(RequestType.release);
    out.u64(queueId);
    out.u64(holder);
  }

  question(request: number, queueId: number, question: QueueQuestion, flags: number): void {
    const out = this.record(RequestType.question);
    out.u64(request);
    out.u64(queueId);
    out.u8(question);
    out.u8(flags);
  }

  lead(request: number, queueId: number, epoch: number): void {
    const out = this.record(RequestType.lead);
    out.u64(request);
    out.u64(queueId);
    out.u32(epoch);
  }
}

/** Writes answers. */
export class QueueAnswerWriter extends QueueFramePacker {
  private blockHolder = -1;
  /** End of the last record if it can be extended; else -1. */
  private lastRun = -1;
  private runQueue = 0;
  private runOutcome = 0;
  private runFirst = 0;
  private runCount = 0;
  private lastSettled = -1;
  private settledQueue = 0;

  constructor(kind: number, sink: FrameSink) {
    super(kind, AnswerType.part, sink);
  }

  delivery(holder: number, item: QueuedMessage, message: Message): void {
    if (!this.isBlockOpen || this.blockHolder !== holder) {
      this.record(AnswerType.deliveries).u64(holder);
      this.beginBlock();
      this.blockHolder = holder;
    }
    this.entry(item, message, false);
  }

  /** Writes an answer. Answers with consecutive sequences share one record. */
  published(queueId: number, outcome: number, sequence: number): void {
    if (
      this.lastRun === this.out.at &&
      this.runQueue === queueId &&
      this.runOutcome === outcome &&
      this.runFirst + this.runCount === sequence
    ) {
      this.out.bytes.writeUInt32BE(++this.runCount, this.out.at - 4);
      return;
    }
    const out = this.record(AnswerType.published);
    out.u64(queueId);
    out.u8(outcome);
    out.u64(sequence);
    out.u32(1);
    this.lastRun = out.at;
    this.runQueue = queueId;
    this.runOutcome = outcome;
    this.runFirst = sequence;
    this.runCount = 1;
  }

  /** @param got the message of a `got` reply, and its place in the queue. */
  reply(request: number, body: string, got: { readonly item: QueuedMessage; readonly message: Message } | null): void {
    const out = this.record(AnswerType.reply);
    out.u64(request);
    longText(out, body);
    out.u8(got === null ? 0 : 1);
    if (got === null) return;
    this.beginBlock();
    this.blockHolder = -1; // no further entries may follow in this record
    this.entry(got.item, got.message, false);
  }

  flow(queueId: number, isOpen: boolean): void {
    const out = this.record(AnswerType.flow);
    out.u64(queueId);
    out.u8(isOpen ? 1 : 0);
  }

  cancelled(holder: number, reason: string): void {
    const out = this.record(AnswerType.cancelled);
    out.u64(holder);
    text(out, reason);
  }

  ackTimeout(holder: number, timeoutMs: number): void {
    const out = this.record(AnswerType.ackTimeout);
    out.u64(holder);
    out.u64(timeoutMs);
  }

  /**
   * Reports settles as safe. `through` rises from call to call; of consecutive calls for one queue, only the
   * last is sent.
   */
  settled(queueId: number, through: number): void {
    if (this.lastSettled === this.out.at && this.settledQueue === queueId) {
      this.out.at -= 8;
      this.out.u64(through);
      return;
    }
    const out = this.record(AnswerType.settled);
    out.u64(queueId);
    out.u64(through);
    this.lastSettled = out.at;
    this.settledQueue = queueId;
  }

  override flush(): void {
    super.flush();
    this.lastRun = -1;
    this.lastSettled = -1;
  }
}

function text(out: ByteWriter, value: string): void {
  const at = out.reserve(2);
  const bytes = out.text(value);
  if (bytes > 0xffff) throw new RangeError(`a text of ${bytes} bytes, at most 65535 fit`);
  out.bytes.writeUInt16BE(bytes, at);
}

function longText(out: ByteWriter, value: string): void {
  const at = out.reserve(4);
  const bytes = out.text(value); // write the text first, because this may replace the writer's buffer
  out.bytes.writeUInt32BE(bytes, at);
}

function writeHeld(out: ByteWriter, held: readonly HeldMessage[]): void {
  out.u32(held.length);
  for (const { epoch, position } of held) {
    out.u32(epoch);
    out.u64(position);
  }
}
