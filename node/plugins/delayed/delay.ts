/** Reads the header `x-delay`. */
import type { Fields, StoredMessage } from '../../plugin-api/index.ts';

/** About 31 years. A larger value is probably a Unix time instead of a delay. */
export const DELAY_MS_MAX = 1e12;

const INTEGER = /^[+-]?\d{1,20}$/;

/** Returns whole milliseconds: 0 if the header is absent or negative, and null if it is invalid. */
export function delayOf(headers: Fields): number | null {
  const given = headers['x-delay'] ?? 0;
  const value = typeof given === 'bigint' || (typeof given === 'string' && INTEGER.test(given)) ? Number(given) : given;
  return typeof value === 'number' && value <= DELAY_MS_MAX ? Math.max(0, Math.trunc(value)) : null;
}

export function dueAtMsOf({ storedAtMs, headers }: StoredMessage): number {
  return storedAtMs + (delayOf(headers) ?? 0);
}
