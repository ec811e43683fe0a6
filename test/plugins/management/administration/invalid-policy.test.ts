/** The reasons for which the API refuses a policy. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startApiNode } from '../support/api.ts';

test('[152] an invalid policy is answered with 400 and the reason', async (t) => {
  const { api } = await startApiNode(t);
  for (const [pattern, definition, reason] of [
    ['', { 'max-length': -1 }, /-1 is not a valid maximum length/],
    ['', {}, /no policy provided/],
    ['(', { 'max-length': 1 }, /should be regular expression/],
    ['', { foo: 1 }, /are not recognised policy settings/],
  ] as const) {
    const { status, json } = await api.request('PUT', '/api/policies/%2F/p', { pattern, definition });
    assert.equal(status, 400);
    assert.match(json.reason, reason);
  }
  assert.deepEqual(await api.ok('GET', '/api/policies'), []);
});
