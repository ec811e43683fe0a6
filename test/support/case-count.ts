/**
 * Lets a test run a sample of its cases in `npm test` and with `--sample`, and all of them in `npm test -- --long`. A
 * file of `npm test` that imports this module must be listed in `sampledTests` of deploy/tooling/test-tiers.mjs.
 */
import { type TestContext, test } from 'node:test';

export const isLongRun = process.env['WARREN_TEST_LONG'] === '1';

/** Defines a test that the sample leaves out. The totals do not count it as skipped, which means "cannot run here". */
export function longTest(name: string, run: (context: TestContext) => Promise<void>): void {
  if (isLongRun) test(name, run);
}

/** Returns the number of cases, seeds or rounds for this run. */
export function caseCount({ short, long }: { readonly short: number; readonly long: number }): number {
  return isLongRun ? long : short;
}

/** Returns the cases for this run. The sample has one in `step` of them, and always the last. */
export function sampleOf<T>(cases: readonly T[], step = cases.length): readonly T[] {
  return cases.filter((_, index) => isLongRun || (cases.length - 1 - index) % step === 0);
}
