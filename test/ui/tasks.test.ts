/** The list of tasks, and the ways to and from it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startHolding } from '../plugin-host/tasks/support.ts';
import { startBrowser } from './support/ui.ts';

test('a failed task leads from the overview to the list, and the task of an exchange to its explanation', async (t) => {
  const config = { 'management.tcp.port': 0, 'management.tcp.ip': '127.0.0.1' };
  const { node, host, declare } = await startHolding(t, { config });
  const { page, open } = await startBrowser(t, `http://127.0.0.1:${node.ports.management}/`);
  await open('#/tasks');
  await page.getByText('No tasks').waitFor();

  const error = '550 <b>sender@example.com</b> is not allowed to use this relay';
  host.task({ kind: 'relay', vhost: '/', name: 'outbox', run: () => assert.fail(error) });
  (await declare('reminders')).gauge('waiting', () => 1234);
  await open('#/');
  await page.getByRole('link', { name: 'Task outbox' }).click();
  const table = page.getByRole('table', { name: 'Tasks' });
  await table
    .getByRole('row', { name: /outbox.*failed/ })
    .getByText(error)
    .waitFor();
  await table.getByRole('row', { name: /reminders.*running.*waiting ?: 1,234/ }).waitFor();
  await page.setViewportSize({ width: 360, height: 700 });
  assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 360);

  await table.getByRole('link', { name: 'reminders' }).click();
  await page.getByText(/The x-hold task of .* is running/).waitFor({ state: 'attached' });
  await open('#/route?vhost=%2F&exchange=reminders');
  await page.getByText('stores the message', { exact: true }).waitFor();
});
