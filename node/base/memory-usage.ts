/** The memory of this process, also where the system does not tell it. */
import { getHeapStatistics } from 'node:v8';

/** Like `process.memoryUsage`, which needs /proc and a free file descriptor. Without them, only V8's memory counts. */
export function memoryUsage(): NodeJS.MemoryUsage {
  try {
    return process.memoryUsage();
  } catch {
    const { total_heap_size: heapTotal, used_heap_size: heapUsed, external_memory: external } = getHeapStatistics();
    return { rss: heapTotal + external, heapTotal, heapUsed, external, arrayBuffers: external };
  }
}
