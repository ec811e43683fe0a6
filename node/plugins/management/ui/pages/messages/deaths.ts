/** Reads the history of a dead letter from its header `x-death`. A publisher can put any value there. Pure. */
import type { Message, Values } from './types.ts';

export interface Death {
  readonly queue: string;
  readonly reason: string;
  readonly count: number;
  /** Seconds since 1970. */
  readonly time: number;
}

const REASONS: ReadonlyMap<string, string> = new Map([
  ['rejected', 'Rejected'],
  ['expired', 'Expired'],
  ['maxlen', 'Over the length limit'],
  ['delivery_limit', 'Over the delivery limit'],
]);

/** Returns the newest entry first, or no entries unless all have the form that a broker writes. */
export function deathsOf({ properties }: Message): readonly Death[] {
  const entries = properties.headers?.['x-death'];
  return Array.isArray(entries) && entries.every(isDeath) ? entries : [];
}

export function reasonText(reason: string): string {
  return REASONS.get(reason) ?? reason;
}

function isDeath(entry: Values | null): boolean {
  const { queue, reason, count, time } = entry ?? {};
  return (
    typeof queue === 'string' && typeof reason === 'string' && typeof count === 'number' && typeof time === 'number'
  );
}
