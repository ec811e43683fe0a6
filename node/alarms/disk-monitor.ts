/**
 * Watches the free space of the data directory, and raises and clears the disk alarm. It checks every second, and after
 * every few megabytes that the node writes, so that fast writes cannot pass the limit between two checks.
 *
 * If the free space cannot be read, the alarm keeps its state and one warning is logged.
 */
import { freeSpace } from '../../storage/directory/free-space.ts';
import { RESERVE_BYTES } from '../../storage/directory/reserve.ts';
import type { Repeater } from '../base/repeaters.ts';
import type { Broker } from '../broker/broker.ts';
import type { Watermark } from '../config/settings/limits.ts';
import type { Log } from '../plugin-api/log.ts';

export interface DiskReader {
  /** Bytes that this process may still write. */
  freeBytes(): Promise<number>;
  /** Bytes that the stores have accepted but not written yet. They count as used. */
  unwrittenBytes?(): number;
  /** The free space that the reserve needs. */
  readonly keptBytes?: number;
}

export function systemDiskReader(dataDir: string, unwrittenBytes: () => number): DiskReader {
  return { unwrittenBytes, keptBytes: 2 * RESERVE_BYTES, freeBytes: () => freeSpace(dataDir) };
}

const checkIntervalMs = 1000;
const checkIntervalBytes = 2 * 1024 * 1024;
const clearFactor = 1.05;
const floorBytes = 256 * 1024 * 1024;

export interface DiskLimit {
  readonly bytes: number;
  readonly warning: string | null;
}

/**
 * Returns the limit for free disk space. The default is raised to the space that the database may need. If the
 * configured limit is lower than that, the result includes a warning.
 */
export function diskLimit(
  watermark: Watermark,
  isSet: boolean,
  writeBufferBytes: number,
  totalMemoryBytes: number,
): DiskLimit {
  const needed = 2 * writeBufferBytes + floorBytes;
  const bytes = watermark.type === 'absolute' ? watermark.bytes : Math.floor(watermark.fraction * totalMemoryBytes);
  if (bytes >= needed) return { bytes, warning: null };
  if (!isSet) return { bytes: needed, warning: null };
  return {
    bytes,
    warning: `disk_free_limit is ${bytes} bytes; below ${needed} the disk can be full before publishers are blocked`,
  };
}

export class DiskMonitor {
  private limitBytes: number;
  private readonly reader: DiskReader;
  private readonly repeater: Repeater;
  private readonly broker: Pick<Broker, 'onDiskSpace'>;
  private readonly log: Log;
  private isActive = true;
  private isRaised = false;
  private isReading = false;
  private isUnreadable = false;
  private lastFreeBytes: number | null = null;
  /** Bytes written since the latest check began. */
  private writtenBytes = 0;
  private stopTimer: (() => void) | null = null;

  constructor(limitBytes: number, reader: DiskReader, repeater: Repeater, broker: DiskMonitor['broker'], log: Log) {
    this.limitBytes = limitBytes;
    this.reader = reader;
    this.repeater = repeater;
    this.broker = broker;
    this.log = log;
  }

  /** Starts the checks. Resolves after the first one, so that a full disk blocks publishers from the start. */
  async start(): Promise<void> {
    this.stopTimer = this.repeater.every(checkIntervalMs, () => void this.check());
    await this.check();
  }

  stop(): void {
    this.stopTimer?.();
    this.stopTimer = null;
  }

  onWrite(bytes: number): void {
    this.writtenBytes += bytes;
    if (this.writtenBytes >= checkIntervalBytes) void this.check();
  }

  get unwrittenBytes(): number {
    return this.reader.unwrittenBytes?.() ?? 0;
  }

  /** The space that temporary files could take without raising the alarm. They leave room to restore the reserve. */
  get spareBytes(): number {
    const usedBytes = this.writtenBytes + this.unwrittenBytes;
    return (this.lastFreeBytes ?? 0) - usedBytes - Math.max(clearFactor * this.limitBytes, this.reader.keptBytes ?? 0);
  }

  setLimit(limitBytes: number): Promise<void> {
    this.limitBytes = limitBytes;
    return this.checkAfterChange();
  }

  /** An inactive monitor clears its alarm and raises none. */
  setActive(isActive: boolean): Promise<void> {
    this.isActive = isActive;
    return this.checkAfterChange();
  }

  status(): { readonly freeBytes: number | null; readonly limitBytes: number; readonly isRaised: boolean } {
    return { freeBytes: this.lastFreeBytes, limitBytes: this.limitBytes, isRaised: this.isRaised };
  }

  /**
   * Checks the disk after a change of the settings. It also evaluates the last reading, because `check` does nothing
   * while another check is running.
   */
  private async checkAfterChange(): Promise<void> {
    await this.check();
    if (this.lastFreeBytes !== null) this.judge(this.lastFreeBytes);
  }

  /**
   * Reads the free space and updates the alarm. Never rejects. Only one check runs at a time, so that requests to a
   * hanging disk do not pile up.
   */
  private async check(): Promise<void> {
    if (this.isReading) return;
    this.isReading = true;
    this.writtenBytes = 0;
    try {
      const freeBytes = await this.reader.freeBytes();
      this.lastFreeBytes = freeBytes;
      this.isUnreadable = false;
      this.judge(freeBytes);
    } catch (error) {
      // A fault: the file system does not answer. The alarm stays as it is.
      if (!this.isUnreadable) this.log.warn('free disk space cannot be read, the disk alarm stays as it is', { error });
      this.isUnreadable = true;
    } finally {
      this.isReading = false;
    }
  }

  private judge(freeBytes: number): void {
    if (this.stopTimer === null) return;
    const remainingBytes = freeBytes - this.unwrittenBytes;
    const isLow = this.isActive && remainingBytes < (this.isRaised ? clearFactor : 1) * this.limitBytes;
    const space = { freeBytes: remainingBytes, limitBytes: this.limitBytes, isLow, check: () => void this.check() };
    this.broker.onDiskSpace(this.isActive ? space : null);
    if (isLow === this.isRaised) return;
    this.isRaised = isLow;
    const fields = { freeBytes, limitBytes: this.limitBytes };
    if (isLow) this.log.warn('disk alarm: publishers are blocked until there is space', fields);
    else this.log.info('disk alarm is over: publishers go on', fields);
  }
}
