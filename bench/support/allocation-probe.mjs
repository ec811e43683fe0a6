// Preload it into a node to count the bytes that it allocates in the heap. It writes the total to a file in the folder that
// ALLOCATIONS names, five times a second.
import { constants, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GCProfiler, getHeapStatistics } from 'node:v8';

const reportMs = 200;
const profiler = new GCProfiler();
let freedBytes = 0;

profiler.start();
setInterval(() => {
  for (const { beforeGC, afterGC } of profiler.stop().statistics) {
    freedBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
  }
  profiler.start();
  // A file that is never truncated cannot be read as empty.
  const total = String(freedBytes + getHeapStatistics().used_heap_size).padStart(16);
  writeFileSync(join(process.env.ALLOCATIONS, String(process.pid)), total, {
    flag: constants.O_WRONLY | constants.O_CREAT,
  });
}, reportMs).unref();
