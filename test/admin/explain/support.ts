/** Reads findings over HTTP, and applies their fixes as the web UI does. */
import assert from 'node:assert/strict';
import type { Finding, Fix } from '../../../node/admin/explain/finding-types.ts';
import type { ApiClient } from '../../plugins/management/support/api.ts';

export async function findingsOf(api: ApiClient, subject: string): Promise<readonly Finding[]> {
  return (await api.ok('GET', `/api/explain/${subject}`)).findings;
}

export async function fixesOf(api: ApiClient, subject: string): Promise<readonly Fix[]> {
  return (await findingsOf(api, subject)).flatMap(({ fixes }) => fixes);
}

/** Returns the code and the name of the object of each finding. */
export async function outline(api: ApiClient, subject = 'cluster'): Promise<readonly string[]> {
  return (await findingsOf(api, subject)).map(({ code, object }) => `${code} ${object?.name ?? ''}`.trim());
}

export async function applyFix(api: ApiClient, subject: string, action: Fix['action']): Promise<void> {
  const fix = (await fixesOf(api, subject)).find((one) => one.action === action);
  assert.ok(fix, `${subject} does not offer ${action}`);
  for (const { method, path, body } of fix.requests) await api.ok(method, path, body || undefined);
}
