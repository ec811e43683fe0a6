/**
 * A linked list of messages in order of position, from which any message can be removed in constant time.
 *
 * An insertion is fast at the end and near the front, where new and returned messages belong.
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

  insert(item: QueuedMessage): Link {
    const link = new Link(item);
    let next = this.last !== null && this.last.item.position > item.position ? this.first : null;
    while (next !== null && next.item.position < item.position) next = next.next;
    this.join(next === null ? this.last : next.previous, link);
    this.join(link, next);
    return link;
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
