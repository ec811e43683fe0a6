/** The time from which the TTL of a policy applies. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Command } from '../../../cluster/metadata/commands.ts';
import type { PolicyDefinition } from '../../../cluster/metadata/definitions.ts';
import { PolicyMatcher } from '../../../cluster/metadata/policy-match.ts';
import { settingsWithTtlTime, TTL_SINCE_KEY, withTtlTimes } from '../../../cluster/metadata/policy-ttl.ts';

const [THEN_MS, NOW_MS] = [100, 200];

function policyWith(changes: Partial<PolicyDefinition>): PolicyDefinition {
  const definition = { 'message-ttl': 5 };
  return { vhost: '/', name: 'p', pattern: '^q', applyTo: 'all', priority: 0, definition, ...changes };
}

const put = (policy: PolicyDefinition): Command => ({ type: 'put-policy', policy, isOperator: false });

test('a policy gets a new time only if it changes the TTL or the queues that it can match', () => {
  const stored = policyWith({ ttlSinceMs: THEN_MS });
  const cases: readonly (readonly [PolicyDefinition | null, Partial<PolicyDefinition>, number | null])[] = [
    [null, {}, NOW_MS],
    [stored, {}, THEN_MS],
    [stored, { definition: { 'message-ttl': 5, 'max-length': 1 } }, THEN_MS],
    [stored, { definition: { 'message-ttl': 4 } }, NOW_MS],
    [stored, { pattern: '.' }, NOW_MS],
    [stored, { applyTo: 'queues' }, NOW_MS],
    [stored, { priority: 1 }, NOW_MS],
    [stored, { definition: { 'max-length': 1 } }, null],
    [policyWith({}), {}, null], // set by an earlier release
  ];
  for (const [before, changes, ttlSinceMs] of cases) {
    const expected = put(policyWith(ttlSinceMs === null ? changes : { ...changes, ttlSinceMs }));
    assert.deepEqual(withTtlTimes(put(policyWith(changes)), { get: () => before }, NOW_MS), expected);
  }
});

test('imported policies get the time too', () => {
  for (const batch of [{ type: 'batch' }, { type: 'batch-part', batchId: 'a/1', part: 0 }] as const) {
    const completed = withTtlTimes({ ...batch, commands: [put(policyWith({}))] }, { get: () => null }, NOW_MS);
    assert.deepEqual(completed, { ...batch, commands: [put(policyWith({ ttlSinceMs: NOW_MS }))] });
  }
});

test('of a policy and an operator policy, a queue gets the time of the one with the shorter TTL', () => {
  const cases = [
    [4, NOW_MS],
    [5, THEN_MS],
    [6, THEN_MS],
  ] as const;
  for (const [ttlMs, expected] of cases) {
    const operator = policyWith({ definition: { 'message-ttl': ttlMs }, ttlSinceMs: NOW_MS });
    const matcher = new PolicyMatcher([policyWith({ ttlSinceMs: THEN_MS })], [operator]);
    const matched = matcher.effectivePolicy({ kind: 'queue', type: 'classic', name: 'q' });
    assert.equal(settingsWithTtlTime(matched)[TTL_SINCE_KEY], expected);
  }
});
