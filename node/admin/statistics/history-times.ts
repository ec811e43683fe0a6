/**
 * Computes the times of the samples in a history. They are multiples of the increment, so they are the same on all
 * nodes.
 */
import { AdminRefusal } from '../../base/admin-refusal.ts';
import type { History, SampleRange } from './operations.ts';

/** Samples in one history. RabbitMQ has the same limit. */
export const SAMPLES_MAX = 500;

/** `count` samples, the newest at `untilMs` (Unix), the others every `incrementMs` before it. */
export interface SampleTimes {
  readonly untilMs: number;
  readonly incrementMs: number;
  readonly count: number;
}

export type HistoryTimes = Readonly<Record<keyof History, SampleTimes | null>>;

export const noTimes: HistoryTimes = { lengths: null, messageRates: null, dataRates: null, nodeStats: null };

/** @throws AdminRefusal invalid, with RabbitMQ's text */
export function historyTimes(history: History | null, nowMs: number): HistoryTimes {
  if (history === null) return noTimes;
  return {
    lengths: sampleTimes(history.lengths, nowMs),
    messageRates: sampleTimes(history.messageRates, nowMs),
    dataRates: sampleTimes(history.dataRates, nowMs),
    nodeStats: sampleTimes(history.nodeStats, nowMs),
  };
}

function sampleTimes(range: SampleRange | null, nowMs: number): SampleTimes | null {
  if (range === null) return null;
  const { ageSeconds, incrementSeconds } = range;
  const steps = Math.floor(ageSeconds / incrementSeconds);
  if (!(ageSeconds > 0 && incrementSeconds > 0 && steps < SAMPLES_MAX)) {
    throw new AdminRefusal('invalid', `Invalid range parameters: age ${ageSeconds}, incr ${incrementSeconds}`);
  }
  const incrementMs = incrementSeconds * 1000;
  return { untilMs: Math.floor(nowMs / incrementMs) * incrementMs, incrementMs, count: steps + 1 };
}
