/**
 * The line of one publisher for one queue. A message waits here until its queue takes it, and `state` names the
 * reason. waiting-rules.ts decides which messages may wait.
 *
 * A line that waits is flushed by the cause of its wait: the gate of a queue in a cluster, the wide fanout, or the end
 * of an alarm. If a queue returns a message without such a promise, the line tries again with growing pauses.
 *
 * Messages reach the queue in the order of their tokens. Hot path: `publish` and `onPublished` of an open line.
 *
 * Source: docs/internals/publishing.md.
 */

import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import { queueText } from '../../../proto/base/text/resource-text.ts';
import type { Clock } from '../../../proto/base/time/clock.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { isClient, isForwarder, isMover, type SenderKind } from '../base/sender-kind.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import type { PublisherSink } from '../front-end/session.ts';
import { type PublishGate, type WaitingLine, WINDOW_BYTES_MAX } from '../proxy/publish-gate.ts';
import { type VhostWaiting, WaitingShare } from '../proxy/waiting-memory.ts';
import { DELETED } from '../queue/context.ts';
import { PublishOutcome, type Queue } from '../queue/queue.ts';
import { deadLettersRefused } from '../queue/settings/arguments.ts';
import { UnusableQueue } from '../queue/unusable-queue.ts';
import { decide, hasExpired, type LineState, type Sender } from './waiting-rules.ts';

const ATTEMPTS_PER_TURN = 3;
const RETRY_MS_MIN = 10;
const RETRY_MS_MAX = 500;
/** A line with this much takes turns with others when its queue returns. Thousands of them would break the link again. */
const TURN_BYTES_MIN = 4096;
/** How long a line waits for a deleted queue to be declared again. No command could end that wait otherwise. */
const HEIR_WAIT_MS = 3_600_000;

/** What a sender of dead letters says about each publish. */
export interface LetterSink extends PublisherSink {
  /**
   * Decides about a message whose queue was deleted before it stored it.
   * - refuse: the sender takes it back
   * - wait: it stays in the line until the queue is declared again, and is refused after `HEIR_WAIT_MS`
   * - end: it counts as accepted
   */
  afterDeletion(token: number, hasWaited: boolean): 'refuse' | 'wait' | 'end';
  /** True if another node may have sent the same message since this publish began. It is then marked as redelivered. */
  mayBeOvertaken(token: number): boolean;
}

export interface LineOwner extends Sender {
  readonly sink: PublisherSink & Partial<LetterSink>;
  readonly clock: Clock;
  readonly tracker: { message(token: number): Message };
  /** True once a message has had several queues. */
  readonly hasFanOut: boolean;
  /** Returns the input that takes the messages instead of the queue, if there is one. */
  bypassOf(destination: QueueDestination): QueueDestination['bestEffortInput'];
  /** Charges a message to the disks of the queue. If one has no room, it sets `alarm` and returns false. */
  admits(line: PublishLine, message: Message): boolean;
  onAnswer(line: PublishLine, token: number, outcome: PublishOutcome): void;
  /** Reports that the line has begun (1) or ceased (-1) to be in this condition. */
  count(line: PublishLine, condition: 'waiting' | 'paused' | 'stalled', change: 1 | -1): void;
  /** Calls `flush` after this time, or earlier. */
  retryAfter(line: PublishLine, pauseMs: number): void;
  /** Calls `flush` when it is the turn of the line. */
  awaitTurn(line: PublishLine, bodyBytes: number): void;
}

export class PublishLine implements WaitingLine {
  state: LineState = 'open';
  readonly sender: LineOwner;
  /** It is replaced only by its heir. */
  destination: QueueDestination;
  readonly share: WaitingShare;
  isSurplus = false;
  /** False while its writer has forgotten it. A route may still refer to it. */
  isListed = false;
  /** Number of publishes that the queue has taken and not answered. */
  outstanding = 0;
  /** The reason of the state `blocked`; otherwise null. */
  alarm: string | null = null;
  /** The work for which `WideFanout` has listed the line, or 0. */
  turnBytes = 0;
  /** True if the publisher must pause, because of `isQueueFull` or the verdict `pause`. */
  isPaused = false;
  /** True from the time at which the queue stops answering until it has caught up. The line itself may be open. */
  isStalled = false;
  private isQueueFull = false;
  /** Sorted by token. */
  private waiting = new RingQueue<{ readonly token: number; readonly message: Message; readonly sinceMs: number }>();
  /** The gate that will flush the line. */
  private gate: PublishGate | null = null;
  /** True if the queue has returned a message without a gate. It must answer all others before it gets more. */
  private isRetrying = false;
  /** Number of retries since the queue last took a message. */
  private attempts = 0;
  /** The end of the wait for a deleted queue. Null unless the line has one. */
  private heirDueMs: number | null = null;
  /** The publisher needs no answer for the tokens up to this one. */
  private detachedToken = -1;

  constructor(sender: LineOwner, destination: QueueDestination, memory: VhostWaiting) {
    this.sender = sender;
    this.destination = destination;
    this.share = new WaitingShare(memory);
  }

  get kind(): SenderKind {
    return this.sender.kind;
  }

  get isSentAway(): boolean {
    return this.sender.isSentAway;
  }

  get pendingCount(): number {
    return this.outstanding + this.waiting.length;
  }

  get nextBytes(): number {
    return this.waiting.peek()?.message.bodyBytes ?? 0;
  }

  /** True if a new line could replace this one. */
  get isIdle(): boolean {
    return this.state === 'open' && this.outstanding === 0 && this.turnBytes === 0 && !this.isPaused;
  }

  /** Names the queue, its node and the reason, if the queue takes no messages at present rather than taking them slowly. */
  get stuckText(): string | null {
    const state = this.state === 'open' && this.isStalled ? 'stalled' : this.state;
    if (state === 'open' || state === 'awaiting-turn' || this.pendingCount === 0) return null;
    if (this.heirDueMs !== null) return `${queueText(this.destination.queue.definition)} ${DELETED}`;
    return state === 'blocked' ? this.describe() : `${this.describe()} (${state.replace('-', ' ')})`;
  }

  /** Names the queue and its node, for operators. */
  describe(): string {
    const { queue } = this.destination;
    return this.alarm === null ? queueWithNode(queue) : `${queueText(queue.definition)} (${this.alarm})`;
  }

  /** @param isWide true if the message has so many queues that they must take turns */
  publish(message: Message, token: number, isWide: boolean): PublishOutcome {
    if (this.gate !== null && this.kind === 'transaction') this.flush(); // the gate lets a transaction pass
    if (this.state === 'open') {
      const result = isWide ? 'awaiting-turn' : this.give(message, token);
      if (typeof result !== 'string') return result;
      this.enter(result);
    }
    if (this.state === 'awaiting-turn') this.sender.awaitTurn(this, message.bodyBytes);
    this.dropExpired();
    const outcome = this.judge(this.state, message, token, true);
    if (outcome === PublishOutcome.pending || outcome === PublishOutcome.accepted) this.insert(message, token);
    this.update();
    return outcome === PublishOutcome.accepted ? this.detachedOutcome : outcome;
  }

  onPublished(_queue: Queue, token: number, outcome: PublishOutcome): void {
    this.outstanding--;
    const result =
      outcome === PublishOutcome.accepted || token <= this.detachedToken
        ? outcome
        : this.afterRefusal(outcome, this.sender.tracker.message(token), token);
    if (typeof result === 'string') {
      const message = this.sender.tracker.message(token);
      message.isRepeated ||= outcome === PublishOutcome.unavailable; // the failed leader may have stored it
      this.insert(message, token);
      this.enter(result);
    } else this.answer(token, result);
    if (this.state !== 'open' || this.isStalled) this.update();
  }

  onFlow(_queue: Queue, isOpen: boolean): void {
    this.isQueueFull = !isOpen;
    if (isOpen && this.state === 'awaiting-room') this.sender.retryAfter(this, 0);
    this.setPaused();
  }

  onStalled(_queue: Queue, isStalled: boolean): void {
    if (isStalled === this.isStalled) return;
    this.isStalled = isStalled;
    this.sender.count(this, 'stalled', isStalled ? 1 : -1);
  }

  mayWait(message: Message, token: number): boolean {
    return this.stays('down', message, token);
  }

  mayBeOvertaken(token: number): boolean {
    return this.sender.sink.mayBeOvertaken?.(token) === true;
  }

  waitAt(gate: PublishGate): void {
    const isKnown = this.gate === gate;
    this.gate = gate;
    this.isRetrying = false;
    if (!isKnown) return; // the result of `give` sets the state
    this.enter(gate.obstacle);
    this.update();
  }

  onRoom(): void {
    if (this.outstanding > 0 || this.share.bytes < TURN_BYTES_MIN) this.flush();
    else if (this.turnBytes === 0) this.sender.awaitTurn(this, Math.min(this.share.bytes, WINDOW_BYTES_MAX));
  }

  /** Blocks the line, changes the reason, or frees the line with null. */
  setAlarm(alarm: string | null): void {
    this.alarm = alarm;
    this.leaveGate();
    this.enter(alarm === null ? 'awaiting-leader' : 'blocked');
    this.flush();
  }

  flush(): void {
    while (this.waiting.length > 0 && this.state !== 'blocked' && !(this.isRetrying && this.outstanding > 0)) {
      if (this.dropExpired()) continue;
      const next = this.waiting.shift()!;
      const { token, message } = next;
      if (this.mayBeOvertaken(token)) message.isRepeated = true;
      const result = this.give(message, token);
      if (typeof result === 'string') {
        this.waiting.insert(this.indexFor(token), next);
        this.enter(result);
        break;
      }
      this.isRetrying = false;
      this.share.remove(message);
      if (result !== PublishOutcome.pending) this.answer(token, result);
    }
    this.update();
  }

  /** Called when the publisher has closed, or was sent away. */
  onSenderEnded(): void {
    if (this.outstanding > 0) this.destination.queue.onSinkClosed?.();
    if (this.state === 'open') return;
    this.review();
    this.update();
  }

  /** Decides again about the waiting messages. */
  private review(): void {
    const { waiting } = this;
    this.waiting = new RingQueue(); // an answer may cause a further publish
    for (let next = waiting.shift(); next !== null; next = waiting.shift()) {
      const { token, message } = next;
      if (this.stays(this.state, message, token)) this.waiting.insert(this.indexFor(token), next);
      else {
        this.share.remove(message);
        this.answer(token, this.refusal);
      }
    }
  }

  /** Gives a message to the queue. Returns the outcome, or the state in which the message must wait. */
  private give(message: Message, token: number): PublishOutcome | LineState {
    if (this.heirDueMs !== null) this.followHeir();
    const { destination, sender } = this;
    const { queue } = destination;
    const bypass = destination.isBestEffort ? sender.bypassOf(destination) : null;
    bypass?.write(message);
    if (bypass !== null) return PublishOutcome.accepted;
    if (this.isQueueFull && sender.kind === 'best-effort') return 'awaiting-room';
    if (this.isRetrying && destination.isGone) return this.afterRefusal(PublishOutcome.gone, message, token);
    const stall = this.share.memory.isFull && isClient(sender.kind) ? queue.relayStall : null;
    if (stall) return this.retryIn(stall);
    if (!sender.admits(this, message)) {
      this.leaveGate();
      return 'blocked';
    }
    // Count the publish before the call, because the queue may answer an earlier token during the call.
    this.outstanding++;
    const outcome = queue.publish(message, this, token);
    if (outcome !== PublishOutcome.pending) this.outstanding--;
    if (outcome === PublishOutcome.pending || outcome === PublishOutcome.accepted) return outcome;
    if (outcome === PublishOutcome.moved && this.gate !== null) return this.gate.obstacle;
    return this.afterRefusal(outcome, message, token);
  }

  /** Returns the final outcome of a publish that the queue has not accepted, or the state in which it is tried again. */
  private afterRefusal(outcome: PublishOutcome, message: Message, token: number): PublishOutcome | LineState {
    const { kind, hasFanOut, isClosed } = this.sender;
    const { queue } = this.destination;
    if (outcome === PublishOutcome.moved) return this.retryIn('awaiting-leader');
    if (outcome === PublishOutcome.gone) return isForwarder(kind) ? this.afterDeletion(token) : outcome;
    if (outcome === PublishOutcome.unavailable) {
      const verdict = decide('down', this, message);
      return verdict === 'wait' || verdict === 'pause' ? this.retryIn('down') : this.refusal;
    }
    // A retry would become a further dead letter each time.
    const willRetry = isMover(kind) || (kind === 'task' && message.isIdempotent);
    if (willRetry && deadLettersRefused(queue.settings) && !(queue instanceof UnusableQueue)) {
      return PublishOutcome.accepted;
    }
    return isMover(kind) && hasFanOut && !isClosed ? this.retryIn('awaiting-room') : outcome;
  }

  private afterDeletion(token: number): PublishOutcome | LineState {
    const hasWaited = this.state !== 'open' || this.isStalled;
    const fate = this.sender.sink.afterDeletion?.(token, hasWaited) ?? (hasWaited ? 'wait' : 'end');
    if (fate === 'refuse') return PublishOutcome.rejected;
    if (fate === 'end' || this.destination.heir === null) return PublishOutcome.gone;
    const nowMs = this.sender.clock.monotonicMs();
    this.heirDueMs ??= nowMs + HEIR_WAIT_MS;
    return nowMs < this.heirDueMs ? this.retryIn('down') : PublishOutcome.rejected;
  }

  private followHeir(): void {
    const { heir } = this.destination;
    if (heir === 'awaited') return;
    this.heirDueMs = null;
    this.destination = heir ?? this.destination;
  }

  /**
   * The outcome of a message that may not wait. For a queue that has ended with its owner, it is `unavailable`. That
   * rejects the message only if no other queue takes it, because a repetition could only give the others a second copy.
   */
  private get refusal(): PublishOutcome {
    const isExclusive = (this.destination.queue.definition.owner?.connectionId ?? null) !== null;
    const isOmitted = isExclusive && isClient(this.kind) && !this.isSentAway;
    return isOmitted ? PublishOutcome.unavailable : PublishOutcome.rejected;
  }

  /** A detached message is only in memory, so no later receipt may confirm it. */
  private get detachedOutcome(): PublishOutcome {
    return this.kind === 'incurious' ? PublishOutcome.rejected : PublishOutcome.accepted;
  }

  /** Drops the first message if it is detached and has expired. Returns whether it did. */
  private dropExpired(): boolean {
    const first = this.waiting.peek();
    if (first === null || first.token > this.detachedToken) return false;
    if (!hasExpired(this.destination, first.message, this.sender.clock.monotonicMs() - first.sinceMs)) return false;
    this.waiting.shift();
    this.share.remove(first.message);
    return true;
  }

  private retryIn(state: LineState): LineState {
    if (!this.isRetrying || this.outstanding === 0) this.attempts++;
    this.isRetrying = true;
    this.isQueueFull = false; // back-pressure from a former leader does not apply to the next one
    this.leaveGate();
    return state;
  }

  /** Applies the verdict on a message. Returns `pending` if it waits, and `accepted` if it waits detached. */
  private judge(state: LineState, message: Message, token: number, isNew = false): PublishOutcome {
    const verdict = decide(state, this, message, isNew);
    if (verdict === 'wait' || verdict === 'pause') return PublishOutcome.pending;
    const { memory } = this.share;
    if (verdict === 'drop' && memory.isFirstLoss(this.destination.queue.id)) {
      const what = this.kind === 'best-effort' ? 'QoS 0' : 'unconfirmed';
      memory.node.onNote(`${this.describe()}: ${what} messages are discarded, because too many are waiting`);
    }
    if (verdict !== 'detach') return this.refusal;
    this.detachedToken = token;
    return PublishOutcome.accepted;
  }

  /** Returns whether a pending publish may go on waiting. */
  private stays(state: LineState, message: Message, token: number): boolean {
    if (token <= this.detachedToken) return true;
    const outcome = this.judge(state, message, token);
    if (outcome === PublishOutcome.accepted) this.sender.onAnswer(this, token, this.detachedOutcome);
    return outcome === PublishOutcome.accepted || outcome === PublishOutcome.pending;
  }

  private answer(token: number, outcome: PublishOutcome): void {
    this.attempts = 0;
    if (token > this.detachedToken) this.sender.onAnswer(this, token, outcome);
  }

  private insert(message: Message, token: number): void {
    message.own();
    this.share.add(message);
    this.waiting.insert(this.indexFor(token), { token, message, sinceMs: this.sender.clock.monotonicMs() });
  }

  /** Searches from the end, where most tokens belong. */
  private indexFor(token: number): number {
    if (token < (this.waiting.peek()?.token ?? 0)) return 0;
    let index = this.waiting.length;
    while (index > 0 && this.waiting.at(index - 1).token > token) index--;
    return index;
  }

  private enter(state: LineState): void {
    const before = this.state;
    this.state = this.alarm === null ? state : 'blocked';
    if (this.state === before) return;
    if (before === 'open') this.isSurplus = this.share.memory.isFull;
    if (before === 'open' || this.state === 'open') this.sender.count(this, 'waiting', before === 'open' ? 1 : -1);
    this.share.beginBacklog();
    if (this.state === 'down' || (this.state === 'stalled' && this.sender.isClosed)) this.review();
  }

  /** Opens the line if nothing waits, and brings the publisher and the next retry up to date. */
  private update(): void {
    if (this.share.bytes === 0) {
      this.isRetrying = false;
      this.leaveGate();
      this.enter('open');
    }
    if (isChecking) {
      invariant(this.outstanding >= 0 && this.share.bytes >= 0, 'a line counts each publish once');
      invariant(this.state !== 'open' || this.waiting.length === 0, 'no message waits in an open line');
    }
    const isBehind = this.isStalled || (this.gate !== null && this.gate.state !== 'flowing');
    this.onStalled(this.destination.queue, isBehind && this.pendingCount > 0);
    if (this.isRetrying && this.outstanding === 0 && this.state !== 'blocked') {
      const pauseMs = Math.min(RETRY_MS_MIN * 2 ** (this.attempts - ATTEMPTS_PER_TURN), RETRY_MS_MAX);
      this.sender.retryAfter(this, this.attempts < ATTEMPTS_PER_TURN ? 0 : pauseMs);
    }
    this.setPaused();
  }

  private setPaused(): void {
    const newest = this.waiting.peekLast();
    const isOver = newest !== null && !this.sender.isClosed && decide(this.state, this, newest.message) === 'pause';
    if (isOver) this.sender.retryAfter(this, RETRY_MS_MAX); // others may free memory
    if (isOver && this.isSurplus && this.isStalled && this.share.memory.isFull) this.sender.sink.probe?.();
    if (this.isPaused === (isOver || this.isQueueFull)) return;
    this.isPaused = !this.isPaused;
    this.sender.count(this, 'paused', this.isPaused ? 1 : -1);
  }

  private leaveGate(): void {
    this.gate?.leave(this);
    this.gate = null;
  }
}

export function queueWithNode({ definition, leaderName, isUnreachable }: Queue): string {
  const text = queueText(definition);
  if (leaderName === undefined) return text;
  if (leaderName === null) return `${text}, which has no leader`;
  return `${text} on node '${leaderName}'${isUnreachable === true ? ', which cannot be reached' : ''}`;
}
