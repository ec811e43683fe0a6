/** The name of a virtual host is plain data. It is never a path, and similar names stay different. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { startApiNode } from '../plugins/management/support/api.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const NAMES = ['/', '%2F', '%2f', '//', '../outside', 'a/../b', 'b', 'b\0', 'B', '\u00e9', 'e\u0301', 'n'.repeat(255)];

test('virtual hosts with odd names keep their own messages over a restart, and create no files of that name', async (t) => {
  const parent = temporaryFolder('vhost-names');
  const options = { dataDir: join(parent, 'data') };
  const first = await startApiNode(t, options);
  await first.api.ok('POST', '/api/definitions', {
    vhosts: NAMES.map((name) => ({ name })),
    permissions: NAMES.map((vhost) => ({ user: 'guest', vhost, configure: '.*', write: '.*', read: '.*' })),
    queues: NAMES.map((vhost) => ({ vhost, name: 'q', durable: true })),
  });
  for (const payload of NAMES) {
    const message = { routing_key: 'q', properties: { delivery_mode: 2 }, payload, payload_encoding: 'string' };
    await first.api.ok('POST', `/api/exchanges/${encodeURIComponent(payload)}/amq.default/publish`, message);
  }
  await first.node.stop();

  const { api } = await startApiNode(t, options);
  for (const name of NAMES) {
    const request = { count: 2, ackmode: 'ack_requeue_false', encoding: 'auto' };
    const messages: { payload: string }[] = await api.ok(
      'POST',
      `/api/queues/${encodeURIComponent(name)}/q/get`,
      request,
    );
    assert.deepEqual(
      messages.map(({ payload }) => payload),
      [name],
    );
  }
  assert.deepEqual(readdirSync(parent), ['data']);
  assert.doesNotMatch(readdirSync(parent, { recursive: true }).join(), /outside|nnn/);
});
