/**
 * The rows of one queue's live messages that have returned to their positions, and of its rests (see return-row). They are
 * grouped in pages of 64 positions, so that a row needs no object in memory and no key on disk. Pure.
 */
import { DEATH_REASONS } from '../../proto/entry/queued-message.ts';
import {
  REST_POSITION_MIN,
  RETURN_ROW_LENGTH,
  type ReturnPages,
  type ReturnRow,
  returnRowAt,
} from '../../proto/entry/return-row.ts';

export const RETURN_PAGE_POSITIONS = 64;
/**
 * Maximum number of rows. It is well above the number of messages that a queue may set aside. The returns of further
 * messages are counted only in the memory of the queue. Rests do not count, because their queue limits them.
 */
export const RETURN_ROWS_MAX = 2_000_000;
const REST_PAGE_MIN = pageOf(REST_POSITION_MIN);

export class ReturnTable {
  /** The number of rows, without the rests. */
  size = 0;
  /** By page: its rows in order of position. No page is empty. */
  protected readonly pages = new Map<number, number[]>();

  /** Called for each page that was changed. For subclasses. */
  protected changed(_page: number): void {}

  get(position: number): ReturnRow | null {
    const rows = this.size === 0 ? undefined : this.pages.get(pageOf(position));
    if (rows === undefined) return null;
    const at = indexOf(rows, position);
    return rows[at] === position ? returnRowAt(rows, at) : null;
  }

  put(row: ReturnRow): void {
    if (row[0] >= REST_POSITION_MIN && row[1] === 0) this.dropPages(row[0], row[0] + row[2] - 1);
    else this.set(pageOf(row[0]), row);
  }

  private set(page: number, row: ReturnRow): void {
    const rows = this.pages.get(page) ?? [];
    const at = indexOf(rows, row[0]);
    const isNew = rows[at] !== row[0];
    if (isNew && page < REST_PAGE_MIN) {
      if (this.size >= RETURN_ROWS_MAX) return;
      this.size++;
    }
    if (rows.length === 0) this.pages.set(page, rows);
    if (at === rows.length) rows.push(row[0], row[1], row[2], row[3]);
    else rows.splice(at, isNew ? 0 : RETURN_ROW_LENGTH, ...row);
    this.changed(page);
  }

  /** @param rows one row after the other */
  putAll(rows: readonly number[]): void {
    for (let at = 0; at < rows.length; at += RETURN_ROW_LENGTH) this.put(returnRowAt(rows, at));
  }

  /** Replaces the rests, and the rows up to `last`. A replica that returns has most of them, so it skips equal pages. */
  replaceUpTo(last: number, rows: readonly number[]): void {
    const equalPages = new Set<number>();
    const differing: number[][] = [];
    for (let from = 0, until = 0; from < rows.length; from = until) {
      const page = pageOf(rows[from]!);
      while (until < rows.length && pageOf(rows[until]!) === page) until += RETURN_ROW_LENGTH;
      if (isEqual(this.pages.get(page), rows, from, until)) equalPages.add(page);
      else differing.push(rows.slice(from, until));
    }
    for (const page of this.pages.keys())
      if (!equalPages.has(page)) this.dropIn(page, 0, page < REST_PAGE_MIN ? last : Infinity);
    for (const part of differing) this.putPage(part);
  }

  /** Adds rows of one page. If that page is new, the list becomes the page. */
  private putPage(rows: number[]): void {
    const page = pageOf(rows[0]!);
    const size = this.size + (page < REST_PAGE_MIN ? rows.length / RETURN_ROW_LENGTH : 0);
    if (this.pages.has(page) || size > RETURN_ROWS_MAX) this.putAll(rows);
    else {
      this.size = size;
      this.pages.set(page, rows);
      this.changed(page);
    }
  }

  /** Drops the returns from `first` to `last`, except those that `isKept` accepts. Returns whether it has dropped any. */
  drop(first: number, last: number, isKept?: (position: number) => boolean): boolean {
    const { size } = this;
    if (size > 0) this.dropPages(first, Math.min(last, REST_POSITION_MIN - 1), isKept);
    return this.size < size;
  }

  private dropPages(first: number, last: number, isKept?: (position: number) => boolean): void {
    const { pages } = this;
    const from = pageOf(first);
    const until = pageOf(last);
    if (until - from < pages.size) for (let page = from; page <= until; page++) this.dropIn(page, first, last, isKept);
    else for (const page of pages.keys()) if (page >= from && page <= until) this.dropIn(page, first, last, isKept);
  }

  private dropIn(page: number, first: number, last: number, isKept?: (position: number) => boolean): void {
    const rows = this.pages.get(page);
    if (rows === undefined) return;
    const end = indexOf(rows, last + 1);
    let keptEnd = indexOf(rows, first);
    for (let at = keptEnd; isKept !== undefined && at < end; at += RETURN_ROW_LENGTH) {
      if (isKept(rows[at]!)) for (let i = 0; i < RETURN_ROW_LENGTH; i++) rows[keptEnd++] = rows[at + i]!;
    }
    if (keptEnd >= end) return;
    rows.splice(keptEnd, end - keptEnd);
    if (page < REST_PAGE_MIN) this.size -= (end - keptEnd) / RETURN_ROW_LENGTH;
    this.changed(page);
    if (rows.length === 0) this.pages.delete(page);
  }

  /** Whole pages are not copied, because there can be millions of rows. @param first the beginning of a page */
  upTo(last: number, first = 0): ReturnPages {
    const found: number[][] = [];
    for (const page of Float64Array.from(this.pages.keys()).sort()) {
      const rows = this.pages.get(page)!;
      const end = indexOf(rows, last + 1);
      if (end > 0 && rows[0]! >= first) found.push(end === rows.length ? rows : rows.slice(0, end));
    }
    return found;
  }
}

/** Returns the fields of a RecoveredLane that follow from the due times in these rows. */
export function delayedPart(pages: ReturnPages): {
  readonly delayedBelow?: number;
  readonly deadBelow?: number;
  readonly dueSoon?: number[];
} {
  const dueSoon: number[] = [];
  let [delayedBelow, deadBelow] = [0, 0];
  for (const rows of pages) {
    for (let at = 0; at < rows.length; at += RETURN_ROW_LENGTH) {
      const isDead = rows[at + 3] !== 0 && rows[at + 3]! <= DEATH_REASONS.length;
      if (rows[at + 1] === 0 && rows[at + 3]! > DEATH_REASONS.length) dueSoon.push(rows[at]!);
      else if (rows[at + 3] !== 0) delayedBelow = rows[at]! + 1;
      if (isDead) deadBelow = rows[at]! + 1;
    }
  }
  return {
    ...(delayedBelow > 0 && { delayedBelow }),
    ...(deadBelow > 0 && { deadBelow }),
    ...(dueSoon.length > 0 && { dueSoon }),
  };
}

function isEqual(page: readonly number[] | undefined, rows: readonly number[], from: number, until: number): boolean {
  if (page?.length !== until - from) return false;
  for (let at = from; at < until; at++) if (page[at - from] !== rows[at]) return false;
  return true;
}

function pageOf(position: number): number {
  return Math.floor(position / RETURN_PAGE_POSITIONS);
}

/** Returns the index of the first row at or after `position`. */
function indexOf(rows: readonly number[], position: number): number {
  if (rows.length > 0 && rows[rows.length - RETURN_ROW_LENGTH]! < position) return rows.length;
  let at = 0;
  while (at < rows.length && rows[at]! < position) at += RETURN_ROW_LENGTH;
  return at;
}
