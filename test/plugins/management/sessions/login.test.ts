/** Sessions of the web UI over HTTP, on single nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AuthServer } from '../../../access/support/auth-server.ts';
import { temporaryFolder } from '../../../support/temporary-folder.ts';
import { startApiNode } from '../support/api.ts';
import { logIn, uiRequest, whoami } from './support.ts';

const GUEST = { username: 'guest', password: 'guest' };
const ANNA = { password: 'pw', tags: 'administrator' };

test('the cookie is hidden from scripts and other sites, and is Secure behind HTTPS', async (t) => {
  const { api } = await startApiNode(t);
  const cookieOf = async (headers: Record<string, string>) =>
    (await uiRequest(api.port, 'login', headers, GUEST)).headers.get('set-cookie') ?? '';
  assert.match(await cookieOf({}), /^warren_\w+=[\w-]{43}; Path=\/; HttpOnly; SameSite=Strict$/);
  const secure = await cookieOf({ origin: `https://127.0.0.1:${api.port}` });
  assert.match(secure, /^__Secure-warren_.*; Secure$/);
  assert.equal(await whoami(api.port, secure), 'guest');
});

test('a refused login gets no cookie, and the UI never gets a password prompt', async (t) => {
  const { api } = await startApiNode(t);
  await api.ok('PUT', '/api/users/app', { password: 'pw', tags: '' });
  const cases = [
    ['whoami', {}, undefined, 401],
    ['whoami', { cookie: `${await logIn(api.port)}x` }, undefined, 401],
    ['login', {}, { ...GUEST, password: 'wrong' }, 401],
    ['login', {}, { username: 'app', password: 'pw' }, 401],
    ['login', {}, { username: 1 }, 400],
    ['login', {}, { ...GUEST, password: 'x'.repeat(140_000) }, 413],
    ['login', { 'sec-fetch-site': 'cross-site' }, GUEST, 403],
    ['login/oauth', {}, { resource: 'mq', redirect_uri: '' }, 400],
    ['../login', {}, {}, 403],
  ] as const;
  for (const [path, sent, body, expected] of cases) {
    const { status, headers } = await uiRequest(api.port, path, sent, body);
    assert.deepEqual(
      [path, status, headers.get('set-cookie'), headers.get('www-authenticate')],
      [path, expected, null, null],
    );
  }
});

test('wrong passwords in the form are throttled', async (t) => {
  const { api } = await startApiNode(t);
  const guesses = Array.from({ length: 15 }, (_, i) =>
    uiRequest(api.port, 'login', {}, { ...GUEST, password: `${i}` }),
  );
  assert.deepEqual(new Set((await Promise.all(guesses)).map(({ status }) => status)), new Set([401, 429]));
});

test('management.disable_basic_auth disables the form', async (t) => {
  const { api } = await startApiNode(t, { config: { 'management.disable_basic_auth': true } });
  assert.deepEqual(await api.ok('GET', '/api/login'), { password: false, oauth: [] });
  assert.equal((await uiRequest(api.port, 'login', {}, GUEST)).status, 401);
});

test('a change with a cookie needs the header of the UI and the same origin', async (t) => {
  const { api } = await startApiNode(t);
  const cookie = await logIn(api.port);
  const cases = [
    ['PUT', {}, 403],
    ['PUT', { 'x-warren-ui': '1', 'sec-fetch-site': 'same-site' }, 403],
    ['PUT', { 'x-warren-ui': '1' }, 201],
    ['GET', {}, 200],
  ] as const;
  for (const [method, headers, status] of cases) {
    const response = await fetch(`http://127.0.0.1:${api.port}/api/vhosts/v`, {
      method,
      headers: { cookie, ...headers },
    });
    assert.equal(response.status, status);
  }
});

test("a session has the user's current tags, and ends permanently if the password changes or the user is deleted", async (t) => {
  const { api } = await startApiNode(t);
  await api.ok('PUT', '/api/users/anna', ANNA);
  const { password_hash } = await api.ok('GET', '/api/users/anna');
  for (const [method, body] of [
    ['PUT', { ...ANNA, password: 'other' }],
    ['DELETE', undefined],
  ] as const) {
    const cookie = await logIn(api.port, 'anna', 'pw');
    await api.ok('PUT', '/api/users/anna', { password_hash, tags: 'management' });
    assert.equal((await uiRequest(api.port, 'users', { cookie })).status, 401);
    assert.equal(await whoami(api.port, cookie), 'anna');
    await api.ok(method, '/api/users/anna', body);
    await api.ok('PUT', '/api/users/anna', { password_hash, tags: 'administrator' });
    assert.equal(await whoami(api.port, cookie), 'login_required');
  }
});

test('a session survives a restart, and another cluster on the host has its own cookie', async (t) => {
  const dataDir = temporaryFolder('sessions');
  const before = await startApiNode(t, { dataDir });
  const cookie = await logIn(before.api.port);
  await before.node.stop();
  const [after, other] = [await startApiNode(t, { dataDir }), await startApiNode(t)];
  assert.equal(await whoami(other.api.port, cookie), 'login_required');
  const both = `${await logIn(other.api.port)}; ${cookie}`;
  assert.deepEqual([await whoami(after.api.port, both), await whoami(other.api.port, both)], ['guest', 'guest']);
});

test('the session of an external user works only while its server accepts the password', async (t) => {
  const server = await AuthServer.start();
  t.after(() => server.stop());
  server.answer = (question) => (question.includes('password=pw') ? 'allow management' : 'deny');
  const { api } = await startApiNode(t, { config: server.settings() });
  const cookie = await logIn(api.port, 'anna', 'pw');
  assert.equal(await whoami(api.port, cookie), 'anna');
  server.answer = () => 'deny';
  assert.equal(await whoami(api.port, cookie), 'login_required');
});
