/** AMQP 1.0 connections in the web UI. */
import { test } from 'node:test';
import { Peer, startWireNode } from '../plugins/amqp10/wire/peer.ts';
import { startBrowser } from './support/ui.ts';

test('a connection is listed by its container id, and its page follows the credit of its links', async (context) => {
  const { api, port, channel } = await startWireNode(context);
  const { page, open } = await startBrowser(context, `http://127.0.0.1:${api.port}/`);
  await channel.assertQueue('orders');
  const peer = await Peer.begin(port, { containerId: 'billing' });
  await peer.sender(null, { name: 'invoices' });
  await peer.receiver('orders', { name: '<b>orders</b>' });
  await open('#/connections');
  await page
    .getByRole('row', { name: /AMQP 1-0/ })
    .getByRole('link', { name: 'billing' })
    .click();
  const link = (name: RegExp) => page.getByRole('table', { name: 'Links' }).getByRole('row', { name }).waitFor();
  await link(/^invoices sender in each message/);
  await link(/^<b>orders<\/b> receiver \/queues\/orders 0 since/);
  peer.credit(0, 25);
  await link(/\/queues\/orders 25 /);
  await page.getByRole('link', { name: 'Channel 0' }).click();
  await page.getByRole('table', { name: 'Links' }).waitFor({ state: 'detached' });
  await page.getByRole('cell', { name: 'credit 25' }).waitFor();
  await page.close();
});
