/** Runs a node that reports each full garbage collection on its standard error. */
import { constants, PerformanceObserver } from 'node:perf_hooks';
import type { CollectionEntry } from '../../../node/host/young-generation.ts';

new PerformanceObserver((list) => {
  for (const { detail } of list.getEntries() as CollectionEntry[]) {
    if (detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR) console.error('full collection');
  }
}).observe({ entryTypes: ['gc'] });
await import(new URL('../../../bin/warren', import.meta.url).href);
