/** Waits for conditions that depend on input and output. Fails after a minute, so that a broken test does not hang. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';

export const WAIT_MS_MAX = 60_000;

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
