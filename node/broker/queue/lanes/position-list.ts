/** A list of one lane that may keep nothing of a message but its position. Its messages can leave in any order. */
import { PositionSet } from '../../../../proto/base/collections/position-set.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import { SparseList } from '../pager/paged-list.ts';

export abstract class PositionList extends SparseList {
  readonly positions = new PositionSet();

  /** Infinity if there is no message. */
  get first(): number {
    return this.count === 0 ? Number.POSITIVE_INFINITY : this.positions.first(0);
  }

  /** -1 if there is no message. */
  get last(): number {
    return this.count === 0 ? -1 : this.positions.last(this.positions.rangeCount - 1);
  }

  /** Returns a message if it has its content. */
  get(position: number): QueuedMessage | null {
    const item = this.find(position);
    return item?.message ? item : null;
  }

  override add(item: QueuedMessage): void {
    this.positions.add(item.position, item.position);
    super.add(item);
  }

  override remove(item: QueuedMessage): void {
    this.positions.remove(item.position, item.position);
    super.remove(item);
  }

  /** Removes a message that has no object in the list. */
  claim(item: QueuedMessage): void {
    super.load(item);
    this.remove(item);
  }

  override takeAll(): QueuedMessage[] {
    this.positions.clear();
    return super.takeAll();
  }

  protected hasPosition(position: number): boolean {
    return this.positions.has(position);
  }

  override load(read: QueuedMessage): QueuedMessage | null {
    const item = super.load(read);
    if (item !== null) item.dueAtMs = 0; // the log may have one that does not apply
    return item;
  }

  /** Loads the messages that an operator has read. @param next see `Read` */
  onRead(_from: number, items: readonly QueuedMessage[], _next: number): void {
    for (const item of items) this.load(item);
  }

  /** Returns the first position at or after `from` whose content is only on disk, or Infinity. */
  firstOnDisk(from: number): number {
    for (const ranges = this.positions.cursor(from); ranges.hasRange; ranges.next()) {
      for (let at = ranges.first; at <= ranges.last; at++) if (this.get(at) === null) return at;
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Returns the positions without those of some messages. */
  positionsExcept(items: Iterable<QueuedMessage>): PositionSet {
    const positions = this.positions.copy();
    for (const { position } of items) positions.remove(position, position);
    return positions;
  }
}
