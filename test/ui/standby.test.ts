/** The Overview of two sites. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { followedSites } from '../plugins/standby/sites.ts';
import { startBrowser } from './support/ui.ts';

test('the overview of the standby shows its role and its lag, and a lost first site', async (t) => {
  const [east, west] = await followedSites(t);
  const { page, open } = await startBrowser(t, `http://127.0.0.1:${west.node.ports.management}/`);
  await open('#/');
  const notice = page.getByRole('note', { name: 'Standby site' });
  await notice
    .filter({ hasText: /This site: standby The other site is active. The copy is .* old. This site refuses/ })
    .waitFor();
  assert.equal(await page.getByText('Connect an application').count(), 0);
  await east.kill();
  await notice.filter({ hasText: 'The other site does not answer.' }).waitFor();
});
