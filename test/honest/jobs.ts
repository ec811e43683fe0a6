/** The jobs of an application: the message of each, what should become of it, and which of them are done. */
import { randomBytes } from 'node:crypto';
import type { Options } from 'amqplib';
import { type Application, MB } from './installation.ts';

const TINY_BYTES = 100;
const SOON_MS = 150;
const DAY_MS = 86_400_000;
/** Each body is a part of this buffer, and begins at the index of its job. */
let material: Buffer | undefined;

export function bodyOf(index: number, bytes: number): Buffer {
  material ??= randomBytes(11 * MB);
  return material.subarray(index, index + bytes);
}

export class JobList {
  /** The jobs that must reach a worker, counted for each queue. */
  readonly dueCount: number;
  /** The jobs that the queue may keep: those for tomorrow, and those that are retried in an hour. */
  readonly laterCount: number;
  readonly failingCount: number;
  private readonly application: Application;
  private readonly failed = new Set<number>();
  private readonly done = new Map<string, Set<number>>();
  private readonly earlyJobs = new Set<number>();
  doneCount = 0;

  constructor(application: Application) {
    this.application = application;
    const indexes = Array.from({ length: application.jobs.count }, (_, index) => index);
    const due = indexes.filter((index) => !this.isForTomorrow(index));
    this.dueCount = due.length * application.queues.count;
    this.failingCount = due.filter((index) => this.isFailing(index)).length;
    const isRetriedLater = application.failures?.handling === 'long-delay';
    this.laterCount = indexes.length - due.length + (isRetriedLater ? this.failingCount : 0);
  }

  get isDone(): boolean {
    return this.doneCount === this.dueCount;
  }

  /** A release that does not know scheduled jobs delivers them at once. */
  get earlyCount(): number {
    return this.earlyJobs.size;
  }

  bodyOf(index: number): Buffer {
    const { bodyBytes, fullEvery } = this.application.jobs;
    return bodyOf(index, index % fullEvery === fullEvery - 1 ? bodyBytes : TINY_BYTES);
  }

  propertiesOf(index: number): Options.Publish {
    const { name, jobs, queues, route } = this.application;
    const delayMs = jobs.scheduled === 'soon' ? SOON_MS : DAY_MS;
    return {
      messageId: `${name}#${index}`,
      persistent: jobs.isPersistent,
      ...(queues.type === 'priority' && { priority: index % 6 }),
      headers: {
        application: name,
        ...(route.exchange === 'delayed' && { 'x-delay': SOON_MS }),
        ...(this.isScheduled(index) && { 'x-opt-delivery-time': { '!': 'long', value: Date.now() + delayMs } }),
      },
    };
  }

  /** Returns null for a message that is no job of this application. */
  indexOf(id: string): number | null {
    const [name, index] = id.split('#');
    return name === this.application.name ? Number(index) : null;
  }

  /** Records an attempt, and returns what the worker does with the job. */
  attempt(queue: string, index: number): 'acknowledge' | 'requeue' | 'reject' {
    if (this.isForTomorrow(index)) {
      this.earlyJobs.add(index);
      return 'acknowledge';
    }
    const handling = this.isFailing(index) && !this.failed.has(index) ? this.application.failures!.handling : null;
    if (handling === null || !/^(requeue|short-delay|retry-)/.test(handling)) this.finish(queue, index);
    if (handling === null) return 'acknowledge';
    this.failed.add(index);
    return /requeue|delay/.test(handling) ? 'requeue' : 'reject';
  }

  private finish(queue: string, index: number): void {
    const done = this.done.getOrInsertComputed(queue, () => new Set());
    if (!done.has(index)) this.doneCount++;
    done.add(index);
  }

  private isScheduled(index: number): boolean {
    return this.application.jobs.scheduled !== 'never' && index % 2 === 1;
  }

  private isForTomorrow(index: number): boolean {
    return this.application.jobs.scheduled === 'tomorrow' && this.isScheduled(index);
  }

  private isFailing(index: number): boolean {
    const { failures } = this.application;
    return failures !== null && index % failures.every === 0;
  }
}
