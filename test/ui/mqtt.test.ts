/** MQTT connections and devices in the web UI. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { startMqttNode } from '../plugins/mqtt/support/node.ts';
import { persistent, publishAll, subscriberOf } from '../plugins/mqtt/support/sessions.ts';
import { startBrowser } from './support/ui.ts';

test('a connection is listed by its client id, and its page follows its subscriptions', async (context) => {
  const { api, port } = await startMqttNode(context);
  const { page, open } = await startBrowser(context, `http://127.0.0.1:${api.port}/`);
  const client = await RawMqttClient.connect(port, { clientId: 'sensor-7', keepalive: 600 });
  await open('#/connections');
  await page
    .getByRole('row', { name: /MQTT 3-1-1/ })
    .getByRole('link', { name: 'sensor-7' })
    .click();
  await page.getByText('The client has no subscriptions.').waitFor();
  await client.subscribe('rooms/+/heating', 1);
  await page
    .getByRole('table', { name: 'Subscriptions' })
    .getByRole('row', { name: /heating 1$/ })
    .waitFor();
  await page.close();
});

test('an operator finds an offline device, reads why it left, and deletes the matching sessions', async (context) => {
  const { api, port } = await startMqttNode(context);
  const { page, open } = await startBrowser(context, `http://127.0.0.1:${api.port}/`);
  for (const id of ['charger-1', 'charger-2', 'meter-1'])
    await (await subscriberOf(port, id, persistent(id))).disconnect();
  await subscriberOf(port, 'charger-3', persistent('charger-3'));
  await publishAll(port, 'charger-2', 'unlock');
  await open('#/connections');
  await page.getByRole('link', { name: 'MQTT devices' }).click();
  await page.getByLabel('Filter by client ID').fill('charger');
  await page.getByText('3 of 4 sessions').waitFor();
  await page.getByLabel('State').selectOption('Offline');
  await page.getByText('2 of 4 sessions').waitFor();
  await page.getByRole('link', { name: 'charger-2' }).click();
  await page.getByText('the client sent DISCONNECT').waitFor();
  await page.getByText('The session holds 1 message.').waitFor();
  await page.goBack();
  await page.getByRole('button', { name: 'Delete matching…' }).click();
  await page.getByRole('button', { name: 'Delete with 1 message' }).click();
  await page.getByText('0 of 2 sessions').waitFor();
  const { items } = await api.ok('GET', '/api/mqtt/sessions');
  assert.deepEqual(
    items.map((row: { client_id: string }) => row.client_id),
    ['charger-3', 'meter-1'],
  );
  await page.close();
});
