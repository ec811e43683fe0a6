/** The time range of all charts, and the query parameters that ask the API for its samples. */
import { computed } from '@preact/signals';
import type { Query } from '../api/client.ts';
import { stored } from '../state/preferences.ts';

type HistoryName = 'lengths' | 'msg_rates' | 'data_rates' | 'node_stats';

/** The longest history that the API accepts. */
const AGE_SECONDS_MAX = 86_400;

/** The increments are those at which nodes keep samples by default. */
export const RANGES = [
  { label: 'Minute', ageSeconds: 60, incrementSeconds: 5 },
  { label: '10 min', ageSeconds: 600, incrementSeconds: 5 },
  { label: 'Hour', ageSeconds: 3600, incrementSeconds: 60 },
  { label: '8 hours', ageSeconds: 28_800, incrementSeconds: 600 },
  { label: 'Day', ageSeconds: 86_400, incrementSeconds: 1800 },
] as const;

export const rangeSeconds = stored<number>('range', 60);
export const range = computed(() => RANGES.find(({ ageSeconds }) => ageSeconds === rangeSeconds.value) ?? RANGES[0]);

/** Asks for the samples of the chosen range. A component that calls this is rendered again when the range changes. */
export function historyQuery(...names: readonly HistoryName[]): Query {
  return queryOf(names, range.value);
}

/** Asks for the samples of the last minute. */
export function sparklineQuery(...names: readonly HistoryName[]): Query {
  return queryOf(names, RANGES[0]);
}

/** Returns the query for a range. It asks for one extra sample, because the first rate needs two. */
function queryOf(names: readonly HistoryName[], { ageSeconds, incrementSeconds }: (typeof RANGES)[number]): Query {
  return Object.fromEntries(
    names.flatMap((name) => [
      [`${name}_age`, Math.min(AGE_SECONDS_MAX, ageSeconds + incrementSeconds)],
      [`${name}_incr`, incrementSeconds],
    ]),
  );
}
