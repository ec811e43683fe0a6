/**
 * Watches the memory of this process, and raises and clears the memory alarm. It compares the memory in use with the
 * watermark. It also compares V8's heap with V8's limit, because a full heap ends the process.
 *
 * The alarm is cleared only well below the limit, so that it does not flap. Garbage must not raise or prolong an alarm.
 * However, a node with blocked publishers allocates so little that V8 does not start a collection. So the monitor
 * forces a collection before an alarm, and further ones during it, with about a twentieth of one processor.
 *
 * In a small container, a fast publisher can use all memory between two checks. So memory is also read in between while
 * the node works, and the alarm begins at once at a third of the way to the ceiling.
 *
 * Caches must not raise an alarm either. They are emptied before each of these collections, and stay empty until memory
 * is below the limit and another collection is allowed.
 *
 * Memory is `critical` if it keeps growing although publishers are blocked, for example because clients create queues
 * or channels. New objects are then refused.
 *
 * Blocked clients cannot finish their transactions. If only what connections hold keeps the alarm from ending, some of
 * them are refused.
 */

import { CACHE_BYTES_MAX, type CacheBudget } from '../../proto/base/collections/cache-budget.ts';
import type { Repeater } from '../base/repeaters.ts';
import type { Watermark } from '../config/settings/limits.ts';
import type { Log } from '../plugin-api/log.ts';
import type { AlarmSetter } from './alarm-setter.ts';
import type { MemoryReaders, MemoryReading } from './process-memory.ts';

/** Time between two checks. A fast publisher on the same machine fills more than 100 MB in this time. */
const CHECK_INTERVAL_MS = 250;
/** With less room than this between the watermark and the ceiling, memory is also read at the shorter interval. */
const ROOM_BYTES_MIN = 512 * 1024 * 1024;
export const GLANCE_INTERVAL_MS = 50;
/**
 * Two thresholds, as fractions of the heap limit. Above the first, V8 collects garbage constantly. Soon after the
 * second, it runs out of memory.
 */
export const HEAP_SHARE_MAX = 0.8;
const HEAP_SHARE_CRITICAL = 0.9;
/**
 * An alarm is cleared when the value is below its limit by this fraction. Small limits need a larger fraction, to allow
 * for garbage.
 */
const CLEAR_GAP_SHARE = 0.05;
const CLEAR_GAP_BYTES = 32 * 1024 * 1024;
const CLEAR_GAP_SHARE_MAX = 0.2;
/** Time between two collections, as a multiple of the duration of the last one. */
const COLLECT_PAUSE_FACTOR = 20;
const CHECKS_BETWEEN_COLLECTS_MIN = 4;
/** Close to the limit, a longer collection is not repeated to prevent an alarm. The alarm costs clients less. */
const SHORT_COLLECT_MS = CHECK_INTERVAL_MS / 2;
/** Checks for which unfinished work may keep an alarm from ending, while memory does not fall by PROGRESS_BYTES. */
export const STUCK_CHECKS_MAX = 16;
const PROGRESS_BYTES = 1024 * 1024;
/** Memory per counted byte of unfinished work, at most. Its buffers have room to grow. */
const UNFINISHED_FACTOR = 2;
/** The budget of the caches, as a fraction of the watermark or of the heap limit, whichever is lower. */
const CACHE_SHARE = 0.05;

/** Open transactions, and input that is in no temporary file. */
export interface UnfinishedWork {
  readonly bytes: number;
  refuseHalf(): void;
}

export interface MemoryStatus extends MemoryReading {
  readonly limitBytes: number;
  readonly isRaised: boolean;
}

export interface MemoryLimits {
  /** The watermark. */
  readonly limitBytes: number;
  /** Limit of the resident memory, regardless of how much of it is in use. */
  readonly ceilingBytes: number;
}

export function memoryLimits(watermark: Watermark, totalBytes: number): MemoryLimits {
  const limitBytes = watermark.type === 'absolute' ? watermark.bytes : Math.floor(watermark.fraction * totalBytes);
  return { limitBytes, ceilingBytes: Math.max(limitBytes, Math.floor((limitBytes + totalBytes) / 2)) };
}

export function cacheBytesMax(limitBytes: number, heapLimitBytes: number): number {
  return Math.min(CACHE_BYTES_MAX, CACHE_SHARE * Math.min(limitBytes, heapLimitBytes));
}

type Level = 'normal' | 'high' | 'critical';

export class MemoryMonitor {
  private limits: MemoryLimits;
  private readonly readers: MemoryReaders;
  private readonly repeater: Repeater;
  private readonly alarms: AlarmSetter;
  private readonly log: Log;
  private readonly unfinished: UnfinishedWork;
  private readonly caches: CacheBudget;
  private level: Level = 'normal';
  private stuckChecks = 0;
  /** The memory in use at the first of these checks. */
  private stuckBytes = 0;
  private checksToCollect = 0;
  /** True if the last collection was short, or has left memory well below the limit. It may then prevent an alarm again. */
  private wasWorthwhile = false;
  private stopTimer: (() => void) | null = null;
  private glancedAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    limits: MemoryLimits,
    readers: MemoryReaders,
    repeater: Repeater,
    alarms: AlarmSetter,
    unfinished: UnfinishedWork,
    caches: CacheBudget,
    log: Log,
  ) {
    this.caches = caches;
    this.unfinished = unfinished;
    this.limits = limits;
    this.readers = readers;
    this.repeater = repeater;
    this.alarms = alarms;
    this.log = log;
  }

  start(): void {
    this.stopTimer = this.repeater.every(CHECK_INTERVAL_MS, () => this.check());
    this.setLimits(this.limits);
  }

  stop(): void {
    this.stopTimer?.();
    this.stopTimer = null;
  }

  setLimits(limits: MemoryLimits): void {
    this.limits = limits;
    const reading = this.readers.read();
    this.change(this.levelOf(reading), reading);
  }

  status(): MemoryStatus {
    return { ...this.readers.read(), limitBytes: this.limits.limitBytes, isRaised: this.level !== 'normal' };
  }

  /** The free memory below the watermark. Negative above it. */
  get roomBytes(): number {
    return this.limits.limitBytes - this.readers.read().inUseBytes;
  }

  /** Collects garbage before it reaches the watermark, and returns the duration. */
  collectEarly(): number {
    return this.readers.collect();
  }

  /** Call it after each turn. A timer would wake a resting node twenty times a second. */
  glance(nowMs: number): void {
    if (nowMs - this.glancedAtMs < GLANCE_INTERVAL_MS) return;
    this.glancedAtMs = nowMs;
    const { limitBytes, ceilingBytes } = this.limits;
    if (this.stopTimer === null || this.level !== 'normal' || ceilingBytes - limitBytes >= ROOM_BYTES_MIN) return;
    const reading = this.readers.read();
    if (reading.inUseBytes > (2 * limitBytes + ceilingBytes) / 3) this.change('high', reading);
  }

  private check(): void {
    const mayCollect = --this.checksToCollect <= 0 || (this.level === 'normal' && this.wasWorthwhile);
    let reading = this.readers.read();
    if (mayCollect && this.levelOf(reading) !== 'normal') {
      this.collect();
      reading = this.readers.read();
    }
    const level = this.levelOf(reading);
    this.change(level, reading);
    if (level === 'normal' && this.checksToCollect <= 0) this.allowCaches(reading);
    if (this.level === 'normal' || !this.isHeldByUnfinished(reading)) this.stuckChecks = 0;
    else this.countStuck(reading);
  }

  private allowCaches({ heapLimitBytes }: MemoryReading): void {
    this.caches.setLimit(cacheBytesMax(this.limits.limitBytes, heapLimitBytes));
  }

  /** Returns whether unfinished work is a substantial part of the memory, and the alarm would end without it. */
  private isHeldByUnfinished(reading: MemoryReading): boolean {
    const bytes = UNFINISHED_FACTOR * this.unfinished.bytes;
    if (bytes < gapOf(Math.min(this.limits.limitBytes, reading.heapLimitBytes))) return false;
    const without = {
      residentBytes: reading.residentBytes - bytes,
      inUseBytes: reading.inUseBytes - bytes,
      heapUsedBytes: reading.heapUsedBytes - bytes,
      heapLimitBytes: reading.heapLimitBytes,
    };
    return this.levelOf(without) === 'normal';
  }

  private countStuck({ inUseBytes }: MemoryReading): void {
    if (inUseBytes < this.stuckBytes - PROGRESS_BYTES) this.stuckChecks = 0;
    if (this.stuckChecks === 0) this.stuckBytes = inUseBytes;
    if (++this.stuckChecks < STUCK_CHECKS_MAX) return;
    this.stuckChecks = 0;
    this.unfinished.refuseHalf();
  }

  private collect(): void {
    this.caches.setLimit(0);
    const tookMs = this.readers.collect();
    const pauseChecks = Math.ceil((tookMs * COLLECT_PAUSE_FACTOR) / CHECK_INTERVAL_MS);
    this.checksToCollect = Math.max(CHECKS_BETWEEN_COLLECTS_MIN, pauseChecks);
    this.wasWorthwhile = tookMs < SHORT_COLLECT_MS || this.levelOf(this.readers.read(), true) === 'normal';
  }

  private levelOf(
    { residentBytes, inUseBytes, heapUsedBytes, heapLimitBytes }: MemoryReading,
    isRaised = this.level !== 'normal',
  ): Level {
    const { limitBytes, ceilingBytes } = this.limits;
    const isCritical = this.level === 'critical';
    if (isOver(heapUsedBytes, HEAP_SHARE_CRITICAL * heapLimitBytes, isCritical)) return 'critical';
    if (isOver(inUseBytes, ceilingBytes, isCritical)) return 'critical';
    const isHigh =
      isOver(inUseBytes, limitBytes, isRaised) ||
      residentBytes > ceilingBytes || // without a gap, because the allocator may never return free memory
      isOver(heapUsedBytes, HEAP_SHARE_MAX * heapLimitBytes, isRaised);
    return isHigh ? 'high' : 'normal';
  }

  private change(level: Level, reading: MemoryReading): void {
    if (level === this.level) return;
    const before = this.level;
    this.level = level;
    const fields = { ...reading, ...this.limits };
    if (level === 'critical') this.log.error('hardly any memory is left: nothing new is declared or opened', fields);
    else if (level === 'normal') this.log.info('memory alarm is over: publishers go on', fields);
    else this.log.warn('memory alarm: publishers are blocked until memory is below the limit', fields);
    if (before === 'normal') this.alarms.set('memory', true);
    if (level === 'critical' || before === 'critical') this.alarms.setMemoryCritical(level === 'critical');
    if (level === 'normal') this.alarms.set('memory', false);
  }
}

/** Returns whether the limit is exceeded. Once it is, the result stays true until the value is well below the limit. */
function isOver(bytes: number, limitBytes: number, isPassed: boolean): boolean {
  return bytes > (isPassed ? limitBytes - gapOf(limitBytes) : limitBytes);
}

function gapOf(limitBytes: number): number {
  return Math.min(Math.max(CLEAR_GAP_SHARE * limitBytes, CLEAR_GAP_BYTES), CLEAR_GAP_SHARE_MAX * limitBytes);
}
