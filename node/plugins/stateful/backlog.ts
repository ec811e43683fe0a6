/**
 * The messages that wait for one destination, which is full or unavailable, while the other destinations continue.
 *
 * They are in a queue of the exchange, behind a note that names the destination. The note stays unsettled until the queue is
 * empty and may serve another destination.
 */
import type {
  ExchangeQueue,
  ExchangeTask,
  StoredDelivery,
  StoredMessage,
  TaskBinding,
} from '../../plugin-api/index.ts';
import { encode, noteOf, pause } from './journal.ts';
import type { Kind } from './kinds.ts';

const LIMITS = { prefetch: 1024, bytesMax: 2 * 1024 * 1024 };
const RETRY_MS_MIN = 20;
export const RETRY_MS_MAX = 1000;
/** The destination of messages without bindings. */
export const ALTERNATE = 'a queue of the alternate exchange';

/** The result is part of the stored format, and of warnings. */
export function destinationOf({ destinationType, destination }: TaskBinding): string {
  return `${destinationType === 'exchange' ? 'a queue of exchange' : 'queue'} '${destination}'`;
}

export class Backlog {
  /** Null while the backlog is free. */
  destination: string | null = null;
  /** For the messages of earlier runs, this is an estimate. */
  bytes = 0;
  private readonly task: ExchangeTask;
  private readonly kind: Kind;
  private readonly queue: ExchangeQueue;
  private note: StoredDelivery | null = null;
  private readonly held: StoredDelivery[] = [];
  private isWorking = false;
  private earlierCount = 0;

  constructor(task: ExchangeTask, kind: Kind, name: string) {
    this.task = task;
    this.kind = kind;
    this.queue = task.queue(name);
  }

  /** Resolves when `destination` is known. */
  async open(): Promise<void> {
    this.earlierCount = await this.queue.count();
    this.queue.consume(LIMITS, (record) => this.onRecord(record));
    while (this.destination === null && (await this.queue.count()) > 0) await pause(this.task, RETRY_MS_MIN);
  }

  async count(): Promise<number> {
    return this.destination === null ? 0 : Math.max(0, (await this.queue.count()) - 1);
  }

  /** Resolves when the messages are durable. */
  async add(destination: string, messages: readonly StoredMessage[]): Promise<void> {
    const records = this.destination === null ? [encode({ destination }), ...messages] : messages;
    this.destination = destination;
    for (const { memoryBytes } of messages) this.bytes += memoryBytes;
    await Promise.all(records.map((record) => this.queue.add(record)));
  }

  /** Must not overlap with `add`. */
  async freeIfEmpty(): Promise<void> {
    if (this.note === null || this.isWorking || (await this.count()) > 0) return;
    this.note.settle();
    await this.queue.purge(); // waits until the settles are durable
    this.note = null;
    this.destination = null;
    this.bytes = 0;
  }

  private onRecord(record: StoredDelivery): Promise<void> | void {
    const note = noteOf<{ destination: string }>(record);
    if (note !== null) {
      // After a failover of the queue, the same note comes again.
      if (this.note?.id !== record.id) this.note?.settle();
      this.note = record;
      this.destination = note.destination;
      return;
    }
    this.bytes += this.earlierCount * record.memoryBytes;
    this.earlierCount = 0;
    this.held.push(record);
    if (!this.isWorking) return this.work();
  }

  /** After a rejection, it sends one message at a time, and twice as many after each success. */
  private async work(): Promise<void> {
    const { task, held } = this;
    this.isWorking = true;
    for (let count = 1, pauseMs = RETRY_MS_MIN; held.length > 0; ) {
      const messages = held.splice(0, count);
      const bindings = task.bindings().filter((binding) => destinationOf(binding) === this.destination);
      const results = await Promise.all(messages.map((message) => this.send(message, bindings)));
      const rejected = messages.filter((_, index) => !results[index]);
      count = rejected.length > 0 ? 1 : Math.min(2 * count, LIMITS.prefetch);
      pauseMs = rejected.length > 0 ? Math.min(2 * pauseMs, RETRY_MS_MAX) : RETRY_MS_MIN;
      if (rejected.length === 0) continue;
      held.unshift(...rejected);
      task.count('retries');
      task.warn(`messages wait for ${this.destination}, which is full or unavailable`);
      await pause(task, pauseMs);
    }
    this.isWorking = false;
  }

  /** Returns false if the message was rejected. It is dropped if its binding has been removed. */
  private async send(message: StoredDelivery, bindings: readonly TaskBinding[]): Promise<boolean> {
    const keys = this.kind.isDirect ? this.kind.keysOf(message) : null;
    const binding = bindings.find(({ routingKey }) => keys?.includes(routingKey) ?? true);
    if (binding !== undefined || this.destination === ALTERNATE) {
      // A binding that is newer than the message gets it as a replay.
      const copy = binding !== undefined && binding.order > message.bindingOrder ? binding.order : 0;
      const isRetry = binding === undefined || binding.destinationType === 'exchange'; // it may have other queues
      const outcome = await this.task.publish(message, { bindings: binding ? [binding] : [], copy, isRetry });
      if (outcome === 'rejected') return false;
    }
    message.settle();
    this.bytes = Math.max(0, this.bytes - message.memoryBytes);
    return true;
  }
}
