/**
 * A set of positions, stored as sorted ranges that do not touch. Used for the gaps in a log, the messages that a
 * synchronising replica still needs, and the positions that an operation settles. Memory depends on the number of
 * ranges.
 *
 * Pure. Ranges are (first, last), both inclusive.
 */
import { RangeList } from './range-list.ts';

export class PositionSet extends RangeList {
  /** @param ranges first, last, first, last ... in any order */
  static of(ranges: readonly number[]): PositionSet {
    const set = new PositionSet();
    for (let i = 0; i < ranges.length; i += 2) set.add(ranges[i]!, ranges[i + 1]!);
    return set;
  }

  get isEmpty(): boolean {
    return this.rangeCount === 0;
  }

  /** Number of positions. */
  get size(): number {
    let size = 0;
    for (let i = 0; i < this.rangeCount; i++) size += this.last(i) - this.first(i) + 1;
    return size;
  }

  has(position: number): boolean {
    const index = this.indexOf(position);
    return index < this.rangeCount && this.first(index) <= position;
  }

  /** Returns the beginning of the range that contains `position`, or -1. */
  startOf(position: number): number {
    const index = this.indexOf(position);
    return index < this.rangeCount && this.first(index) <= position ? this.first(index) : -1;
  }

  /** Adds [first, last]. An empty range (first above last) changes nothing. */
  add(first: number, last: number): void {
    if (first <= last) this.join(first, last);
  }

  remove(first: number, last: number): void {
    if (first > last) return;
    let from = this.indexOf(first);
    if (from < this.rangeCount && this.first(from) < first) {
      // The part before `first` stays as a range of its own.
      const end = this.last(from);
      this.changed(this.first(from));
      this.replace(from, this.first(from), first - 1);
      from++;
      if (end > last) {
        this.changed(last + 1);
        this.insert(from, last + 1, end);
        return;
      }
    }
    let until = from;
    for (; until < this.rangeCount && this.first(until) <= last; until++) {
      this.changed(this.first(until));
      if (this.last(until) <= last) continue;
      this.changed(last + 1);
      this.replace(until, last + 1, this.last(until));
      break;
    }
    this.delete(from, until);
  }

  /** Returns the part of the set that is in [first, last]. */
  within(first: number, last: number): PositionSet {
    const set = new PositionSet();
    for (let i = this.indexOf(first); i < this.rangeCount && this.first(i) <= last; i++) {
      set.add(Math.max(first, this.first(i)), Math.min(last, this.last(i)));
    }
    return set;
  }

  clear(): void {
    for (let i = 0; i < this.rangeCount; i++) this.changed(this.first(i));
    this.delete(0, this.rangeCount);
  }

  copy(): PositionSet {
    const set = new PositionSet();
    for (let i = 0; i < this.rangeCount; i++) set.insert(i, this.first(i), this.last(i));
    return set;
  }

  /** Returns first, last, first, last ... */
  toRanges(): number[] {
    const ranges: number[] = [];
    for (let i = 0; i < this.rangeCount; i++) ranges.push(this.first(i), this.last(i));
    return ranges;
  }
}
