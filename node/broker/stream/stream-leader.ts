/**
 * A stream that this node leads. Only StreamClients call it, directly or through `serving/`: each published message
 * carries one batch, a subscription only registers a reader, and chunks are read by questions.
 *
 * Until the content is recovered, all calls wait in their order. There is one object per epoch.
 */

import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { CommitListener } from '../../../cluster/replicas/copies/leaderships.ts';
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import { dueMs } from '../../../proto/base/time/clock.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { EntryKind } from '../../../proto/stream/entry.ts';
import type { StreamLog } from '../../../storage/segments/stream-log.ts';
import type { DeadlineItem } from '../base/deadlines.ts';
import { Refusal } from '../base/refusal.ts';
import { QueueCounters } from '../meters/queue-counters.ts';
import { QUESTION_MS_MAX } from '../queue/consumers/waiters.ts';
import type { QueueContext } from '../queue/context.ts';
import { unknownStatus } from '../queue/inspection/queue-status.ts';
import { removalReason, removalRefusal } from '../queue/lifecycle/remove-conditions.ts';
import {
  type CancelReason,
  type ConsumerSink,
  type ConsumerStatus,
  type HolderId,
  PublishOutcome,
  type PublishSink,
  type QueueReply,
  type QueueReplySink,
  type QueueStatus,
  type RemoveConditions,
  type SubscribeRequest,
} from '../queue/queue.ts';
import {
  type EffectivePolicy,
  effectiveSettings,
  type QueueSettings,
  streamSettings,
} from '../queue/settings/arguments.ts';
import { leaseMsOf } from './groups.ts';
import {
  type Answers,
  carrierOf,
  partsOf,
  type Questions,
  type StreamQuestion,
  selectChunks,
  type Topic,
  type Upstream,
} from './questions.ts';
import { Readers } from './readers.ts';
import { type LogWriter, SoloLog } from './solo-log.ts';
import { StreamContent } from './stream-content.ts';

/** The interval of the retention and of the review of groups. */
const TICK_MS = 1000;

/** A request that has no answer yet. */
interface Ask {
  readonly sink: QueueReplySink;
  readonly token: number;
  readonly holder: HolderId;
  /** The request is refused `QUESTION_MS_MAX` after this time. Infinity if it has no limit. */
  readonly sinceMs: number;
}

export class StreamLeader implements Upstream, CommitListener, DeadlineItem {
  readonly id: number;
  readonly isLed = true;
  definition: QueueDefinition;
  readonly settings: QueueSettings;
  readonly counters = new QueueCounters();
  readonly unsettledCount = 0;
  deadlineIndex = -1;
  deadlineAtMs = Number.POSITIVE_INFINITY;
  private readonly context: QueueContext;
  private readonly writer: LogWriter;
  private readonly content: StreamContent;
  private readonly readers: Readers;
  /** The nodes that have not yet told this leader their readers. */
  private readonly awaited: Set<string>;
  private readonly asks = new Set<Ask>();
  /** Fetches that wait for the next chunk. */
  private readonly tailing = new Map<Ask, Questions['fetch']>();
  private readonly committing = new RingQueue<{ readonly position: number; readonly run: () => void }>();
  /** The calls that wait for the recovery. They get its failure, if no other replica can take over. */
  private held: ((failure: Refusal | null) => void)[] = [];
  private isOpen = false;
  /** True during the recovery or the retention. */
  private isBusy = true;
  /** True while the log is being closed, because the stream becomes replicated. */
  private isRetired = false;
  private end: 'gone' | 'moved' | null = null;

  constructor(definition: QueueDefinition, policy: EffectivePolicy, context: QueueContext, writer: LogWriter) {
    this.id = definition.id;
    this.definition = definition;
    // The policies of queues do not apply.
    this.settings = effectiveSettings(definition, null);
    this.context = context;
    this.writer = writer;
    this.readers = new Readers(context.cluster);
    this.awaited = new Set(context.cluster.nodeIds());
    this.content = new StreamContent(writer, this.name, streamSettings(definition, policy));
    if (writer instanceof SoloLog) writer.onCommitted = (watermark) => this.onCommitted(watermark);
  }

  private get name(): string {
    return `stream ${resourceText('queue', this.definition.name, this.definition.vhost)}`;
  }

  get readyCount(): number {
    const { firstOffset, nextOffset } = this.content.status();
    return nextOffset - firstOffset;
  }

  get consumerCount(): number {
    return this.readers.all.size;
  }

  // Life cycle

  start(): void {
    const nowMs = this.context.clock.monotonicMs();
    // In a cluster, a stream without a roster is older than this process.
    const { replication, epoch } = this.definition;
    if (replication === null ? leaseMsOf(this.context.cluster) < Infinity : epoch > 1)
      this.readers.groups.gather(nowMs);
    this.context.deadlines.set(this, nowMs + TICK_MS);
    this.afterCommit(() => this.work(this.content.recover()));
  }

  onResumed(nodeId: string): void {
    this.awaited.delete(nodeId);
  }

  advance(nowMs: number): void {
    this.context.deadlines.set(this, nowMs + TICK_MS);
    this.readers.groups.advance(nowMs, () => this.awaited.size === 0 && this.readers.haveAllReported);
    for (const ask of this.asks) {
      if (ask.sink.hasLostLink === true) this.forget(ask);
      else if (nowMs >= dueMs(this.context.clock, ask.sinceMs, QUESTION_MS_MAX))
        this.refuse(ask, new Refusal('unavailable', `${this.name} commits nothing`));
    }
    if (this.isBusy) return;
    if (this.isOpen) this.checkpoint();
    const { clock, messageTime } = this.context;
    this.work(this.isOpen ? this.content.retain(clock.wallMs(), messageTime.nowMs()) : this.content.recover());
  }

  /** Waits for the recovery or the retention. After a failure, which the store reports, the next tick tries again. */
  private work(task: Promise<void>): void {
    this.isBusy = true;
    const done = (failure: Refusal | null): void => {
      this.isBusy = false;
      if (this.end !== null || (failure !== null && !this.writer.isSole)) return;
      this.isOpen ||= failure === null;
      for (const run of this.held.splice(0)) run(failure);
    };
    void task.then(
      () => done(null),
      (error) => done(refusalOf(error)),
    );
  }

  onDefinition(definition: QueueDefinition, policy: EffectivePolicy): void {
    this.definition = definition;
    this.content.settings = streamSettings(definition, policy);
  }

  onDeleted(): void {
    if (this.end !== null) return;
    this.stop('gone', 'queue-deleted');
    if (this.writer instanceof SoloLog) this.writer.replica.log.remove();
  }

  /** Ends this node's leadership. The clients' nodes repeat their publishes to the next leader. */
  stopLeading(): void {
    this.stop('moved', null);
  }

  /** Closes the log of a stream that becomes replicated, when all publishes are answered. */
  closeForReplication(done: () => void): void {
    const close = (): void => {
      this.stop('moved', 'failover');
      (this.writer.replica.log as StreamLog).close();
      done();
    };
    this.whenOpen(() => this.afterCommit(close));
    this.isRetired = true;
  }

  private stop(end: 'gone' | 'moved', reason: CancelReason | null): void {
    if (this.end !== null) return;
    this.end = end;
    this.content.reader.isEnded = true;
    this.context.deadlines.set(this, Number.POSITIVE_INFINITY);
    this.context.meters.ofQueue(this.definition).onQueueEnd(this);
    this.held = [];
    this.committing.clear();
    for (const ask of this.asks) this.reply(ask, { type: end });
    const readers = [...this.readers.all.values()];
    this.readers.all.clear();
    if (reason !== null) for (const { request, sink } of readers) sink.onCancelled(request.holder, reason);
  }

  // Publishing

  /** @param message its body is a batch */
  publish(message: Message, sink: PublishSink, token: number): PublishOutcome {
    if (this.end === 'gone') return PublishOutcome.gone;
    if (this.end !== null || this.isRetired) return PublishOutcome.moved;
    const { publisherId, sequence, isIdempotent } = message;
    const body = partsOf(message, [message.bodyBytes])[0]!;
    // A former member of a group that was cut off must not undo the progress of the active one.
    const isLate = message.isRepeated && body[0] === EntryKind.offsets;
    this.whenOpen((failure) => {
      if (failure !== null) return sink.onPublished(this, token, PublishOutcome.rejected);
      const isRepeated = (isIdempotent || message.isRepeated) && this.writer.admit(publisherId, sequence) >= 0;
      const batch = isLate ? this.content.tracking.forward(body, (name) => this.readers.groups.hasActive(name)) : body;
      const { clock, messageTime } = this.context;
      const count = isRepeated
        ? 0
        : this.content.append(batch, publisherId, sequence, clock.wallMs(), messageTime.nowMs());
      this.checkpoint();
      this.counters.publish += count;
      this.afterCommit(() => {
        this.counters.confirm += count;
        sink.onPublished(this, token, PublishOutcome.accepted);
      });
    });
    return PublishOutcome.pending;
  }

  private checkpoint(): void {
    if (!this.isRetired) this.content.checkpointIfDue();
  }

  private whenOpen(run: (failure: Refusal | null) => void): void {
    if (this.isOpen) run(null);
    else this.held.push(run);
  }

  /** Calls `run` when the present log is committed, and after those of earlier calls. */
  private afterCommit(run: () => void): void {
    const position = this.writer.nextPosition - 1;
    if (position <= this.writer.watermark && this.committing.length === 0) run();
    else this.committing.push({ position, run });
  }

  /** Like `afterCommit`, with an empty operation. Its commit proves that this node still leads. */
  private afterProof(run: () => void): void {
    if (!this.writer.isSole) this.writer.settle(true, []);
    this.writer.hurry();
    this.afterCommit(run);
  }

  onCommitted(watermark: number): void {
    const { content, committing } = this;
    const before = content.committed.nextOffset;
    content.onCommitted(watermark);
    while ((committing.peek()?.position ?? Infinity) <= watermark) committing.shift()!.run();
    if (content.committed.nextOffset === before) return;
    const fetches = [...this.tailing];
    this.tailing.clear();
    for (const [ask, question] of fetches) this.fetch(ask, question);
  }

  // Requests

  /** Registers a request, and calls `run` when the content is recovered. */
  private begin(
    sink: QueueReplySink,
    token: number,
    holder: HolderId,
    isLimited: boolean,
    run: (ask: Ask) => void,
  ): void {
    const ask = {
      sink,
      token,
      holder,
      sinceMs: isLimited ? this.context.clock.monotonicMs() : Infinity,
    };
    this.asks.add(ask);
    if (this.end !== null) this.reply(ask, { type: this.end });
    else if (this.isRetired) this.reply(ask, { type: 'moved' });
    else this.whenOpen((failure) => (failure === null ? run(ask) : this.refuse(ask, failure)));
  }

  private forget(ask: Ask): boolean {
    this.tailing.delete(ask);
    return this.asks.delete(ask);
  }

  private reply(ask: Ask, reply: QueueReply): void {
    if (this.forget(ask)) ask.sink.onQueueReply(this, ask.token, reply);
  }

  private refuse(ask: Ask, refusal: Refusal): void {
    this.reply(ask, { type: 'refused', refusal });
  }

  private answer<T extends Topic>(ask: Ask, answer: Answers[T], message: Message | null = null): void {
    this.reply(ask, { type: 'answer', answer, message });
  }

  /** Handles a failed read. Another replica takes over a stream with damaged files. */
  private fail(ask: Ask, error: unknown): void {
    const refusal = refusalOf(error);
    this.reply(ask, this.writer.isSole ? { type: 'refused', refusal } : { type: 'moved' });
  }

  ask(holder: HolderId, question: StreamQuestion, sink: QueueReplySink, token: number): void {
    if (question.topic === 'turn' || question.topic === 'lease') {
      this.askGroups({ sink, token, holder, sinceMs: Infinity }, question);
      return;
    }
    this.begin(sink, token, holder, question.topic !== 'fetch', (ask) => {
      const reader = this.readers.all.get(holder);
      if (holder !== 0 && reader === undefined) return this.reply(ask, { type: 'moved' });
      switch (question.topic) {
        case 'status':
          return this.answer<'status'>(ask, this.content.status());
        case 'seek':
          return this.seek(ask, question);
        case 'fetch':
          return this.fetch(ask, question);
        case 'tracked':
          return this.tracked(ask, question);
        case 'report':
          Object.assign(reader!, { offset: question.offset, unsettled: question.unsettled });
          this.counters[reader!.request.isAutoAck ? 'deliverNoAck' : 'deliver'] += question.delivered;
          this.counters.ack += question.settled;
          return this.answer<'report'>(ask, {});
        default:
          return this.refuse(ask, new Refusal('not-implemented', `${this.name} got a question of a later release`));
      }
    });
  }

  /** Does not wait for the recovery, which may take longer than a lease. */
  private askGroups(ask: Ask, question: Questions['turn'] & { readonly topic: 'turn' | 'lease' }): void {
    const { clock, cluster } = this.context;
    const { groups, all } = this.readers;
    const nowMs = clock.monotonicMs();
    this.asks.add(ask);
    if (!all.has(ask.holder)) this.reply(ask, { type: this.end ?? 'moved' });
    else if (question.topic === 'turn') groups.onTurn(ask.holder, question, nowMs, () => this.answer<'turn'>(ask, {}));
    // Without the lease of its node, this leader may have been replaced.
    else if (!this.writer.isSole && !cluster.isLeaseCurrent()) this.reply(ask, { type: 'moved' });
    else this.answer<'lease'>(ask, { isGranted: groups.onLease(ask.holder, question, nowMs) });
  }

  /**
   * As in RabbitMQ, `next` and `last` include the messages that have arrived but are not yet committed.
   *
   * Every start but `first` and a committed offset depends on the end of the stream. A later leader may have moved that,
   * and the reader would get older messages than it has asked for. So this node must still lead (rule follower-reads).
   */
  private seek(ask: Ask, { start }: Questions['seek']): void {
    const find = (): void =>
      void this.content.seek(start, this.context.clock.wallMs()).then(
        (place) => this.answer<'seek'>(ask, { ...this.content.status(), ...place }),
        (error) => this.fail(ask, error),
      );
    const isKnown =
      start.type === 'offset' ? start.offset <= this.content.committed.nextOffset : start.type === 'first';
    if (isKnown) find();
    else this.afterProof(find);
  }

  private fetch(ask: Ask, question: Questions['fetch']): void {
    const { position, bytesMax, chunkBytesMax, waits } = question;
    if (waits && position > this.content.committed.position) {
      if (this.asks.has(ask)) this.tailing.set(ask, question);
      return;
    }
    this.content.read(position, bytesMax, chunkBytesMax).then(
      (read) => {
        const { answer, payloads } = selectChunks(read, question, this.content.committed);
        this.answer<'fetch'>(ask, answer, carrierOf(payloads));
      },
      (error) => this.fail(ask, error),
    );
  }

  private tracked(ask: Ask, { table, name }: Questions['tracked']): void {
    const values = this.content.tracking[table];
    const names = name === null ? [...values.keys()] : values.has(name) ? [name] : [];
    const rows = names.map((key) => [key, String(values.get(key))] as const);
    const answer = (): void => this.answer<'tracked'>(ask, { rows });
    this.writer.hurry();
    // With the value of a replaced leader, a consumer would repeat messages, and a publisher's would count as duplicates.
    if (name !== null) this.afterProof(answer);
    else this.afterCommit(answer);
  }

  subscribe(request: SubscribeRequest, consumer: ConsumerSink, sink: QueueReplySink, token: number): void {
    if (this.end === null && !this.isRetired) this.readers.add(request, consumer);
    sink.onQueueReply(this, token, { type: this.end ?? (this.isRetired ? 'moved' : 'subscribed') });
  }

  cancel(holder: HolderId, sink: QueueReplySink, token: number): void {
    this.release(holder);
    sink.onQueueReply(this, token, { type: 'cancelled' });
  }

  release(holder: HolderId): void {
    for (const ask of this.asks) if (ask.holder === holder) this.reply(ask, { type: 'moved' });
    this.readers.remove(holder, this.context.clock.monotonicMs());
  }

  counts(sink: QueueReplySink, token: number): void {
    this.begin(sink, token, 0, true, (ask) =>
      this.afterCommit(() => {
        this.reply(ask, {
          type: 'counts',
          counts: { ready: this.readyCount, unsettled: 0, consumers: this.consumerCount },
        });
      }),
    );
  }

  barrier(sink: QueueReplySink, token: number): void {
    this.begin(sink, token, 0, false, (ask) => this.afterCommit(() => this.reply(ask, { type: 'stored' })));
  }

  remove(conditions: RemoveConditions, sink: QueueReplySink, token: number): void {
    const reply = (told: QueueReply): void => sink.onQueueReply(this, token, told);
    const remove = (): void => {
      const count = this.readyCount;
      const refusal = removalRefusal(this.definition, conditions, this.status());
      if (refusal !== null) {
        reply({ type: 'refused', refusal });
        return;
      }
      this.context.owner.requestDelete(this, removalReason(conditions), (failure) =>
        reply(
          failure === null
            ? { type: 'removed', count }
            : { type: 'refused', refusal: new Refusal('unavailable', failure) },
        ),
      );
    };
    // Unless a condition needs the count, a stream that can't count its messages is deleted all the same.
    const onCounted = (told: QueueReply): void =>
      told.type === 'counts' || (told.type === 'refused' && !conditions.ifEmpty && !conditions.check)
        ? remove()
        : reply(told);
    this.counts({ onQueueReply: (_queue, _token, told) => onCounted(told) }, 0);
  }

  // The StreamClient handles these calls itself.
  touch(): void {}
  setFlow(): void {}
  setCredit(): void {}
  settle(): void {}
  get(): void {}
  purge(): void {}

  status(): QueueStatus {
    const { readyCount: ready, consumerCount: consumers, content } = this;
    const { bytes } = content;
    return {
      ...unknownStatus(!this.isOpen && !this.isBusy),
      ...{ ready, readyBytes: bytes, persistent: ready, persistentBytes: bytes, consumers, stream: content.status() },
    };
  }

  consumers(): readonly ConsumerStatus[] {
    return this.readers.statuses(this.content.committed.nextOffset);
  }
}

/** Returns the expected failure of a read. Anything else is a bug. */
function refusalOf(error: unknown): Refusal {
  if (error instanceof Refusal) return error;
  throw error;
}
