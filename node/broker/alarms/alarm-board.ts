/**
 * Keeps the memory and disk alarms that block publishers, and notifies listeners (behaviour 150). Several sources can
 * raise the alarm of one resource. The alarm ends when all sources have cleared it.
 *
 * Low disk space raises an alarm too. While there is room to share, it blocks only some queues (disk-room.ts).
 */
import { ChurnSet } from '../../../proto/base/collections/churn-set.ts';
import type { DiskRoom } from '../../../proto/peer/member-frames.ts';

export type AlarmedResource = 'memory' | 'disk';

/** Returns the text for connection.blocked, or null if no alarm is raised. */
export function lowOn(isRaised: (resource: AlarmedResource) => boolean): string | null {
  const raised = (['memory', 'disk'] as const).filter(isRaised);
  return raised.length === 0 ? null : `low on ${raised.join(' & ')}`;
}

/** The resource alarms that block publishers. */
export interface AlarmBoard {
  /**
   * The text for connection.blocked: `low on memory`, `low on disk` or `low on memory & disk`. Null unless all
   * publishers are blocked.
   */
  readonly reason: string | null;
  /** True if memory is so low that new queues, consumers, channels and connections are refused. */
  readonly isMemoryCritical: boolean;
  subscribe(listener: AlarmListener): void;
  unsubscribe(listener: AlarmListener): void;
}

export interface AlarmListener {
  /** Called when an alarm, `reason` or `isMemoryCritical` has changed. */
  onAlarm(reason: string | null): void;
}

export class BrokerAlarmBoard implements AlarmBoard {
  reason: string | null = null;
  isMemoryCritical = false;
  private readonly sources: Readonly<Record<AlarmedResource, Set<string>>> = { memory: new Set(), disk: new Set() };
  private readonly listeners = new ChurnSet<AlarmListener>();
  private raised: string | null = null;
  private room: DiskRoom | null = null;
  private isDiskLow = false;

  setMemoryCritical(isCritical: boolean): void {
    if (isCritical === this.isMemoryCritical) return;
    this.isMemoryCritical = isCritical;
    this.tell();
  }

  /** Null if nothing is known, or if the disk alarm blocks everything. */
  get diskRoom(): DiskRoom | null {
    return this.sources.disk.size > 0 ? null : this.room;
  }

  setDiskRoom(room: DiskRoom | null, isLow: boolean): void {
    this.isDiskLow = isLow;
    this.room = room;
    this.update();
  }

  isRaised(resource: AlarmedResource): boolean {
    return this.sources[resource].size > 0 || (resource === 'disk' && this.isDiskLow);
  }

  raise(resource: AlarmedResource, source: string): void {
    this.sources[resource].add(source);
    this.update();
  }

  clear(resource: AlarmedResource, source: string): void {
    this.sources[resource].delete(source);
    this.update();
  }

  subscribe(listener: AlarmListener): void {
    this.listeners.add(listener);
  }

  unsubscribe(listener: AlarmListener): void {
    this.listeners.delete(listener);
  }

  private update(): void {
    const raised = lowOn((resource) => this.isRaised(resource));
    const reason = lowOn((resource) => this.isRaised(resource) && (resource === 'memory' || this.diskRoom === null));
    if (reason === this.reason && raised === this.raised) return;
    this.raised = raised;
    this.reason = reason;
    this.tell();
  }

  private tell(): void {
    for (const listener of [...this.listeners]) listener.onAlarm(this.reason);
  }
}
