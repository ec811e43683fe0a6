/** A power failure never tears a step that removes a message and adds one. plug.test.ts describes how the power is cut. */
import { test } from 'node:test';
import { PluggedNode } from '../support/power/plugged-node.ts';
import { interruptEachSync, STEPS } from './plug-steps.ts';

for (const step of STEPS) {
  test(`a power failure does not tear ${step.name}`, (t) => interruptEachSync(t, step, [new PluggedNode()]));
}
