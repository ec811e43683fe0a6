/**
 * Positions as sorted ranges that do not touch, divided into pages on disk. A range belongs to the page (of
 * 4,096 positions) in which it begins, so a commit writes only the pages that changed.
 *
 *   page 0            page 1            page 2
 *   [##]...[#######################]....[##]...
 *   ^ here ^ here                       ^ here
 *
 * The pages have the same format as those that readPage of queue-record reads.
 */
import { LazySet } from '../../proto/base/collections/lazy-map.ts';
import { PositionSet } from '../../proto/base/collections/position-set.ts';
import { VALUE_HEADER_BYTES } from '../database/checksum.ts';
import { VarintReader, type VarintWriter } from '../database/varint.ts';
import { PAGE_POSITIONS } from './settled-set.ts';

export class RangePages extends PositionSet {
  readonly changedPages = new LazySet<number>();
  /** Pages that are on disk. The caller that writes them updates this set. */
  readonly storedPages = new LazySet<number>();

  protected override changed(first: number): void {
    this.changedPages.add(Math.floor(first / PAGE_POSITIONS));
  }

  /** Returns the parts of [first, last] that are not in the set: first, last, first, last ... */
  gaps(first: number, last: number): number[] {
    const gaps: number[] = [];
    for (let i = this.indexOf(first); first <= last; i++) {
      const start = i < this.rangeCount ? this.first(i) : Infinity;
      if (start > first) gaps.push(first, Math.min(last, start - 1));
      if (start > last) break;
      first = this.last(i) + 1;
    }
    return gaps;
  }

  /** Marks every page as changed. */
  changeAll(): void {
    this.changedBetween(0, this.rangeCount);
  }

  protected override changedBetween(from: number, until: number): void {
    for (let index = from; index < until;) {
      const page = Math.floor(this.first(index) / PAGE_POSITIONS);
      this.changedPages.add(page);
      index = index + 1 === until ? until : this.indexOfPage(page + 1);
    }
  }

  /** Returns the index of the first range that begins in this page or after it. */
  private indexOfPage(page: number): number {
    const index = this.indexOf(page * PAGE_POSITIONS);
    return index < this.rangeCount && this.first(index) < page * PAGE_POSITIONS ? index + 1 : index;
  }

  /** Writes a page into `writer`, which it resets first. @returns false if no range begins in the page */
  writePage(writer: VarintWriter, page: number): boolean {
    let before = page * PAGE_POSITIONS;
    writer.start();
    this.eachSlice(this.indexOfPage(page), this.indexOfPage(page + 1), (numbers, start, end) => {
      writer.differences(before, numbers, start, end);
      before = numbers[end - 1]!;
    });
    return writer.length > 0;
  }

  /**
   * Adds the ranges of a stored page.
   * @param value a value whose checksum was verified
   * @throws RangeError if it is truncated
   */
  readPage(value: Buffer, page: number): void {
    const reader = new VarintReader(value, VALUE_HEADER_BYTES);
    let before = page * PAGE_POSITIONS;
    while (!reader.isEnd) {
      const first = before + reader.number();
      before = first + reader.number();
      this.add(first, before);
    }
    this.storedPages.add(page);
  }
}
