/** The versions with which a backup or a restore may begin. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Leaders } from '../../../node/admin/backup/leaders.ts';
import type { NodeParts } from '../../../node/admin/node-parts.ts';

function check(...versions: string[]): Promise<void> {
  const rows = () => versions.map((version, index) => ({ name: `n${index}`, version }));
  const parts = { metadata: { catchUp: () => null, view: { rows } } };
  return new Leaders(parts as unknown as NodeParts).checkCluster(); // the parts in use
}

test('a node of an older version is refused by name, and one of a later version is not', async () => {
  await check('0.11.0', '0.100.0', '1.0.0');
  for (const version of ['0.8.0', '0.10.0']) {
    await assert.rejects(check('0.11.0', version), new RegExp(`node n1 has version ${version}: .* need 0.11.0`));
  }
});
