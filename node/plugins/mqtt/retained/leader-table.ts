/**
 * The retained messages of one vhost, in the memory of the node that leads their queue.
 *
 * The table is the only consumer of the queue. It leaves the last record of each topic unsettled, and settles the
 * others. After a restart or a failover, the queue delivers the remaining records again, which rebuilds the table.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { ReplicatedQueueLog } from '../../../../cluster/replicas/queue-log/replicated-queue-log.ts';
import type { Clock, MessageTime } from '../../../../proto/base/time/clock.ts';
import { hasParts } from '../../../../proto/entry/entry-codec.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import { DeadlineHeap, type DeadlineItem } from '../../../broker/base/deadlines.ts';
import type { LocalQueue } from '../../../broker/queue/local-queue.ts';
import type { ConsumerSink, HolderId } from '../../../broker/queue/queue.ts';
import { Compaction, type RecordId } from './compaction.ts';
import { Quota, type RetainedLimits } from './quota.ts';
import { copyRecord, summaryOf } from './record.ts';
import { TopicIndex } from './topic-index.ts';

/** Topics that are examined for one page. This takes less than a millisecond. */
const PAGE_STEPS_MAX = 256;
/** A page ends with the record that exceeds this size. */
const PAGE_BYTES = 64 * 1024;
/** Longest wait for the table to catch up with its queue. The reader then asks again. */
const CATCH_UP_MS = 2000;
const CATCH_UP_POLL_MS = 1;
/** Interval at which the table removes expired messages and checks that this node is still the leader. */
const UPKEEP_MS = 1000;

export interface Page {
  readonly records: readonly Buffer[];
  /** Where the next page begins; null after the last one. */
  readonly next: string | null;
  /** No record of the page has been in the table for a shorter time. */
  readonly ageMs: number;
}

export interface TableOwner {
  /** Called for each message that exceeds the limits. */
  onRefused(table: LeaderTable): void;
  onStopped(table: LeaderTable): void;
}

interface Entry extends RecordId {
  readonly record: Buffer;
  readonly expiry: DeadlineItem | null;
  /** Monotonic. */
  readonly appliedAtMs: number;
}

interface Clocks {
  readonly broker: { readonly clock: Clock };
  readonly time: MessageTime;
}

export class LeaderTable implements ConsumerSink {
  readonly queue: LocalQueue;
  readonly quota: Quota;
  private readonly clock: Clock;
  private readonly time: MessageTime;
  private readonly owner: TableOwner;
  private readonly entries = new Map<string, Entry>();
  private readonly index = new TopicIndex();
  /** By message time. */
  private readonly expiries = new DeadlineHeap(() => {});
  private readonly compaction: Compaction;
  private timer: NodeJS.Timeout;
  /** All records below this position were applied. */
  private appliedEnd = 0;
  /** Shared by the readers that wait in `catchUp`. */
  private poll: Promise<void> | null = null;
  /** Topics whose record may be a large message from the time before the queue had replicas. */
  private readonly adopted = new Set<string>();
  private isStopped = false;

  constructor(
    { broker, time }: Clocks,
    limits: RetainedLimits,
    queue: LocalQueue,
    holder: HolderId,
    owner: TableOwner,
  ) {
    this.clock = broker.clock;
    this.time = time;
    this.queue = queue;
    this.owner = owner;
    this.quota = new Quota(limits);
    this.compaction = new Compaction(queue, holder);
    this.timer = setTimeout(() => this.upkeep(), UPKEEP_MS).unref();
    queue.admit = (message) => this.admit(message.body());
    const request = {
      holder,
      isCancelledOnFailover: true,
      consumerTag: 'retained',
      isAutoAck: false,
      isExclusive: false,
      priority: 0,
      prefetch: 0,
      ackTimeoutMs: 0,
      description: { connectionName: '', channelNumber: 0, user: queue.definition.user, arguments: {} },
    };
    queue.subscribe(request, this, { onQueueReply: () => {} }, 0);
    if (this.hasAdoptedBodies) void this.rewriteAdopted();
  }

  /**
   * Returns a page that reflects every record that the queue has received so far. Returns null if the table is still
   * loading or the leadership has ended. The arguments are those of `TopicIndex.search`.
   */
  async page(filter: string | null, from: string): Promise<Page | null> {
    if (!(await this.catchUp())) return null;
    const nowMs = this.time.nowMs();
    const records: Buffer[] = [];
    let bytes = 0;
    let changedAtMs = 0;
    const next = this.index.search(filter, from, PAGE_STEPS_MAX, (topic) => {
      const { record, expiry, appliedAtMs } = this.entries.get(topic)!;
      if (expiry !== null && expiry.deadlineAtMs <= nowMs) return true;
      records.push(record);
      bytes += record.length;
      changedAtMs = Math.max(changedAtMs, appliedAtMs);
      return bytes < PAGE_BYTES;
    });
    return { records, next, ageMs: this.clock.monotonicMs() - changedAtMs };
  }

  onDelivery(_holder: HolderId, epoch: number, position: number, message: Message): void {
    message.own();
    const record = message.body();
    const { topic, payloadBytes, expiresAtMs } = summaryOf(record);
    this.appliedEnd = position + 1;
    const former = this.entries.get(topic);
    if (former !== undefined) {
      this.compaction.remove('replaced', former);
      if (former.expiry !== null) this.expiries.set(former.expiry, Infinity);
    }
    if (payloadBytes === 0) {
      this.delete(topic, { epoch, position });
      return;
    }
    this.quota.onTableChange(topic, position, this.bytesOf(topic), record.length);
    const expiry = expiresAtMs === null ? null : this.expireAt(topic, expiresAtMs);
    this.entries.set(topic, { epoch, position, record, expiry, appliedAtMs: this.clock.monotonicMs() });
    if (former === undefined) this.index.add(topic);
    const isRecovered = position < this.queue.inspector.log.recovered.nextPosition;
    if (isRecovered && hasParts(record.length) && this.hasAdoptedBodies) this.adopted.add(topic);
  }

  onCancelled(): void {
    this.stop();
  }

  /** Never called: the subscription has no timeout. */
  onAckTimeout(): void {}

  stop(): void {
    this.isStopped = true;
    clearTimeout(this.timer);
    this.compaction.stop();
    this.owner.onStopped(this);
  }

  private admit(record: Buffer): boolean {
    const { topic, payloadBytes } = summaryOf(record);
    const bytes = payloadBytes === 0 ? 0 : record.length;
    const isAdmitted = this.quota.admit(topic, this.queue.inspector.nextPosition, this.bytesOf(topic), bytes);
    if (!isAdmitted) this.owner.onRefused(this);
    return isAdmitted;
  }

  private bytesOf(topic: string): number {
    return this.entries.get(topic)?.record.length ?? 0;
  }

  private delete(topic: string, final: RecordId): void {
    this.quota.onTableChange(topic, final.position, this.bytesOf(topic), 0);
    this.entries.delete(topic);
    this.index.delete(topic);
    this.compaction.remove('final', final);
  }

  private expireAt(topic: string, atMs: number): DeadlineItem {
    const expiry = {
      deadlineIndex: -1,
      deadlineAtMs: atMs,
      advance: () => this.delete(topic, this.entries.get(topic)!),
    };
    this.expiries.set(expiry, atMs);
    return expiry;
  }

  private upkeep(): void {
    if (this.queue.isDeleted) {
      this.stop();
      return;
    }
    const nowMs = this.time.nowMs();
    const isMoreDue = this.expiries.advance(nowMs) <= nowMs;
    this.timer = setTimeout(() => this.upkeep(), isMoreDue ? 0 : UPKEEP_MS).unref();
  }

  private get isLeading(): boolean {
    return !this.isStopped && !this.queue.isDeleted;
  }

  private get hasAdoptedBodies(): boolean {
    const { log } = this.queue.inspector;
    return log instanceof ReplicatedQueueLog && log.hasAdoptedBodies;
  }

  /**
   * Replaces the adopted records with copies, one at a time. Followers can join only when these records are settled,
   * and a retained message may stay for years.
   */
  private async rewriteAdopted(): Promise<void> {
    const sink = { onPublished: () => {}, onFlow: () => {} };
    for (let token = 1; this.isLeading; token++) {
      if (!(await this.catchUp())) continue;
      const [topic] = this.adopted;
      if (topic === undefined) return;
      this.adopted.delete(topic);
      const entry = this.entries.get(topic);
      if (entry !== undefined && !this.quota.isIncoming(topic))
        this.queue.publish(copyRecord(entry.record), sink, token);
    }
  }

  private async catchUp(): Promise<boolean> {
    const { queue } = this;
    const { clock } = this;
    const end = queue.inspector.nextPosition;
    const untilMs = clock.monotonicMs() + CATCH_UP_MS;
    while (this.isLeading && clock.monotonicMs() < untilMs) {
      const reached = queue.readyCount === 0 ? queue.inspector.readyEnd : this.appliedEnd;
      if (!queue.isOpening && reached >= end) return true;
      this.poll ??= pause(CATCH_UP_POLL_MS).then(() => {
        this.poll = null;
      });
      await this.poll;
    }
    return false;
  }
}
