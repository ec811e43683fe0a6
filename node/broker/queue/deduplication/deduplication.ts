/**
 * Keeps a queue with `x-message-deduplication` from storing a message whose key it already holds.
 *
 * The keys are collected after a start, a failover, a new policy or a purge. Publishes wait for that, but for a second at
 * most. A key that is unknown, also for lack of memory, then costs a duplicate.
 *
 * A delivered message has only identical duplicates. Such a publish waits for an acknowledgement that was sent before it. It is
 * stored if that arrives or is announced, or if the node of the holder does not answer (rule acknowledged-keys). Later
 * publishes wait behind it, because they must not overtake it.
 *
 * A duplicate is answered only when the message with its key is committed. Its publisher relies on that message, whether it
 * gets a nack or a confirm. Source: replication rules derived-keys and duplicate-answer.
 */
import { LazySet } from '../../../../proto/base/collections/lazy-map.ts';
import { RingQueue } from '../../../../proto/base/collections/ring-queue.ts';
import { IfDuplicate, type Message } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { LogBarrier, QueueLog } from '../../../../storage/messages/message-store.ts';
import type { DeadlineItem } from '../../base/deadlines.ts';
import { ENTRY_BYTES } from '../../base/limits.ts';
import type { QueueTypeMeters } from '../../meters/broker-meters.ts';
import type { BoundPlanner } from '../bound-planner.ts';
import type { ContentsOwner } from '../contents-owner.ts';
import type { QueueContext } from '../context.ts';
import type { ReadyLanes } from '../lanes/ready-lanes.ts';
import { PublishOutcome, type PublishSink } from '../queue.ts';
import type { QueueShare } from '../queue-share.ts';
import type { QueueSettings } from '../settings/arguments.ts';
import type { QueueTypeRules } from '../settings/type-rules.ts';
import { HeldKeys } from './held-keys.ts';
import type { KeyTable } from './key-table.ts';
import { fingerprintOf, MessageKey } from './message-key.ts';

/** Time for an acknowledgement that a client has sent on another connection, or behind its publish. */
export const ACK_LAG_MS = 2;
/** How long publishes wait while the keys are read. */
export const KEYS_WAIT_MS = 1000;

export interface DeduplicatedContents {
  readonly settings: QueueSettings;
  readonly typeRules: QueueTypeRules;
  readonly timeMs: number;
  readonly lanes: ReadyLanes;
  readonly log: QueueLog;
  readonly share: QueueShare;
  readonly meters: QueueTypeMeters;
  readonly boundPlanner: BoundPlanner | null;
  /** Returns the messages of some lists (contents/lists.ts). */
  inMemory(question: (row: { readonly holdsKey: boolean | 'in-lane' }) => boolean): QueuedMessage[];
  readonly intake: { publish(message: Message, sink: PublishSink, token: number): PublishOutcome };
}

interface Publish {
  readonly sink: PublishSink;
  readonly token: number;
}

interface WaitingPublish extends Publish {
  readonly message: Message;
  /** The values that these fields had for this queue. The other queues of the message change them. */
  readonly marks: Pick<Message, 'publisherId' | 'sequence' | 'isRepeated'>;
  /** By this time, the nodes have the acknowledgements that were sent before the publish. */
  readonly dueMs: number;
  /** See `afterWaiting`. */
  followers: (() => void)[] | null;
}

interface Duplicate extends Publish {
  readonly outcome: PublishOutcome;
}

export class Deduplication implements LogBarrier, DeadlineItem {
  deadlineIndex = -1;
  deadlineAtMs = Number.POSITIVE_INFINITY;
  /** The memory of the publishes that wait. */
  waitingBytes = 0;
  private readonly contents: DeduplicatedContents;
  private readonly queue: ContentsOwner;
  private readonly context: QueueContext;
  private readonly key: MessageKey;
  /** Null until they are collected. */
  private keys: HeldKeys | null = null;
  /** The end of the wait for the present reading of the keys. Infinity until a publish waits for it. */
  private waitsUntilMs = Number.POSITIVE_INFINITY;
  /** The message whose original is looked for. */
  private compared: Message | null = null;
  /** The positions of the messages whose acknowledgements were sent, or may have been. Their keys are free. */
  private readonly acknowledged = new LazySet<number>();
  /** Those of them that may have left the queue before they were announced. */
  private unverified: number[] = [];
  private readonly waiting = new RingQueue<WaitingPublish>();
  /** The message that `release` is publishing. */
  private released: Message | null = null;
  /** The duplicates that wait for the current barrier, and those that need the next one. */
  private committing: Duplicate[] = [];
  private readonly unanswered: Duplicate[] = [];

  constructor(contents: DeduplicatedContents, queue: ContentsOwner, context: QueueContext) {
    this.contents = contents;
    this.queue = queue;
    this.context = context;
    this.key = new MessageKey(context.hashSeed);
  }

  get hasWaiting(): boolean {
    return this.waiting.length > 0;
  }

  get memoryBytes(): number {
    return this.keys?.table.memoryBytes ?? 0;
  }

  private get isReady(): boolean {
    const isKnown = this.keys === null ? !this.contents.settings.isDeduplicated : !this.keys.isReading;
    return isKnown || this.context.clock.monotonicMs() >= this.waitsUntilMs;
  }

  /** A full table doubles. */
  private readonly hasRoom = ({ size, isFull, memoryBytes }: KeyTable): boolean => {
    const { share } = this.contents;
    if (size >= this.context.limits.keysMax) return false;
    return !isFull || share.isNearlyEmpty(memoryBytes / ENTRY_BYTES) || share.roomOf(memoryBytes) > memoryBytes;
  };

  /** Returns true if the publish has to wait for the keys, or behind another one. It is then repeated, and its sink gets the outcome. */
  holdsBack(message: Message, sink: PublishSink, token: number): boolean {
    if (message === this.released) return false;
    if (!this.hasWaiting && (this.isReady || !this.key.read(message))) return false;
    this.wait(message, sink, token);
    return true;
  }

  private wait(message: Message, sink: PublishSink, token: number): void {
    const { publisherId, sequence, isRepeated } = message;
    const dueMs = this.context.clock.monotonicMs() + ACK_LAG_MS;
    message.own();
    this.waiting.push({ message, marks: { publisherId, sequence, isRepeated }, sink, token, dueMs, followers: null });
    this.waitingBytes += message.memoryBytes;
  }

  /** Calls `run` after the publishes that are waiting now. Returns false, without calling it, if there are none. */
  afterWaiting(run: () => void): boolean {
    const last = this.waiting.peekLast();
    if (last === null) return false;
    last.followers ??= [];
    last.followers.push(run);
    return true;
  }

  /** Returns the outcome of a duplicate, or null if the message may be stored. */
  check(message: Message, sink: PublishSink, token: number): PublishOutcome | null {
    const { keys, key } = this;
    if (keys === null || !key.read(message)) return null;
    const { ifDuplicate } = message;
    // Only the entries of a replicated log name their publishes.
    if (message.isRepeated && this.contents.boundPlanner !== null && keys.table.hasOrigin(key)) {
      return this.answer(sink, token, PublishOutcome.accepted);
    }
    if (ifDuplicate === IfDuplicate.keep || message.isRestored) return null;
    const position = this.originalOf(message, keys);
    if (position < 0) {
      if (!keys.isComplete) this.context.meters.uncheckedKeyCount++;
      return null;
    }
    if (message !== this.released && this.queue.unsettled.holderOf(position) !== null) {
      this.wait(message, sink, token);
      return PublishOutcome.pending;
    }
    this.contents.meters.onDrop(this.queue, 'duplicate', 1);
    return this.answer(
      sink,
      token,
      ifDuplicate === IfDuplicate.refuse ? PublishOutcome.rejected : PublishOutcome.accepted,
    );
  }

  /**
   * Returns the position of a message that makes this one a duplicate, or -1. An expired message does not, unless a consumer
   * has it. Nor does a message that a restart would lose, if it would keep this one. `key` must have read the message.
   */
  private originalOf(message: Message, { table }: HeldKeys): number {
    const { contents, queue } = this;
    const skipsTransient = message.isPersistent && queue.definition.isDurable && !contents.typeRules.persistsAll;
    for (;;) {
      this.compared = message;
      const position = table.positionOf(this.key, this.skipped, skipsTransient);
      this.compared = null;
      if (position < 0 || !table.isExpired(position, contents.timeMs)) return position;
      if (queue.unsettled.holderOf(position) !== null) return position;
      table.remove(position);
    }
  }

  /** A message that differs from a delivered one carries something that its consumer has not seen, such as the next attempt. */
  private readonly skipped = {
    has: (position: number): boolean =>
      this.acknowledged.has(position) ||
      (this.queue.unsettled.holderOf(position) !== null &&
        this.keys!.table.fingerprintOf(position) !== fingerprintOf(this.compared!)),
  };

  /** Call it for each message that gets a position. */
  onAdded(item: QueuedMessage, message: Message): void {
    this.keys?.add(item, message);
  }

  /** Frees the key of a message. It may be called twice. */
  onLeft(item: QueuedMessage): void {
    const { keys } = this;
    keys?.remove(item);
    this.forgetAck(item.position);
    if (keys !== null && keys.table.size * 2 < keys.fullAtCount) this.forgetKeys(); // there is room for the missing ones
  }

  /** Frees the key of a message that is still in the queue. Its acknowledgement follows, or came too late to count. */
  announceAck(position: number): void {
    this.acknowledged.add(position);
    this.unverified.push(position);
    this.queue.wake();
  }

  /** Call it when a message leaves its holder. If it returns to the queue, it has its key again. */
  forgetAck(position: number): void {
    if (this.acknowledged.size > 0) this.acknowledged.delete(position);
  }

  forgetKeys(): void {
    this.unverified = [...this.acknowledged.values()];
    this.keys?.stop();
    this.keys = null;
    this.waitsUntilMs = Number.POSITIVE_INFINITY;
  }

  endTurn(): void {
    if (this.keys === null) this.beginKeys();
    else this.keys.collect();
    if (this.hasWaiting || this.unverified.length > 0) this.serveWaiting();
    if (this.committing.length === 0 && this.unanswered.length > 0) this.awaitCommit();
  }

  private beginKeys(): void {
    const { queue, contents } = this;
    // Messages on their way back from a holder cannot be listed. Their return wakes the queue.
    if (!contents.settings.isDeduplicated || queue.released.isRequeuing) return;
    if (!this.hasWaiting && contents.lanes.firstReadAtMs > this.context.clock.monotonicMs()) return;
    const others = contents.inMemory(({ holdsKey }) => holdsKey === true);
    this.keys = new HeldKeys(queue, this.key, this.hasRoom, contents.lanes.all(), others);
  }

  private serveWaiting(): void {
    if (!this.isReady) {
      if (!this.hasWaiting) return;
      this.waitsUntilMs = Math.min(this.waitsUntilMs, this.waiting.peek()!.dueMs + KEYS_WAIT_MS);
      this.context.deadlines.set(this, this.waitsUntilMs);
      return;
    }
    for (const position of this.keys?.isReading === true ? [] : this.unverified.splice(0)) {
      if (this.keys?.table.has(position) !== true) this.acknowledged.delete(position);
    }
    while (this.hasWaiting && this.isReady && !this.awaitsAck(this.waiting.peek()!))
      this.release(this.waiting.shift()!);
  }

  /** Returns true if the publish is a duplicate of a delivered message whose acknowledgement may be on its way. */
  private awaitsAck(publish: WaitingPublish): boolean {
    const { keys, key, queue } = this;
    const { clock, deadlines, clientNodes } = this.context;
    if (keys === null || !key.read(publish.message)) return false;
    const position = this.originalOf(publish.message, keys);
    const holder = position < 0 ? null : queue.unsettled.holderOf(position);
    if (holder === null) return false;
    if (clock.monotonicMs() < publish.dueMs) {
      deadlines.set(this, publish.dueMs);
      return true;
    }
    const state = clientNodes?.rollCall(queue.id, holder, publish.dueMs, queue) ?? 'present';
    if (state !== 'missing') return state === 'awaited';
    this.acknowledged.add(position);
    return this.awaitsAck(publish); // another message may have the same key
  }

  advance(): void {
    this.queue.wake();
  }

  private awaitCommit(): void {
    this.committing = this.unanswered.splice(0);
    const { boundPlanner, log } = this.contents;
    // A successor may have freed the key, so a leader without witnesses asks its followers (rule leader-witnesses).
    if (boundPlanner?.isWitnessed === false) boundPlanner.probe(this);
    else log.barrier(this, 0);
  }

  onBarrier(): void {
    for (const { sink, token, outcome } of this.committing.splice(0)) sink.onPublished(this.queue, token, outcome);
    if (this.unanswered.length > 0) this.queue.wake();
  }

  /** Answers all publishes that are not stored. @param outcome null if the next leader answers them */
  end(outcome: PublishOutcome | null): void {
    this.forgetKeys();
    const publishes: Publish[] = [...this.committing.splice(0), ...this.unanswered.splice(0)];
    while (this.hasWaiting) publishes.push(this.waiting.shift()!);
    this.waitingBytes = 0;
    this.context.deadlines.set(this, Number.POSITIVE_INFINITY);
    if (outcome === null) return;
    for (const { sink, token } of publishes) sink.onPublished(this.queue, token, outcome);
  }

  private answer(sink: PublishSink, token: number, outcome: PublishOutcome): PublishOutcome {
    const { isDurable, replication } = this.queue.definition;
    if (!isDurable && replication === null) return outcome;
    this.unanswered.push({ sink, token, outcome });
    return PublishOutcome.pending;
  }

  private release({ message, marks, sink, token, followers }: WaitingPublish): void {
    this.queue.wake();
    this.waitingBytes -= message.memoryBytes;
    this.released = Object.assign(message, marks);
    const outcome = this.contents.intake.publish(message, sink, token);
    this.released = null;
    if (outcome !== PublishOutcome.pending) sink.onPublished(this.queue, token, outcome);
    if (followers !== null) for (const run of followers) run();
  }
}
