/**
 * A linked list of messages in order of position, from which any message can be removed in constant time.
 *
 * An insertion is fast near the end and near the front, where new and returned messages belong.
 */
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';

export class Link {
  readonly item: QueuedMessage;
  previous: Link | null = null;
  next: Link | null = null;

  constructor(item: QueuedMessage) {
    this.item = item;
  }
}

export class PositionList {
  first: Link | null = null;
  private last: Link | null = null;

  insert<Inserted extends Link>(link: Inserted): Inserted {
    const next = this.after(link.item.position);
    this.join(next === null ? this.last : next.previous, link);
    this.join(link, next);
    return link;
  }

  /** Returns the first link after a position. The search begins at the nearer end. */
  private after(position: number): Link | null {
    const { first, last } = this;
    if (last === null || last.item.position < position) return null;
    let next = 2 * position < first!.item.position + last.item.position ? first! : last;
    while (next.item.position < position) next = next.next!;
    while (next.previous !== null && next.previous.item.position > position) next = next.previous;
    return next;
  }

  remove(link: Link): void {
    this.join(link.previous, link.next);
  }

  private join(previous: Link | null, next: Link | null): void {
    if (previous === null) this.first = next;
    else previous.next = next;
    if (next === null) this.last = previous;
    else next.previous = previous;
  }
}
