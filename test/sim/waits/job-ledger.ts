/**
 * Records what the clients of a life send and receive, and judges from these records alone. It never asks a broker why
 * something waits. Once a majority is healed, these must happen within `PATIENCE_MS`:
 *
 * - No idle worker: a worker that has nothing to do gets a job that is due, also a dead letter or a scheduled job, unless
 *   the job's own group rests or has a delayed job. That includes a worker that keeps other jobs, or that has not filled its
 *   batch. A publish for such a worker is answered.
 * - No bystander waits: every publish of the other vhost is answered, and so is every purge.
 * - No starvation: a dead letter is delivered before the jobs that clients send much later, unless their priority is higher.
 *
 * No client that reads is closed, and only a queue with a length limit refuses a job. Dead letters that lead nowhere take
 * none of its room. If foreign files have filled a disk, publishes and dead letters may wait. Violations of all this are
 * `standstills`.
 *
 * Other violations fail the life at once: a changed body, a repetition without a mark or without a fault, a wrong order,
 * and a delivery that comes before its time, or too early for the rate of its group.
 */
import assert from 'node:assert/strict';
import type { BrokerWorld } from '../support/broker-world.ts';
import type { QueuePlan } from '../support/ledger.ts';
import type { SimNode } from '../support/sim-node.ts';

export const PATIENCE_MS = 30_000;
/** The longest time until a random fault ends by itself. */
export const FAULT_MS_MAX = 3600;
export const BYSTANDER = 'bystander';
export const HOUR_MS = 3_600_000;
export const PRIORITY_MAX = 9;

export interface JobQueue extends QueuePlan {
  policy: Readonly<Record<string, unknown>>;
  /** The node through which it is declared. Absent: any. */
  home?: SimNode;
  /** Replaces the usual time within which an idle worker must get a job. */
  patienceMs?: number;
  /** The queues that its dead letters may reach. A job names one of several. */
  readonly targets: JobQueue[];
  readonly workers: { readonly isIdle: boolean; readonly held: readonly { readonly job: Job }[] }[];
  /** The jobs that were sent to it, or that will reach it as dead letters, until they are done. */
  readonly jobs: Set<Job>;
  /** Its dead letters that have no target. The queue may keep them, or drop them. */
  readonly abandoned: Set<Job>;
  /** The groups that may rest, or have a delayed job, for an hour. */
  readonly pausedKeys: Set<string>;
  /** By key: the first confirmed job that a group with a rate has got. */
  readonly served: Map<string, Job>;
}

/** What a publisher chooses for a message. */
export interface JobShape {
  readonly bytes: number;
  /** The key of its group, or its target. */
  readonly key: string;
  readonly priority: number;
  /** It is scheduled for this long after its publish. 0 if it is not scheduled. */
  readonly delayMs: number;
}

/** One copy of a published message. A fanout has one for each queue. */
export interface Job extends JobShape {
  readonly id: number;
  /** The connection that has sent it. */
  readonly sender: object;
  readonly sentAtMs: number;
  /** The queue that must deliver it next, and from when on. */
  queue: JobQueue;
  dueAtMs: number;
  doneAtMs: number;
  /** A rejection may be lost, so the former queues may deliver it too. */
  readonly visited: Set<JobQueue>;
  isConfirmed: boolean;
  /** `done`: acknowledged, refused, purged or abandoned. */
  state: 'waiting' | 'held' | 'done';
  deathCount: number;
  deliveryCount: number;
  unmarkedCount: number;
  /** For how long it was due beside an idle worker. */
  idleMs: number;
}

/** A publish, a purge or a call that has no answer yet. */
export interface Request {
  readonly what: string;
  readonly queue: JobQueue;
  readonly patienceMs: number;
  /** `no`: it may wait for an operator. `if idle`: it may wait while its queue has no idle worker. */
  readonly isOwed: 'no' | 'if idle' | 'unless the disk is taken' | 'always';
  waitedMs: number;
}

export function bodyOf({ id, bytes }: Pick<Job, 'id' | 'bytes'>): string {
  return ''.padEnd(bytes, `${id} `);
}

export const isFair = (policy: JobQueue['policy']): boolean => policy['message-group-order'] === 'fair';
const hasRate = ({ policy }: JobQueue): boolean => policy['delivery-rate-period'] === HOUR_MS;
const hasSingleSlots = ({ policy }: JobQueue): boolean => policy['message-group-concurrency'] === 1;
/** In a fair queue, a group with several slots has no order. */
const hasOrder = (queue: JobQueue): boolean => !isFair(queue.policy) || hasSingleSlots(queue);
const hasLongRetries = ({ policy }: JobQueue): boolean => policy['delayed-retry-min'] === HOUR_MS;

/** A length limit excuses any refusal, unless the queue has abandoned letters and far fewer jobs than that limit. */
function mayBeFull({ policy, jobs, abandoned }: JobQueue): boolean {
  return 'max-length' in policy && (abandoned.size === 0 || 2 * jobs.size >= Number(policy['max-length']));
}

export class JobLedger {
  /** By the id of the message. */
  readonly jobs: (readonly Job[])[] = [];
  readonly requests = new Set<Request>();
  /** The first violation of each kind for each sort of queue. */
  readonly standstills = new Map<string, string>();
  healedAtMs = Number.POSITIVE_INFINITY;
  isDiskTaken = false;
  /** Whether a connection was lost. */
  hasLosses = false;
  /** The time of the last confirm or acknowledgement that has brought the end nearer. */
  progressAtMs = 0;
  /** Differs between two lives in which the clients have seen something different. */
  fingerprint = 0;
  private earlyCount = 0;
  /** Those of all processes that have run during a delivery. */
  private readonly meters = new Set<{ readonly forgottenRestCount: number }>();
  private readonly world: BrokerWorld;
  /** By consumer, sender, and key with priority: the id of the last first delivery. */
  private readonly lastIds = new WeakMap<object, Map<object, Map<string, number>>>();

  constructor(world: BrokerWorld) {
    this.world = world;
  }

  get isHealed(): boolean {
    return this.world.nowMs >= this.healedAtMs;
  }

  report(kind: string, { name }: QueuePlan, text: string): void {
    if (this.isHealed) this.standstills.getOrInsert(`${kind} ${name.replace(/\d+$/, '')}`, `${kind}: ${name} ${text}`);
  }

  onSent(queues: readonly JobQueue[], sender: object, shape: JobShape): readonly Job[] {
    const common = {
      id: this.jobs.length,
      ...shape,
      sender,
      sentAtMs: this.world.nowMs,
      dueAtMs: 0,
      doneAtMs: Infinity,
    };
    const counts = { deathCount: 0, deliveryCount: 0, unmarkedCount: 0, idleMs: 0 };
    const jobs = queues.map(
      (queue): Job => ({ ...common, ...counts, queue, visited: new Set(), isConfirmed: false, state: 'waiting' }),
    );
    this.jobs.push(jobs);
    for (const job of jobs) {
      // During the faults, a group may have a delivery that no client sees.
      if (!this.isHealed && (hasRate(job.queue) || hasLongRetries(job.queue))) job.queue.pausedKeys.add(job.key);
      this.enter(job, job.queue, job.delayMs);
    }
    return jobs;
  }

  /** A queue with a TTL has no workers, so its jobs are due in its target. */
  private enter(job: Job, queue: JobQueue, delayMs = 0): void {
    const ttlMs = queue.policy['message-ttl'];
    if (ttlMs !== undefined) {
      this.die(job, queue, delayMs + Number(ttlMs));
      return;
    }
    job.queue.jobs.delete(job);
    queue.jobs.add(job);
    job.visited.add(queue);
    Object.assign(job, { queue, state: 'waiting', dueAtMs: this.world.nowMs + delayMs, idleMs: 0 });
  }

  private die(job: Job, { targets, abandoned }: JobQueue, delayMs: number): void {
    job.deathCount++;
    const target = targets.find(({ name }) => name === job.key) ?? targets[0];
    if (target !== undefined) this.enter(job, target, delayMs);
    else {
      abandoned.add(job);
      this.finish(job);
    }
  }

  onAnswer(jobs: readonly Job[], queue: JobQueue, isConfirmed: boolean): void {
    this.note(jobs[0]!);
    this.progressAtMs = this.world.nowMs;
    for (const job of jobs) {
      job.isConfirmed = isConfirmed;
      job.dueAtMs += this.world.nowMs - job.sentAtMs;
      if (!isConfirmed) this.finish(job);
    }
    const isExcused = mayBeFull(queue) || jobs[0]!.sentAtMs < this.healedAtMs;
    if (isConfirmed || isExcused) return;
    const isDuplicate =
      'message-deduplication' in queue.policy && [...queue.jobs].some(({ key }) => key === jobs[0]!.key);
    if (!isDuplicate) this.report('refusal', queue, 'is not full, but refuses a new job');
  }

  /** @param consumer the connection that has got it */
  onDelivery(queue: JobQueue, consumer: object, body: string, isRedelivered: boolean): Job {
    const job = this.jobs[Number.parseInt(body, 10)]?.find(({ visited }) => visited.has(queue));
    assert.ok(job !== undefined, `${queue.name} delivers a job that cannot be there: ${body.slice(0, 20)}`);
    const must = (isTrue: boolean, text: string): void => assert.ok(isTrue, `job ${job.id} of ${queue.name} ${text}`);
    this.note(job);
    must(body === bodyOf(job), 'has another body');
    must(this.world.nowMs >= Math.floor(job.sentAtMs) + job.delayMs, 'comes before its time');
    // A job that has died may have entered the queue again.
    must(isRedelivered || job.unmarkedCount++ <= job.deathCount, 'is delivered again, but not marked as redelivered');
    const isPeaceful = !this.hasLosses && this.world.ledger.faultsAtMs.length === 0;
    must(job.state === 'waiting' || job.deliveryCount === 0 || !isPeaceful, `is delivered while it is ${job.state}`);
    if (!isRedelivered && job.deathCount === 0) {
      const ids = this.lastIds.getOrInsert(consumer, new Map()).getOrInsert(job.sender, new Map());
      const line = `${job.key} ${job.priority}`;
      const isOrdered = hasOrder(queue) && job.delayMs === 0;
      must(job.id > (ids.get(line) ?? -1) || !isOrdered, `comes after job ${ids.get(line)}`);
      ids.set(line, job.id);
      this.checkStarvation(job);
    }
    if (hasSingleSlots(queue)) {
      // This also holds for retries, for other consumers, and after a failover.
      const group = [...queue.jobs].filter(({ sender, key }) => sender === job.sender && key === job.key);
      const earlier = group.find(({ id, isConfirmed }) => id < job.id && isConfirmed);
      must(earlier === undefined, `is delivered before job ${earlier?.id} of its group is done`);
      if (group.length > 1) this.world.tally('order in a fair group');
    }
    if (hasRate(queue)) {
      queue.pausedKeys.add(job.key);
      if ((queue.served.get(job.key) ?? job) !== job) this.earlyCount++;
      must(this.earlyCount <= this.forgottenRestCount(), 'comes too early for the rate of its group');
      if (job.isConfirmed) queue.served.set(job.key, job);
    }
    job.deliveryCount++;
    if (job.queue === queue && job.state === 'waiting') job.state = 'held';
    return job;
  }

  /** Each rest that a node has counted as forgotten excuses one early delivery. */
  private forgottenRestCount(): number {
    for (const node of this.world.nodes) {
      const meters = this.world.brokerOf(node)?.broker?.meters;
      if (meters !== undefined) this.meters.add(meters);
    }
    return [...this.meters].reduce((sum, { forgottenRestCount }) => sum + forgottenRestCount, 0);
  }

  private checkStarvation({ queue, sentAtMs, priority }: Job): void {
    const sinceMs = sentAtMs - PATIENCE_MS;
    if (sinceMs < this.healedAtMs) return;
    const letters = [...queue.jobs].filter(
      (job) => job.deathCount > 0 && job.priority >= priority && this.isDue(job, sinceMs),
    );
    if (letters.length === 0) return;
    this.report('starvation', queue, `delivers a job that was sent 30 s after ${letters.length} dead letters were due`);
  }

  /** @param how `requeue` also if the connection is lost */
  onSettled(job: Job, queue: JobQueue, how: 'ack' | 'requeue' | 'reject'): void {
    if (how === 'requeue' && hasLongRetries(queue)) queue.pausedKeys.add(job.key);
    if (how === 'ack') this.finish(job);
    else if (job.state === 'done' || job.queue !== queue)
      job.deathCount += Number(how === 'reject'); // a repetition
    else if (how === 'reject') this.die(job, queue, 0);
    else this.enter(job, queue);
  }

  finish(job: Job): void {
    if (job.state === 'done') return;
    this.progressAtMs = this.world.nowMs;
    job.state = 'done';
    job.doneAtMs = this.world.nowMs;
    job.queue.jobs.delete(job);
  }

  private note({ id }: Job): void {
    this.fingerprint = (Math.imul(this.fingerprint, 31) + id + Math.round(this.world.nowMs * 1000)) | 0;
  }

  private isDue(job: Job, atMs: number): boolean {
    const isExcused = job.queue.pausedKeys.has(job.key) || (job.deathCount > 0 && this.isDiskTaken);
    return job.isConfirmed && job.state === 'waiting' && job.dueAtMs <= atMs && !isExcused;
  }

  /** Adds the time since the last call to all waits that have no excuse. */
  judge(queues: readonly JobQueue[], passedMs: number): void {
    const hasIdleWorker = ({ workers }: JobQueue): boolean => workers.some(({ isIdle }) => isIdle);
    for (const queue of queues.filter(hasIdleWorker)) {
      const due = [...queue.jobs].filter((job) => this.isDue(job, this.world.nowMs));
      for (const job of due) job.idleMs += passedMs;
      const { patienceMs = PATIENCE_MS } = queue;
      if (!due.some(({ idleMs }) => idleMs > patienceMs)) continue;
      const what = due.some(({ deathCount }) => deathCount > 0) ? 'dead letters' : 'jobs';
      this.report(
        'idle worker',
        queue,
        `has waited for ${patienceMs / 1000} s, although ${due.length} ${what} are due`,
      );
    }
    for (const request of this.requests) {
      const { what, queue, isOwed, patienceMs } = request;
      const isExcused = isOwed === 'no' || (isOwed === 'if idle' && !hasIdleWorker(queue)) || this.isDiskTaken;
      if (isOwed === 'always' || !isExcused) request.waitedMs += passedMs;
      if (request.waitedMs <= patienceMs) continue;
      const kind = queue.vhost === BYSTANDER ? 'waiting bystander' : `waiting ${what}`;
      this.report(kind, queue, `has not answered a ${what} for ${patienceMs / 1000} s`);
    }
  }
}
