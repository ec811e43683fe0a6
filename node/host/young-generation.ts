/**
 * Limits V8's young generation.
 *
 * V8 would double it whenever enough objects have survived, even in a resting node. That costs memory. And a collection
 * copies all survivors, which takes 15 ms or more in a large generation if most objects survive, as in a growing backlog.
 * So it stays small until collections become frequent, and then grows to a fixed size. V8 shrinks it again when idle.
 *
 * In: the times of collections. Out: V8's growth factor, the only setting of the young generation that can be changed at
 * run time.
 */
import { type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

/** The node is busy if this many collections took place within `BUSY_MS`. Loading code causes fewer. */
const BUSY_COLLECTIONS = 40;
const BUSY_MS = 8000;
/** The young generation of a busy node, including both semi-spaces. */
const BUSY_BYTES = 16 * 1024 * 1024;

/** A performance entry of type 'gc', with the field that Node's types omit. */
export type CollectionEntry = PerformanceEntry & { readonly detail: { readonly kind: number } };

/** Decides the factor by which the young generation may grow. */
export class GrowthRule {
  /** Start times of the latest collections, the oldest first. */
  private readonly startsMs: number[] = [];

  onCollection(startMs: number): void {
    if (this.startsMs.push(startMs) > BUSY_COLLECTIONS) this.startsMs.shift();
  }

  /** Returns the growth factor for the current size. 1 means no growth. */
  factor(youngBytes: number, nowMs: number): number {
    const isBusy = this.startsMs.length === BUSY_COLLECTIONS && nowMs - this.startsMs[0]! <= BUSY_MS;
    // The capacity is slightly below a power of two.
    return isBusy && Math.round(BUSY_BYTES / youngBytes) > 1 ? 2 : 1;
  }
}

/** Sets the growth factor for the whole process. */
export function setGrowthFactor(factor: number): void {
  setFlagsFromString(`--semi-space-growth-factor=${factor}`);
}

/** Starts the tuning. It affects the whole process, so an embedded broker must not call it. */
export function keepCollectionsShort(): void {
  const rule = new GrowthRule();
  let factor = 1;
  setGrowthFactor(factor);
  // These collections are too short to gain from other threads, for which they would wait on a busy machine.
  setFlagsFromString('--no-parallel-scavenge');
  const observer = new PerformanceObserver((list) => {
    for (const { startTime } of list.getEntries()) rule.onCollection(startTime);
    const before = factor;
    factor = rule.factor(youngBytes(), performance.now());
    if (factor !== before) setGrowthFactor(factor);
  });
  observer.observe({ entryTypes: ['gc'] });
}

/** Returns the capacity of both semi-spaces. The size that V8 reports has only the pages that are in use. */
function youngBytes(): number {
  const space = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')!;
  return 2 * (space.space_used_size + space.space_available_size);
}
