/**
 * Runs of keys, both ends inclusive. Runs are joined if little data lies between them, and split if one is
 * too large for one step.
 */
import type { DeadKeys } from './dead-span.ts';

export interface KeyRun {
  readonly first: Buffer;
  readonly last: Buffer;
  /** Disk space of the run. */
  readonly size: number;
  /** The deleted part of that space. */
  readonly dead: number;
}

/** Resolves with the approximate disk space of the keys in between. */
export type Measure = (first: Buffer, last: Buffer) => Promise<number>;

const MIDDLE_BYTES = 18;
/** Maximum number of splits of one run. A run that can't be split further is a single large key. */
const CUTS_MAX = 128;

export function byFirstKey(a: DeadKeys | KeyRun, b: DeadKeys | KeyRun): number {
  return a.first.compare(b.first);
}

/**
 * Joins neighbouring runs if the data between them is not larger than what was deleted, so that one rewrite
 * replaces two.
 *
 * @param runs ordered by their first keys
 */
export async function joinRuns(runs: readonly KeyRun[], measure: Measure): Promise<KeyRun[]> {
  const joined: KeyRun[] = [];
  for (const run of runs) {
    const before = joined.at(-1);
    const between = before === undefined ? Infinity : await measureBetween(before, run, measure);
    if (before === undefined || between > before.dead + run.dead) {
      joined.push(run);
      continue;
    }
    const last = before.last.compare(run.last) > 0 ? before.last : run.last;
    const size = before.size + between + run.size;
    joined[joined.length - 1] = { first: before.first, last, size, dead: before.dead + run.dead };
  }
  return joined;
}

function measureBetween(before: KeyRun, run: KeyRun, measure: Measure): Promise<number> {
  return before.last.compare(run.first) >= 0 ? Promise.resolve(0) : measure(before.last, run.first);
}

/** Splits the range so that no piece has much more than `bytesMax`. */
export async function cutRun(
  first: Buffer,
  last: Buffer,
  bytesMax: number,
  measure: Measure,
  cutsMax = CUTS_MAX,
): Promise<(readonly [first: Buffer, last: Buffer])[]> {
  const size = await measure(first, last);
  const middle = middleOf(first, last);
  if (size <= bytesMax || cutsMax === 0 || middle === null) return size === 0 ? [] : [[first, last]];
  const lower = await cutRun(first, middle, bytesMax, measure, cutsMax - 1);
  const upper = await cutRun(middle, last, bytesMax, measure, cutsMax - 1);
  return [...lower, ...upper];
}

/**
 * Returns an unused key in the middle between two keys (no real one has its length), or null if there is
 * none.
 */
export function middleOf(first: Buffer, last: Buffer): Buffer | null {
  const low = asNumber(first);
  const high = asNumber(last);
  const middle = (low + high) >> 1n;
  if (middle <= low || middle >= high) return null;
  return Buffer.from(middle.toString(16).padStart(MIDDLE_BYTES * 2, '0'), 'hex');
}

function asNumber(key: Buffer): bigint {
  return BigInt(
    `0x${key
      .toString('hex')
      .padEnd(MIDDLE_BYTES * 2, '0')
      .slice(0, MIDDLE_BYTES * 2)}`,
  );
}

/** Returns an unused key directly behind `key`. */
export function unusedAfter(key: Buffer): Buffer {
  const unused = Buffer.alloc(Math.max(MIDDLE_BYTES, key.length) + 1);
  key.copy(unused);
  return unused;
}
