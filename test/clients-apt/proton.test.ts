/** The AMQP 1.0 client of Debian's python3-qpid-proton, together with pika. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startNode } from '../../node/index.ts';
import { python } from './program.ts';

test('Qpid Proton sends a request to pika, gets the reply on a dynamic queue, and releases a message', async (t) => {
  const node = await startNode();
  t.after(() => node.stop());
  assert.deepEqual(await python(t, 'proton_check.py', [String(node.ports.amqp)]).finish(), [
    'refused: amqp:not-found',
    'pika: True 2 m1 3',
    "proton: True m1 {'state': 'paid'}",
    "first: True {'items': [1, 2.5, None]}",
    "first: False {'items': [1, 2.5, None]}",
    'left: 0',
  ]);
});
