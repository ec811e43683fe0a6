/** Exchanges with state, as pika uses them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startApiNode } from '../plugins/management/support/api.ts';
import { python } from './program.ts';

test('pika publishes a and b, binds, and publishes a, c and z', async (context) => {
  const { node } = await startApiNode(context);
  const lines = await python(context, 'stateful_exchanges.py', [String(node.ports.amqp)]).finish();
  assert.deepEqual(lines, ['x-message-deduplication cz', 'x-recent-history abacz', 'x-lvc bacz']);
});
