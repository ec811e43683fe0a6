/**
 * Tests which cookie a node uses, and which files are refused.
 */
import assert from 'node:assert/strict';
import { chmod, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { COOKIE_FILE_NAME, loadCookie } from '../../../cluster/transport/cookie.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

test('the first start creates a cookie that only its owner can read, and later starts keep it', async () => {
  const dataDir = temporaryFolder('cookie');
  const options = { dataDir, file: null, environment: null };
  const first = await loadCookie(options);
  assert.match(first.text, /^[\w-]{43}$/);
  assert.equal(first.file, join(dataDir, COOKIE_FILE_NAME));
  assert.equal((await stat(join(dataDir, COOKIE_FILE_NAME))).mode & 0o777, 0o600);
  assert.equal(await readFile(join(dataDir, COOKIE_FILE_NAME), 'utf8'), first.text);
  assert.deepEqual(await loadCookie(options), first);
  const [a, b] = await Promise.all([loadCookie(options), loadCookie({ ...options, environment: '' })]);
  assert.deepEqual(a, b);
});

test('an explicit file has priority over the environment, and the environment over the data directory', async () => {
  const dataDir = temporaryFolder('cookie');
  const file = join(dataDir, 'mine');
  await writeFile(file, 'from file\n', { mode: 0o600 });
  assert.deepEqual(await loadCookie({ dataDir, file, environment: 'from environment' }), { text: 'from file', file });
  assert.deepEqual(await loadCookie({ dataDir, file: null, environment: 'from environment' }), {
    text: 'from environment',
    file: null,
  });
  await assert.rejects(stat(join(dataDir, COOKIE_FILE_NAME)), { code: 'ENOENT' });
});

test('a cookie that others can read is refused, and the error says what to do', async () => {
  const dataDir = temporaryFolder('cookie');
  const file = join(dataDir, COOKIE_FILE_NAME);
  await writeFile(file, 'secret');
  for (const mode of [0o644, 0o640, 0o604, 0o660, 0o601]) {
    await chmod(file, mode);
    const text = `cookie file ${file} has mode 0${mode.toString(8)}, so other users have access to it: expected 0600, run chmod 600 ${file}`;
    await assert.rejects(loadCookie({ dataDir, file: null, environment: null }), { message: text });
  }
  await chmod(file, 0o400);
  assert.equal((await loadCookie({ dataDir, file: null, environment: null })).text, 'secret');
});

test('a cookie that the node has created is made private again after fsGroup, but not if everyone could read it', async () => {
  const options = { dataDir: temporaryFolder('cookie'), file: null, environment: null };
  const created = await loadCookie(options);
  const file = join(options.dataDir, COOKIE_FILE_NAME);
  await chmod(file, 0o660);
  await assert.rejects(loadCookie({ ...options, file }), /has mode 0660/);
  assert.deepEqual(await loadCookie(options), created);
  assert.equal((await stat(file)).mode & 0o777, 0o600);
  await chmod(file, 0o664);
  await assert.rejects(loadCookie(options), /has mode 0664/);
});

test('empty, long and missing cookies are refused', async () => {
  const dataDir = temporaryFolder('cookie');
  const file = join(dataDir, 'mine');
  await assert.rejects(loadCookie({ dataDir, file, environment: null }), /cookie file .*mine can't be read: ENOENT/);
  await writeFile(file, '\n', { mode: 0o600 });
  await assert.rejects(loadCookie({ dataDir, file, environment: null }), /is empty: expected 1 to 255 characters/);
  const environment = 'x'.repeat(256);
  await assert.rejects(loadCookie({ dataDir, file: null, environment }), {
    message: 'RABBITMQ_ERLANG_COOKIE has 256 characters: expected 1 to 255',
  });
  assert.equal((await loadCookie({ dataDir, file: null, environment: 'x'.repeat(255) })).text.length, 255);
});
