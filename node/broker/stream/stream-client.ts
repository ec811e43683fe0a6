/**
 * A stream as the clients of this node use it. Every node has one for each stream, whether it has a replica or not.
 * The object stays the same when the leader changes, and when a stream of a single node becomes replicated.
 */

import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { FollowedLog } from '../../../cluster/replicas/copies/leaderships.ts';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { Chunk } from '../../../proto/stream/chunk.ts';
import { BEFORE_FIRST } from '../../../proto/stream/tracking.ts';
import { Refusal } from '../base/refusal.ts';
import type { QueueCounters } from '../meters/queue-counters.ts';
import {
  type ConsumerSink,
  type ConsumerStatus,
  type CreditQuestion,
  type HolderId,
  PublishOutcome,
  type PublishSink,
  type QueueReplySink,
  type QueueStatus,
  type RemoveConditions,
  type SubscribeRequest,
} from '../queue/queue.ts';
import { type EffectivePolicy, type QueueSettings, streamSettings } from '../queue/settings/arguments.ts';
import type { StreamStart, StreamStatus } from '../queue/stream-types.ts';
import { Appender, type AppenderOwner } from './appender.ts';
import { Cursor } from './cursor.ts';
import { type CallsOwner, LeaderCalls } from './leader-calls.ts';
import { MessageConsumer } from './message-consumer.ts';
import type { Questions, Upstream } from './questions.ts';
import type { StreamContext } from './read-budget.ts';
import type { Append, ChunkReader, ChunkSink, ReadRequest, Stream, StreamTracking } from './stream.ts';

export class StreamClient implements Stream, AppenderOwner, CallsOwner {
  readonly id: number;
  readonly unsettledCount = 0;
  upstream: Upstream;
  filterBytes: number;
  private readonly context: StreamContext;
  private readonly calls: LeaderCalls;
  private readonly appender: Appender;
  private readonly messageConsumers = new Map<HolderId, MessageConsumer>();
  private readonly watchers = new Set<() => void>();

  constructor(upstream: Upstream, policy: EffectivePolicy, context: StreamContext) {
    this.id = upstream.id;
    this.upstream = upstream;
    this.context = context;
    this.filterBytes = streamSettings(upstream.definition, policy).filterBytes;
    this.calls = new LeaderCalls(this, context);
    this.appender = new Appender(this, context.turn);
  }

  get definition(): QueueDefinition {
    return this.upstream.definition;
  }

  get leaderName(): string | null | undefined {
    return this.upstream.leaderName;
  }

  get isUnreachable(): boolean {
    return this.upstream.isUnreachable === true;
  }

  get hasLeaderEnded(): boolean {
    return this.upstream.hasLeaderEnded === true;
  }

  get waitsForNodes(): boolean {
    return this.upstream.waitsForNodes === true;
  }

  get relayStall(): 'slow' | 'stalled' | null {
    return this.upstream.stall ?? null;
  }

  get settings(): QueueSettings {
    return this.upstream.settings;
  }

  get counters(): QueueCounters {
    return this.upstream.counters;
  }

  get isLed(): boolean {
    return this.upstream.isLed;
  }

  get readyCount(): number {
    return this.upstream.readyCount;
  }

  get consumerCount(): number {
    return this.upstream.consumerCount;
  }

  get isDiskBusy(): boolean {
    return this.context.streams.unwrittenBytes > this.context.limits.unwrittenBytesMax;
  }

  // Topology

  start(): void {
    this.upstream.start();
  }

  onDefinition(definition: QueueDefinition, policy: EffectivePolicy): void {
    this.filterBytes = streamSettings(definition, policy).filterBytes;
    this.upstream.onDefinition(definition, policy);
  }

  onFollowing(followed: FollowedLog | null): void {
    this.calls.replica.follow(followed);
  }

  onDeleted(): void {
    this.onFollowing(null);
    this.calls.onDeleted();
    this.upstream.onDeleted();
    this.appender.onDeleted();
    for (const onDeleted of [...this.watchers]) onDeleted();
    this.watchers.clear();
  }

  /** A stream does not expire. */
  touch(): void {}

  watch(onDeleted: () => void): () => void {
    const watcher = (): void => onDeleted();
    this.watchers.add(watcher);
    return () => void this.watchers.delete(watcher);
  }

  // Publishing

  publish(message: Message, sink: PublishSink, token: number): PublishOutcome {
    if (this.calls.isDeleted) return PublishOutcome.gone;
    this.appender.publish(message, sink, token);
    return PublishOutcome.pending;
  }

  append(append: Append, sink: PublishSink, token: number): void {
    this.appender.append(append, sink, token);
  }

  storeOffset(name: string, offset: bigint | null): void {
    if (offset === BEFORE_FIRST && !this.context.cluster.hasFeature('stored_starts')) return;
    this.appender.storeOffset(name, offset);
  }

  storeSequence(name: string, id: bigint): void {
    this.appender.storeSequence(name, id);
  }

  skipTo(name: string, offset: number): void {
    if (this.context.cluster.hasFeature('standby_site')) this.appender.skipTo(name, offset);
  }

  sendAll(): void {
    this.appender.sendAll();
  }

  // Reading

  async read(request: ReadRequest, sink: ChunkSink): Promise<ChunkReader> {
    const cursor = new Cursor(this.calls, request, 0, true, sink);
    await cursor.open();
    // The answer takes several ticks, so the caller has the reader before its sink is called.
    cursor.join();
    return cursor;
  }

  subscribe(request: SubscribeRequest, consumer: ConsumerSink, sink: QueueReplySink, token: number): void {
    const reader = new MessageConsumer(this, this.calls, request, consumer);
    this.messageConsumers.set(request.holder, reader);
    const refuse = (error: unknown): void => {
      if (!(error instanceof Refusal)) throw error;
      if (this.messageConsumers.get(request.holder) === reader) this.release(request.holder);
      sink.onQueueReply(this, token, this.calls.isDeleted ? { type: 'gone' } : { type: 'refused', refusal: error });
    };
    reader.open().then(() => {
      if (reader.isClosed) return refuse(new Refusal('unavailable', `stream '${this.definition.name}' has no leader`));
      sink.onQueueReply(this, token, { type: 'subscribed' });
      reader.start();
    }, refuse);
  }

  cancel(holder: HolderId, sink: QueueReplySink, token: number): void {
    const consumer = this.messageConsumers.get(holder);
    consumer?.close();
    if (consumer?.isOver === true) this.messageConsumers.delete(holder);
    sink.onQueueReply(this, token, { type: 'cancelled' });
  }

  release(holder: HolderId): void {
    this.messageConsumers.get(holder)?.close();
    this.messageConsumers.delete(holder);
  }

  setFlow(holder: HolderId, isOpen: boolean): void {
    this.messageConsumers.get(holder)?.setFlow(isOpen);
  }

  setCredit(holder: HolderId, limit: number, question: CreditQuestion | null): void {
    this.messageConsumers.get(holder)?.setCredit(limit, question);
  }

  settle(holder: HolderId, _epoch: number, offset: number): void {
    const consumer = this.messageConsumers.get(holder);
    consumer?.settle(offset);
    if (consumer?.isOver === true) this.messageConsumers.delete(holder);
  }

  async browse(start: StreamStart, bytesMax: number): Promise<readonly Chunk[]> {
    let { position } = (await this.calls.ask('seek', { start })).answer;
    for (;;) {
      const fetched = await this.calls.fetch({ position, bytesMax, waits: false, filter: null });
      if (fetched.chunks.length > 0 || fetched.offset >= fetched.nextOffset) return fetched.chunks;
      position = fetched.position;
    }
  }

  // Questions

  async streamStatus(): Promise<StreamStatus> {
    return (await this.calls.ask('status', {})).answer;
  }

  async queryOffset(name: string): Promise<bigint | null> {
    return (await this.tracked('offsets', name)).get(name) ?? null;
  }

  async querySequence(name: string): Promise<bigint | null> {
    return (await this.tracked('writers', name)).get(name) ?? null;
  }

  async tracking(): Promise<StreamTracking> {
    return { offsets: await this.tracked('offsets', null), writers: await this.tracked('writers', null) };
  }

  private async tracked(table: Questions['tracked']['table'], name: string | null): Promise<Map<string, bigint>> {
    const { answer } = await this.calls.ask('tracked', { table, name });
    return new Map(answer.rows.map(([key, value]) => [key, BigInt(value)]));
  }

  counts(sink: QueueReplySink, token: number): void {
    this.sendAll();
    this.upstream.counts(this.asOwn(sink), token);
  }

  barrier(sink: QueueReplySink, token: number): void {
    this.sendAll();
    this.upstream.barrier(this.asOwn(sink), token);
  }

  remove(conditions: RemoveConditions, sink: QueueReplySink, token: number): void {
    this.sendAll();
    this.upstream.remove(conditions, this.asOwn(sink), token);
  }

  private asOwn(sink: QueueReplySink): QueueReplySink {
    return { onQueueReply: (_queue, token, reply) => sink.onQueueReply(this, token, reply) };
  }

  get(_holder: HolderId, _isAutoAck: boolean, sink: QueueReplySink, token: number): void {
    sink.onQueueReply(this, token, { type: 'refused', refusal: notSupported('basic.get', this.definition) });
  }

  purge(sink: QueueReplySink, token: number): void {
    sink.onQueueReply(this, token, { type: 'refused', refusal: notSupported('queue.purge', this.definition) });
  }

  status(): QueueStatus {
    return this.upstream.status();
  }

  consumers(): readonly ConsumerStatus[] {
    return this.upstream.consumers();
  }
}

export function notSupported(what: string, { name, vhost }: QueueDefinition): Refusal {
  return new Refusal('not-implemented', `${what} not supported by stream queues ${resourceText('queue', name, vhost)}`);
}
