/**
 * Clients that wait for their login, and the order in which they are served.
 *
 * The oldest comes first while the line moves. Once it has waited for `LONG_WAIT_MS`, the newest comes first. In the
 * order of arrival, each client would get its turn just before it gives up, and no login would succeed.
 */

/** Far below the time-outs of client libraries, which begin at about five seconds. */
export const LONG_WAIT_MS = 1000;

interface Place<T> {
  readonly member: T;
  readonly sinceMs: number;
  older: Place<T> | null;
  newer: Place<T> | null;
}

export class WaitingLine<T> {
  private readonly places = new Map<T, Place<T>>();
  private readonly longWaitMs: number;
  private oldest: Place<T> | null = null;
  private newest: Place<T> | null = null;

  /** @param longWaitMs Infinity keeps the order of arrival */
  constructor(longWaitMs = LONG_WAIT_MS) {
    this.longWaitMs = longWaitMs;
  }

  get length(): number {
    return this.places.size;
  }

  /** @param member must not be in the line */
  add(member: T, nowMs: number): void {
    const place: Place<T> = { member, sinceMs: nowMs, older: this.newest, newer: null };
    if (this.newest === null) this.oldest = place;
    else this.newest.newer = place;
    this.newest = place;
    this.places.set(member, place);
  }

  delete(member: T): void {
    const place = this.places.get(member);
    if (place === undefined) return;
    this.places.delete(member);
    const { older, newer } = place;
    if (older === null) this.oldest = newer;
    else older.newer = newer;
    if (newer === null) this.newest = older;
    else newer.older = older;
  }

  /** Removes and returns the member whose turn it is. Returns null if the line is empty. */
  takeNext(nowMs: number): T | null {
    if (this.oldest === null) return null;
    const { member } = nowMs - this.oldest.sinceMs < this.longWaitMs ? this.oldest : this.newest!;
    this.delete(member);
    return member;
  }
}
