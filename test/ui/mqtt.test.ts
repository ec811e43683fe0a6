/** MQTT connections in the web UI. */
import { test } from 'node:test';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { startMqttNode } from '../plugins/mqtt/support/node.ts';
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
