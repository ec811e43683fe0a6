/**
 * Decides when this node's publishers pause for a queue that has replicas or another leader.
 *
 * A pause stops a whole connection, and with it the messages for all other queues. That is harmless while the queue
 * answers, because the pause then lasts a round trip. But a queue on a silent node answers nothing for a minute. So:
 *
 *   flowing      Publishers pause while the queue is full.
 *   stalled      The oldest publish has no answer. Publishers continue, and this node keeps their messages. A publisher
 *                pauses only if it has more for this queue than remains free in `StalledQueues`. A fast publisher
 *                therefore always leaves room for the others.
 *   catching-up  The queue answers again, and gets the kept messages as it has room. Publishers may add half as much as
 *                it answers. They do not wait for the whole backlog, and yet the backlog ends.
 *
 * Source: replication rule 65; Choudhury and Hahne, dynamic queue length thresholds.
 */
import { LazyMap, LazySet } from '../../../proto/base/lazy-map.ts';
import { RingQueue } from '../../../proto/base/ring-queue.ts';
import { type Flushable, TurnStage } from '../../../proto/base/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { PublishSink, Queue } from '../queue/queue.ts';
import type { RemotePublishes } from './remote-publishes.ts';
import type { StalledQueues, WatchedQueue } from './stalled-queues.ts';

/** Intervals without progress after which a queue is stalled. One is not enough: this node may have paused itself. */
const IDLE_CHECKS_MAX = 2;

export interface FlowOwner extends Queue {
  /** True if the leader or the way to it has no room for more publishes. */
  readonly isFull: boolean;
  /** Sends kept publishes until `isFull`. */
  sendKept(): void;
  /** If no node can lead the queue, refuses the publishes that may not wait. */
  onLeaderDown(): void;
}

/** Takes the place of a client that needs no answer. That client is never paused, and its connection can be freed. */
const NOBODY: PublishSink = { onPublished() {}, onFlow() {}, mayWait: () => true };

interface KeptPublish {
  readonly sequence: number;
  readonly message: Message;
  readonly sink: PublishSink;
}

export class PublishFlow implements WatchedQueue, Flushable {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  private state: 'flowing' | 'stalled' | 'catching-up' = 'flowing';
  private readonly queue: FlowOwner;
  private readonly publishes: RemotePublishes;
  private readonly node: StalledQueues;
  private readonly paused = new LazySet<PublishSink>();
  /** The unanswered publishes that were added since the queue stalled. Null while it is flowing. */
  private kept: RingQueue<KeptPublish> | null = null;
  /** The bytes in `kept` of each publisher that was told of the stall. */
  private readonly keptBytes = new LazyMap<PublishSink, number>();
  /** What publishers may add while the queue catches up. */
  private creditBytes = 0;
  private isWatched = false;
  private hasClosedSink = false;
  private checkedSequence = 0;
  private idleChecks = 0;

  constructor(queue: FlowOwner, publishes: RemotePublishes, node: StalledQueues) {
    this.queue = queue;
    this.publishes = publishes;
    this.node = node;
  }

  get isFlowing(): boolean {
    return this.state === 'flowing';
  }

  get isStalled(): boolean {
    return this.state === 'stalled';
  }

  /** Called after a publish was added. Hot path. @param isFull that of the queue */
  onAdded(message: Message, sink: PublishSink, isPending: boolean, isFull: boolean): void {
    if (isPending && this.kept !== null) this.keep(this.kept, message, sink);
    if (isPending || isFull) this.watch();
    if (!isFull || this.paused.has(sink) || this.mayExceed(sink)) return;
    this.paused.add(sink);
    sink.onFlow(this.queue, false);
  }

  /** Keeps a message for a queue that may be away for days. Returns false if other queues would have too little room. */
  keepForNobody(message: Message): boolean {
    if (this.node.isHalfFull) return false;
    if (!this.isStalled) this.stall();
    this.publishes.add(message, NOBODY, 0, null);
    this.onAdded(message, NOBODY, true, false);
    return true;
  }

  /** Call it just before a kept publish is sent. Returns false if other queues must catch up first. */
  takeTurn(): boolean {
    const hasAnswered = !this.isStalled || this.publishes.oldestSequence !== this.checkedSequence;
    return hasAnswered || this.node.admit(this, this.publishes.firstBatchBytes);
  }

  /** The next check looks for its publishes, so that thousands of clients that close together cause only one search. */
  onSinkClosed(): void {
    this.hasClosedSink = true;
  }

  /** Called after publishes were refused, which need not be the oldest ones. That is no progress of the queue. */
  onRefused(): void {
    const { kept, publishes } = this;
    if (kept === null) return;
    this.checkedSequence = publishes.oldestSequence;
    for (let count = kept.length; count > 0; count--) {
      const publish = kept.shift()!;
      if (publishes.unanswered(publish.sequence) === null) this.free(publish);
      else kept.push(publish);
    }
    const waiting = publishes.sinks();
    for (const [sink] of [...this.keptBytes.entries()].filter(([sink]) => !waiting.has(sink))) {
      this.keptBytes.delete(sink);
      sink.onStalled?.(this.queue, false);
      if (this.paused.delete(sink)) sink.onFlow(this.queue, true);
    }
  }

  /** Called after answers, and whenever the queue may have room again. */
  onRoom(answeredBytes = 0): void {
    if (this.kept === null) this.resume();
    else {
      this.creditBytes += answeredBytes / 2;
      this.node.turn.markDirty(this);
    }
  }

  flush(): void {
    const { kept, publishes, queue } = this;
    if (kept === null) return;
    queue.sendKept();
    if (this.state === 'stalled' && (publishes.oldestSequence !== this.checkedSequence || publishes.span === 0)) {
      this.state = 'catching-up';
      this.creditBytes = 0;
    }
    if (this.state === 'catching-up' && !publishes.hasUnsent && !publishes.isFull) this.endStall(kept);
    else this.release(kept, publishes.oldestSequence);
    this.resume();
  }

  check(): void {
    if (this.hasClosedSink) {
      this.hasClosedSink = false;
      this.queue.onLeaderDown();
    }
    const { oldestSequence } = this.publishes;
    this.flush(); // other queues may have freed memory
    this.idleChecks = oldestSequence === this.checkedSequence ? this.idleChecks + 1 : 0;
    this.checkedSequence = oldestSequence;
    this.isWatched = false;
    if (this.publishes.span === 0 && this.paused.size === 0) {
      this.checkedSequence = 0;
      return;
    }
    this.watch();
    if (this.idleChecks >= IDLE_CHECKS_MAX && this.state !== 'stalled') this.stall();
  }

  private watch(): void {
    if (this.isWatched) return;
    this.isWatched = true;
    this.node.watch(this);
  }

  /** Returns whether a publisher may continue although the queue is full. */
  private mayExceed(sink: PublishSink): boolean {
    if (this.state === 'flowing' || (this.state === 'catching-up' && this.creditBytes < 0)) return false;
    return (this.keptBytes.get(sink) ?? 0) < this.node.freeBytes;
  }

  private resume(): void {
    if (this.paused.size === 0) return;
    const { isFull } = this.queue;
    if (isFull && this.isFlowing) return;
    const sinks = [...this.paused.values()].filter((sink) => !isFull || this.mayExceed(sink));
    for (const sink of sinks) this.paused.delete(sink);
    for (const sink of sinks) sink.onFlow(this.queue, true);
  }

  private stall(): void {
    this.state = 'stalled';
    this.checkedSequence = this.publishes.oldestSequence;
    this.kept ??= new RingQueue();
    for (const sink of this.publishes.sinks()) this.count(sink, 0);
    this.resume();
  }

  private endStall(kept: RingQueue<KeptPublish>): void {
    this.release(kept, Number.POSITIVE_INFINITY);
    this.state = 'flowing';
    this.kept = null;
    const told = [...this.keptBytes.entries()];
    this.keptBytes.clear();
    for (const [sink] of told) sink.onStalled?.(this.queue, false);
  }

  private keep(kept: RingQueue<KeptPublish>, message: Message, sink: PublishSink): void {
    kept.push({ sequence: this.publishes.newestSequence, message, sink });
    this.node.keep(message);
    this.creditBytes -= message.memoryBytes;
    this.count(sink, message.memoryBytes);
  }

  private release(kept: RingQueue<KeptPublish>, belowSequence: number): void {
    while (kept.length > 0 && kept.at(0).sequence < belowSequence) this.free(kept.shift()!);
  }

  private free({ message, sink }: KeptPublish): void {
    this.node.release(message);
    this.count(sink, -message.memoryBytes);
  }

  private count(sink: PublishSink, bytes: number): void {
    const before = this.keptBytes.get(sink);
    this.keptBytes.set(sink, (before ?? 0) + bytes);
    if (before === undefined) sink.onStalled?.(this.queue, true);
  }
}
