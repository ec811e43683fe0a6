/**
 * Gives each message to the lines of its queues (publish-line.ts), and combines their answers into one result. Clients'
 * publishers, dead-lettering and the broker's own messages all use it. It does no routing.
 *
 * A result that is known immediately is returned; other results go to the sink. The publisher is paused while one of its
 * lines is paused, or while too many publishes are pending. It is blocked while one of its lines is blocked, and by
 * `blockWhile`.
 *
 * A message with very many queues reaches them over several turns (wide-fanout.ts). In a transaction, a large body
 * is no reason for that, because the transaction should be stored in one commit.
 *
 * Hot path: `write` and `onAnswer`.
 */
import type { Cache, CacheBudget } from '../../../proto/base/collections/cache-budget.ts';
import { LazyMap, LazySet } from '../../../proto/base/collections/lazy-map.ts';
import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import { type Flushable, TurnStage } from '../../../proto/base/time/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { MessageStore } from '../../../storage/messages/message-store.ts';
import type { PeerAlarms, PeerAlarmWatcher, PeerBlock } from '../alarms/peer-alarms.ts';
import type { DeadlineItem } from '../base/deadlines.ts';
import { isClient, type SenderKind } from '../base/sender-kind.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import { type PublisherSink, PublishResult } from '../front-end/session.ts';
import type { GateContext } from '../proxy/publish-gate.ts';
import type { VhostWaiting } from '../proxy/waiting-memory.ts';
import { PublishOutcome, type Queue } from '../queue/queue.ts';
import { ConfirmTracker } from './confirm-tracker.ts';
import { type LineOwner, PublishLine } from './publish-line.ts';
import { AT_ONCE_COUNT_MAX, isWide, Turns, WAITING_BYTES_MAX, type WideFanout } from './wide-fanout.ts';
import type { PausedPublisher, WindDown } from './wind-down.ts';

/**
 * Limits of pending publishes: about 100 ms of a fast publisher. The publisher is paused above these limits and resumes
 * at half of them.
 */
export const PENDING_COUNT_MAX = 65_536;
export const PENDING_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Limit on the memory of pending copies of transient messages that go to many queues. Copies take almost no room on a
 * link, so the link's back-pressure does not limit the work that they cause per turn. Persistent messages are exempt,
 * because they gain from large commits. It does not apply while a queue is stalled, whose copies cause no work.
 */
export const FAN_OUT_BYTES_MAX = 16 * 1024 * 1024;

/** The size of a line, with its place in the table. */
const LINE_BYTES = 350;
/** Estimated memory that waiting messages keep alive after a close: the writer, and if it is blocked, its connection. */
const WRITER_BYTES = 2 * 1024;
const CONNECTION_BYTES = 16 * 1024;

/** A sink that ignores results and back-pressure. */
export const UNHEARD: PublisherSink = { onPublishDone() {}, onPublisherFlow() {} };
/** The same, for messages that wait while an alarm blocks their queue. */
export const UNHEARD_BLOCKED: PublisherSink = { ...UNHEARD, onBlocked() {} };

export interface QueueWriterContext extends GateContext {
  readonly store: Pick<MessageStore, 'hurry' | 'bytesOfCopies'>;
  readonly peerAlarms: PeerAlarms;
  readonly wideFanout: WideFanout;
  readonly windDown?: WindDown;
  readonly caches?: CacheBudget;
}

export class QueueWriter implements LineOwner, Flushable, DeadlineItem, PeerAlarmWatcher, PausedPublisher, Cache {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  deadlineIndex = -1;
  deadlineAtMs = 0;
  kind: SenderKind;
  sink: LineOwner['sink'];
  tracker = new ConfirmTracker();
  isClosed = false;
  isSentAway = false;
  hasFanOut = false;
  private readonly context: QueueWriterContext;
  private readonly lines = new LazyMap<number, PublishLine>();
  /** The number of lines in each condition. `pauseAmong` counts as a paused line. */
  private readonly counts = { waiting: 0, paused: 0, stalled: 0 };
  private readonly retries = new LazySet<PublishLine>();
  private readonly blockedLines = new LazySet<PublishLine>();
  /** Null if the sink ignores alarms. */
  private readonly peerAlarms: PeerAlarms | null;
  private block: PeerBlock | null = null;
  /** See `blockWhile`. */
  private reason: (() => string | null) | null = null;
  /** Null until a line has to wait for its turn. */
  private turns: Turns | null = null;
  /** Null except during `queuesOf`. */
  private pendingLines: Set<PublishLine> | null = null;
  /** The last line that has asked for a pause. */
  private pausedBy: PublishLine | null = null;
  /** The vhost of the first line that has waited, which pays `ownBytes` for the writer itself. */
  private payer: VhostWaiting | null = null;
  private ownBytes = 0;
  private isCountedAsBlocked = false;
  private isOverLimit = false;
  private isFlowOpen = true;

  constructor(context: QueueWriterContext, sink: LineOwner['sink'], kind: SenderKind) {
    this.context = context;
    this.sink = sink;
    this.kind = kind;
    this.peerAlarms = sink.onBlocked === undefined ? null : context.peerAlarms;
  }

  get clock(): GateContext['clock'] {
    return this.context.clock;
  }

  /** Returns the line for a queue, and creates it on first use. */
  lineTo(destination: QueueDestination): PublishLine {
    const { id, definition } = destination.queue;
    return (
      this.lines.get(id) ?? this.list(new PublishLine(this, destination, this.context.memory.of(definition.vhost)))
    );
  }

  /** Returns the line that has the state for the same queue. */
  private current(line: PublishLine): PublishLine {
    return line.isListed ? line : (this.lines.get(line.destination.queue.id) ?? this.list(line));
  }

  private list(line: PublishLine): PublishLine {
    if (this.kind !== 'best-effort') this.context.caches?.keep(this, LINE_BYTES);
    this.lines.set(line.destination.queue.id, line);
    line.isListed = true;
    return line;
  }

  /**
   * Forgets the idle lines, which keep deleted queues in memory. One queue that ends with this node stays, because
   * `waitingFor` needs it.
   */
  clear(): boolean {
    const endsHere = ({ waitsForNodes, definition }: Queue) => waitsForNodes === undefined && definition.owner !== null;
    const ending = [...this.lines.values()].findLast(({ destination: it }) => !it.isGone && endsHere(it.queue));
    for (const [id, line] of this.lines.entries()) {
      line.isListed = !line.isIdle || line === ending;
      if (!line.isListed) this.lines.delete(id);
    }
    this.pausedBy = null;
    if (this.tracker.count === 0) this.tracker = new ConfirmTracker(); // frees its ring
    return this.lines.size > 0;
  }

  /** Publishes a message. @param lines at least one, without duplicates */
  write(lines: readonly PublishLine[], message: Message, token: number): PublishResult {
    if (this.peerAlarms?.isAny === true) for (const line of lines) this.checkAlarm(this.current(line));
    const isSpread = lines.length > 1 && this.beginFanOut(lines.length, message);
    let isPending = false;
    let isRejected = false;
    let endedCount = 0;
    for (let i = 0; i < lines.length; i++) {
      const line = this.current(lines[i]!);
      const outcome = line.publish(message, token, isSpread);
      if (outcome === PublishOutcome.pending) {
        // Expect one extra answer, given after the loop, so that the token can't complete during the loop.
        if (isPending) this.tracker.expect(token);
        else this.tracker.open(token, message, lines.length);
        isPending = true;
        this.pendingLines?.add(line);
      } else if (isRefusal(outcome)) {
        this.sink.onRefusedBy?.(line.destination.queue, token);
        if (outcome === PublishOutcome.rejected || ++endedCount === lines.length) isRejected = true;
      }
    }
    if (isPending && endedCount > 0) this.tracker.omit(token, endedCount);
    if (isPending && !this.tracker.answer(token, isRejected)) {
      if (!this.isOverLimit) this.updateFlow();
      if (this.tracker.isAtMost && !isSpread && this.kind !== 'best-effort') this.hurry(lines);
      if (this.context.windDown?.publishers) this.pauseForClose(this.context.windDown.publishers);
      return PublishResult.pending;
    }
    if (isPending) isRejected = !this.tracker.close(token);
    return isRejected ? PublishResult.rejected : PublishResult.accepted;
  }

  /** See `Publisher`. */
  queuesOf(publish: () => void): Queue[] | null {
    this.pendingLines = new Set();
    publish();
    const lines = [...this.pendingLines];
    this.pendingLines = null;
    return lines.every(({ state }) => state === 'open') ? lines.map(({ destination }) => destination.queue) : null;
  }

  /** Returns whether the message must be spread over several turns. */
  private beginFanOut(queueCount: number, message: Message): boolean {
    this.hasFanOut = true;
    return this.kind === 'transaction' ? queueCount > AT_ONCE_COUNT_MAX : isWide(queueCount, message);
  }

  /** Asks for an immediate commit, because the client is probably waiting for a confirm before it sends more. */
  private hurry(lines: readonly PublishLine[]): void {
    this.context.store.hurry();
    for (const { destination } of lines) if (!destination.isBestEffort) destination.queue.hurry?.();
  }

  /** Stops calls of the sink. Pending publishes are still completed, unless waiting-rules.ts says otherwise. */
  close(): void {
    this.isClosed = true;
    this.context.caches?.release(this, 0);
    this.reason = null;
    for (const line of this.lines.values()) line.onSenderEnded();
    this.checkAlarms();
  }

  /** The line that has paused the publisher, or else the one with the most pending publishes. */
  get slowestLine(): PublishLine | null {
    if (this.pausedBy?.isPaused === true) return this.pausedBy;
    let slowest: PublishLine | null = null;
    for (const line of this.lines.values()) {
      if (line.isPaused) return line;
      if (line.pendingCount > (slowest?.pendingCount ?? 0)) slowest = line;
    }
    return slowest;
  }

  get stuckQueue(): string | null {
    return [...this.lines.values()].find(({ stuckText }) => stuckText !== null)?.stuckText ?? null;
  }

  // Calls of the lines.

  /**
   * The queues of MQTT subscriptions with QoS 0 promise "at most once" (MQTT 5, section 4.3.1). So no publisher waits for
   * such a queue or learns of its refusal, except for dead letters and wills. One writer for each queue takes their place.
   */
  bypassOf(destination: QueueDestination): QueueDestination['bestEffortInput'] {
    if (!destination.isBestEffort || this.kind === 'dead-letters' || this.kind === 'best-effort') return null;
    if (this.sink.awaitsAllQueues === true) return null;
    destination.bestEffortInput ??= bestEffortInputOf(this.context, destination);
    return destination.bestEffortInput;
  }

  onAnswer(line: PublishLine, token: number, outcome: PublishOutcome): void {
    if (isRefusal(outcome)) this.sink.onRefusedBy?.(line.destination.queue, token);
    if (outcome === PublishOutcome.unavailable) this.tracker.omit(token, 1);
    const isLast = this.tracker.answer(token, outcome === PublishOutcome.rejected);
    const isAccepted = isLast && this.tracker.close(token);
    if (this.isOverLimit) this.updateFlow();
    if (isLast && !this.isClosed) this.sink.onPublishDone(token, isAccepted);
  }

  count(line: PublishLine, condition: keyof QueueWriter['counts'], change: 1 | -1): void {
    const count = this.counts[condition] + change;
    this.counts[condition] = count;
    if (isChecking) invariant(count >= 0, 'a line ends only the conditions that it has reported');
    if (condition === 'paused' && line.isPaused) this.pausedBy = line;
    if (condition !== 'waiting') this.updateFlow();
    else this.countItself(line);
    if (condition === 'stalled' && !this.isClosed) this.sink.onQueueStalled?.(count > 0);
  }

  private countItself(line: PublishLine | undefined): void {
    this.payer ??= line?.share.memory ?? null;
    if (this.payer === null) return;
    const bytes = (this.counts.waiting > 0 ? WRITER_BYTES : 0) + (this.block === null ? 0 : CONNECTION_BYTES);
    const isBlocked = this.block !== null && isClient(this.kind);
    this.payer.blockedCount += Number(isBlocked) - Number(this.isCountedAsBlocked);
    this.isCountedAsBlocked = isBlocked;
    this.payer.add(bytes - this.ownBytes);
    this.ownBytes = bytes;
  }

  /** All lines share one deadline. The earliest one wins, and all are retried then. */
  retryAfter(line: PublishLine, pauseMs: number): void {
    const { clock, turn, deadlines } = this.context;
    const atMs = clock.monotonicMs() + pauseMs;
    this.retries.add(line);
    if (pauseMs === 0) turn.markDirty(this);
    else if (this.deadlineIndex === -1 || atMs < this.deadlineAtMs) deadlines.set(this, atMs);
  }

  awaitTurn(line: PublishLine, bodyBytes: number): void {
    this.turns ??= new Turns(() => this.updateFlow());
    this.context.wideFanout.add(this.turns, line, bodyBytes);
  }

  /** Returns null if no message waits for its turn. Otherwise, the promise resolves when the queues have them. */
  whenGiven(): Promise<void> | null {
    const { turns } = this;
    return turns?.isListed === true ? new Promise((resolve) => turns.onEmpty.push(resolve)) : null;
  }

  advance(): void {
    this.context.turn.markDirty(this);
  }

  flush(): void {
    this.checkAlarms();
    const lines = [...this.retries.values()];
    this.retries.clear();
    for (const line of lines) line.flush();
  }

  // Cold: a node has an alarm, or a message is large.

  onPeerAlarms(): void {
    this.context.turn.markDirty(this);
  }

  /** Blocks the publisher until `reason` returns null, for messages that do not wait in a line. */
  blockWhile(reason: () => string | null): void {
    if (reason() === null) return;
    this.reason = reason;
    this.reportBlock();
  }

  admits(line: PublishLine, { bodyBytes }: Message): boolean {
    const alarm = this.peerAlarms?.reasonFor(line.destination, this.kind, bodyBytes, true) ?? null;
    if (alarm === null) return true;
    line.alarm = alarm;
    this.blockedLines.add(line);
    this.reportBlock();
    return false;
  }

  /** Blocks or frees a line. */
  private checkAlarm(line: PublishLine): void {
    if (line.alarm === null && this.bypassOf(line.destination) !== null) return;
    const isDropped = this.isClosed && line.isSurplus && line.share.bytes === 0;
    const alarm = isDropped ? null : this.context.peerAlarms.reasonFor(line.destination, this.kind, line.nextBytes);
    if (alarm === line.alarm) return;
    if (alarm === null) this.blockedLines.delete(line);
    else this.blockedLines.add(line);
    line.setAlarm(alarm);
    this.reportBlock();
  }

  private checkAlarms(): void {
    for (const line of this.blockedLines.values()) this.checkAlarm(line);
    // A paused publisher writes nothing, and would not learn why its queue does not answer.
    if (this.peerAlarms?.isAny === true && !this.isFlowOpen && !this.isClosed) {
      for (const line of this.lines.values()) if (line.pendingCount > 0) this.checkAlarm(line);
    }
    this.reportBlock();
  }

  /** Tells the sink if the reason for which the publisher is blocked has changed. */
  private reportBlock(): void {
    const { block, sink } = this;
    const [first] = this.blockedLines.values();
    const other = this.reason?.() ?? null;
    if (other === null) this.reason = null;
    const what = other ?? first?.alarm ?? null;
    if (what !== (block?.what ?? null)) {
      this.block = what === null ? null : { what, sinceMs: block?.sinceMs ?? this.context.clock.wallMs() };
      this.countItself(first);
      if (what === null || !this.isClosed) sink.onBlocked?.(this.block);
    }
    // The sink is replaced, so that waiting messages do not keep a connection in memory.
    if (this.isClosed && this.block === null) this.sink = UNHEARD;
    this.updateWatch();
  }

  private updateWatch(): void {
    if (this.block !== null || !(this.isFlowOpen || this.isClosed)) this.peerAlarms?.watch(this);
    else this.peerAlarms?.unwatch(this);
  }

  // Cold: the connection is about to be closed.

  private pauseForClose(publishers: Set<PausedPublisher>): void {
    if (isClient(this.kind) && this.kind !== 'unconfirmed') this.pauseAmong(publishers);
  }

  /** Pauses the publisher until the owner of the set calls `resume`. */
  pauseAmong(publishers: Set<Pick<PausedPublisher, 'resume'>>): void {
    if (publishers.has(this)) return;
    publishers.add(this);
    this.counts.paused++;
    this.updateFlow();
  }

  resume(): void {
    this.counts.paused--;
    this.updateFlow();
  }

  /**
   * See `Waiter`. A queue that ends with this node confirms without other nodes. But a node that is cut off closes its
   * consumers, so it must close the publishers too. Their confirmed messages would otherwise be lost.
   */
  waitingFor(isServedElsewhere: (queue: Queue) => boolean): number | null {
    let isWaiting = false;
    for (const { destination, pendingCount } of this.lines.values()) {
      if (destination.isGone || !isServedElsewhere(destination.queue)) continue;
      if (destination.queue.waitsForNodes === undefined) return 0;
      isWaiting ||= pendingCount > 0;
    }
    return isWaiting ? this.tracker.oldestToken : null;
  }

  /** Only a client that gets the result of every message knows what to repeat. A transaction must stay whole. */
  onSentAway(): void {
    if (this.kind === 'confirmed' || this.kind === 'link') this.withdraw();
    else for (const line of this.lines.values()) line.onSenderEnded();
  }

  /** See `Publisher`. */
  withdraw(): void {
    this.isSentAway = true;
    for (const line of this.lines.values()) line.onSenderEnded();
  }

  private updateFlow(): void {
    const { count, bytes, fanOutBytes } = this.tracker;
    const share = this.isOverLimit ? 0.5 : 1;
    this.isOverLimit =
      count > PENDING_COUNT_MAX * share ||
      bytes > PENDING_BYTES_MAX * share ||
      (this.turns !== null && this.turns.bytes > WAITING_BYTES_MAX * share) ||
      (fanOutBytes > FAN_OUT_BYTES_MAX * share && this.kind !== 'dead-letters' && this.counts.stalled === 0);
    if (this.kind === 'forwarder') this.isOverLimit = false; // each of its lines has a limit
    if (this.isFlowOpen === (this.counts.paused === 0 && !this.isOverLimit)) return;
    this.isFlowOpen = !this.isFlowOpen;
    this.updateWatch();
    if (!this.isClosed) this.sink.onPublisherFlow(this.isFlowOpen);
  }
}

function isRefusal(outcome: PublishOutcome): boolean {
  return outcome === PublishOutcome.rejected || outcome === PublishOutcome.unavailable;
}

function bestEffortInputOf(context: QueueWriterContext, destination: QueueDestination) {
  const writer = new QueueWriter(context, UNHEARD_BLOCKED, 'best-effort');
  const lines = [writer.lineTo(destination)];
  let lastToken = 0;
  return { write: (message: Message) => void writer.write(lines, message, ++lastToken) };
}
