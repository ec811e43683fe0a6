/** Waits for conditions that depend on input and output. Fails after a minute, so that a broken test does not hang. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';

export const WAIT_MS_MAX = 60_000;
const STEP_MS = 50;
/** The longest wait of `soonerThan`. It must end well before the other waits do. */
const SOON_MS_MAX = 15_000;

/** Waits for a condition inside this process. */
export async function waitFor(condition: () => boolean): Promise<void> {
  const untilMs = performance.now() + WAIT_MS_MAX;
  while (!condition()) {
    assert.ok(performance.now() < untilMs, `not reached: ${condition}`);
    await pause(2);
  }
}

/** Repeats `read` until it returns the expected value. An error of `read` fails the test at once. */
export async function eventually(expected: unknown, read: () => unknown): Promise<void> {
  const untilMs = performance.now() + WAIT_MS_MAX;
  let actual = await read();
  while (!isDeepStrictEqual(actual, expected) && performance.now() < untilMs) {
    await pause(20);
    actual = await read();
  }
  assert.deepEqual(actual, expected);
}

/**
 * Waits for the effect of a time limit that the test has shortened, and fails after at most half of its default. A
 * test that waits longer also passes if the setting is ignored.
 *
 * The time is counted in steps, so a stall of this process does not use it up.
 */
export async function soonerThan<T>(defaultMs: number, effect: Promise<T>): Promise<T> {
  const limitMs = Math.min(defaultMs / 2, SOON_MS_MAX);
  const late = new Error(`nothing happened within ${limitMs} ms, as if the default of ${defaultMs} ms applied`);
  let waitedMs = 0;
  let timer: NodeJS.Timeout | undefined;
  const deadline = new Promise<never>((_, reject) => {
    timer = setInterval(() => {
      waitedMs += STEP_MS;
      if (waitedMs >= limitMs) reject(late);
    }, STEP_MS);
  });
  return Promise.race([effect, deadline]).finally(() => clearInterval(timer));
}
