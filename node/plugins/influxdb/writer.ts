/**
 * The task of an exchange: writes its stored messages to InfluxDB, one batch at a time. A message leaves its queue when
 * InfluxDB has stored or rejected its line. Every other result is retried within the run, which keeps the gauge visible.
 * Points that exceed a limit of the server go to the end of the queue, so that they block no others. So do points that
 * are refused for an unclear reason, but only if InfluxDB stores another point. Otherwise the refusal is an outage.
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
/** The fractions of its multiples are spread evenly, so that a long run of bad points does not get all probes. */
const GOLDEN_RATIO = 0.618_033_988_75;

export class Writer {
  private readonly task: Task;
  private readonly target: Target;
  private readonly client: Client;
  private readonly points: Point[] = [];
  private readonly queue: ExchangeQueue;
  private isWriting = false;
  private probeFraction = 0;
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
      if (!wasPostponed(delivery)) this.add(delivery);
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
      const batch = this.points.splice(0, count);
      const isSuspect = batch.every(({ delivery }) => wasPostponed(delivery));
      await this.write(batch, isSuspect);
    }
    this.isWriting = false;
  }

  /**
   * Halves a refused batch until the fate of its lines is known. Lines that are written twice are one point.
   * @param isSuspect whether an unclear answer is blamed on the lines without a probe
   */
  private async write(batch: readonly Point[], isSuspect: boolean): Promise<void> {
    const { task } = this;
    const { verdict, problem } = await this.send(batch, isSuspect);
    const areHalvesSuspect = isSuspect || verdict.type === 'unclear';
    let rejected = 0;
    if (verdict.type !== 'stored') {
      rejected = batch.length === 1 ? 1 : Math.min(batch.length, verdict.count);
      if (rejected === 0 || (verdict.type === 'limited' && rejected < batch.length)) {
        await this.write(batch.slice(0, batch.length >> 1), areHalvesSuspect);
        return this.write(batch.slice(batch.length >> 1), areHalvesSuspect);
      }
      if (verdict.type === 'limited') return this.postpone(batch, `points wait for a limit of InfluxDB: ${problem}`);
      if (verdict.type === 'unclear') return this.postpone(batch, `a point is set aside for a retry: ${problem}`);
      task.warn(`InfluxDB has rejected a point: ${problem}`);
    }
    this.progressAtMs = task.nowMs();
    task.setOutage(null);
    task.count('rejected', rejected);
    task.count('written', batch.length - rejected);
    for (const { delivery } of batch) delivery.settle();
  }

  /** Moves the points to the end of the queue. */
  private async postpone(batch: readonly Point[], text: string): Promise<void> {
    const { task } = this;
    if (task.nowMs() - this.progressAtMs >= this.target.timeout) task.setOutage(text);
    else task.warn(text);
    await Promise.all(batch.map(({ delivery }) => this.queue.add(delivery)));
    for (const { delivery } of batch) delivery.settle();
  }

  /** Repeats the request until InfluxDB decides about the lines. */
  private async send(batch: readonly Point[], isSuspect: boolean) {
    const { task, target } = this;
    const lines = batch.map(({ line }) => line).join('\n');
    let canBlameLines = isSuspect;
    for (let pauseMs = RETRY_MS_MIN; ; pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
      const answer = await this.client.write(lines).catch((fault: Error) => fault.message);
      const problem = typeof answer === 'string' ? answer : `status ${answer.status} ${answer.text}`;
      const verdict = typeof answer === 'string' ? null : verdictOf(answer);
      if (verdict?.type === 'unclear' && !canBlameLines) {
        canBlameLines = await this.probe(batch);
        // The batch is sent again, because an outage may have ended just before the probe.
        if (canBlameLines) continue;
      } else if (verdict !== null && verdict.type !== 'outage') return { verdict, problem };
      canBlameLines = isSuspect;
      task.setOutage(`InfluxDB at ${target.host}:${target.port}: ${problem}`);
      await new Promise<void>((resolve) => task.after(pauseMs, resolve));
    }
  }

  /** Sends up to four waiting points, each alone, and returns whether InfluxDB has stored one. It settles none. */
  private async probe(batch: readonly Point[]): Promise<boolean> {
    const all = [...batch, ...this.points];
    const fresh = all.filter(({ delivery }) => !wasPostponed(delivery));
    const samples = [fresh, fresh, fresh, all].flatMap((points) => {
      this.probeFraction = (this.probeFraction + GOLDEN_RATIO) % 1;
      return points[Math.floor(this.probeFraction * points.length)] ?? [];
    });
    for (const { line } of new Set(samples)) {
      // A fault of the network proves nothing. The next request of the batch reports it.
      const answer = await this.client.write(line).catch(() => null);
      if (answer === null) return false;
      if (verdictOf(answer).type !== 'stored') continue;
      this.progressAtMs = this.task.nowMs();
      return true;
    }
    return false;
  }
}

/** Only a postponed point has come to the queue later than it was stored. */
function wasPostponed({ queuedAtMs, storedAtMs }: StoredDelivery): boolean {
  return queuedAtMs > storedAtMs;
}
