/**
 * A linked list of messages in order of position, from which any message can be removed in constant time.
 *
 * An insertion is fast near the end and near the front, where new and returned messages belong.
 */
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';

export class Cell {
  readonly item: QueuedMessage;
  previous: Cell | null = null;
  next: Cell | null = null;

  constructor(item: QueuedMessage) {
    this.item = item;
  }
}

export class PositionList {
  first: Cell | null = null;
  private last: Cell | null = null;

  insert<Inserted extends Cell>(cell: Inserted): Inserted {
    const next = this.after(cell.item.position);
    this.join(next === null ? this.last : next.previous, cell);
    this.join(cell, next);
    return cell;
  }

  /** Returns the first cell after a position. The search begins at the nearer end. */
  private after(position: number): Cell | null {
    const { first, last } = this;
    if (last === null || last.item.position < position) return null;
    let next = 2 * position < first!.item.position + last.item.position ? first! : last;
    while (next.item.position < position) next = next.next!;
    while (next.previous !== null && next.previous.item.position > position) next = next.previous;
    return next;
  }

  remove(cell: Cell): void {
    this.join(cell.previous, cell.next);
  }

  private join(previous: Cell | null, next: Cell | null): void {
    if (previous === null) this.first = next;
    else previous.next = next;
    if (next === null) this.last = previous;
    else next.previous = previous;
  }
}
