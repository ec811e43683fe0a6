/**
 * A long history with decreasing resolution: one ring of samples per interval, for example every 5 s for 10 minutes,
 * every minute for an hour, and every half hour for a day.
 */
import type { Layout } from './layouts.ts';
import type { Row } from './live-objects.ts';
import type { Samples } from './measured.ts';
import { SampleRing } from './sample-ring.ts';
import { SampleStore } from './sample-store.ts';

/** A sample that is taken this much before an interval begins belongs to that interval. */
const EARLY_MS_MAX = 100;

/** Samples are kept for `ageSeconds`, one every `intervalSeconds`. */
export interface Retention {
  readonly ageSeconds: number;
  readonly intervalSeconds: number;
}

/** Returns the tiers for these retention times. All objects share the memory of each tier. */
export function tiersOf({ columns }: Layout, retention: readonly Retention[], shortestMs: number): readonly Tier[] {
  return retention.map(({ ageSeconds, intervalSeconds }) => {
    const intervalMs = Math.max(intervalSeconds * 1000, shortestMs);
    const rows = Math.max(2, Math.ceil((ageSeconds * 1000) / intervalMs) + 1);
    return { intervalMs, store: new SampleStore(columns.length, rows) };
  });
}

export interface Tier {
  readonly intervalMs: number;
  readonly store: SampleStore;
}

export class TieredSamples implements Samples {
  private readonly tiers: readonly { readonly intervalMs: number; readonly ring: SampleRing }[];

  /** @param tiers the shortest interval first */
  constructor(tiers: readonly Tier[]) {
    this.tiers = tiers.map(({ intervalMs, store }) => ({ intervalMs, ring: new SampleRing(store) }));
  }

  push(timeMs: number, row: Row): void {
    for (const { intervalMs, ring } of this.tiers) {
      const intervalOf = (ms: number): number => Math.floor((ms + EARLY_MS_MAX) / intervalMs);
      const isDue = ring.count === 0 || intervalOf(timeMs) !== intervalOf(ring.newestMs);
      if (isDue) ring.push(timeMs, row);
    }
  }

  readRates(into: Row): void {
    this.tiers[0]!.ring.readRates(into);
  }

  readAt(timeMs: number, into: Row): boolean {
    return this.tiers.some(({ ring }) => ring.readAt(timeMs, into));
  }

  end(): void {
    for (const { ring } of this.tiers) ring.end();
  }
}
