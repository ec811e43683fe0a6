/** A declaration is repeated after an external backend has answered. The generated name must stay the same. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startNode } from '../../../../node/index.ts';
import { AuthServer } from '../../../access/support/auth-server.ts';
import { amqpClient } from '../../../plugins/management/objects/support.ts';
import { WAIT_MS_MAX } from '../../../support/wait-for.ts';

test('the HTTP backend is asked about one name for a server-named queue', { timeout: WAIT_MS_MAX }, async (t) => {
  const server = await AuthServer.start();
  t.after(() => server.stop());
  const node = await startNode({ config: server.settings() });
  t.after(() => node.stop());
  const { channel } = await amqpClient(node.ports.amqp!, '/');
  const { queue } = await channel.assertQueue('', { deadLetterExchange: 'amq.fanout' });
  assert.deepEqual(new Set(server.questions.join().match(/amq\.gen-[\w-]+/g)), new Set([queue]));
});
