/** The page at `/examples/` of the WebSocket ports. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Locator, Page } from 'playwright-core';
import { amqpClient } from '../plugins/management/objects/support.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { NEEDS_STOMP } from '../support/stomp/presence.ts';
import { eventually } from '../support/wait-for.ts';
import { startBrowser } from './support/ui.ts';

const { node, api } = await startApiNode(
  { after },
  { stomp: true, mqtt: true, config: { 'web_mqtt.ws_path': '/mqtt' } },
);
const browser = await startBrowser({ after }, `http://127.0.0.1:${api.port}/`);

async function openExamples(port: number | null): Promise<{ page: Page; stomp: Locator; mqtt: Locator }> {
  browser.origins.add(`http://127.0.0.1:${port}`);
  const page = await browser.newPage(null);
  await page.goto(`http://127.0.0.1:${port}/examples`);
  return { page, stomp: page.getByRole('region', { name: 'STOMP' }), mqtt: page.getByRole('region', { name: 'MQTT' }) };
}

const press = (panel: Locator, name: string) => panel.getByRole('button', { name, exact: true }).click();

async function connect(panel: Locator): Promise<void> {
  await press(panel, 'Connect');
  await panel.getByText('Subscribed').waitFor();
}

for (const name of ['webStomp', 'webMqtt'] as const) {
  test(`both clients receive the messages of each other and of AMQP: page of ${name}`, NEEDS_STOMP, async () => {
    const { page, stomp, mqtt } = await openExamples(node.ports[name]);
    const received = async (text: string): Promise<void> => {
      for (const panel of [stomp, mqtt]) await panel.getByRole('log').getByText(text, { exact: true }).waitFor();
    };
    for (const panel of [stomp, mqtt]) await connect(panel);
    for (const [panel, text] of [
      [stomp, '<b>Grüße</b>'],
      [mqtt, 'long '.repeat(50).trim()],
    ] as const) {
      await panel.getByRole('textbox', { name: 'Message' }).fill(text);
      await press(panel, 'Publish');
      await received(text);
    }
    const { channel } = await amqpClient(node.ports.amqp, '/');
    for (const body of ['x'.repeat(300_000), Buffer.of(0x61, 0xff)])
      channel.publish('amq.topic', 'examples.chat', Buffer.from(body));
    await received(`${'x'.repeat(2000)}…`);
    await received('a\ufffd');
    await page.close();
  });
}

test('a refused login is explained, and the next attempt can succeed', NEEDS_STOMP, async () => {
  const { page, stomp, mqtt } = await openExamples(node.ports.webStomp);
  await page.getByLabel('Password').fill('wrong');
  for (const panel of [stomp, mqtt]) await press(panel, 'Connect');
  await stomp.getByText(/Access refused for user/).waitFor();
  await mqtt.getByText('wrong user name or password').waitFor();
  await page.getByLabel('Password').fill('guest');
  for (const panel of [stomp, mqtt]) {
    await connect(panel);
    await press(panel, 'Disconnect');
    await panel.getByText('Not connected').waitFor();
  }
  assert.equal(await page.getByRole('alert').count(), 0);
  await page.close();
});

test(
  'the plugin of the STOMP examples enables STOMP, and the page names the plugin that MQTT needs',
  NEEDS_STOMP,
  async (context) => {
    const alone = await startApiNode(context, { plugins: ['rabbitmq_web_stomp_examples'] });
    const { page, stomp, mqtt } = await openExamples(alone.node.ports.webStomp);
    await mqtt.getByText('warrenctl plugins enable rabbitmq_web_mqtt').waitFor();
    await connect(stomp);
    await page.close();
  },
);

test('the STOMP example of the documentation receives its own message', NEEDS_STOMP, async () => {
  const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8');
  const example = /```js\n(.*?)```/s.exec(read('docs/protocols/websocket.md'))![1]!;
  const { page } = await openExamples(node.ports.webStomp);
  await page.evaluate(read('node_modules/@stomp/stompjs/bundles/stomp.umd.js'));
  // Chromium writes hints of its own to the console, with other types.
  const printed = page.waitForEvent('console', (message) => message.type() === 'log' && message.args().length > 0);
  await page.evaluate(example.replace('localhost:15674', `127.0.0.1:${node.ports.webStomp}`));
  assert.equal((await printed).text(), 'Hello World!');
  await page.close();
});

test('the web UI shows a STOMP connection with its session and its consumer', NEEDS_STOMP, async () => {
  // The clients of the previous tests must be gone, because this test follows the first row.
  await eventually(false, async () => /Web STOMP/.test((await api.request('GET', '/api/connections')).text));
  const { page: examples, stomp } = await openExamples(node.ports.webStomp);
  await connect(stomp);
  const { page, open } = browser;
  await open('#/connections');
  await page
    .getByRole('row', { name: /Web STOMP 1\.2/ })
    .getByRole('link')
    .first()
    .click();
  await page.getByText(/^session-/).waitFor();
  await page.getByRole('row', { name: /stomp-subscription-/ }).waitFor();
  assert.equal(await page.getByText('Client ID').count(), 0);
  await Promise.all([page.close(), examples.close()]);
});
