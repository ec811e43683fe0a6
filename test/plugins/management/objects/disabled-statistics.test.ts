/** The settings that omit statistics from all responses. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startApiNode } from '../support/api.ts';

for (const hasTotals of [false, true]) {
  test(`management.disable_stats omits counts and rates, with enable_queue_totals = ${hasTotals}`, async (t) => {
    const config = { 'management.disable_stats': true, 'management.enable_queue_totals': hasTotals };
    const { api } = await startApiNode(t, { config });
    await api.ok('PUT', '/api/queues/%2F/q', {});
    assert.deepEqual(await api.ok('GET', '/api/overview?columns=disable_stats,enable_queue_totals,message_stats'), {
      disable_stats: true,
      enable_queue_totals: hasTotals,
    });
    assert.deepEqual(await api.ok('GET', '/api/queues?columns=name,messages,messages_details'), [
      hasTotals ? { name: 'q', messages: 0 } : { name: 'q' },
    ]);
    assert.deepEqual(await api.ok('GET', '/api/vhosts?columns=name,messages'), [{ name: '/' }]);
  });
}
