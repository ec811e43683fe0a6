/** The times at which a log file is rotated, in the notation of `log.file.rotation.date`. All times are local. */
import type { ValueType } from './values.ts';

/** A field that is null matches every value. */
export interface RotationSchedule {
  readonly monthDay: number | 'last' | null;
  /** 0 is Sunday. */
  readonly weekday: number | null;
  readonly hour: number | null;
  readonly minute: number;
}

const NOTATION = /^\$(?=.)(?:W([0-6])|M(L|0?[1-9]|[12]\d|3[01]))?(?:D([01]?\d|2[0-3]))?(?:H([0-5]?\d))?$/i;

export const rotationSchedule: ValueType<RotationSchedule | 'never'> = {
  expected: 'a schedule such as $D0 (daily), $W0D23 (weekly), $M1D0 (monthly) or $H30 (hourly)',
  parse: (text) => {
    if (text === '' || text === '""') return 'never';
    const match = NOTATION.exec(text);
    if (match === null) return null;
    const [, weekday, monthDay, hour, minute] = match;
    return {
      monthDay: monthDay === undefined ? null : Number(monthDay) || 'last',
      weekday: weekday === undefined ? null : Number(weekday),
      hour: (weekday ?? monthDay ?? hour) === undefined ? null : Number(hour ?? 0),
      minute: Number(minute ?? 0),
    };
  },
};

/** Returns the first scheduled time after `afterMs`. */
export function nextRotationMs(schedule: RotationSchedule | 'never', afterMs: number): number {
  if (schedule === 'never') return Infinity;
  const from = new Date(afterMs);
  const { hour, minute } = schedule;
  for (let step = 0; ; step++) {
    const day = from.getDate() + (hour === null ? 0 : step);
    const time = new Date(from.getFullYear(), from.getMonth(), day, hour ?? from.getHours() + step, minute);
    if (time.getTime() > afterMs && isScheduledDay(schedule, time)) return time.getTime();
  }
}

/**
 * Returns whether `time` is on a scheduled day. If a month is too short for the scheduled day, its last day is used.
 */
function isScheduledDay({ monthDay, weekday }: RotationSchedule, time: Date): boolean {
  if (monthDay === null) return weekday === null || weekday === time.getDay();
  const lastDay = new Date(time.getFullYear(), time.getMonth() + 1, 0).getDate();
  return time.getDate() === (monthDay === 'last' ? lastDay : Math.min(monthDay, lastDay));
}
