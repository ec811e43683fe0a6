/** Sessions of the web UI on three real nodes, which fail one after the other. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { logIn, uiRequest, whoami } from '../plugins/management/sessions/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { control, LocalCluster } from './support/local-cluster.ts';

test('a login and a logout take effect on every node, and a node without a majority accepts logins', async (t) => {
  const [first, second, third] = await new LocalCluster(t).start();
  assert.ok(first !== undefined && second !== undefined && third !== undefined);
  const [a, b, c] = [first.ports.management, second.ports.management, third.ports.management];
  await new ApiClient(c).ok('PUT', '/api/users/anna', { password: 'pw', tags: 'management' });
  const [kept, left, revoked] = [await logIn(c), await logIn(c), await logIn(c, 'anna', 'pw')];
  const usersOn = async (port: number) =>
    String(await Promise.all([kept, left, revoked].map((cookie) => whoami(port, cookie))));
  await eventually('guest,guest,anna', () => usersOn(a));
  await control(second, 'revoke_login', 'anna');

  process.kill(third.pid, 'SIGKILL');
  await uiRequest(b, 'logout', { cookie: left }, {});
  await eventually('guest,login_required,login_required', () => usersOn(a));

  process.kill(second.pid, 'SIGKILL');
  assert.deepEqual([await whoami(a, await logIn(a)), await whoami(a, kept)], ['guest', 'guest']);
});
