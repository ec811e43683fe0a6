/** The version that a node reports. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { warrenVersion } from '../../node/base/version.ts';
import { repositoryRoot } from '../support/repository-root.ts';

test('the version is that of the package', () => {
  const content: unknown = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8'));
  assert.ok(typeof content === 'object' && content !== null && 'version' in content);
  assert.equal(warrenVersion, content.version);
});
