/**
 * Returns memory to the system after a load has ended.
 *
 * V8 shrinks its heap only if the process allocates almost nothing, and it does not notice that objects have become
 * garbage. A node with a few hundred messages a second, or with a purged backlog, would keep its largest heap for ever.
 *
 * In: the load of the event loop, the memory of V8, and an estimate of the memory that the broker needs. Out: empty
 * caches, collections that shrink the heap, and then a trim of malloc's memory. A steady load causes none, and neither
 * does a node at rest.
 */
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { type GarbageCollector, garbageCollector } from '../base/garbage-collector.ts';
import { systemRepeater } from '../base/repeaters.ts';
import { trimFreeMemory } from './free-memory.ts';

const LOOK_MS = 5000;
/** The node must stay quiet for this many looks. A shorter pause is probably a part of the load. */
export const QUIET_LOOKS = 6;
/** V8 chooses the pages to compact by the result of the previous collection, and moves at most 12 MB in each. */
export const COLLECTIONS = 6;
/** The collections after these run only if they compact the heap. */
const COLLECTIONS_MIN = 2;
/** The smallest expected gain that is worth the collections. */
const GAIN_BYTES_MIN = 16 * 1024 * 1024;
/** A lower load is no reason for a collection when it ends. */
const PEAK_LOAD_MIN = 0.25;
/** Above this load, a node is never quiet. */
const QUIET_LOAD_MAX = 0.5;
/** If the broker needs a larger heap, collections wait until it needs less. Their last step would take too long. */
const NEEDED_BYTES_MAX = 512 * 1024 * 1024;
/** A larger heap is not compacted, because that would pause the event loop for more than 200 ms. */
const COMPACTED_BYTES_MAX = 384 * 1024 * 1024;

export interface Look {
  /** The share of the time since the last look in which the event loop has worked. */
  readonly load: number;
  /** V8's heap and buffers, including garbage. */
  readonly v8Bytes: number;
  readonly neededBytes: number;
}

export class QuietRule {
  /** These three cover the time since the last collections. */
  private peakLoad = 0;
  private peakNeededBytes = 0;
  private leastV8Bytes: number;
  private quietLooks = 0;

  constructor(v8Bytes: number) {
    this.leastV8Bytes = v8Bytes;
  }

  /** Returns true if a collection is due. */
  look(now: Look): boolean {
    if (this.quietLooks === QUIET_LOOKS + COLLECTIONS) {
      this.quietLooks = this.peakLoad = 0;
      this.peakNeededBytes = now.neededBytes;
      this.leastV8Bytes = now.v8Bytes;
      return false;
    }
    this.peakLoad = Math.max(this.peakLoad, now.load);
    this.peakNeededBytes = Math.max(this.peakNeededBytes, now.neededBytes);
    this.leastV8Bytes = Math.min(this.leastV8Bytes, now.v8Bytes);
    const hasBegun = this.quietLooks > QUIET_LOOKS;
    const isCheap = Math.min(now.neededBytes, now.v8Bytes) <= NEEDED_BYTES_MAX;
    const isQuiet = isCheap && (this.hasLoadEnded(now) || this.hasNeedFallen(now));
    this.quietLooks = hasBegun || isQuiet ? this.quietLooks + 1 : 0;
    return this.quietLooks > QUIET_LOOKS;
  }

  private hasLoadEnded({ load, v8Bytes }: Look): boolean {
    const hasGrown = v8Bytes - this.leastV8Bytes >= Math.max(this.leastV8Bytes / 4, GAIN_BYTES_MIN);
    return hasGrown && this.peakLoad >= PEAK_LOAD_MIN && load <= this.peakLoad / 2;
  }

  private hasNeedFallen({ load, neededBytes }: Look): boolean {
    return load <= QUIET_LOAD_MAX && this.peakNeededBytes - neededBytes >= Math.max(neededBytes, GAIN_BYTES_MIN);
  }
}

/**
 * Returns whether a compaction is worth its pause, which is several times as long as that of another collection. The
 * unused room in the pages of the old generation is known only after a collection.
 */
export function isWorthCompacting(): boolean {
  const spaces = getHeapSpaceStatistics().filter(({ space_name: name }) => !name.startsWith('new_'));
  const unusedBytes = spaces.reduce((sum, space) => sum + space.physical_space_size - space.space_used_size, 0);
  return unusedBytes >= GAIN_BYTES_MIN && getHeapStatistics().used_heap_size <= COMPACTED_BYTES_MAX;
}

/**
 * Starts a full collection that also shrinks the young generation. It is incremental, so it does not stop the event loop
 * for long, however large the heap is. V8 has no call for this, but it starts such a collection after one of the young
 * generation if these flags are set.
 */
export function startShrinking(collector: GarbageCollector): void {
  setFlagsFromString('--optimize-for-size --stress-incremental-marking');
  collector.collectYoung();
  setFlagsFromString('--no-optimize-for-size --no-stress-incremental-marking');
}

/**
 * Starts the checks. Call it before the node loads its data, because that leaves garbage like any other load. The checks
 * affect the whole process, so an embedded broker must not call this.
 */
export function shrinkWhenQuiet(node: { readonly neededBytes: number; emptyCaches(): void }): void {
  const rule = new QuietRule(v8Bytes());
  const collector = garbageCollector();
  let before = performance.eventLoopUtilization();
  let dueLooks = 0;
  systemRepeater.every(LOOK_MS, () => {
    const now = performance.eventLoopUtilization();
    const load = performance.eventLoopUtilization(now, before).utilization;
    before = now;
    const isDue = rule.look({ load, v8Bytes: v8Bytes(), neededBytes: node.neededBytes });
    if (!isDue && dueLooks === 0) return;
    dueLooks = isDue ? dueLooks + 1 : 0;
    const isCompacting = isDue && isWorthCompacting();
    // V8 reads this flag while the collection runs, so it stays until the next look.
    setFlagsFromString(isCompacting || !isDue ? '--compact' : '--no-compact');
    if (!isDue) trimFreeMemory();
    else if (isCompacting || dueLooks <= COLLECTIONS_MIN) {
      node.emptyCaches();
      startShrinking(collector);
    }
  });
}

function v8Bytes(): number {
  const { total_physical_size: heapBytes, external_memory: bufferBytes } = getHeapStatistics();
  return heapBytes + bufferBytes;
}
