/**
 * Messages that wait outside the `Arrivals` of their lane, by position. The pager frees their contents and reads them
 * again. A subclass only chooses the order in which its messages leave.
 */
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import { PositionMap } from '../collections/position-map.ts';
import { Shelf } from './shelf.ts';
import { Sums } from './sums.ts';

export class PagedList extends Shelf {
  count = 0;
  /** The size of the bodies. */
  bytes = 0;
  private items = new PositionMap();
  /** The messages that have got a place on the shelf in this turn. */
  private fresh: QueuedMessage[] | null = null;

  /** Returns the object of a message, which may have no content. */
  find(position: number): QueuedMessage | null {
    return this.items.get(position);
  }

  /** Iterates over the objects in no particular order. Nothing may be added or removed meanwhile. */
  values(): Iterable<QueuedMessage> {
    return this.items.values();
  }

  /** Returns the first `countMax` wanted objects at or after `from`. */
  list(from: number, countMax: number, isWanted = (_item: QueuedMessage) => true): QueuedMessage[] {
    return this.items.list(from, countMax, isWanted);
  }

  add(item: QueuedMessage): void {
    this.count++;
    this.bytes += item.bodyBytes;
    this.keep(item);
  }

  /** Removes a message that has an object. */
  remove(item: QueuedMessage): void {
    this.count--;
    this.bytes -= item.bodyBytes;
    this.forget(item);
  }

  /** Removes all messages, and returns those that have an object. */
  takeAll(): QueuedMessage[] {
    const all = [...this.items.values()];
    this.unshelveAll();
    this.items = new PositionMap();
    this.count = this.bytes = 0;
    return all;
  }

  /** Returns whether the list has a message without its content. */
  lacks(position: number): boolean {
    return this.items.get(position)?.message === null;
  }

  /** Takes the content of a message that was read, if the list lacks it. Returns the message of the list then. */
  load(read: QueuedMessage): QueuedMessage | null {
    const item = this.items.get(read.position);
    if (item === null || item.message !== null) return null;
    item.message = read.message;
    this.shelve(item);
    return item;
  }

  /** Copies the new contents out of the chunks in which they arrived or were read, because they may stay for long. */
  endTurn(): void {
    const { fresh } = this;
    if (fresh === null) return;
    this.fresh = null;
    for (let i = 0; i < fresh.length; i++) if (this.mayStay(fresh[i]!)) fresh[i]!.message?.own();
  }

  protected mayStay({ position }: QueuedMessage): boolean {
    return this.items.get(position) !== null;
  }

  protected keep(item: QueuedMessage): void {
    this.items.add(item);
    this.shelve(item);
  }

  protected forget(item: QueuedMessage): void {
    this.items.delete(item.position);
    this.unshelve(item);
  }

  protected override shelve(item: QueuedMessage): void {
    super.shelve(item);
    this.fresh ??= [];
    this.fresh.push(item);
  }
}

/** A list that may have millions of messages. So it keeps only the position of most messages that are not in memory. */
export abstract class SparseList extends PagedList {
  /** The messages without an object. */
  readonly onDisk = new Sums();

  /** Returns whether the list has a message for which `find` returns null. */
  protected abstract hasPosition(position: number): boolean;

  protected abstract keepsObject(item: QueuedMessage): boolean;

  override free(item: QueuedMessage): void {
    super.free(item);
    if (this.keepsObject(item)) return;
    this.forget(item);
    this.onDisk.tally(item, 1);
  }

  override lacks(position: number): boolean {
    return this.find(position) === null ? this.hasPosition(position) : super.lacks(position);
  }

  override load(read: QueuedMessage): QueuedMessage | null {
    if (this.find(read.position) !== null || !this.hasPosition(read.position)) return super.load(read);
    this.onDisk.tally(read, -1);
    this.keep(read);
    return read;
  }

  override takeAll(): QueuedMessage[] {
    this.onDisk.clear();
    return super.takeAll();
  }
}
