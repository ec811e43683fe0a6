/**
 * The task of an exchange: writes its stored messages to InfluxDB, one batch at a time. A message leaves its queue when
 * InfluxDB has stored or rejected its line. Every other result is retried within the run, which keeps the gauge visible.
 * Points that exceed a limit of the server go to the end of the queue, so that they block no others.
 */
import type { ExchangeQueue, StoredDelivery, Task } from '../../plugin-api/index.ts';
import { verdictOf } from './answers.ts';
import { Client } from './client.ts';
import { InvalidPoint, lineOf } from './line.ts';
import type { Target } from './settings.ts';

interface Point {
  readonly line: string;
  readonly delivery: StoredDelivery;
}

const BATCH_POINTS_MAX = 5000;
const BATCH_CHARACTERS_MAX = 512 * 1024;
/** The next batch is encoded while InfluxDB writes one. */
const LIMITS = { prefetch: 2 * BATCH_POINTS_MAX, bytesMax: 8 * 1024 * 1024 };
const RETRY_MS_MIN = 100;
const RETRY_MS_MAX = 5000;

export class Writer {
  private readonly task: Task;
  private readonly target: Target;
  private readonly client: Client;
  private readonly points: Point[] = [];
  private readonly queue: ExchangeQueue;
  private isWriting = false;
  private progressAtMs = Number.NEGATIVE_INFINITY;

  constructor(task: Task, target: Target, queue: ExchangeQueue) {
    this.queue = queue;
    this.task = task;
    this.target = target;
    this.client = new Client(task, target);
    for (const name of ['written', 'invalid', 'rejected']) task.count(name, 0);
  }

  start(): void {
    this.queue.consume(LIMITS, (delivery) => {
      // Only a postponed point has come to the queue later than it was stored.
      if (delivery.queuedAtMs <= delivery.storedAtMs) this.add(delivery);
      else
        this.task.after(Math.max(0, delivery.queuedAtMs + this.target.timeout - this.task.nowMs()), () =>
          this.add(delivery),
        );
    });
  }

  private add(delivery: StoredDelivery): void {
    this.encode(delivery);
    if (!this.isWriting) this.task.after(0, () => this.writeAll());
    this.isWriting = true;
  }

  private encode(delivery: StoredDelivery): void {
    try {
      this.points.push({ line: lineOf(delivery, this.target.tags), delivery });
    } catch (refusal) {
      if (!(refusal instanceof InvalidPoint)) throw refusal;
      this.task.count('invalid');
      this.task.warn(`a message with routing key '${delivery.routingKey}' was not stored: ${refusal.message}`);
      delivery.settle();
    }
  }

  private async writeAll(): Promise<void> {
    while (this.points.length > 0) {
      let count = 0;
      let characters = 0;
      for (const { line } of this.points) {
        characters += line.length;
        if (++count === BATCH_POINTS_MAX || characters >= BATCH_CHARACTERS_MAX) break;
      }
      await this.write(this.points.splice(0, count));
    }
    this.isWriting = false;
  }

  /** Halves a refused batch until the fate of its lines is known. Lines that are written twice are one point. */
  private async write(batch: readonly Point[]): Promise<void> {
    const { task } = this;
    const { verdict, problem } = await this.send(batch.map(({ line }) => line).join('\n'));
    let rejected = 0;
    if (verdict.type !== 'stored') {
      rejected = batch.length === 1 ? 1 : Math.min(batch.length, verdict.count);
      if (rejected === 0 || (verdict.type === 'limited' && rejected < batch.length)) {
        await this.write(batch.slice(0, batch.length >> 1));
        return this.write(batch.slice(batch.length >> 1));
      }
      if (verdict.type === 'limited') return this.postpone(batch, problem);
      task.warn(`InfluxDB has rejected a point: ${problem}`);
    }
    this.progressAtMs = task.nowMs();
    task.setOutage(null);
    task.count('rejected', rejected);
    task.count('written', batch.length - rejected);
    for (const { delivery } of batch) delivery.settle();
  }

  /** Moves the points to the end of the queue. */
  private async postpone(batch: readonly Point[], problem: string): Promise<void> {
    const { task } = this;
    const text = `points wait for a limit of InfluxDB: ${problem}`;
    if (task.nowMs() - this.progressAtMs >= this.target.timeout) task.setOutage(text);
    else task.warn(text);
    await Promise.all(batch.map(({ delivery }) => this.queue.add(delivery)));
    for (const { delivery } of batch) delivery.settle();
  }

  /** Repeats the request until InfluxDB decides about the lines. */
  private async send(lines: string) {
    const { task, target } = this;
    for (let pauseMs = RETRY_MS_MIN; ; pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
      const answer = await this.client.write(lines).catch((fault: Error) => fault.message);
      const problem = typeof answer === 'string' ? answer : `status ${answer.status} ${answer.text}`;
      const verdict = typeof answer === 'string' ? null : verdictOf(answer);
      if (verdict !== null && verdict.type !== 'outage') return { verdict, problem };
      task.setOutage(`InfluxDB at ${target.host}:${target.port}: ${problem}`);
      await new Promise<void>((resolve) => task.after(pauseMs, resolve));
    }
  }
}
