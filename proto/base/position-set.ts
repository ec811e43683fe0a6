/**
 * A set of positions, stored as sorted ranges that do not touch. Used for the gaps in a log, the messages that a
 * synchronising replica still needs, and the positions that an operation settles. Memory depends on the number of
 * ranges. A change costs time in proportion to the number of ranges after it.
 *
 * Pure. Ranges are (first, last), both inclusive.
 */
export class PositionSet {
  protected readonly firsts: number[] = [];
  protected readonly lasts: number[] = [];

  /** @param ranges first, last, first, last ... in any order */
  static of(ranges: readonly number[]): PositionSet {
    const set = new PositionSet();
    for (let i = 0; i < ranges.length; i += 2) set.add(ranges[i]!, ranges[i + 1]!);
    return set;
  }

  get isEmpty(): boolean {
    return this.firsts.length === 0;
  }

  get rangeCount(): number {
    return this.firsts.length;
  }

  first(index: number): number {
    return this.firsts[index]!;
  }

  last(index: number): number {
    return this.lasts[index]!;
  }

  /** Number of positions. */
  get size(): number {
    let size = 0;
    for (let i = 0; i < this.firsts.length; i++) size += this.lasts[i]! - this.firsts[i]! + 1;
    return size;
  }

  has(position: number): boolean {
    const index = this.indexOf(position);
    return index < this.firsts.length && this.firsts[index]! <= position;
  }

  /** Returns the beginning of the range that contains `position`, or -1. */
  startOf(position: number): number {
    const index = this.indexOf(position);
    return index < this.firsts.length && this.firsts[index]! <= position ? this.firsts[index]! : -1;
  }

  /** Returns the index of the first range that ends at or after `position`. */
  protected indexOf(position: number): number {
    let low = 0;
    let high = this.lasts.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.lasts[middle]! < position) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Called with the beginning of each range that was changed or added. For subclasses. */
  protected changed(_first: number): void {}

  /** Adds [first, last]. An empty range (first above last) changes nothing. */
  add(first: number, last: number): void {
    if (first > last) return;
    const from = this.indexOf(first - 1); // a range that ends directly before `first` is joined too
    let until = from;
    while (until < this.firsts.length && this.firsts[until]! <= last + 1) {
      this.changed(this.firsts[until]!);
      first = Math.min(first, this.firsts[until]!);
      last = Math.max(last, this.lasts[until]!);
      until++;
    }
    this.changed(first);
    if (until === from + 1 || until === this.firsts.length) {
      // One range is replaced, or the change is at the end. Both are frequent, and need no `splice`.
      this.firsts[from] = first;
      this.lasts[from] = last;
      for (; until > from + 1; until--) {
        this.firsts.pop();
        this.lasts.pop();
      }
    } else {
      this.firsts.splice(from, until - from, first);
      this.lasts.splice(from, until - from, last);
    }
  }

  remove(first: number, last: number): void {
    if (first > last) return;
    const from = this.indexOf(first);
    if (from === this.firsts.length || this.firsts[from]! > last) return;
    if (this.firsts[from]! >= first && this.lasts[from]! > last) {
      // Only the beginning of one range is removed, as for each message of a sync.
      this.changed(this.firsts[from]!);
      this.changed(last + 1);
      this.firsts[from] = last + 1;
      return;
    }
    let until = from;
    const firsts: number[] = [];
    const lasts: number[] = [];
    while (until < this.firsts.length && this.firsts[until]! <= last) {
      this.changed(this.firsts[until]!);
      if (this.firsts[until]! < first) {
        firsts.push(this.firsts[until]!);
        lasts.push(first - 1);
      }
      if (this.lasts[until]! > last) {
        this.changed(last + 1);
        firsts.push(last + 1);
        lasts.push(this.lasts[until]!);
      }
      until++;
    }
    this.firsts.splice(from, until - from, ...firsts);
    this.lasts.splice(from, until - from, ...lasts);
  }

  /** Returns the part of the set that is in [first, last]. */
  within(first: number, last: number): PositionSet {
    const set = new PositionSet();
    for (let i = this.indexOf(first); i < this.firsts.length && this.firsts[i]! <= last; i++) {
      set.add(Math.max(first, this.firsts[i]!), Math.min(last, this.lasts[i]!));
    }
    return set;
  }

  clear(): void {
    for (const first of this.firsts) this.changed(first);
    this.firsts.length = 0;
    this.lasts.length = 0;
  }

  copy(): PositionSet {
    const set = new PositionSet();
    for (let i = 0; i < this.firsts.length; i++) {
      set.firsts.push(this.firsts[i]!);
      set.lasts.push(this.lasts[i]!);
    }
    return set;
  }

  /** Returns first, last, first, last ... */
  toRanges(): number[] {
    const ranges: number[] = [];
    for (let i = 0; i < this.firsts.length; i++) ranges.push(this.firsts[i]!, this.lasts[i]!);
    return ranges;
  }
}
