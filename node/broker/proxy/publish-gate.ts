/**
 * Decides whether a publish goes to a queue's leader at present. If not, the message stays in the line of its publisher.
 * The gate lets the waiting lines pass in the order in which they began to wait.
 *
 * A pause stops a whole connection, and with it the messages for all other queues. That is harmless while the queue
 * answers, because the pause then lasts a round trip. But a queue on a silent node answers nothing for a minute. So:
 *
 *   flowing      Every publish is sent. Publishers pause while the window is full.
 *   stalled      The oldest publish has no answer. Publishes beyond the window wait in their lines.
 *   catching-up  The queue answers again, and the lines pass as the window has room.
 *   down         All nodes that could lead the queue have ended.
 *
 * In every state, lines wait while there is no leader that can be used. They learn of a stall as `slow` until something
 * has failed, because a large message on a slow disk also has no answer for a while.
 *
 * Source: replication rules repeat-in-order, silent-node and stalled-queue.
 */

import { LazySet } from '../../../proto/base/collections/lazy-map.ts';
import type { Clock } from '../../../proto/base/time/clock.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/time/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { DeadlineItem, Deadlines } from '../base/deadlines.ts';
import { isClient, isRecorder, type SenderKind } from '../base/sender-kind.ts';
import type { QueuePath } from '../calls/carrier.ts';
import { PublishOutcome, type PublishSink, type Queue } from '../queue/queue.ts';
import { COUNTED, LATE, RemotePublishes } from './remote-publishes.ts';
import { type WaitingMemory, WaitingShare } from './waiting-memory.ts';

/**
 * The window is full when the unanswered publishes exceed one of these limits. The limits are low because the acks
 * of this node's consumers wait behind the publishes on the link.
 */
const WINDOW_COUNT_MAX = 16_384;
export const WINDOW_BYTES_MAX = 1024 * 1024;
/**
 * The window of a lone leader, whose mirror is away (rule lone-progress). That leader keeps the publishes in memory.
 */
const LONE_COUNT_MAX = 32_768;
const LONE_BYTES_MAX = 32 * 1024 * 1024;

export const CHECK_INTERVAL_MS = 150;
/** Intervals without progress after which a queue is stalled. One is not enough: this node may have paused itself. */
const IDLE_CHECKS_MAX = 2;
/** A queue whose nodes seem healthy is only slow, until it has given no answer for this long. */
export const SLOW_MS_MAX = 30_000;

/** Why a gate lets no line pass. */
export type Obstacle = 'awaiting-leader' | 'awaiting-room' | 'slow' | 'stalled' | 'down';

/** A sink that keeps the publishes that the gate does not send. */
export interface WaitingLine extends PublishSink {
  readonly kind: SenderKind;
  readonly pendingCount: number;
  /** Called inside a publish that is answered `moved`, and when the obstacle changes. */
  waitAt(gate: PublishGate): void;
  /** Says that the line may pass. It can wait for its turn among other queues first. */
  onRoom(): void;
  /** Publishes the waiting messages until one has to wait again. */
  flush(): void;
}

export interface GateOwner extends Queue {
  readonly hasMovableWork: boolean;
  /** True if all nodes that could lead the queue have ended. */
  readonly isUnavailable: boolean;
  /** True if the leader or another member of the in-sync set is considered dead, or has no link to this node. */
  readonly lacksNode: boolean;
  /** True if the leader may be delivering without its mirror (rule lone-bound). */
  readonly mayBeLone: boolean;
  /** Returns the path for a publish, or null while there is no leader that can be used. */
  publishPath(bodyBytes: number): QueuePath | null;
}

export interface GateContext {
  readonly clock: Clock;
  readonly turn: TurnQueue;
  readonly deadlines: Deadlines;
  readonly memory: WaitingMemory;
}

export class PublishGate implements DeadlineItem, Flushable {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  deadlineIndex = -1;
  deadlineAtMs = 0;
  state: 'flowing' | 'stalled' | 'catching-up' | 'down' = 'flowing';
  /** What the waiting lines were last told. */
  obstacle: Obstacle = 'awaiting-room';
  /** True while the leader has asked its publishers to stop. */
  isLeaderFull = false;
  private readonly queue: GateOwner;
  private readonly context: GateContext;
  /** The unanswered publishes that were sent while the queue was not flowing. */
  private readonly share: WaitingShare;
  readonly publishes: RemotePublishes;
  private readonly lines = new LazySet<WaitingLine>();
  /** The line that may pass, or `all` while something follows that must not overtake the lines. */
  private passing: PublishSink | 'all' | null = null;
  private readonly paused = new LazySet<PublishSink>();
  /** The publishes before this one have waited for a link or a leader. Infinity while that lasts. */
  private waitedBelow = 0;
  private hasClosedSink = false;
  private checkedSequence = 0;
  private idleChecks = 0;

  constructor(queue: GateOwner, vhost: string, context: GateContext) {
    this.queue = queue;
    this.context = context;
    this.share = new WaitingShare(context.memory.of(vhost));
    this.publishes = new RemotePublishes(queue, this.share);
  }

  get hasLines(): boolean {
    return this.lines.size > 0;
  }

  /** Null unless the state is `stalled`. */
  get stall(): 'slow' | 'stalled' | null {
    if (this.state !== 'stalled') return null;
    return this.queue.lacksNode || this.idleChecks * CHECK_INTERVAL_MS >= SLOW_MS_MAX ? 'stalled' : 'slow';
  }

  get hasPublishes(): boolean {
    return this.publishes.span > 0 || this.hasLines;
  }

  /** Counts the messages of clients that wait or have no answer. */
  countOfClients(): number {
    const lines = [...new Set([...this.lines.values(), ...this.publishes.sinks()])].filter(isLine);
    return lines.reduce((sum, line) => sum + (isClient(line.kind) ? line.pendingCount : 0), 0);
  }

  /** Hot path. */
  publish(message: Message, sink: PublishSink, token: number): PublishOutcome {
    const path = this.queue.publishPath(message.bodyBytes);
    let flags = 0;
    if (path === null || this.state !== 'flowing' || this.hasLines) {
      if (!this.hasLines) this.review(); // otherwise the checks do that
      if (isLine(sink) && this.stops(sink, path)) {
        this.lines.add(sink);
        sink.waitAt(this);
        this.watch();
        return PublishOutcome.moved;
      }
      if (this.state === 'down' && sink.mayWait?.(message, token) !== true) return PublishOutcome.unavailable;
      if (this.state !== 'flowing') flags |= COUNTED;
      // Another node may have taken over the work of a publisher that has waited.
      if (this.isWaiting(sink) && this.queue.hasMovableWork) flags |= LATE;
    }
    const isAccepted = this.publishes.add(message, sink, token, path, flags);
    if (!isAccepted && this.state !== 'flowing') sink.onStalled?.(this.queue, true);
    const mustPause = this.mustPause(path) && !this.isWaiting(sink) && !this.paused.has(sink);
    if (!isAccepted || mustPause) this.watch();
    if (mustPause) {
      this.paused.add(sink);
      sink.onFlow(this.queue, false);
    }
    return isAccepted ? PublishOutcome.accepted : PublishOutcome.pending;
  }

  /**
   * Returns whether a line must wait. A transaction must reach its queues in one turn, and publishes to sessions and
   * internal queues must stay in order with settles. So these ignore the window, and take the waiting lines along.
   */
  private stops(line: WaitingLine, path: QueuePath | null): boolean {
    if (this.passing === 'all') return false;
    const isOrdered = this.queue.hasMovableWork;
    const hasMemory = this.state !== 'stalled' || !this.share.memory.isFull;
    const isUrgent = (isOrdered || line.kind === 'transaction') && path !== null && hasMemory;
    if (!isUrgent && !(isOrdered && isRecorder(line.kind))) {
      return (this.hasLines && this.passing !== line) || !this.hasRoom(path);
    }
    if (this.passing !== line) this.passAll(line);
    return false;
  }

  private isWaiting(sink: PublishSink): boolean {
    return this.hasLines && isLine(sink) && this.lines.has(sink);
  }

  private get isWindowFull(): boolean {
    return this.publishes.bytes > WINDOW_BYTES_MAX || this.publishes.span > WINDOW_COUNT_MAX;
  }

  private hasRoom(path: QueuePath | null): boolean {
    if (path === null || !path.isOpen) return false;
    if (!this.isWindowFull && !this.isLeaderFull) return true;
    // A lone leader commits nothing, so it soon reports that it is full. It still delivers new messages.
    const { bytes, span } = this.publishes;
    const isLone = this.state === 'stalled' && this.queue.mayBeLone;
    return isLone && bytes <= LONE_BYTES_MAX && span <= LONE_COUNT_MAX && !this.share.isUsedUp;
  }

  /** Returns whether the publishers of messages that were sent must pause. Lines pause their own. */
  private mustPause(path: QueuePath | null): boolean {
    // The window protects a link. A stream has a higher limit, which lets its commits overlap (appender.ts).
    const isOver = this.isWindowFull && !(this.queue.definition.type === 'stream' && path?.publishHere !== undefined);
    const isFull = isOver || this.isLeaderFull || path?.isOpen === false;
    return (
      isFull &&
      (this.state === 'flowing' || this.share.isUsedUp || (this.state === 'catching-up' && this.share.isAhead))
    );
  }

  /** Lets the waiting lines pass regardless of the window. */
  passAll(except: WaitingLine | null = null): void {
    const { passing } = this;
    this.passing = 'all';
    for (const line of this.lines.values()) if (line !== except) line.flush();
    this.passing = passing;
  }

  /** Called by a line that has nothing more for this gate. */
  leave(line: WaitingLine): void {
    this.lines.delete(line);
    if (this.passing === line) this.passing = null;
    this.context.turn.markDirty(this);
  }

  /** Handles the leader's answer to `count` publishes. */
  onPublished(outcome: PublishOutcome, firstSequence: number, count: number): void {
    // These publishes wait here for the next epoch. If their publisher repeated them, later ones would overtake them.
    // A queue without replicas moves only when it gets some, which this node may not know yet.
    if (outcome === PublishOutcome.moved) return;
    for (let sequence = firstSequence; sequence < firstSequence + count; sequence++) {
      this.publishes.answer(sequence, outcome === PublishOutcome.gone ? this.afterDeletion(sequence) : outcome);
    }
    this.onRoom();
  }

  onLeaderFlow(isOpen: boolean): void {
    this.isLeaderFull = !isOpen;
    if (isOpen) this.onRoom();
  }

  /** A queue may have been deleted because this node was away. Its publishers must not take that for a confirm. */
  private afterDeletion(sequence: number): PublishOutcome {
    return sequence < this.waitedBelow ? PublishOutcome.unavailable : PublishOutcome.gone;
  }

  /** Returns the outcome of a publish after `onDeleted`. */
  outcomeOfDeleted(sink: PublishSink): PublishOutcome {
    return this.afterDeletion(this.isWaiting(sink) ? this.publishes.nextSequence : Infinity);
  }

  onDeleted(): void {
    this.isLeaderFull = false;
    this.onPublished(PublishOutcome.gone, this.publishes.firstSequence, this.publishes.span);
    this.passAll();
  }

  /** Called when the link or the leader is lost. */
  onInterrupted(): void {
    this.waitedBelow = Number.POSITIVE_INFINITY;
  }

  /** Called when a leader has confirmed that it serves the queue. The lines wait for the next `flush`. */
  resume({ requests }: QueuePath, mustStore: boolean): void {
    this.isLeaderFull = false; // a full leader reports that again
    this.publishes.repeat(requests, mustStore);
  }

  /** The next check looks for its publishes, so that thousands of clients that close together cause only one search. */
  onSinkClosed(): void {
    this.hasClosedSink = this.state === 'down';
  }

  /** Called whenever the window, the link or the leader may have room again. */
  onRoom(): void {
    if (this.state === 'flowing' && !this.hasLines) this.resumePublishers();
    else this.context.turn.markDirty(this);
  }

  flush(): void {
    this.review();
    const path = this.queue.publishPath(0);
    for (const line of this.lines.values()) {
      if (this.passing === 'all' || !this.hasRoom(path)) break;
      this.passing = line;
      line.onRoom();
      if (this.lines.has(line)) break;
    }
    if (path !== null && !this.hasLines) {
      this.waitedBelow = Math.min(this.waitedBelow, this.publishes.nextSequence);
      if (this.state === 'catching-up' && !this.isWindowFull) this.enter('flowing');
    }
    this.resumePublishers();
  }

  /** Checks for progress. It runs only while publishes are unanswered or publishers are paused. */
  advance(): void {
    if (this.hasClosedSink && this.state === 'down') this.publishes.refuse();
    this.hasClosedSink = false;
    this.flush(); // other queues may have freed memory
    const { firstSequence } = this.publishes;
    this.idleChecks = firstSequence === this.checkedSequence ? this.idleChecks + 1 : 0;
    this.checkedSequence = firstSequence;
    if (this.hasPublishes || this.paused.size > 0) this.watch();
    else this.checkedSequence = 0;
    if (this.idleChecks < IDLE_CHECKS_MAX || !this.hasPublishes || this.state === 'down') return;
    this.enter('stalled');
    this.flush();
  }

  /** Updates the state, and tells the lines if their obstacle has changed. */
  private review(): void {
    const hasAnswered = this.publishes.firstSequence !== this.checkedSequence || !this.hasPublishes;
    if (this.queue.isUnavailable) this.enter('down');
    else if (this.state === 'down') this.enter('stalled');
    else if (this.state === 'stalled' && hasAnswered) this.enter('catching-up');
    const { state, obstacle } = this;
    if (state === 'down') this.obstacle = state;
    else this.obstacle = this.stall ?? (this.queue.publishPath(0) === null ? 'awaiting-leader' : 'awaiting-room');
    if (this.obstacle !== obstacle) for (const line of this.lines.values()) line.waitAt(this);
  }

  private enter(state: PublishGate['state']): void {
    if (state === this.state) return;
    this.state = state;
    if (state === 'down') this.publishes.refuse();
    this.share.beginBacklog();
    this.idleChecks = 0;
    this.checkedSequence = this.publishes.firstSequence;
    for (const sink of this.publishes.sinks()) sink.onStalled?.(this.queue, state !== 'flowing');
  }

  /** All gates check at the same times, so that they need only one timer. */
  private watch(): void {
    if (this.deadlineIndex !== -1) return;
    const { clock, deadlines } = this.context;
    deadlines.set(this, (Math.floor(clock.monotonicMs() / CHECK_INTERVAL_MS) + 1) * CHECK_INTERVAL_MS);
  }

  private resumePublishers(): void {
    if (this.paused.size === 0 || this.mustPause(this.queue.publishPath(0))) return;
    const sinks = [...this.paused.values()];
    this.paused.clear();
    for (const sink of sinks) sink.onFlow(this.queue, true);
  }
}

function isLine(sink: PublishSink): sink is WaitingLine {
  return 'waitAt' in sink;
}
