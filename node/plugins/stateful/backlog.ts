/**
 * The messages that wait for one destination, which is full or unavailable, while the other destinations continue.
 *
 * They are in a queue of the exchange, behind a note that names the destination. The note stays unsettled until the queue is
 * empty and may serve another destination.
 */
import type {
  ExchangeQueue,
  ExchangeTask,
  PublishOutcome,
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
/** The same for mandatory messages, which also go to later bindings. */
export const ANY_QUEUE = 'a queue';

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
  /** Mandatory messages without a route. Later messages pass them, until they fill `LIMITS`. */
  private readonly unrouted: StoredDelivery[] = [];
  private cancelRetry: (() => void) | null = null;
  private bindings: readonly TaskBinding[] = [];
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
    for (let count = 1, pauseMs = RETRY_MS_MIN; held.length > 0;) {
      if (this.bindings !== task.bindings()) held.unshift(...this.unrouted.splice(0));
      this.bindings = task.bindings();
      const own = this.bindings.filter((binding) => destinationOf(binding) === this.destination);
      const messages = held.splice(0, count);
      const results = await Promise.all(messages.map((message) => this.send(message, own)));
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

  private async retryUnrouted(): Promise<void> {
    this.held.unshift(...this.unrouted.splice(0));
    if (!this.isWorking) await this.work();
  }

  /** Returns false if the message was rejected. Without its binding, it is dropped unless it is mandatory. */
  private async send(message: StoredDelivery, bindings: readonly TaskBinding[]): Promise<boolean> {
    const keys = this.kind.isDirect ? this.kind.keysOf(message) : null;
    const matches = ({ routingKey }: TaskBinding): boolean => keys?.includes(routingKey) ?? true;
    const own = bindings.find(matches);
    const isAlternate = this.destination === ALTERNATE;
    let outcome = own !== undefined || isAlternate ? await this.publish(message, own) : 'unroutable';
    if (outcome === 'unroutable' && message.isMandatory && !isAlternate) {
      const others = this.bindings.filter((binding) => matches(binding) && destinationOf(binding) !== this.destination);
      outcome = await this.reroute(message, others);
      if (outcome === 'unroutable') {
        this.putAside(message);
        return true;
      }
    }
    if (outcome === 'rejected') return false;
    message.settle();
    this.bytes = Math.max(0, this.bytes - message.memoryBytes);
    return true;
  }

  private async reroute(message: StoredDelivery, bindings: readonly TaskBinding[]): Promise<PublishOutcome> {
    if (bindings.length === 0) return this.publish(message);
    // The destination of an older binding has the message already, or has it in its own backlog.
    if (bindings.some(({ order }) => order <= message.bindingOrder)) return 'confirmed';
    const outcomes = await Promise.all(bindings.map((binding) => this.publish(message, binding)));
    return outcomes.includes('rejected') ? 'rejected' : outcomes.includes('confirmed') ? 'confirmed' : 'unroutable';
  }

  private putAside(message: StoredDelivery): void {
    if (this.unrouted.push(message) > 1) return;
    this.task.warn(`mandatory messages wait for a binding, because they have lost their route to ${this.destination}`);
    this.cancelRetry?.();
    this.cancelRetry = this.task.after(RETRY_MS_MAX, () => this.retryUnrouted());
  }

  /** Without a binding, the alternate exchange gets the message. */
  private publish(message: StoredDelivery, binding?: TaskBinding): Promise<PublishOutcome> {
    // A binding that is newer than the message gets it as a replay.
    const isReplay = this.kind.keepsMessages && binding !== undefined && binding.order > message.bindingOrder;
    const isRetry = binding === undefined || binding.destinationType === 'exchange'; // it may have other queues
    const bindings = binding === undefined ? [] : [binding];
    return this.task.publish(message, { bindings, copy: isReplay ? binding.order : 0, isRetry });
  }
}
