/**
 * Lets a test run a sample of its cases in `npm test`, and all of them in `npm test -- --long`. A test file that imports
 * this module must be listed in `sampledTests` of deploy/test-tiers.mjs.
 */

export const isLongRun = process.env['WARREN_TEST_LONG'] === '1';

/** Returns the number of cases, seeds or rounds for this run. */
export function caseCount({ short, long }: { readonly short: number; readonly long: number }): number {
  return isLongRun ? long : short;
}
