/**
 * Checks that no input makes a parser throw an unexpected error, disagree with its reference implementation, produce
 * unbounded output or hang. The inputs are random mutations of valid ones.
 *
 * WARREN_FUZZ_SEED adds a seed, and WARREN_FUZZ_CASES sets the share of `casesInTests` that runs.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { caseCount } from '../support/case-count.ts';
import { runTarget } from './core/run.ts';
import { targets } from './targets/all.ts';

const SEEDS: readonly number[] = [1, 20_260];
const ownSeed = process.env['WARREN_FUZZ_SEED'];
const seeds = ownSeed === undefined ? SEEDS : [...SEEDS, Number(ownSeed)];
const factor = Number(process.env['WARREN_FUZZ_CASES'] ?? caseCount({ short: 0.04, long: 1 }));

describe('parsers', () => {
  for (const target of targets) {
    test(`${target.name}: ${target.claim}`, async () => {
      let accepted = 0;
      let cases = 0;
      for (const seed of seeds) {
        const outcome = await runTarget(target, seed, Math.ceil((target.casesInTests * factor) / seeds.length));
        accepted += outcome.accepted;
        cases += outcome.cases;
      }
      // If all inputs were accepted, or all refused, they would not test the parser.
      assert.ok(accepted > cases / 200 && accepted < cases, `${accepted} of ${cases} inputs were taken`);
    });
  }
});
