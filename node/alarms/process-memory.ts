/**
 * Measures the memory of this process, and forces garbage collections.
 *
 * Resident memory overstates the memory in use: V8 collects garbage late, malloc keeps freed memory, and the system can
 * reclaim the pages of mapped database files. So there are two numbers. `residentBytes` excludes mapped files.
 * `inUseBytes` counts only objects, buffers and an allowance for native code.
 *
 * Source: Linux, proc(5), /proc/self/status.
 */
import { readFileSync } from 'node:fs';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { type GarbageCollector, garbageCollector } from '../base/garbage-collector.ts';
import { memoryUsage } from '../base/memory-usage.ts';
import { HeapLimit } from './heap-limit.ts';

export interface MemoryReading {
  readonly residentBytes: number;
  readonly inUseBytes: number;
  /** Size of V8's old generation including garbage, and its limit. */
  readonly heapUsedBytes: number;
  readonly heapLimitBytes: number;
}

export interface MemoryReaders {
  read(): MemoryReading;
  /**
   * Collects garbage. Returns the duration in milliseconds, usually tens or more. It is at most this thread's processor
   * time, so that a throttled or paused process does not postpone the next collection, which may end the alarm.
   */
  collect(): number;
}

/** A reading is reused for this long, while V8's heap and buffers change by less than `STEADY_BYTES`. */
const REUSE_MS = 1000;
const STEADY_BYTES = 1024 * 1024;

export class SystemMemoryReaders implements MemoryReaders {
  private readonly heapLimit = new HeapLimit();
  private readonly nativeBytes: number;
  private last: { readonly reading: MemoryReading; readonly atMs: number; readonly v8Bytes: number } | null = null;
  private collector: GarbageCollector | null = null;

  /** @param nativeBytesMax memory that the databases may use in addition to their current use */
  constructor(nativeBytesMax: number) {
    const { rss, heapTotal, arrayBuffers } = memoryUsage();
    this.nativeBytes = Math.max(0, (anonymousBytes() || rss) - heapTotal - arrayBuffers) + nativeBytesMax;
  }

  read(): MemoryReading {
    const { used_heap_size: heapBytes, external_memory: externalBytes } = getHeapStatistics();
    const v8Bytes = heapBytes + externalBytes;
    const atMs = performance.now();
    const { last } = this;
    if (last !== null && atMs - last.atMs < REUSE_MS && Math.abs(v8Bytes - last.v8Bytes) < STEADY_BYTES)
      return last.reading;
    this.last = { reading: this.measure(), atMs, v8Bytes };
    return this.last.reading;
  }

  private measure(): MemoryReading {
    const { rss, heapUsed, arrayBuffers } = memoryUsage();
    const residentBytes = anonymousBytes() || rss;
    const inUseBytes = Math.min(residentBytes, this.nativeBytes + heapUsed + arrayBuffers);
    const heapUsedBytes = heapUsed - youngBytes();
    const heapLimitBytes = this.heapLimit.bytes(heapUsedBytes);
    return { residentBytes, inUseBytes, heapUsedBytes, heapLimitBytes };
  }

  collect(): number {
    this.collector ??= garbageCollector();
    const startedAtMs = performance.now();
    const usedBefore = process.threadCpuUsage();
    this.collector.collectAll();
    this.collector.collectYoung(); // waits until the buffers are freed
    this.last = null;
    const { user, system } = process.threadCpuUsage(usedBefore);
    return Math.min(performance.now() - startedAtMs, (user + system) / 1000);
  }
}

function youngBytes(): number {
  let bytes = 0;
  for (const { space_name: name, space_used_size: used } of getHeapSpaceStatistics()) {
    if (name === 'new_space' || name === 'new_large_object_space') bytes += used;
  }
  return bytes;
}

/** Returns the resident memory without mapped files, or 0 if the system does not report it. */
function anonymousBytes(): number {
  try {
    return 1024 * Number(/^RssAnon:\s+(\d+) kB$/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1] ?? 0);
  } catch {
    return 0; // expected: the system is not Linux
  }
}
