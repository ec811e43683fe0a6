/**
 * Controls the growth of V8's young generation, to keep garbage collection pauses short.
 *
 * V8 doubles the young generation, from 1 up to 32 MiB, as objects survive. A larger generation needs fewer
 * collections. But a collection copies all survivors, which takes 15 ms or more at 32 MiB if most objects survive, as
 * in a growing backlog. So doubling is allowed only while the expected pause is short. V8 shrinks the generation again
 * when idle.
 *
 * Below 16 MiB, pauses are always short enough, and the load decides. A quiet node keeps the small generation, which
 * saves memory. It grows to 16 MiB in one step when collections become frequent, or when many messages wait for the
 * disk: these live for tens of milliseconds, and a small generation would copy each of them twice.
 *
 * In: the time and duration of collections, and the size of unwritten messages. Out: V8's growth factor, the only
 * setting of the young generation that can be changed at run time.
 */
import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

/** V8's own growth factor. */
export const DEFAULT_GROWTH = 2;
/** Longest acceptable pause. Doubling the young generation is expected to double the pause. */
const PAUSE_MS_MAX = 8;
/**
 * The factor by which the longest recorded pause decays with each collection. The pause is halved after 34 collections,
 * which takes less than a second under load.
 */
const FADING = 0.98;
/** A small young generation grows quickly while at least this many bytes of messages wait for the disk. */
const MUCH_UNWRITTEN_BYTES = 256 * 1024;
/**
 * The node is busy if this many collections took place within `BUSY_MS`. Loading the code of the management API causes
 * fewer.
 */
const BUSY_COLLECTIONS = 40;
const BUSY_MS = 8000;
/** Smallest young generation of a busy node. */
const ROOMY_BYTES = 16 * 1024 * 1024;
const GROWTH_TO_ROOMY = 8;
/** Maximum size of the young generation. V8's own limit would cost much more resident memory. */
const YOUNG_BYTES_MAX = 32 * 1024 * 1024;

/** A performance entry of type 'gc', with the field that Node's types omit. */
export type CollectionEntry = PerformanceEntry & { readonly detail: { readonly kind: number } };

/** Decides the factor by which the young generation may grow. */
export class GrowthRule {
  private longestMs = 0;
  /** Start times of the latest collections, the oldest first. */
  private readonly startsMs: number[] = [];

  /** Records one collection. */
  onCollection(startMs: number, pauseMs: number): void {
    this.longestMs = Math.max(pauseMs, this.longestMs * FADING);
    if (this.startsMs.push(startMs) > BUSY_COLLECTIONS) this.startsMs.shift();
  }

  /** Returns the growth factor for the current size and the unwritten messages. 1 means no growth. */
  factor(youngBytes: number, unwrittenBytes: number, nowMs: number): number {
    if (youngBytes < ROOMY_BYTES) {
      const isBusy = this.startsMs.length === BUSY_COLLECTIONS && nowMs - this.startsMs[0]! <= BUSY_MS;
      if (!isBusy && unwrittenBytes < MUCH_UNWRITTEN_BYTES) return 1;
      return Math.min(GROWTH_TO_ROOMY, Math.ceil(ROOMY_BYTES / youngBytes));
    }
    const factorMax = Math.max(1, Math.round(YOUNG_BYTES_MAX / youngBytes));
    return Math.min(this.longestMs * 2 <= PAUSE_MS_MAX ? 2 : 1, factorMax);
  }
}

/** Sets the growth factor for the whole process. */
export function setGrowthFactor(factor: number): void {
  setFlagsFromString(`--semi-space-growth-factor=${factor}`);
}

/**
 * Runs the start of a node. If it causes many collections, V8 may grow the young generation without these rules: the
 * node is loading data, nearly every object survives, and no client waits for a pause to end.
 */
export async function growWhileLoading(start: () => Promise<void>): Promise<void> {
  let collections = 0;
  const observer = new PerformanceObserver((list) => {
    collections += list.getEntries().length;
    if (collections < BUSY_COLLECTIONS) return;
    observer.disconnect();
    setGrowthFactor(DEFAULT_GROWTH);
  });
  observer.observe({ entryTypes: ['gc'] });
  try {
    await start();
  } finally {
    observer.disconnect();
  }
}

/** Starts the tuning. It affects the whole process, so an embedded broker must not call it. */
export function keepCollectionsShort(unwrittenBytes: () => number): void {
  const rule = new GrowthRule();
  let factor = 1;
  setGrowthFactor(factor);
  // These collections are too short to gain from other threads, for which they would wait on a busy machine.
  setFlagsFromString('--no-parallel-scavenge');
  const observer = new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      const { kind } = (entry as CollectionEntry).detail;
      if (kind === constants.NODE_PERFORMANCE_GC_MINOR) rule.onCollection(entry.startTime, entry.duration);
    }
    const before = factor;
    factor = rule.factor(youngBytes(), unwrittenBytes(), performance.now());
    if (factor !== before) setGrowthFactor(factor);
  });
  observer.observe({ entryTypes: ['gc'] });
}

/** Returns the size of the young generation, including both semi-spaces. */
function youngBytes(): number {
  return getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')!.space_size;
}
