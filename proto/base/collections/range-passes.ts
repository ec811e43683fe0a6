/**
 * Combines long lists of ranges in one pass. A backlog with priorities or scattered acknowledgements has a range for
 * nearly every message, so these loops run millions of times in one step, and must not search or insert.
 *
 * Pure. In and out: the pages of a `RangeList`. Ranges are (first, last), both inclusive.
 */
import { PAGE_RANGES_MAX } from './range-list.ts';

type Pages = readonly (readonly number[])[];

/** `unite` sorts the ranges that begin within this many positions together. A multiple of 32. */
const WINDOW_POSITIONS = 1024;
/** `skipTo` first advances by this many numbers at a time. */
const STRIDE = 32;

/** Reads the ranges of a list, or the gaps between them, from `from` to `until`. The list must not change meanwhile. */
export class RangeCursor {
  /** The current range, while `hasRange` is true. No field is ever Infinity, so that V8 can use small integers. */
  first = 0;
  last = 0;
  hasRange = true;
  /** No range ends after this position. */
  readonly until: number;
  private readonly pages: Pages;
  private readonly isGaps: boolean;
  private page: readonly number[];
  private pageIndex = 0;
  private at = 0;
  /** The first position that was not read yet. */
  private from = 0;

  constructor(pages: Pages, kind: 'ranges' | 'gaps', from: number, until: number) {
    this.pages = pages;
    this.page = pages[0]!;
    this.isGaps = kind === 'gaps';
    this.until = Math.trunc(this.isGaps ? until : Math.min(until, pages.at(-1)!.at(-1) ?? -1));
    this.skipTo(Math.trunc(from));
  }

  next(): void {
    const { from, until } = this;
    let first = until + 1;
    let last = first;
    if (this.at < this.page.length || this.turnPage()) {
      first = this.page[this.at]!;
      last = this.page[this.at + 1]!;
      this.at += 2;
    }
    this.from = last + 1;
    if (this.isGaps) last = first - 1;
    if (this.isGaps || first < from) first = from;
    this.first = first;
    this.last = Math.min(last, until);
    if (first > until) this.hasRange = false;
  }

  /** Leaves out the positions before `position`, which must be after the current range. */
  skipTo(position: number): void {
    while (this.pageIndex + 1 < this.pages.length && this.page[this.page.length - 1]! < position) this.turnPage();
    const { page } = this;
    let { at } = this;
    while (at + STRIDE < page.length && page[at + STRIDE - 1]! < position) at += STRIDE;
    while (at < page.length && page[at + 1]! < position) at += 2;
    this.at = at;
    if (position > this.from) this.from = position;
    do this.next();
    while (this.hasRange && this.first > this.last); // no gap begins at `position`
  }

  private turnPage(): boolean {
    if (this.pageIndex + 1 >= this.pages.length) return false;
    this.page = this.pages[++this.pageIndex]!;
    this.at = 0;
    return true;
  }
}

/** Returns the positions that any of the cursors has. It is a bucket sort, whose cost per range is constant. */
export function unite(all: readonly RangeCursor[]): number[][] {
  const cursors = all.filter(({ hasRange }) => hasRange);
  if (cursors.length <= 2) return merge(cursors[0] ?? emptyCursor(), cursors[1] ?? emptyCursor());
  const writer = new PageWriter();
  // For each position of the window: one bit that says whether a range begins there, and the end of that range.
  const begins = new Int32Array(WINDOW_POSITIONS / 32);
  const lasts = new Float64Array(WINDOW_POSITIONS);
  for (;;) {
    let start = Infinity;
    for (const cursor of cursors) if (cursor.hasRange) start = Math.min(start, cursor.first);
    if (start === Infinity) return writer.finish();
    for (const cursor of cursors) fillWindow(cursor, start, begins, lasts);
    drainWindow(writer, start, begins, lasts);
  }
}

function fillWindow(cursor: RangeCursor, start: number, begins: Int32Array, lasts: Float64Array): void {
  for (; cursor.hasRange && cursor.first - start < WINDOW_POSITIONS; cursor.next()) {
    const offset = (cursor.first - start) | 0;
    begins[offset >> 5]! |= 1 << (offset & 31);
    if (cursor.last > lasts[offset]!) lasts[offset] = cursor.last;
  }
}

function drainWindow(writer: PageWriter, start: number, begins: Int32Array, lasts: Float64Array): void {
  for (let word = 0; word < begins.length; word++) {
    for (let bits = begins[word]!; bits !== 0; bits &= bits - 1) {
      const offset = 32 * word + 31 - Math.clz32(bits & -bits);
      writer.add(Math.trunc(start + offset), Math.trunc(lasts[offset]!));
      lasts[offset] = 0;
    }
    begins[word] = 0;
  }
}

function merge(one: RangeCursor, other: RangeCursor): number[][] {
  const writer = new PageWriter();
  while (one.hasRange || other.hasRange) {
    const cursor = one.hasRange && (!other.hasRange || one.first <= other.first) ? one : other;
    writer.add(cursor.first, cursor.last);
    cursor.next();
  }
  return writer.finish();
}

export function intersect(one: RangeCursor, other: RangeCursor): number[][] {
  const writer = new PageWriter();
  while (one.hasRange && other.hasRange) {
    if (one.last < other.first) one.skipTo(other.first);
    else if (other.last < one.first) other.skipTo(one.first);
    else {
      const ending = one.last <= other.last ? one : other;
      writer.add(Math.max(one.first, other.first), ending.last);
      ending.next();
    }
  }
  return writer.finish();
}

function emptyCursor(): RangeCursor {
  return new RangeCursor([[]], 'ranges', 0, -1);
}

/** Collects ranges that arrive in the order of their beginnings, and joins those that overlap or touch. */
class PageWriter {
  private readonly pages: number[][] = [];
  /** Reused for each page, so that it grows only once. */
  private readonly numbers: number[] = [];
  private count = 0;

  add(first: number, last: number): void {
    const { numbers } = this;
    if (this.count > 0 && first <= numbers[this.count - 1]! + 1) {
      if (last > numbers[this.count - 1]!) numbers[this.count - 1] = last;
      return;
    }
    if (this.count === 2 * PAGE_RANGES_MAX) this.endPage();
    numbers[this.count++] = first;
    numbers[this.count++] = last;
  }

  finish(): number[][] {
    this.endPage();
    return this.pages;
  }

  private endPage(): void {
    this.pages.push(this.numbers.slice(0, this.count));
    this.count = 0;
  }
}
