/**
 * Writes statistics as RabbitMQ does: `publish: 5, publish_details: {rate: 0.4}`, and reads the parameters that ask for
 * histories (`lengths_age`, `lengths_incr`).
 */

import type { JsonObject, JsonValue } from '../../proto/base/text/json.ts';
import { SAMPLES_MAX } from '../admin/statistics/history-times.ts';
import type { CounterStatistics, Counters, History, SampleRange } from '../admin/statistics/operations.ts';
import { ApiError } from './route.ts';

const AGE_SECONDS_MAX = 86_400;
const HISTORIES = {
  lengths: 'queue lengths',
  msg_rates: 'message counters',
  data_rates: 'bytes sent and received',
  node_stats: 'the figures of nodes',
};

/** Returns the members for all counters: the value, and its details. */
export function counterFields(counters: Counters): JsonObject {
  const fields: Record<string, JsonValue> = {};
  for (const [name, counter] of Object.entries(counters)) {
    fields[name] = counter.value;
    fields[`${name}_details`] = detailsOf(counter);
  }
  return fields;
}

function detailsOf({ rate, samples, avg, avgRate }: CounterStatistics): JsonObject {
  if (samples === undefined) return { rate };
  return { avg: avg ?? null, avg_rate: avgRate ?? null, rate, samples };
}

/** Returns the histories that the query asks for, or null. @throws ApiError 400 */
export function historyOf(query: URLSearchParams): History | null {
  const history = {
    lengths: rangeOf(query, 'lengths'),
    messageRates: rangeOf(query, 'msg_rates'),
    dataRates: rangeOf(query, 'data_rates'),
    nodeStats: rangeOf(query, 'node_stats'),
  };
  return Object.values(history).every((range) => range === null) ? null : history;
}

/** Returns the number of samples in the longest history that the query asks for. @throws ApiError 400 */
export function sampleCountOf(query: URLSearchParams): number {
  const counts = Object.keys(HISTORIES).map((name) => {
    const range = rangeOf(query, name);
    return range === null ? 0 : Math.floor(range.ageSeconds / range.incrementSeconds) + 1;
  });
  return Math.max(...counts);
}

/** Describes the parameters of these histories for the OpenAPI document. */
export function historyParameters(...names: readonly (keyof typeof HISTORIES)[]): Readonly<Record<string, string>> {
  return Object.fromEntries(
    names.flatMap((name) => [
      [`${name}_age`, `Seconds of history for ${HISTORIES[name]}. Needs ${name}_incr.`],
      [`${name}_incr`, `Seconds between two samples of ${HISTORIES[name]}.`],
    ]),
  );
}

function rangeOf(query: URLSearchParams, name: string): SampleRange | null {
  const age = query.get(`${name}_age`);
  const increment = query.get(`${name}_incr`);
  if (age === null || increment === null || !/^-?\d{1,9}$/.test(age) || !/^-?\d{1,9}$/.test(increment)) return null;
  const range = { ageSeconds: Number(age), incrementSeconds: Number(increment) };
  const { ageSeconds, incrementSeconds } = range;
  const isRight = ageSeconds > 0 && ageSeconds <= AGE_SECONDS_MAX && incrementSeconds > 0;
  if (!isRight || ageSeconds / incrementSeconds >= SAMPLES_MAX) {
    const reason = `Invalid range parameters: age ${age}, incr ${increment}`;
    throw new ApiError(400, 'invalid_range_parameters', reason);
  }
  return range;
}
