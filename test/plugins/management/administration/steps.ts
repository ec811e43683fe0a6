/** Runs a table of requests against the management API, in order. */
import assert from 'node:assert/strict';
import type { ApiClient } from '../support/api.ts';

/** `request` is a method and a path below /api. `expected` is the whole JSON response, or a pattern for its `reason`. */
export type Step = readonly [request: string, body: unknown, status: number, expected?: unknown];

export const ALL_PERMISSIONS = { configure: '.*', write: '.*', read: '.*' };

export async function runSteps(api: ApiClient, steps: readonly Step[]): Promise<void> {
  for (const [request, body, status, expected] of steps) {
    const [method = '', path] = request.split(' ');
    const response = await api.request(method, `/api${path}`, body ?? undefined);
    const label = `${request} ${JSON.stringify(body).slice(0, 200)}: ${response.status} ${response.text.slice(0, 1000)}`;
    assert.equal(response.status, status, label);
    if (expected instanceof RegExp) assert.match(response.json.reason, expected, label);
    else if (expected !== undefined) assert.deepEqual(response.json, expected, label);
  }
}

/** Creates a user who is named after its only tag and has all permissions in `/`. Returns a client for it. */
export async function userWithTag(api: ApiClient, tag: string): Promise<ApiClient> {
  await api.ok('PUT', `/api/users/${tag}`, { password: 'pw', tags: tag });
  await api.ok('PUT', `/api/permissions/%2F/${tag}`, ALL_PERMISSIONS);
  return api.as(tag, 'pw');
}
