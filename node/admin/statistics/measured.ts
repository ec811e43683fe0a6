/**
 * The statistics of one object, in the columns of its layout. Nodes exchange them in this form. The requesting node
 * adds them up and converts them to the counters that operators see.
 */

import type { HistoryTimes, SampleTimes } from './history-times.ts';
import type { CounterGroup, CounterSpec, Layout } from './layouts.ts';
import type { Row } from './live-objects.ts';
import type { CounterStatistics, ObjectStatistics } from './operations.ts';

/** Maximum delay between the scheduled and the actual time of a sample. */
const LATE_MS_MAX = 500;

export interface Measured {
  readonly values: number[];
  readonly rates: number[];
  /** By column, newest first, null where a value is not known. Empty for a column without a history. */
  readonly samples: (number | null)[][];
}

/** The samples that an object has. */
export interface Samples {
  readRates(into: Row): void;
  /** Returns false if the values at that time are not known. */
  readAt(timeMs: number, into: Row): boolean;
}

/**
 * Returns the statistics of one object.
 * @param samples null if its counters have always been 0
 */
export function measure(layout: Layout, current: Row, samples: Samples | null, times: HistoryTimes): Measured {
  const row = new Float64Array(current.length);
  samples?.readRates(row);
  const measured: Measured = {
    values: numbersOf(current),
    rates: numbersOf(row),
    samples: layout.columns.map(() => []),
  };
  for (const range of ['lengths', 'messageRates', 'dataRates', 'nodeStats'] as const) {
    const wanted = times[range];
    const columns = layout.ranges[range];
    if (wanted === null || columns.length === 0) continue;
    for (let i = 0; i < wanted.count; i++) {
      row.fill(0);
      const isKnown = samples?.readAt(wanted.untilMs - i * wanted.incrementMs + LATE_MS_MAX, row) ?? true;
      for (const column of columns) measured.samples[column]!.push(isKnown ? row[column]! : null);
    }
  }
  return measured;
}

/** Copies a row into an array. A loop is several times as fast as spreading a typed array. */
function numbersOf(row: Row): number[] {
  const numbers: number[] = [];
  for (let i = 0; i < row.length; i++) numbers.push(row[i]!);
  return numbers;
}

/**
 * Adds another node's statistics of the same object.
 *
 * The history of one node can be shorter, for example after a reset. Before it begins, that node's lengths count as 0,
 * and its counters have their oldest known value. A counter that jumped from 0 would appear as a burst of traffic.
 */
export function addMeasured(layout: Layout, sum: Measured, other: Measured): void {
  for (const [column, samples] of other.samples.entries()) {
    const own = sum.samples[column]!;
    const isLength = layout.ranges.lengths.includes(column);
    const ownDefault = isLength ? 0 : oldestValue(sum, column);
    const otherDefault = isLength ? 0 : oldestValue(other, column);
    for (const [i, sample] of samples.entries()) {
      const before = own[i] ?? null;
      own[i] = before === null && sample === null ? null : (before ?? ownDefault) + (sample ?? otherDefault);
    }
  }
  addNumbers(sum.values, other.values);
  addNumbers(sum.rates, other.rates);
}

/** Marks the lengths up to a time as unknown. */
export function forgetLengths(layout: Layout, { samples }: Measured, times: SampleTimes, untilMs: number): void {
  const knownCount = Math.max(0, Math.ceil((times.untilMs - untilMs) / times.incrementMs));
  for (const column of layout.ranges.lengths) samples[column]!.fill(null, knownCount);
}

function oldestValue({ samples, values }: Measured, column: number): number {
  return samples[column]!.reduce<number>((newer, sample) => sample ?? newer, values[column]!);
}

function addNumbers(sum: number[], other: readonly number[]): void {
  for (const [i, value] of other.entries()) sum[i] = (sum[i] ?? 0) + value;
}

export function nothingMeasured(layout: Layout): Measured {
  const zeros = layout.columns.map(() => 0);
  return { values: zeros, rates: [...zeros], samples: zeros.map(() => []) };
}

export function statisticsOf(layout: Layout, measured: Measured, times: HistoryTimes): ObjectStatistics {
  const counters: Record<string, CounterStatistics> = {};
  const messageStats: Record<string, CounterStatistics> = {};
  const shown = shownGroups(layout, measured);
  for (const spec of layout.specs) {
    if (!shown.has(spec.group)) continue;
    const target = spec.group === 'own' ? counters : messageStats;
    target[spec.name] = counterOf(spec, measured, times[spec.range]);
  }
  return { messageStats: shown.size > 1 ? messageStats : null, counters };
}

function shownGroups(layout: Layout, { values }: Measured): ReadonlySet<CounterGroup> {
  const shown = new Set<CounterGroup>(['own']);
  for (const { group, columns } of layout.specs) if (columns.some((column) => values[column] !== 0)) shown.add(group);
  return shown;
}

function counterOf({ columns }: CounterSpec, measured: Measured, times: SampleTimes | null): CounterStatistics {
  const sum = (numbers: readonly number[]): number => columns.reduce((total, column) => total + numbers[column]!, 0);
  const counter = { value: sum(measured.values), rate: sum(measured.rates) };
  if (times === null) return counter;
  const samples: { sample: number; timestamp: number }[] = [];
  // An older release has no samples of a newer column. A sum then consists of its other columns.
  const histories = columns.map((column) => measured.samples[column]!).filter(({ length }) => length > 0);
  for (let i = 0; i < times.count && histories.length > 0; i++) {
    const parts = histories.map((history) => history[i] ?? null);
    if (parts.includes(null)) continue;
    const sample = parts.reduce<number>((total, part) => total + (part ?? 0), 0);
    samples.push({ sample, timestamp: times.untilMs - i * times.incrementMs });
  }
  return { ...counter, samples, ...averages(samples) };
}

function averages(samples: readonly { sample: number; timestamp: number }[]): { avg?: number; avgRate?: number } {
  const newest = samples[0];
  const oldest = samples[samples.length - 1];
  if (newest === undefined || oldest === undefined) return {};
  const avg = samples.reduce((total, { sample }) => total + sample, 0) / samples.length;
  const seconds = (newest.timestamp - oldest.timestamp) / 1000;
  return { avg, avgRate: seconds === 0 ? 0 : (newest.sample - oldest.sample) / seconds };
}
