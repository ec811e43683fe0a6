/** The login page, with a password and with OAuth 2. The node has a path prefix, which all redirects must keep. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startApiNode } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { OauthProvider } from './support/oauth-provider.ts';
import { startBrowser } from './support/ui.ts';

test('the login page', async (t) => {
  const provider = await OauthProvider.start(t);
  provider.clientSecret = 'secret';
  const config = {
    ...provider.settings,
    'management.path_prefix': '/broker',
    'management.oauth_client_secret': 'secret',
    'management.oauth_disable_basic_auth': false,
    'management.oauth_resource_servers.mq.label': 'Company',
    'management.oauth_resource_servers.portal.oauth_initiated_logon_type': 'idp_initiated',
    'management.oauth_resource_servers.portal.oauth_provider_url': `${provider.url}/portal`,
  };
  const { api } = await startApiNode(t, { config });
  const { page, url, origins, open } = await startBrowser(t, `http://127.0.0.1:${api.port}/broker/`);
  origins.add(provider.url);
  provider.portalTarget = `${url}login`;
  const click = async (...texts: readonly string[]): Promise<void> => {
    for (const text of texts) await page.getByText(text, { exact: true }).click();
  };
  const shown = (text: string) => page.getByText(text).waitFor();
  const whoami = async () =>
    (await (await page.request.get(`${url}api/whoami`, { headers: { 'x-warren-ui': '1' } })).json()).name;
  t.beforeEach(async () => {
    provider.claims = { groups: 'larger than a cookie '.repeat(1000) };
    await page.context().clearCookies();
    await open('#/queues');
  });

  await t.test('works with the keyboard, keeps the address, and returns when the session ends', async () => {
    await api.ok('PUT', '/broker/api/users/anna', { password: 'pw', tags: 'administrator' });
    await page.getByLabel('Username').fill('anna');
    for (const key of ['Tab', 'p', 'Enter']) await page.keyboard.press(key);
    await shown('Login failed');
    for (const key of ['w', 'Enter']) await page.keyboard.press(key);
    await shown('Log out');
    assert.deepEqual(
      [page.url(), await whoami(), await page.evaluate('document.cookie')],
      [`${url}#/queues`, 'anna', ''],
    );
    const [activity] = await Promise.all([page.waitForResponse('**/login/activity'), page.keyboard.press('Tab')]);
    assert.equal(activity.status(), 204);
    await api.ok('DELETE', '/broker/api/users/anna');
    await shown('Your session has ended');
  });

  await t.test('logs in and out at the provider, with a large token', async () => {
    await click('Continue with Company', 'Allow');
    await shown('Log out');
    assert.deepEqual([page.url(), await whoami()], [`${url}#/queues`, 'anna']);
    await click('Log out', 'Logged out');
    await shown('Username');
    assert.equal(await whoami(), undefined);
  });

  await t.test('accepts a token from a portal', async () => {
    await click('Continue with portal', 'Open the broker');
    await shown('Log out');
    assert.equal(await whoami(), 'anna');
    // The page reloads itself. A refused request can show the login form before that.
    await Promise.all([page.waitForEvent('load'), click('Log out')]);
    await shown('Username');
  });

  await t.test('explains why a login with OAuth 2 has failed', async () => {
    const cases = [
      ['Company', 'Deny', {}, 'access_denied'],
      ['Company', 'Wrong state', {}, 'not started in this tab'],
      ['Company', 'Allow', { scope: '' }, 'needs a tag'],
      ['portal', 'Open the broker', { exp: 1 }, 'The token is invalid'],
    ] as const;
    for (const [resource, choice, claims, expected] of cases) {
      provider.claims = claims;
      await click(`Continue with ${resource}`, choice);
      await shown(expected);
      assert.equal(await whoami(), undefined);
    }
  });

  await t.test('reappears only when the provider refuses to refresh the token', async () => {
    provider.lifetimeSeconds = 1;
    await click('Continue with Company', 'Allow');
    await shown('Log out');
    await eventually('anna', async () => ((await whoami()) && provider.refreshCount >= 2 ? whoami() : 'not refreshed'));
    provider.clientSecret = 'withdrawn';
    await shown('Your session has ended');
  });
});
