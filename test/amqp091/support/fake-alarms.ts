/** An alarm board whose alarms a test raises. */
import type { AlarmBoard, AlarmListener } from '../../../node/broker/alarms/alarm-board.ts';

export class FakeAlarms implements AlarmBoard {
  reason: string | null = null;
  isMemoryCritical = false;
  private readonly listeners = new Set<AlarmListener>();

  subscribe(listener: AlarmListener): void {
    this.listeners.add(listener);
  }

  unsubscribe(listener: AlarmListener): void {
    this.listeners.delete(listener);
  }

  raise(reason: string | null): void {
    this.reason = reason;
    for (const listener of this.listeners) listener.onAlarm(reason);
  }
}
