/**
 * Tests that the random walks detect a missing rule. Each rule is disabled once, in a configuration in which it
 * matters, and one of a limited number of walks must fail. Rules that rarely matter in random walks are in
 * stories.test.ts. `walk-main --table` tests all rules with more walks.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sampleOf } from '../../support/case-count.ts';
import type { RuleName } from './model/rules.ts';
import { walk } from './model/walks.ts';

const walksMax = 4000;

const table: readonly (readonly [rule: RuleName, configuration: string])[] = [
  ['settleCommit', 'crash'],
  ['waitReg', 'crash'],
  ['regEpoch', 'crash'],
  ['settlePersist', 'crash'],
  ['ackCover', 'crash'],
  ['selfStored', 'sync-one'],
  ['union', 'sync-one'],
  ['idleHw', 'quiet'],
  ['cas', 'transient'],
  ['expandStart', 'sync'],
  ['floor', 'gone'],
  ['downFloor', 'gone'],
  ['short', 'wipe'],
  ['isrElect', 'transient-sync'],
  ['asg', 'readded'],
  ['diskId', 'wipe'],
  ['cut', 'crash'],
  ['cutEpoch', 'sync'],
  ['cutDiff', 'always-sync'],
  ['diffP', 'sync-one'],
  ['diffCut', 'always-sync'],
  ['diffAck', 'sync-one'],
  ['diffMark', 'sync-one'],
  ['diffWanted', 'sync-one'],
  ['proven', 'always'],
  ['holes', 'transient-sync'],
  ['dropTr', 'transient-sync'],
  ['dedup', 'crash'],
  ['dedupWait', 'crash'],
  ['dedupRoll', 'crash'],
  ['resend', 'crash'],
  ['resentMark', 'crash'],
  ['settleResend', 'crash'],
  ['msgId', 'always'],
  ['dlvEpoch', 'sync'],
  ['boundCommit', 'bounds'],
  ['boundLoss', 'bounds-always'],
  ['boundDoubt', 'bounds'],
  ['witness', 'bounds'],
  ['loneNote', 'bounds-lone'],
  ['vacate', 'always-sync'],
  ['lease', 'alone'],
  ['compare', 'lie'],
  ['mostComplete', 'lie'],
  ['secondReport', 'lie'],
  ['dispute', 'lie-one'],
  ['uncompared', 'lie-one'],
  ['endCopy', 'memory'],
  ['secondCopy', 'two'],
  ['awaitSilent', 'two-always'],
];

for (const [rule, configuration] of sampleOf(table, 8)) {
  test(`the walks detect that the rule ${rule} is missing`, () => {
    let seed = 1;
    while (seed <= walksMax && walk(configuration, seed, rule) === null) seed++;
    assert.ok(seed <= walksMax, `${walksMax} walks of ${configuration} found nothing`);
  });
}
