/** The name of a node: its default, and how it is kept in the data directory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { resolveNodeName, shortHostName } from '../../node/base/node-name.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

test('the default name is rabbit@ and the short host name, and it is kept with a warning if the host is renamed', () => {
  const folder = temporaryFolder('name');
  assert.deepEqual(resolveNodeName(null, folder, 'web1.example.com'), { name: 'rabbit@web1', warning: null });
  assert.deepEqual(resolveNodeName(null, folder, 'web1'), { name: 'rabbit@web1', warning: null });
  const moved = resolveNodeName(null, folder, 'web2');
  assert.equal(moved.name, 'rabbit@web1');
  assert.match(moved.warning ?? '', /keeps its name rabbit@web1 although the host is now called web2/);
  const told = resolveNodeName('other@web2', folder, 'web2');
  assert.equal(told.name, 'other@web2');
  assert.match(told.warning ?? '', /was called rabbit@web1 and is now other@web2/);
  assert.deepEqual(resolveNodeName(null, folder, 'web2'), { name: 'other@web2', warning: null });
});

test('the host is added to a name without one, and an ephemeral node stores no name', () => {
  assert.equal(resolveNodeName('hare', null, 'web1.example.com').name, 'hare@web1');
  assert.equal(resolveNodeName(null, null, 'web1').name, 'rabbit@web1');
  assert.equal(shortHostName('odd name!.x'), 'odd-name-');
  assert.equal(shortHostName(''), 'localhost');
});
