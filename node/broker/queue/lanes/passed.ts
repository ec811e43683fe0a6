/**
 * The ready messages of a lane that a queue with groups has looked at, but not delivered. They can leave in any order.
 *
 * This class does not know the groups: its `index` says which contents are needed. Without an index, the messages leave in
 * order of position.
 */
import { invariant } from '../../../../proto/base/invariant.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import { READ_COUNT_MAX, type Read } from '../pager/lane-reads.ts';
import type { FirstContents } from './first-contents.ts';
import { type LaneTotals, tally } from './lane-totals.ts';
import { PositionList } from './position-list.ts';

const READ_COUNT_MIN = 48;
/** Messages per read for the oldest one, which expiry and length limits need. */
const OLDEST_READ_COUNT = 256;

export interface PassedIndex {
  /** The positions of the next delivery, and of the next message whose key is needed. Infinity if there is none. */
  readonly nextPosition: number;
  readonly unknownPosition: number;
  /** Returns whether a content is worth keeping, if all such contents may take about `bytes`. */
  isNeededSoon(item: QueuedMessage, bytes: number): boolean;
  /** Called when a message has expired, or was dropped or removed. It has its content. */
  onLeft(item: QueuedMessage): void;
}

export interface PassedOwner {
  readonly totals: LaneTotals;
  readonly firsts: FirstContents;
  readonly pager: { readonly listBytesMax: number };
}

/** Returns whether a message has been with a consumer. */
export function isReturned({ deliveryCount, deliveredAtMs }: QueuedMessage): boolean {
  return deliveryCount > 0 || deliveredAtMs !== 0;
}

export class Passed extends PositionList {
  index: PassedIndex | null = null;
  /** The arrival of the oldest message, or of the one that was oldest before it. */
  arrivedAtMs = 0;
  private readonly owner: PassedOwner;
  private readCount = READ_COUNT_MAX;

  constructor(owner: PassedOwner) {
    super();
    this.owner = owner;
  }

  hasReturned(position: number): boolean {
    const item = this.find(position);
    return item !== null && isReturned(item);
  }

  /** Adds a message that has its content. The index must know it already. */
  override add(item: QueuedMessage): void {
    if (item.position < this.first) this.arrivedAtMs = item.arrivedAtMs;
    tally(this.owner.totals, item, 1);
    super.add(item);
    // A large import must not push out the next messages of the other groups.
    if (this.memoryBytes > this.keptBytesMax && !this.isNeededSoon(item)) this.oldest = item;
  }

  override remove(item: QueuedMessage): void {
    tally(this.owner.totals, item, -1);
    super.remove(item);
  }

  override takeAll(): QueuedMessage[] {
    this.owner.totals.count -= this.count;
    this.owner.totals.bytes -= this.bytes;
    return super.takeAll();
  }

  override endTurn(): void {
    super.endTurn();
    if (this.count > 0) this.arrivedAtMs = this.find(this.first)?.arrivedAtMs ?? this.arrivedAtMs;
  }

  // Memory

  /** The log may lack the flags of a returned message. Of the next messages, the size and the deadline are needed. */
  protected keepsObject(item: QueuedMessage): boolean {
    return isReturned(item) || this.isNext(item);
  }

  override isNeeded(item: QueuedMessage): boolean {
    return this.isNext(item) && this.owner.firsts.isNeeded(item);
  }

  private isNext({ position }: QueuedMessage): boolean {
    return position === this.first || position === this.index?.nextPosition || position === this.index?.unknownPosition;
  }

  /** The memory for the contents that are needed soon. */
  private get keptBytesMax(): number {
    return this.owner.pager.listBytesMax / 2;
  }

  private isNeededSoon(item: QueuedMessage): boolean {
    return this.index?.isNeededSoon(item, this.keptBytesMax) ?? true;
  }

  // Reading

  private mustRead(position: number): boolean {
    if (position === Number.POSITIVE_INFINITY) return false;
    const item = this.find(position);
    return item === null || (item.message === null && this.owner.firsts.isNeeded(item));
  }

  /** Returns the most urgent read, or null if none is needed. */
  nextRead(): Read | null {
    if (this.count === this.memoryCount) return null;
    const { index, keptBytesMax } = this;
    const urgent =
      index === null ? undefined : [index.nextPosition, index.unknownPosition].find((at) => this.mustRead(at));
    const from = urgent ?? this.first;
    if (!this.mustRead(from)) return null;
    const isOldest = index !== null && urgent === undefined;
    const done: Read['done'] = (items) => {
      const { memoryCount, memoryBytes } = this;
      for (const item of items) {
        if (!this.positions.has(item.position)) continue;
        // Without a limit, the later ones would push out the first ones.
        const hasRoom = this.memoryBytes < memoryBytes + keptBytesMax;
        if (item.position === from || (hasRoom && (isOldest || this.isNeededSoon(item)))) this.load(item);
      }
      // If the turns of the groups are far apart, a long read finds little more than a short one.
      const count = Math.max(1, this.memoryCount - memoryCount);
      if (!isOldest) this.readCount = Math.min(READ_COUNT_MIN * count, READ_COUNT_MAX);
      invariant(this.get(from) !== null || !this.positions.has(from), 'the log lost a message that the queue holds');
    };
    const countMax = isOldest ? OLDEST_READ_COUNT : this.readCount;
    return { from, until: this.last + 1, countMax, bytesMax: Math.max(1, Math.ceil(keptBytesMax)), done };
  }
}
