/**
 * The dead letters that must wait. They stay in the log of their queue, and each one needs only a number in memory. So
 * their number needs no limit, and they stop no delivery.
 *
 *   add -> the pager frees the content -> it is read again -> resume
 *
 * Each `Hold` has its own list for each lane, in order of position. Dead letters for one target therefore do not wait
 * behind those for another. This class does not know what a hold waits for.
 */
import { countBefore, isBelow } from '../../../../proto/base/collections/binary-search.ts';
import { RingQueue } from '../../../../proto/base/collections/ring-queue.ts';
import { MESSAGE_OVERHEAD_BYTES } from '../../../../proto/entry/message.ts';
import { DEATH_REASONS, type DeathReason, type QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { Hold } from '../context.ts';
import type { InTransit } from '../lanes/in-transit.ts';
import type { Pager } from '../pager/pager.ts';

/** An entry is `position * CODES + 2 * index of the reason + 1 if it may have been sent before`. */
const CODES = 2 * DEATH_REASONS.length;
/** The letters of all holds that are read ahead together. */
const READ_COUNT_MAX = 1024;

type List = RingQueue<number>;

export interface HeldLettersOwner {
  readonly inTransit: InTransit;
  readonly pager: Pager;
}

export interface LetterSender {
  /** Returns whether there is room for a further letter of this hold. */
  mayResume(hold: Hold): boolean;
  resume(item: QueuedMessage, reason: DeathReason, hold: Hold): void;
}

export class HeldLetters {
  count = 0;
  private readonly owner: HeldLettersOwner;
  /** The lists of each hold, by lane. None is empty. */
  private readonly holds = new Map<Hold, Map<number, List>>();
  /** The holds that may have room. Only they cause work in a turn. The one that was served last is at the end. */
  private readonly awake = new Set<Hold>();
  /** The entry of the first letter that `readAhead` has asked for, the number of letters, and the last one. */
  private firstWanted = -1;
  private readCount = READ_COUNT_MAX;
  private lastWanted = { lane: 0, position: -1 };

  constructor(owner: HeldLettersOwner) {
    this.owner = owner;
  }

  has(hold: Hold): boolean {
    return this.holds.has(hold);
  }

  /** Returns whether a message waits for a route. */
  isUnrouted({ lane, position }: QueuedMessage): boolean {
    for (const [hold, lists] of this.holds) {
      const list = hold.isUnrouted ? lists.get(lane) : undefined;
      if (list !== undefined && indexOf(list, position) < indexOf(list, position + 1)) return true;
    }
    return false;
  }

  /** Keeps a message that is in transit. */
  add(hold: Hold, item: QueuedMessage, reason: DeathReason): void {
    const list = this.holds.getOrInsertComputed(hold, () => new Map()).getOrInsertComputed(item.lane, newList);
    const entry = item.position * CODES + 2 * DEATH_REASONS.indexOf(reason) + (item.isRepeated ? 1 : 0);
    list.insert(indexOf(list, item.position), entry);
    this.count++;
    this.owner.inTransit.hold(item);
    this.awake.add(hold);
  }

  wake(hold: Hold): void {
    if (this.has(hold)) this.awake.add(hold);
  }

  /**
   * Sends the letters of the holds that have room and the lowest rank. These leave together, so that one sweep through
   * the log serves all of them. They wait until it is complete. The end of a read wakes the queue.
   */
  resume(sender: LetterSender): void {
    if (this.owner.pager.readsOf(this.lastWanted.lane).isWanted(this.lastWanted.position)) return;
    for (const hold of this.awake) if (hold.room <= 0) this.awake.delete(hold);
    if (this.awake.size === 0) return;
    const over = [...this.awake];
    const rankMin = over.reduce((min, { rank }) => Math.min(min, rank), Number.POSITIVE_INFINITY);
    const unread = over.filter((hold) => hold.rank === rankMin && !this.send(hold, sender));
    if (unread.length > 0) this.readAhead(unread);
  }

  /** Returns false if the next letter of the hold must be read first. */
  private send(hold: Hold, sender: LetterSender): boolean {
    const lists = this.holds.get(hold)!;
    while (lists.size > 0 && hold.room > 0 && sender.mayResume(hold)) {
      const [lane, list] = firstList(lists);
      const entry = list.peek()!;
      const item = this.owner.inTransit.resume(positionOf(entry));
      if (item === null) return false;
      list.shift();
      this.count--;
      if (list.length === 0) lists.delete(lane);
      this.awake.delete(hold);
      if (lists.size > 0) this.awake.add(hold);
      else this.holds.delete(hold);
      item.isRepeated = entry % 2 === 1;
      sender.resume(item, DEATH_REASONS[(entry % CODES) >> 1]!, hold);
    }
    return true;
  }

  /** Asks for as many of the next letters as the pager will keep. Those that cannot leave yet share that with all holds. */
  private readAhead(holds: readonly Hold[]): void {
    const { inTransit, pager } = this.owner;
    const unasked = holds.filter((hold) => {
      const [lane, list] = firstList(this.holds.get(hold)!);
      return !pager.readsOf(lane).isWanted(positionOf(list.peek()!));
    });
    if (unasked.length === 0) return;
    // If the next letters are larger than the average, the later ones push the first one out of memory before it can leave.
    const first = firstList(this.holds.get(unasked[0]!)!)[1].peek()!;
    const letterBytes = MESSAGE_OVERHEAD_BYTES + inTransit.bytes / inTransit.count;
    const fitting = Math.min(
      pager.listBytesMax / letterBytes,
      this.readCount * (first === this.firstWanted ? 1 / 2 : 2),
    );
    const count = Math.min(Math.ceil(fitting) || 1, READ_COUNT_MAX);
    this.readCount = count;
    this.firstWanted = first;
    this.lastWanted = { lane: 0, position: -1 };
    for (const hold of unasked.slice(0, count)) {
      const countMax = Math.min(count / holds.length, Math.max(hold.room, count / this.holds.size));
      for (const [lane, position] of inOrder(this.holds.get(hold)!).take(Math.ceil(countMax))) {
        if (!inTransit.lacks(position)) continue;
        pager.readsOf(lane).want(position);
        if (position > this.lastWanted.position) this.lastWanted = { lane, position };
      }
    }
  }
}

function newList(): List {
  return new RingQueue();
}

/** Returns the list with the lowest position, and its lane. */
function firstList(lists: Map<number, List>): [number, List] {
  return lists.entries().reduce((a, b) => (a[1].peek()! < b[1].peek()! ? a : b));
}

/** Yields the lane and the position of each letter, in the order in which they leave. */
function* inOrder(lists: Map<number, List>): Generator<[number, number]> {
  const cursors = [...lists].map(([lane, list]) => ({ lane, list, index: 0 }));
  while (cursors.length > 0) {
    const next = cursors.reduce((a, b) => (a.list.at(a.index) < b.list.at(b.index) ? a : b));
    yield [next.lane, positionOf(next.list.at(next.index))];
    if (++next.index === next.list.length) cursors.splice(cursors.indexOf(next), 1);
  }
}

function positionOf(entry: number): number {
  return Math.floor(entry / CODES);
}

/** Returns the index of the first entry at or after a position. */
function indexOf(list: List, position: number): number {
  return countBefore(list, position * CODES, isBelow);
}
