/**
 * Counts the messages that the task of a virtual host has moved, over all its runs. Pure.
 *
 * A run that dies has moved more than it has stored. So it also stores the `total` that it will have moved in the end,
 * which stays the same while messages move. A later run takes that figure when it has emptied the queues.
 */
import type { Moved, Wish } from './plan.ts';

const GONE_MAX = 100;

export class Tally {
  private base: Moved;

  constructor(stored: Moved | null, side: Wish['side']) {
    this.base = stored?.side === side ? stored : { side, count: 0, total: 0, inStreams: 0, gone: [] };
  }

  get gone(): readonly string[] {
    return this.base.gone;
  }

  /** @param count towards Warren, all messages of the streams; on the way back, those of this run */
  addStreams(count: number): void {
    const { side, inStreams } = this.base;
    this.base = { ...this.base, inStreams: side === 'warren' ? count : inStreams + count };
  }

  /** Notes a queue that has disappeared with its node. Its messages may be part of the total. */
  lose(queue: string): void {
    const { gone } = this.base;
    if (!gone.includes(queue)) this.base = { ...this.base, total: 0, gone: [...gone, queue].slice(0, GONE_MAX) };
  }

  /** Notes that a queue exists. */
  find(queue: string): void {
    const { gone } = this.base;
    if (gone.includes(queue)) this.base = { ...this.base, gone: gone.filter((name) => name !== queue) };
  }

  /** Returns the row to store. `moved` and `expected` are those of this run; `expected` includes `moved`. */
  rowOf(moved: number, expected: number, isDone: boolean): Moved {
    if (isDone) this.base = { ...this.base, count: Math.max(this.base.count, this.base.total - moved), total: 0 };
    const { count, total } = this.base;
    return { ...this.base, count: count + moved, total: Math.max(total, count + expected) };
  }
}
