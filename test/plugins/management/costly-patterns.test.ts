/** A request is refused if its pattern takes too many steps. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startApiNode } from './support/api.ts';

const COSTLY = '^(a+)+\\1$|!';
const NAME = `${'a'.repeat(60)}!`;
const LEADERLESS = '/api/health/checks/quorum-queues-without-elected-leaders';

test('the check for leaders and grow refuse a pattern that the filter of a list refuses', async (t) => {
  const { api } = await startApiNode(t);
  await api.ok('PUT', `/api/queues/%2F/${NAME}`, { durable: true, arguments: { 'x-queue-type': 'quorum' } });
  const pattern = encodeURIComponent(COSTLY);
  for (const path of [
    `/api/queues?page=1&use_regex=true&name=${pattern}`,
    `${LEADERLESS}/all-vhosts/pattern/${pattern}`,
    `${LEADERLESS}/vhost/%2F/pattern/${pattern}`,
  ]) {
    const { status, json } = await api.request('GET', path);
    assert.equal(status, 400, path);
    assert.match(json.reason, /too complex/);
  }
  await api.ok('GET', `${LEADERLESS}/all-vhosts/pattern/a`);
  const { node } = await api.ok('GET', '/api/overview');
  const body = { vhost_pattern: '.*', queue_pattern: COSTLY, strategy: 'all' };
  const { status, json } = await api.request('POST', `/api/queues/quorum/replicas/on/${node}/grow`, body);
  assert.deepEqual([status, json?.reason], [400, `the pattern is too complex: ${COSTLY}`]);
});
