/**
 * The samples of all objects of one kind: queues, exchanges, connections or channels.
 *
 * The number of samples depends on the use of the object:
 * - Never used: none.
 * - In use: one for each interval of the last minute, or of a longer time while operators view the object.
 * - Unchanged for a minute: only the last sample.
 * - At the memory limit of the statistics: only the two samples that a rate needs.
 */
import type { Layout } from './layouts.ts';
import type { Row } from './live-objects.ts';
import type { Samples } from './measured.ts';
import { SampleRing } from './sample-ring.ts';
import { SampleStore } from './sample-store.ts';

/** An object keeps its longer history for this long after it was last viewed. */
const VIEWED_MS = 10 * 60_000;
const MINUTE_MS = 60_000;

export interface SampleLimits {
  readonly intervalMs: number;
  /** How long the history of an object is kept while operators look at it. */
  readonly viewedHistoryMs: number;
}

class Entry {
  readonly ring: SampleRing;
  changedMs: number;
  viewedMs = Number.NEGATIVE_INFINITY;
  /** The last pass that found the object. */
  passMs: number;

  constructor(ring: SampleRing, nowMs: number) {
    this.ring = ring;
    this.changedMs = nowMs;
    this.passMs = nowMs;
  }
}

export class ObjectSamples<K extends object> {
  /** True if the statistics have reached their memory limit. */
  isTight = false;
  private readonly entries = new Map<K, Entry>();
  private readonly single: SampleStore;
  private readonly pair: SampleStore;
  private readonly minute: SampleStore;
  private readonly viewed: SampleStore;
  private readonly zeros: Row;
  /** Time of the present pass and of the one before it; 0 for none. */
  private nowMs = 0;
  private formerMs = 0;

  constructor(layout: Layout, { intervalMs, viewedHistoryMs }: SampleLimits) {
    const width = layout.columns.length;
    this.zeros = new Float64Array(width);
    this.single = new SampleStore(width, 1);
    this.pair = new SampleStore(width, 2);
    this.minute = new SampleStore(width, Math.max(2, Math.ceil(MINUTE_MS / intervalMs) + 1));
    this.viewed = new SampleStore(width, Math.max(this.minute.rows, Math.ceil(viewedHistoryMs / intervalMs) + 1));
  }

  /** Objects that have samples. */
  get count(): number {
    return this.entries.size;
  }

  get bytes(): number {
    return this.single.bytes + this.pair.bytes + this.minute.bytes + this.viewed.bytes;
  }

  beginPass(nowMs: number): void {
    this.formerMs = this.nowMs;
    this.nowMs = nowMs;
  }

  /**
   * Takes a sample of one object.
   * @param change filled with the difference to its last sample
   * @returns false if the object has not changed
   */
  take(key: K, row: Row, change: Row): boolean {
    const entry = this.entries.get(key);
    if (entry === undefined) return this.begin(key, row, change);
    entry.passMs = this.nowMs;
    const { ring } = entry;
    if (ring.isSame(row)) {
      this.rest(entry, row);
      return false;
    }
    this.subtract(entry, row, change);
    ring.moveTo(this.storeOf(entry));
    ring.push(this.nowMs, row);
    entry.changedMs = this.nowMs;
    return true;
  }

  /** Fills `change` with the difference between `row` and the last sample, without taking one. */
  compare(key: K, row: Row, change: Row): void {
    const entry = this.entries.get(key);
    if (entry === undefined) change.set(row);
    else this.subtract(entry, row, change);
  }

  /** Removes the samples of an object that has ended. Fills `change` like `compare`. */
  end(key: K, row: Row, change: Row): void {
    this.compare(key, row, change);
    this.entries.get(key)?.ring.end();
    this.entries.delete(key);
  }

  /** Returns the samples of an object, or null if its counters have always been 0. */
  find(key: K): Samples | null {
    return this.entries.get(key)?.ring ?? null;
  }

  /** Records that an operator is viewing the history of this object. */
  view(key: K): void {
    const entry = this.entries.get(key);
    if (entry === undefined) return;
    entry.viewedMs = this.nowMs;
    if (!this.isTight) entry.ring.moveTo(this.viewed);
  }

  /** Drops the samples of objects that the last pass did not find. Yields after every `countPerSlice` objects. */
  *sweep(countPerSlice: number): Generator<void> {
    let count = 0;
    for (const [key, entry] of this.entries) {
      if (entry.passMs !== this.nowMs) {
        entry.ring.end();
        this.entries.delete(key);
      }
      if (++count % countPerSlice === 0) yield;
    }
  }

  /** Drops the histories, and keeps only the samples that rates need. */
  shrink(): void {
    for (const { ring } of this.entries.values()) ring.moveTo(ring.rows === 1 ? this.single : this.pair);
  }

  private begin(key: K, row: Row, change: Row): boolean {
    if (isZero(row)) return false;
    const ring = new SampleRing(this.isTight ? this.pair : this.minute);
    if (this.formerMs > 0) ring.push(this.formerMs, this.zeros, 0);
    ring.push(this.nowMs, row);
    this.entries.set(key, new Entry(ring, this.nowMs));
    change.set(row);
    return true;
  }

  /** Takes the sample of an unchanged object. After a minute without changes or viewers, drops its history. */
  private rest(entry: Entry, row: Row): void {
    const { ring } = entry;
    if (ring.rows === 1) {
      ring.extend(this.nowMs);
      return;
    }
    ring.push(this.nowMs, row);
    const isViewed = this.nowMs - entry.viewedMs < VIEWED_MS;
    if (this.nowMs - entry.changedMs > MINUTE_MS && !isViewed) ring.moveTo(this.single);
  }

  private storeOf(entry: Entry): SampleStore {
    if (this.isTight) return this.pair;
    return this.nowMs - entry.viewedMs < VIEWED_MS ? this.viewed : this.minute;
  }

  private subtract(entry: Entry, row: Row, change: Row): void {
    entry.ring.readNewest(change);
    for (let i = 0; i < row.length; i++) change[i] = row[i]! - change[i]!;
  }
}

/** Returns whether all columns are 0. Uses a plain loop, because it runs for every unused object. */
function isZero(row: Row): boolean {
  for (let i = 0; i < row.length; i++) if (row[i] !== 0) return false;
  return true;
}
