/**
 * Sorted ranges of positions that do not touch: the common part of the sets of positions. A long list is divided into
 * pages, so that a change moves the ranges of one page instead of all later ones.
 *
 *   pages    [first last first last ...] [first last ...] ...
 *   starts   0                           the number of ranges before this page
 *
 * One page is open. A short list has only that one, and a loop over all ranges searches once for each page.
 *
 * Pure. Ranges are (first, last), both inclusive.
 */

/** A page with more ranges is split in two. */
export const PAGE_RANGES_MAX = 512;

export class RangeList {
  private count = 0;
  private page: number[] = [];
  private pageIndex = 0;
  private pageStart = 0;
  /** Null while there is one page. None of the pages is empty. */
  private paged: { readonly pages: number[][]; readonly starts: number[] } | null = null;

  get rangeCount(): number {
    return this.count;
  }

  first(index: number): number {
    const at = this.seek(index);
    return this.page[at]!;
  }

  last(index: number): number {
    const at = this.seek(index);
    return this.page[at + 1]!;
  }

  /** Returns the index of the first range that ends at or after `position`. */
  indexOf(position: number): number {
    if (this.paged !== null) this.openAt(this.paged.pages, position);
    const { page } = this;
    let low = 0;
    let high = page.length >>> 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (page[2 * middle + 1]! < position) low = middle + 1;
      else high = middle;
    }
    return this.pageStart + low;
  }

  /** Called with the beginning of each range that was changed or added. For subclasses. */
  protected changed(_first: number): void {}

  /** Adds [first, last], and joins it with the ranges that it overlaps or touches. */
  protected join(first: number, last: number): void {
    const from = this.indexOf(first - 1);
    const at = this.seek(from);
    const { page } = this;
    if (from === this.count || page[at]! > last + 1) {
      this.changed(first);
      this.insert(from, first, last);
      return;
    }
    this.changed(page[at]!);
    if (first < page[at]!) {
      this.changed(first);
      page[at] = first;
    }
    last = Math.max(last, page[at + 1]!);
    let until = from + 1;
    for (; until < this.count && this.first(until) <= last + 1; until++) {
      this.changed(this.first(until));
      last = Math.max(last, this.last(until));
    }
    page[at + 1] = last;
    if (until > from + 1) this.delete(from + 1, until);
  }

  protected replace(index: number, first: number, last: number): void {
    const at = this.seek(index);
    this.page[at] = first;
    this.page[at + 1] = last;
  }

  protected insert(index: number, first: number, last: number): void {
    const at = this.seek(index);
    const { page } = this;
    if (at === page.length) page.push(first, last);
    else page.splice(at, 0, first, last);
    this.counted(1);
    if (page.length <= 2 * PAGE_RANGES_MAX) return;
    this.paged ??= { pages: [page], starts: [0] };
    this.paged.pages.splice(this.pageIndex + 1, 0, page.splice(PAGE_RANGES_MAX));
    this.paged.starts.splice(this.pageIndex + 1, 0, this.pageStart + PAGE_RANGES_MAX / 2);
  }

  /** Deletes the ranges from index `from` to `until`, which is exclusive. */
  protected delete(from: number, until: number): void {
    while (until > from) {
      // Begin with the last page, so that few starts change if the end of the list is deleted.
      const end = this.seek(until - 1) + 2;
      const { page } = this;
      const count = Math.min(until - from, end / 2);
      if (end < page.length) page.splice(end - 2 * count, 2 * count);
      else for (let i = 0; i < 2 * count; i++) page.pop(); // faster than `splice`, or setting the length
      this.counted(-count);
      until -= count;
      if (page.length === 0) this.dropPage();
    }
  }

  /** Records that the open page has `count` more ranges. */
  private counted(count: number): void {
    this.count += count;
    if (this.paged === null) return;
    const { starts } = this.paged;
    for (let i = this.pageIndex + 1; i < starts.length; i++) starts[i]! += count;
  }

  private dropPage(): void {
    if (this.paged === null) return;
    const { pages, starts } = this.paged;
    pages.splice(this.pageIndex, 1);
    starts.splice(this.pageIndex, 1);
    this.open(0);
    if (pages.length === 1) this.paged = null;
  }

  /** Opens the page of a range, and returns its offset there. The index after the last range is in the last page. */
  private seek(index: number): number {
    const at = 2 * (index - this.pageStart);
    if (this.paged === null || (at >= 0 && at < this.page.length)) return at;
    const { starts } = this.paged;
    let low = 0;
    let high = starts.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (starts[middle]! <= index) low = middle;
      else high = middle - 1;
    }
    this.open(low);
    return 2 * (index - this.pageStart);
  }

  /** Opens the first page that ends at or after `position`, or else the last one. */
  private openAt(pages: readonly number[][], position: number): void {
    let low = 0;
    let high = pages.length - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const page = pages[middle]!;
      if (page[page.length - 1]! < position) low = middle + 1;
      else high = middle;
    }
    this.open(low);
  }

  private open(pageIndex: number): void {
    const { pages, starts } = this.paged!;
    this.pageIndex = pageIndex;
    this.page = pages[pageIndex]!;
    this.pageStart = starts[pageIndex]!;
  }
}
