/** What a node answers when another node lists its queues. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { POLICY_STEPS_PER_TURN } from '../../../cluster/metadata/policy-match.ts';
import type { Report } from '../../../node/admin/peers/peer-questions.ts';
import { serveRows } from '../../../node/admin/tables/report-answers.ts';

test('an answer ends when the patterns of policies have used the steps of a turn, and has at least one queue', () => {
  const cases = [
    [30, 100],
    [POLICY_STEPS_PER_TURN / 4, 4],
    [POLICY_STEPS_PER_TURN * 2, 1],
  ] as const;
  for (const [stepsPerQueue, done] of cases) {
    const policies = { stepCount: 0 };
    const ofQueue = () => {
      policies.stepCount += stepsPerQueue;
      return [['row']];
    };
    const topology = { queuesById: { get: () => ({ queue: { isLed: true } }) } };
    const answerers = new Map<string, (question: Report) => string>();
    // Both have only the members that this question uses.
    serveRows(
      { serveAbout: answerers.set.bind(answerers) } as never,
      { rows: { ofQueue }, topology, policies } as never,
    );
    const ids = Array.from({ length: 100 }, (_, i) => i);
    const answer = JSON.parse(answerers.get('queues')!({ columns: ['policy'], ids }));
    assert.deepEqual([answer.done, answer.rows.length], [done, done]);
  }
});
