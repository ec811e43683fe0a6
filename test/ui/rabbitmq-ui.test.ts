/**
 * RabbitMQ's own web UI on Warren's API. The files are those of RabbitMQ 3.13, or of the folder in
 * WARREN_RABBITMQ_UI. That UI has no labels, so the test finds fields by their names.
 */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { connect } from 'amqplib';
import { rabbitmqVersion } from '../../node/base/version.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import { rabbitRelease } from '../support/broker/rabbit-release.ts';
import { eventually } from '../support/wait-for.ts';
import { OauthProvider } from './support/oauth-provider.ts';
import { launchChromium } from './support/ui.ts';

const folder = process.env['WARREN_RABBITMQ_UI'] ?? rabbitRelease(rabbitmqVersion).www;
const config = { 'management.rabbitmq_ui_dir': folder, collect_statistics_interval: 1000 };
const { api, amqpUrl, node } = await startApiNode({ after }, { config });
const browser = await launchChromium();
after(() => browser.close());
const page = await browser.newPage({ viewport: { width: 800, height: 400 } });
const problems: string[] = [];
page.setDefaultTimeout(90_000);
page.on('dialog', (dialog) => dialog.accept());
page.on('pageerror', (error) => problems.push(`${page.url()}: ${error.stack}`));
page.on('response', (response) => response.status() >= 400 && problems.push(`${response.status()} ${response.url()}`));
await page.goto(`http://127.0.0.1:${api.port}/`);
await submit('Login', { username: 'guest', password: 'guest' });
await page.locator('#main h1').waitFor();
// Opens all sections, and stops the updates that would replace a form.
await page.addStyleTag({ content: '.hider { display: block !important }' });
await page.evaluate('set_timer_interval(null); $.fx.off = true');

/** Renders a page again, and records template errors and missing values. */
async function open(path: string): Promise<void> {
  await eventually(0, () => page.evaluate('outstanding_reqs.length'));
  const hash = JSON.stringify(`#/${path}`);
  await page.evaluate(`$('#main, #debug').empty(); $('[class^=form-popup]').remove();
    void (location.hash === ${hash} ? app.refresh() : (location.hash = ${hash}))`);
  await page.locator('#main > *, #debug p').first().waitFor({ state: 'attached' });
  await noteProblems();
}

async function noteProblems(): Promise<void> {
  const errors = await page.locator('#debug p').allTextContents();
  // Warren reports `messages_dlx`, the fifth count of a quorum queue, only on request.
  const shown = (await page.locator('#outer').innerText()).replace(/^Messages (\t\d+){4}\tNaN$/m, '');
  const missing = shown.match(/.*(undefined|NaN|\[object).*/g) ?? [];
  problems.push(...[...errors, ...missing].map((text) => `${page.url()}: ${text.slice(0, 300)}`));
}

async function submit(button: string, fields: Readonly<Record<string, string>> = {}): Promise<void> {
  const form = page.locator(`form:has([type=submit][value="${button}"])`).first();
  for (const [name, value] of Object.entries(fields)) await form.locator(`[name=${name}]`).fill(value);
  await Promise.all([page.waitForResponse('**/api/**'), form.locator('[type=submit]').dispatchEvent('click')]);
}

test('every page is shown without errors or missing values', async () => {
  await api.ok('PUT', '/api/policies/%2F/ha', { pattern: 'classic', definition: { 'ha-mode': 'all' } });
  const channel = await (await connect(amqpUrl)).on('error', () => {}).createConfirmChannel();
  for (const type of ['classic', 'quorum']) {
    await channel.assertQueue(type, { arguments: { 'x-queue-type': type } });
    await channel.bindQueue(type, 'amq.fanout', '');
    await channel.consume(type, () => {});
  }
  channel.publish('amq.fanout', '', Buffer.from('text'));
  await eventually(1, async () => (await api.ok('GET', '/api/channels'))[0]?.message_stats?.publish);
  const [{ name, connection_details: connection }] = await api.ok('GET', '/api/channels');
  const paths = [
    ...['', 'connections', 'channels', 'exchanges', 'queues', 'users', 'vhosts', 'policies', 'limits', 'feature-flags'],
    ...['cluster-name', 'users/guest', 'vhosts/%2F', 'policies/%2F/ha', 'queues/%2F/classic', 'queues/%2F/quorum'],
    ...['exchanges/%2F/amq.fanout', 'exchanges/%2F/amq.default', `channels/${encodeURIComponent(name)}`],
    ...(existsSync(join(folder, 'js/tmpl/deprecated-features.ejs')) ? ['deprecated-features'] : []),
    `nodes/${encodeURIComponent(node.name)}`,
  ];
  await page.evaluate('void (show_column = () => true)');
  for (const path of paths) await open(path);
  for (const details of ['memory', 'binary']) {
    await page.locator(`button[query=${details}]`).click();
    await page.locator(`#${details}-details *, #debug p`).first().waitFor({ state: 'attached' });
    await noteProblems();
  }
  await open(`connections/${encodeURIComponent(connection.name)}`);
  await submit('Force Close');
  await eventually(0, async () => (await api.ok('GET', '/api/connections')).length);
  assert.deepEqual(problems.splice(0), []);
});

test('the forms create, change and delete objects', async () => {
  const policy = { name: 'p', pattern: '^none', definition_1_mfkey: 'overflow', definition_1_mfvalue: 'drop-head' };
  const [queue, exchange, gone] = ['queues/%2F/q', 'exchanges/%2F/x', 'Not Found'];
  const steps = [
    ['queues', 'Add queue', { name: 'q' }, queue, '"durable":true'],
    ['exchanges', 'Add exchange', { name: 'x' }, exchange, '"name":"x"'],
    [queue, 'Bind', { source: 'x' }, `${queue}/bindings`, '"source":"x"'],
    [exchange, 'Publish message', { payload: 'hello' }, queue, '"messages":1'],
    [queue, 'Get Message(s)', {}, queue, '"get":1'],
    [queue, 'Purge Messages', {}, queue, '"messages":0'],
    [queue, 'Unbind', {}, `${exchange}/bindings/source`, '[]'],
    [queue, 'Delete Queue', {}, queue, gone],
    [exchange, 'Delete', {}, exchange, gone],
    ['policies', 'Add / update policy', policy, 'policies/%2F/p', 'drop-head'],
    ['policies/%2F/p', 'Delete this policy', {}, 'policies/%2F/p', gone],
    ['limits', 'Set / update limit', { value: '77' }, 'vhost-limits', '77'],
    ['users', 'Add user', { username: 'u', password: 'pw', password_confirm: 'pw' }, 'users/u', '"name":"u"'],
    ['users/u', 'Set permission', { read: 'some' }, 'users/u/permissions', 'some'],
    ['users/u', 'Set topic permission', { read: 'keys' }, 'users/u/topic-permissions', 'keys'],
    ['users/u', 'Delete', {}, 'users/u', gone],
    ['vhosts', 'Add virtual host', { name: 'v' }, 'vhosts/v', '"name":"v"'],
    ['vhosts/v', 'Delete this virtual host', {}, 'vhosts/v', gone],
  ] as const;
  for (const [path, button, fields, resource, expected] of steps) {
    await open(path);
    await submit(button, fields);
    await eventually(expected, async () => {
      const { text } = await api.request('GET', `/api/${resource}`);
      return text.includes(expected) ? expected : `${button}: ${problems} ${text}`;
    });
    if (button.startsWith('Get')) await page.getByText('hello').waitFor();
  }
  assert.deepEqual(problems.splice(0), []);
});

test('definitions can be exported and imported', async () => {
  await api.ok('PUT', '/api/queues/%2F/exported', { durable: true });
  await open('');
  const [download] = await Promise.all([page.waitForEvent('download'), page.getByText('Download broker').click()]);
  await api.ok('DELETE', '/api/queues/%2F/exported');
  const buffer = await readFile(await download.path());
  await page.locator('[name=file]').setInputFiles({ name: 'definitions.json', mimeType: 'application/json', buffer });
  await submit('Upload broker definitions');
  await page.getByText('imported successfully').waitFor();
  await api.ok('GET', '/api/queues/%2F/exported');
});

if (existsSync(join(folder, 'js/oidc-oauth'))) {
  test('a user can log in with OAuth 2', async (t) => {
    const provider = await OauthProvider.start(t);
    const other = await startApiNode(t, { config: { ...config, ...provider.settings } });
    const fresh = await browser.newPage();
    await fresh.goto(`http://127.0.0.1:${other.api.port}/`);
    for (const text of ['Click here to log in', 'Allow']) await fresh.getByText(text).click();
    await fresh.getByText('User anna').waitFor();
  });
}
