/** The answer to a declaration waits for slow nodes, while the new queue already runs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type { Command } from '../../../cluster/metadata/commands.ts';
import { tableOf } from '../../support/queues/test-bench.ts';
import { TwoBrokers } from '../support/two-brokers.ts';
import { queueRequest } from '../support/world.ts';

test('x-expires counts from the answer to a slow declaration', async (t) => {
  const two = new TwoBrokers();
  const pass = async (totalMs: number): Promise<void> => {
    for (let ms = 0; ms < totalMs; ms += 50) {
      two.pass(50);
      await setImmediate();
    }
  };
  const exists = (): boolean => two.a.broker.topology.vhosts.get('/')!.queues.has('q');
  let answer = (): void => {};
  const answerLate = (command: Command) => {
    const reply = two.apply(command);
    return new Promise((resolve) => (answer = () => resolve(reply)));
  };
  t.mock.method(two.a.metadata, 'propose', answerLate, { times: 1 });
  const declared = two.a.session().declareQueue(queueRequest('q', { arguments: tableOf({ 'x-expires': 300 }) }));
  await pass(1000);
  assert.ok(exists(), 'while the answer waits');
  answer();
  await declared;
  await pass(250);
  assert.ok(exists(), 'before its time');
  await pass(100);
  assert.ok(!exists(), 'after its time');
});
