/** Ends the reading of definitions before they exhaust the heap. Parsed JSON can take twenty times the size of its text. */
import { getHeapStatistics } from 'node:v8';
import { HeapLimit } from '../../alarms/heap-limit.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import type { Steps } from './steps.ts';

const MIB = 2 ** 20;
/** Soon above this fraction of the limit, V8 runs out of memory. */
const HEAP_SHARE_MAX = 0.9;
/** Work that adds less to the heap is never refused, so that a node with a full heap accepts a small import. */
const GROWTH_BYTES_MIN = 16 * MIB;

/** Runs the steps while the heap has room. @throws AdminRefusal bad-definitions */
export function* withinHeap<Result>(steps: Steps<Result>): Steps<Result> {
  const heapLimit = new HeapLimit();
  const startBytes = getHeapStatistics().used_heap_size;
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done === true) return step.value;
    const usedBytes = getHeapStatistics().used_heap_size;
    const limitBytes = heapLimit.bytes(usedBytes - startBytes); // a small import does not measure the exact limit
    if (usedBytes > HEAP_SHARE_MAX * limitBytes && usedBytes - startBytes > GROWTH_BYTES_MIN) {
      const problem = `the definitions do not fit into the heap of ${Math.round(limitBytes / MIB)} MiB`;
      throw new AdminRefusal('bad-definitions', `${problem}: set a larger --max-old-space-size in NODE_OPTIONS`);
    }
    yield;
  }
}
