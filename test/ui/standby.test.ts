/** The Overview of two sites. */
import { test } from 'node:test';
import { followedSites } from '../plugins/standby/sites.ts';
import { startBrowser } from './support/ui.ts';

test('the overview of the standby shows its role and its lag, and a lost first site', async (t) => {
  const [east, west] = await followedSites(t);
  const { page, open } = await startBrowser(t, `http://127.0.0.1:${west.node.ports.management}/`);
  await open('#/');
  const notice = page.getByRole('status', { name: 'Standby site' });
  await notice
    .filter({ hasText: /This site: standby The other site is active. The copy is .* old. This site refuses/ })
    .waitFor();
  await east.kill();
  await notice.filter({ hasText: 'The other site does not answer.' }).waitFor();
});
