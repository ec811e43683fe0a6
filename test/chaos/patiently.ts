/**
 * Repeats and limits actions that may need some time in a real cluster.
 */
import { setTimeout as delay } from 'node:timers/promises';

const AGAIN_MS = 500;

/**
 * Repeats `run` until it succeeds.
 * @throws the last error if this takes longer than `withinMs`
 */
export async function patiently<T>(withinMs: number, run: () => Promise<T>): Promise<T> {
  const untilMs = performance.now() + withinMs;
  for (;;) {
    try {
      return await run();
    } catch (error) {
      if (performance.now() > untilMs) throw error;
      await delay(AGAIN_MS);
    }
  }
}

/**
 * Returns the result of `work`.
 * @throws Error with `failure` if it takes longer than `withinMs`
 */
export function inTime<T>(withinMs: number, failure: string, work: Promise<T>): Promise<T> {
  const late = delay(withinMs, null, { ref: false }).then(() => {
    throw new Error(`${failure} after ${withinMs / 1000} s`);
  });
  return Promise.race([work, late]);
}
