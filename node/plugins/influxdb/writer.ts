/**
 * The task of an exchange: writes its stored messages to InfluxDB, one batch at a time. A message leaves its queue when
 * InfluxDB has stored or rejected its line. Every other result is retried within the run, which keeps the gauge visible.
 */
import type { ExchangeQueue, StoredDelivery, Task } from '../../plugin-api/index.ts';
import { type Answer, Client } from './client.ts';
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
/** Status 400 has other causes too, such as HTTP on a port for HTTPS. They must not discard points. */
const ABOUT_LINES = /partial write|unable to parse|parsing failed|line protocol|field type conflict|\bpoints\b/i;
/** Versions 1 and 2 have stored all lines but this many. */
const DROPPED = /partial write: .* dropped=(\d+)( for database: [^"]*)?"\s*\}$/;
/** Version 3 has stored all lines but those that it lists. */
const LISTED = /^\{\s*"error":\s*"partial write of line protocol/;

export class Writer {
  private readonly task: Task;
  private readonly target: Target;
  private readonly client: Client;
  private readonly points: Point[] = [];
  private isWriting = false;

  constructor(task: Task, target: Target) {
    this.task = task;
    this.target = target;
    this.client = new Client(task, target);
    for (const name of ['written', 'invalid', 'rejected']) task.count(name, 0);
  }

  consume(queue: ExchangeQueue): void {
    queue.consume(LIMITS, (delivery) => {
      this.encode(delivery);
      if (!this.isWriting) this.task.after(0, () => this.writeAll());
      this.isWriting = true;
    });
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

  /** Halves a refused batch until the number of rejected lines is known. Lines that are written twice are one point. */
  private async write(batch: readonly Point[]): Promise<void> {
    const refusal = await this.send(batch.map(({ line }) => line).join('\n'));
    let rejected = 0;
    if (refusal !== null) {
      rejected = batch.length === 1 ? 1 : Math.min(batch.length, rejectedCountOf(refusal));
      if (rejected === 0) {
        await this.write(batch.slice(0, batch.length >> 1));
        return this.write(batch.slice(batch.length >> 1));
      }
      this.task.warn(`InfluxDB has rejected a point: status ${refusal.status} ${refusal.text}`);
    }
    this.task.count('rejected', rejected);
    this.task.count('written', batch.length - rejected);
    for (const { delivery } of batch) delivery.settle();
  }

  /** Repeats the request until InfluxDB decides about the lines. Returns null if it has stored all of them. */
  private async send(lines: string): Promise<Answer | null> {
    const { task, target } = this;
    for (let pauseMs = RETRY_MS_MIN; ; pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
      const answer = await this.client.write(lines).catch((fault: Error) => fault.message);
      if (typeof answer !== 'string' && isFinal(answer)) {
        task.setOutage(null);
        return answer.status === 204 ? null : answer;
      }
      const problem = typeof answer === 'string' ? answer : `status ${answer.status} ${answer.text}`;
      task.setOutage(`InfluxDB at ${target.host}:${target.port}: ${problem}`);
      await new Promise<void>((resolve) => task.after(pauseMs, resolve));
    }
  }
}

/** Returns 0 unless the answer says that the other lines are stored. */
function rejectedCountOf({ text }: Answer): number {
  return LISTED.test(text) ? text.split('"line_number":').length - 1 : Number(DROPPED.exec(text)?.[1] ?? 0);
}

function isFinal({ status, text }: Answer): boolean {
  return status === 204 || status === 413 || status === 422 || (status === 400 && ABOUT_LINES.test(text));
}
