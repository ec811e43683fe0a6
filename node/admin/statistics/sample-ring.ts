/**
 * A ring buffer with the latest samples of one object. A sample is a time (Unix ms) and one number per column.
 *
 * Between two samples, the columns have the values of the earlier one. `sinceMs` is the time since which the object has
 * had the values of the oldest sample. An object that does not change therefore needs only one sample.
 */
import type { Row } from './live-objects.ts';
import type { SampleStore } from './sample-store.ts';

export class SampleRing {
  private store: SampleStore;
  private block: number;
  /** Index of the newest row. */
  private head = -1;
  private length = 0;
  private sinceMs = 0;

  constructor(store: SampleStore) {
    this.store = store;
    this.block = store.take();
  }

  get count(): number {
    return this.length;
  }

  get rows(): number {
    return this.store.rows;
  }

  /** Time of the newest sample; 0 without one. */
  get newestMs(): number {
    return this.length === 0 ? 0 : this.store.arrayOf(this.block)[this.startOf(0)]!;
  }

  /**
   * Adds a sample.
   * @param sinceMs when the object got these values, if that is known. Used only for the first sample.
   */
  push(timeMs: number, row: Row, sinceMs = timeMs): void {
    // If the clock was set back, the stored samples can't be compared with new ones.
    if (timeMs <= this.newestMs) this.length = 0;
    this.head = (this.head + 1) % this.store.rows;
    const isFull = this.length === this.store.rows;
    if (this.length === 0) this.sinceMs = sinceMs;
    if (!isFull) this.length++;
    const array = this.store.arrayOf(this.block);
    const start = this.startOf(0);
    array[start] = timeMs;
    for (let i = 0; i < row.length; i++) array[start + 1 + i] = row[i]!;
    if (isFull) this.sinceMs = this.timeAt(this.length - 1);
  }

  /** Moves the time of the newest sample to `timeMs`. Only for a ring with room for one sample. */
  extend(timeMs: number): void {
    this.store.arrayOf(this.block)[this.startOf(0)] = timeMs;
  }

  /** True if `row` equals the newest sample. */
  isSame(row: Row): boolean {
    if (this.length === 0) return false;
    const array = this.store.arrayOf(this.block);
    const start = this.startOf(0) + 1;
    for (let i = 0; i < row.length; i++) if (array[start + i] !== row[i]) return false;
    return true;
  }

  /** Reads the newest sample. */
  readNewest(into: Row): void {
    this.read(0, into);
  }

  /** Reads the values at a time. Returns false if they are not known. */
  readAt(timeMs: number, into: Row): boolean {
    if (this.length === 0 || timeMs < this.sinceMs) return false;
    let age = 0;
    while (age < this.length - 1 && this.timeAt(age) > timeMs) age++;
    this.read(age, into);
    return true;
  }

  /** Reads the change per second between the two newest samples; 0 if there are fewer than two. */
  readRates(into: Row): void {
    if (this.length < 2) {
      into.fill(0);
      return;
    }
    const array = this.store.arrayOf(this.block);
    const newest = this.startOf(0);
    const former = this.startOf(1);
    const seconds = (array[newest]! - array[former]!) / 1000;
    for (let i = 0; i < into.length; i++) into[i] = (array[newest + 1 + i]! - array[former + 1 + i]!) / seconds;
  }

  /** Moves the ring to a block of another size, and keeps the newest samples that fit. */
  moveTo(store: SampleStore): void {
    if (store === this.store) return;
    const block = store.take();
    const to = store.arrayOf(block);
    const start = store.startOf(block);
    const from = this.store.arrayOf(this.block);
    const kept = Math.min(this.length, store.rows);
    const sinceMs = this.validSince(kept - 1);
    for (let i = 0; i < kept; i++) {
      const row = this.startOf(kept - 1 - i);
      to.set(from.subarray(row, row + store.rowLength), start + i * store.rowLength);
    }
    this.store.giveBack(this.block);
    this.store = store;
    this.block = block;
    this.head = kept - 1;
    this.length = kept;
    this.sinceMs = sinceMs;
  }

  /** Releases the memory of the ring. The ring must not be used afterwards. */
  end(): void {
    this.store.giveBack(this.block);
    this.length = 0;
  }

  /** Returns the time since which the object has had the values of the sample `age`. */
  private validSince(age: number): number {
    let older = age;
    while (older < this.length - 1 && this.areSame(older + 1, age)) older++;
    return older === this.length - 1 ? this.sinceMs : this.timeAt(older);
  }

  private areSame(age: number, other: number): boolean {
    const array = this.store.arrayOf(this.block);
    const start = this.startOf(age);
    const otherStart = this.startOf(other);
    for (let i = 1; i < this.store.rowLength; i++) if (array[start + i] !== array[otherStart + i]) return false;
    return true;
  }

  private timeAt(age: number): number {
    return this.store.arrayOf(this.block)[this.startOf(age)]!;
  }

  private read(age: number, into: Row): void {
    const array = this.store.arrayOf(this.block);
    const start = this.startOf(age) + 1;
    for (let i = 0; i < into.length; i++) into[i] = array[start + i]!;
  }

  /** Returns the start index of a sample. The newest sample has the `age` 0. */
  private startOf(age: number): number {
    const { rows, rowLength } = this.store;
    return this.store.startOf(this.block) + ((this.head - age + rows) % rows) * rowLength;
  }
}
