/**
 * The latest routing keys with which messages to an exchange reached no queue, for `explain`. An exchange gets this
 * record with its first unroutable message. Entries are reused, so a flood of such messages allocates nothing.
 */

export const UNROUTABLE_KEYS_MAX = 8;
/** A key is forgotten when it has not occurred for this long. */
export const UNROUTABLE_RECENT_MS = 300_000;

export interface UnroutableKey {
  readonly routingKey: string;
  readonly count: number;
  /** Time since its last message. */
  readonly ageMs: number;
}

export class UnroutableKeys {
  private readonly entries: { routingKey: string; count: number; lastMs: number }[] = [];

  /** Counts a message. If the record is full, a new key replaces the least recently used one. */
  record(routingKey: string, nowMs: number): void {
    const { entries } = this;
    let at = 0;
    let oldest = 0;
    for (; at < entries.length && entries[at]!.routingKey !== routingKey; at++) {
      if (entries[at]!.lastMs < entries[oldest]!.lastMs) oldest = at;
    }
    if (at === UNROUTABLE_KEYS_MAX) at = oldest;
    else if (at === entries.length) entries.push({ routingKey, count: 0, lastMs: nowMs });
    const entry = entries[at]!;
    const isContinued = entry.routingKey === routingKey && nowMs - entry.lastMs < UNROUTABLE_RECENT_MS;
    entry.count = isContinued ? entry.count + 1 : 1;
    entry.routingKey = routingKey;
    entry.lastMs = nowMs;
  }

  recent(nowMs: number): readonly UnroutableKey[] {
    return this.entries
      .map(({ routingKey, count, lastMs }) => ({ routingKey, count, ageMs: nowMs - lastMs }))
      .filter(({ ageMs }) => ageMs < UNROUTABLE_RECENT_MS);
  }
}
