/**
 * Returns the memory of a load peak to the system when the load has fallen.
 *
 * V8 shrinks its heap only in a process that allocates almost nothing. A node that goes from thousands to hundreds of
 * messages a second would keep the large young generation of `young-generation.ts`, and the garbage of the peak.
 *
 * In: the number of young collections, and the sizes of both generations. Out: one collection that shrinks the heap.
 */
import { constants, PerformanceObserver } from 'node:perf_hooks';
import { garbageCollector } from '../base/garbage-collector.ts';
import { systemRepeater } from '../base/repeaters.ts';
import { oldBytes } from './old-generation.ts';
import { type CollectionEntry, ROOMY_BYTES, youngBytes } from './young-generation.ts';

const LOOK_MS = 1000;
/** The load is judged over this many looks. */
const LOOKS = 3;
/** The load is low with at most this many collections of a generation of `ROOMY_BYTES`. A small one is then not busy. */
const COLLECTIONS_MAX = 3;
/** Looks that each attempt costs, and the attempts that can be saved up. They limit the work if the load comes in bursts. */
const ATTEMPT_LOOKS = 15;
const SAVED_LOOKS_MAX = 3 * ATTEMPT_LOOKS;
/** A larger old generation takes too long to compact, and the young one is then a small part of the memory. */
const OLD_BYTES_MAX = 96 * 1024 * 1024;

export class ShrinkRule {
  /** The collections before each of the latest looks. */
  private readonly counts: number[] = [];
  private savedLooks = SAVED_LOOKS_MAX;

  /** Returns whether to shrink the heap. @param collections their number since the last look */
  look(collections: number, youngBytes: number, oldBytes: () => number): boolean {
    if (this.counts.push(collections) > LOOKS) this.counts.shift();
    this.savedLooks = Math.min(this.savedLooks + 1, SAVED_LOOKS_MAX);
    if (this.savedLooks < ATTEMPT_LOOKS || this.counts.length < LOOKS || youngBytes < ROOMY_BYTES / 3) return false;
    const sum = this.counts.reduce((all, count) => all + count);
    if (sum * youngBytes > COLLECTIONS_MAX * ROOMY_BYTES || oldBytes() > OLD_BYTES_MAX) return false;
    this.savedLooks -= ATTEMPT_LOOKS;
    this.counts.length = 0;
    return true;
  }
}

/** Starts the looks. They affect the whole process, so an embedded broker must not call this. */
export function shrinkAfterPeaks(): void {
  const rule = new ShrinkRule();
  const collector = garbageCollector();
  let collections = 0;
  let bytes = youngBytes();
  new PerformanceObserver((list) => {
    const entries = list.getEntries() as CollectionEntry[];
    collections += entries.filter(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MINOR).length;
    bytes = youngBytes();
  }).observe({ entryTypes: ['gc'] });
  systemRepeater.every(LOOK_MS, () => {
    if (rule.look(collections, bytes, oldBytes)) collector.shrink();
    collections = 0;
  });
}
