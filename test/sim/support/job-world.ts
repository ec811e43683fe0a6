/**
 * Records the jobs of simulated work queues, which have groups with one slot, retries and a delivery limit.
 *
 * It watches the leaders, because a client may receive a delivery late. Checks at each delivery of the newest leader:
 *
 * - No later message of the group and priority was delivered before.
 * - The delivery count has not fallen, and a retry is not early. A new leader need only know the committed returns.
 * - The delivery count is within the limit.
 * - A scheduled job is not early, and a second copy of it is marked as redelivered.
 *
 * The queues of `UNORDERED` have no order. In the fair one, no group runs more jobs than its concurrency allows.
 *
 * In calm lives, the workers see the same order, no two of them hold messages of one group, and no return counts twice.
 */
import assert from 'node:assert/strict';
import type { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import { SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { decodeProperties } from '../../../proto/amqp091/properties.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { BrokerPart } from './broker-part.ts';
import { BrokerWorld } from './broker-world.ts';
import type { SimConnection } from './sim-connection.ts';

export const RETRY_MIN_MS = 40;
export const RETRY_MAX_MS = 400;
export const DELIVERY_LIMIT = 4;
export const UNORDERED = ['fair', 'plain'];
/** Largest error of the common message time on a node. */
const TIME_ERROR_MS = 5;

export interface Job {
  readonly queue: string;
  readonly key: string;
  readonly priority: number;
  /** Every worker fails on it. */
  readonly isPoison: boolean;
  /** Its `x-opt-delivery-time`. */
  readonly dueMs?: number;
  isConfirmed: boolean;
  isAccepted: boolean;
  isDead: boolean;
}

/** A delivery that a worker is processing. */
export interface Hold {
  readonly connection: SimConnection;
  readonly job: Job;
  readonly sinceMs: number;
  isOver: boolean;
}

interface Return {
  readonly leaderEpoch: number;
  readonly deliveryCount: number;
  readonly dueAtMs: number;
  isCommitted: boolean;
}

export class JobWorld extends BrokerWorld {
  readonly jobs: Job[] = [];
  /** A node that starts on a slow network takes over a time that is behind by up to this much (decision 0029). */
  timeErrorMs = TIME_ERROR_MS;
  wasClockSet = false;
  private readonly watched = new WeakSet<object>();
  /** By queue: the highest epoch in which a leader has delivered. */
  private readonly epochs = new Map<string, number>();
  /** By observer, queue, key and priority: the position that was delivered last. */
  private readonly lastPositions = new Map<string, number>();
  /** By queue and position. */
  private readonly returns = new Map<string, Return[]>();
  private readonly deliveryCounts = new Map<string, number>();
  private readonly startedJobs = new Set<Job>();
  private readonly receivedJobs = new Set<Job>();
  /** By queue and key. */
  private readonly holds = new Map<string, Hold>();

  jobOf(message: Message): Job {
    const { messageId } = decodeProperties(message.bytes, message.propertiesStart, message.propertiesEnd);
    return this.jobs[Number.parseInt(messageId ?? message.body().toString(), 10)]!;
  }

  /** Called when a worker has failed. `done` receives true if the next attempt was published, so that the job is acknowledged. */
  retry(_job: Job, done: (isPublished: boolean) => void): void {
    done(false);
  }

  override onServing(part: BrokerPart): void {
    super.onServing(part);
    for (const meters of Object.values(part.broker!.meters.queueTypes)) {
      meters.onDelivery = (queue, item) => {
        const leader = queue as LocalQueue;
        const isPlain = leader.definition.name === 'plain';
        if (isPlain || leader.settings.groups !== null) this.check(() => this.onLeaderDelivery(leader, item, part));
      };
    }
  }

  private onLeaderDelivery(leader: LocalQueue, item: QueuedMessage, part: BrokerPart): void {
    const { position, message, deliveryCount } = item;
    if (!this.watched.has(leader)) this.watchReturns(leader);
    const job = this.jobOf(message!);
    const epoch = epochOf(leader);
    const what = `position ${position} of ${job.queue} (${job.key}, count ${deliveryCount}, epoch ${epoch})`;
    this.texts.push(`${this.nowMs.toFixed(1)} delivered: ${what}`);
    const before = this.deliveryCounts.get(`${job.queue} ${position}`) ?? 0;
    this.deliveryCounts.set(`${job.queue} ${position}`, before + 1);
    assert.ok(deliveryCount <= before || !this.ledger.isCalm, `${what} was delivered only ${before} times`);
    if (epoch < (this.epochs.get(job.queue) ?? 0)) {
      this.tally('job delivered by a former leader');
      return;
    }
    this.epochs.set(job.queue, epoch);
    if (job.dueMs !== undefined && !this.wasClockSet) this.checkScheduled(job, item, part.process.clock.wallMs(), what);
    if (job.queue === 'fair') this.checkSlots(leader, job, what);
    else if (job.queue !== 'plain') this.checkOrder('leader', job, position);
    assert.ok(deliveryCount <= DELIVERY_LIMIT, `${what} has passed the delivery limit`);
    assert.ok(before > 0 || deliveryCount === 0, `${what} was returned to another position`);
    for (const known of this.returns.get(`${job.queue} ${position}`) ?? []) {
      const isInherited = known.leaderEpoch !== epoch;
      if (isInherited && !known.isCommitted) continue;
      assert.ok(deliveryCount >= known.deliveryCount, `${what} had the count ${known.deliveryCount}`);
      if (deliveryCount > known.deliveryCount) continue;
      const earlyMs = known.dueAtMs - this.nowMs;
      assert.ok(earlyMs <= this.timeErrorMs, `the retry of ${what} is ${earlyMs} ms early`);
      this.tally(isInherited ? 'retry kept by a new leader' : 'retry on time');
    }
  }

  private checkScheduled(job: Job, { isRedelivered }: QueuedMessage, wallMs: number, what: string): void {
    assert.ok(wallMs >= job.dueMs!, `${what} is ${job.dueMs! - wallMs} ms before its delivery time`);
    assert.ok(isRedelivered || !this.startedJobs.has(job), `${what} is a second delivery without its mark`);
    this.startedJobs.add(job);
    this.tally('scheduled job delivered');
  }

  private checkSlots({ unsettled, settings }: LocalQueue, { key }: Job, what: string): void {
    const { own, concurrency } = settings.groups!;
    const held = [...unsettled.all()].flatMap(({ items }) => [...items.values()]);
    const others = held.filter(({ message }) => message !== null && this.jobOf(message).key === key);
    assert.ok(
      others.length < (own.get(key)?.concurrency ?? concurrency),
      `${what} runs beside ${others.length} others`,
    );
  }

  /** Records each requeue by a worker, and its commit. */
  private watchReturns(leader: LocalQueue): void {
    this.watched.add(leader);
    const settle = leader.settle.bind(leader);
    leader.settle = (holder, epoch, position, outcome, ...rest) => {
      const item = leader.unsettled.holder(holder)?.items.get(position) ?? null;
      const deliveryCount = (item?.deliveryCount ?? 0) + 1;
      // A delivery that a broken link has swallowed needs no mark.
      const lost = outcome === SettleOutcome.lost && item?.message ? this.jobOf(item.message) : null;
      if (lost !== null && !this.receivedJobs.has(lost)) this.startedJobs.delete(lost);
      settle(holder, epoch, position, outcome, ...rest);
      if (outcome !== SettleOutcome.requeue || item?.deliveryCount !== deliveryCount) return;
      if (deliveryCount > DELIVERY_LIMIT) return;
      const dueAtMs = this.nowMs + Math.min(RETRY_MIN_MS * 2 ** (deliveryCount - 1), RETRY_MAX_MS);
      const known = { leaderEpoch: epochOf(leader), deliveryCount, dueAtMs, isCommitted: false };
      const place = `${leader.definition.name} ${position}`;
      this.returns.getOrInsert(place, []).push(known);
      leader.barrier(
        { allowsDelay: true, onQueueReply: (_, __, { type }) => (known.isCommitted = type === 'stored') },
        0,
      );
    };
  }

  private checkOrder(observer: 'leader' | 'worker', { queue, key, priority }: Job, position: number): void {
    const line = `${observer} ${queue} ${key} ${priority}`;
    const last = this.lastPositions.get(line) ?? -1;
    assert.ok(position >= last, `${line}: position ${position} was delivered after ${last}`);
    this.lastPositions.set(line, position);
  }

  /** Records a delivery that has reached a worker. */
  onWorkerDelivery(connection: SimConnection, message: Message, position: number): Hold {
    const job = this.jobOf(message);
    this.receivedJobs.add(job);
    const hold = { connection, job, sinceMs: this.nowMs, isOver: false };
    const other = this.holds.get(`${job.queue} ${job.key}`);
    this.holds.set(`${job.queue} ${job.key}`, hold);
    if (!this.ledger.isCalm || UNORDERED.includes(job.queue)) return hold;
    this.check(() => {
      this.checkOrder('worker', job, position);
      if (other === undefined || other.isOver || !other.connection.isOpen) return;
      const wasAway = (this.ledger.awayAtMs.get(job.queue) ?? -1) >= other.sinceMs;
      assert.ok(wasAway, `${job.queue} delivers position ${position} while ${other.connection.name} holds ${job.key}`);
    });
    return hold;
  }
}

/** The definition of a replicated queue may already name the next epoch. */
function epochOf({ contents, definition }: LocalQueue): number {
  return contents.readyAfterCommit === null ? definition.epoch : contents.log.recovered.lastEpoch;
}
