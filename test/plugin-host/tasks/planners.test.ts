/** A planner runs in one step, so the costly patterns of policies must be matched before it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply } from '../../../cluster/metadata/apply.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { MetadataPolicySource } from '../../../cluster/policy-source.ts';
import type { NodeParts } from '../../../node/admin/node-parts.ts';
import { Planners } from '../../../node/plugin-host/tasks/planners.ts';
import { declareQueue, policy, putVhost, registerNode } from '../../cluster/builders.ts';

test('a planner gets its objects without any step of a costly pattern', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const view = new MetadataState();
  const federated = policy({ pattern: '^(a+)+\\1$|-', applyTo: 'queues', definition: { 'federation-upstream': 'u' } });
  const commands = [
    ...[registerNode(), putVhost(), { type: 'put-policy', policy: federated, isOperator: false } as const],
    ...[1, 2, 3].map((number) => declareQueue({ name: `${'a'.repeat(10)}-${number}` })),
  ];
  for (const [i, command] of commands.entries()) apply(view, command, i + 1);
  const policies = new MetadataPolicySource(view, assert.fail);
  const planners = new Planners(() => () => {});
  const planned = new Promise((resolve, reject) => {
    planners.add((definitions) => {
      const before = policies.stepCount;
      const objects = definitions.withPolicy(['federation-upstream']);
      resolve({ objectCount: objects.length, stepCount: policies.stepCount - before });
      return [];
    }, reject);
  });
  planners.start({ metadata: { view, subscribe() {} }, policies } as unknown as NodeParts);
  t.mock.timers.tick(100);
  assert.deepEqual(await planned, { objectCount: 3, stepCount: 0 });
});
