/** Adds up the counters of connections, channels or queues. Not for the data plane. */

/** The numeric fields of a class of counters. */
export type CounterSums<Counters> = { [Key in keyof Counters as Counters[Key] extends number ? Key : never]: number };

/**
 * Copies the numeric fields into a plain object. Sums must not share a class with live counters: one sum above 2^31
 * would make V8 box that field in every instance.
 */
export function sumsOf<Counters extends object>(counters: Counters): CounterSums<Counters> {
  const numbers = Object.entries(counters).filter(([, value]) => typeof value === 'number');
  return Object.fromEntries(numbers) as CounterSums<Counters>; // the filter selects the keys of that type
}

export function addCounters<Key extends string>(
  sums: Record<Key, number>,
  counters: Readonly<Record<NoInfer<Key>, number>>,
): void {
  for (const key in sums) sums[key] += counters[key];
}
