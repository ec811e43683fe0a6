/** A node with plugin objects, with direct access to its operations, its alarms and the warnings in its log. */
import type { TestContext } from 'node:test';
import type { StartNodeOptions } from '../../node/index.ts';
import type { Operable } from '../../node/wiring/node-options.ts';
import { startWithPlugins } from './support.ts';

export async function startHosted(context: TestContext, options: StartNodeOptions) {
  const logged: string[] = [];
  const note = (text: string): void => void logged.push(text);
  const operables: Operable[] = [];
  const started = await startWithPlugins(context, {
    ...options,
    log: { debug() {}, info() {}, warn: note, error: note },
    testing: { ...options.testing, onOperable: (operable) => operables.push(operable) },
  });
  const { admin, alarms } = operables[0]!;
  return { ...started, admin, alarms, logged, warnings: () => admin.node.status().warnings };
}
