/**
 * Keeps the messages that the broker moves out of a queue before a backup has read them: dead letters, returns to the tail,
 * moves by an operator, and what a shovel or the task of an exchange acknowledges.
 *
 * While a watch lasts, each such message is either in the log or in the watch. One whose content is only on disk stays in
 * the log until it has been read. Messages that clients consume are not kept.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import { QueuedMessage } from '../../../../proto/entry/queued-message.ts';

/** The next position to read in each lane. 0 if it is absent. */
export type Cursors = Readonly<Record<number, number>>;

/** The memory that several watches share. The last message may exceed it. */
export interface WatchBudget {
  freeBytes: number;
}

export class BackupWatches {
  readonly watches = new Set<BackupWatch>();
  /** The messages that are finished as soon as their content has been read. */
  readonly leaving = new Set<QueuedMessage>();

  wants(item: QueuedMessage): boolean {
    for (const watch of this.watches) if (watch.wants(item)) return true;
    return false;
  }

  /** @param isToTail the message stays in this queue, so a watch that is not cut yet will include its new position */
  keep(item: QueuedMessage, message: Message, isToTail = false): void {
    for (const watch of this.watches)
      if (watch.wants(item) && !(isToTail && watch.end === null)) watch.keep(item, message);
  }

  /** Call it when the queue is deleted. An unsettled message may be on its way to another queue. */
  onDeleted(hasUnsettled: boolean): void {
    if (hasUnsettled) return;
    for (const watch of this.watches) watch.state = 'deleted';
    this.watches.clear();
  }

  /** Call it when this node stops leading the queue. */
  stop(): void {
    for (const watch of this.watches) watch.close();
    this.leaving.clear();
  }
}

export class BackupWatch {
  /** `deleted`: the queue is gone, and the watch has all that has left it. `closed`: it may have missed messages. */
  state: 'open' | 'deleted' | 'closed' = 'open';
  /** The end of the queue at `cut`. Later messages are not kept. */
  end: number | null = null;
  /** The kept messages, in the order of their departure. */
  items: QueuedMessage[] = [];
  bytes = 0;
  private readonly backupWatches: BackupWatches;
  private readonly queue: { readonly nextPosition: number };
  private readonly budget: WatchBudget;
  private readonly from: number;
  private cursors: Cursors = {};

  /** @param from all positions below it have been read */
  constructor(backupWatches: BackupWatches, queue: BackupWatch['queue'], budget: WatchBudget, from: number) {
    this.backupWatches = backupWatches;
    this.queue = queue;
    this.budget = budget;
    this.from = from;
    backupWatches.watches.add(this);
  }

  cut(): void {
    this.end ??= this.queue.nextPosition;
  }

  wants({ isPersistent, lane, position }: QueuedMessage): boolean {
    return isPersistent && position >= (this.cursors[lane] ?? this.from) && position < (this.end ?? Infinity);
  }

  keep({ epoch, position, lane, bodyBytes }: QueuedMessage, message: Message): void {
    if (this.budget.freeBytes <= 0) {
      this.close();
      return;
    }
    message.own();
    this.items.push(new QueuedMessage(epoch, position, message, lane, true, bodyBytes, 0, 0));
    this.count(message.memoryBytes);
  }

  /** Frees the messages that the reader has passed. */
  advance(cursors: Cursors): void {
    this.cursors = cursors;
    this.items = this.items.filter((item) => this.wants(item));
    this.count(this.items.reduce((sum, { message }) => sum + message!.memoryBytes, 0) - this.bytes);
  }

  close(): void {
    this.state = 'closed';
    this.items = [];
    this.count(-this.bytes);
    this.backupWatches.watches.delete(this);
  }

  private count(bytes: number): void {
    this.bytes += bytes;
    this.budget.freeBytes -= bytes;
  }
}
