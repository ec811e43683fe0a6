/**
 * Runs long computations that are written as generators, either at once or in slices. Each `yield` is a point at which
 * they may be paused. Code that never has to run synchronously uses `Slices` directly.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Slices } from '../../base/slices.ts';

export type Steps<Result> = Generator<void, Result, void>;

export async function runInSlices<Result>(steps: Steps<Result>): Promise<Result> {
  await nextTurn();
  const slices = new Slices();
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (slices.isOver) await slices.pause();
  }
}

export function runAtOnce<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
