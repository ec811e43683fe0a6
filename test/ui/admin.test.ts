/** The Admin pages. Each test acts in the browser on its own objects, and checks the effect through the API. */

import assert from 'node:assert/strict';
import { json } from 'node:stream/consumers';
import { after, before, type TestContext, test } from 'node:test';
import { connect } from 'amqplib';
import type { Locator, Page } from 'playwright-core';
import { bodies, clientOf, publish } from '../clustered/support/local-cluster.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { startUi, type Ui } from './support/ui.ts';

const cleanUps: (() => Promise<void>)[] = [];
let page: Page, dialog: Locator, api: Ui['api'], nodes: Ui['nodes'], open: Ui['open'], newPage: Ui['newPage'];

before(async () => {
  ({ page, api, nodes, open, newPage } = await startUi({ after: (cleanUp) => cleanUps.push(cleanUp) }));
  dialog = page.getByRole('dialog').last();
});
after(async () => {
  for (const cleanUp of cleanUps) await cleanUp();
});

const region = (name: string): Locator => page.getByRole('region', { name, exact: true });
const click = (name: string, within: Page | Locator = page) =>
  within.getByRole('button', { name, exact: true }).click();
const sees = (text: string | RegExp, within: Page | Locator = page) => within.getByText(text).first().waitFor();
const choose = (label: string, option: string, within = dialog) =>
  within.getByLabel(label, { exact: true }).selectOption(option);
const read = (path: string) => api.ok('GET', `/api/${path}`);
const statusOf = async (path: string, client = api) => (await client.request('GET', `/api/${path}`)).status;

async function fill(fields: Readonly<Record<string, string>>): Promise<void> {
  for (const [label, text] of Object.entries(fields)) await dialog.getByLabel(label, { exact: true }).fill(text);
}

/** Presses a button of the dialog, and waits until all dialogs have closed. */
async function submit(button: string): Promise<void> {
  await click(button, dialog);
  await dialog.waitFor({ state: 'detached' });
}

/** Creates a queue with ten messages on another node than the one that serves the UI. */
async function filledQueue(t: TestContext, name: string, vhost = '%2F') {
  // That node may learn of a new virtual host a moment later.
  await eventually(200, () => statusOf(`vhosts/${vhost}`, new ApiClient(nodes[1].ports.management)));
  const { channel } = await clientOf(t, nodes[1], vhost);
  await channel.assertQueue(name);
  await publish(channel, name, bodies(10));
  return async () => (await channel.checkQueue(name)).messageCount;
}

test('a user is added, edited without losing its password, and deleted', async () => {
  await open('#/users');
  await click('Add user…');
  await fill({ Name: 'guest', Password: 'one', 'Repeat password': 'typo' });
  await click('Add user', dialog);
  await sees('The name belongs to an existing user');
  await fill({ Name: 'a/nn' });
  await click('Add user', dialog);
  await sees('The two passwords differ');
  await fill({ 'Repeat password': 'one' });
  await submit('Add user');

  await click('Edit…');
  await click('monitoring');
  await submit('Save');
  assert.deepEqual((await api.as('a/nn', 'one').ok('GET', '/api/whoami')).tags, ['monitoring']);
  await sees('monitoring');
  await click('Edit…');
  await api.ok('PUT', '/api/users/a%2Fnn', { password: 'one', tags: 'management' });
  await click('Save', dialog);
  await sees('Nothing was saved, because "tags" was changed meanwhile');
  await open('#/users/a%2Fnn');
  await click('Edit…');
  await choose('Login', 'set');
  await fill({ Password: 'two', 'Repeat password': 'two' });
  await submit('Save');
  assert.equal(await statusOf('whoami', api.as('a/nn', 'two')), 200);
  await click('Edit…');
  await choose('Login', 'none');
  await submit('Save');
  assert.equal((await read('users/a%2Fnn')).password_hash, '');

  await click('Delete…');
  await submit('Delete user');
  await open('#/users/a%2Fnn');
  await sees('This user does not exist');
});

test('permissions and topic permissions are set on the page of the user, and changed on that of the virtual host', async (t) => {
  await filledQueue(t, 'invoices');
  await api.ok('PUT', '/api/users/bob', { tags: '', password: 'secret' });
  await open('#/users/bob');
  await click('Set permissions…');
  await fill({ Configure: '', Write: '', Read: '^invoices$' });
  await sees('The user gains rights on 1 queue.');
  await submit('Apply');
  assert.deepEqual(await read('permissions/%2F/bob'), {
    user: 'bob',
    vhost: '/',
    configure: '',
    write: '',
    read: '^invoices$',
  });
  await click('Set topic permissions…');
  await fill({ Exchange: 'amq.topic', Write: '^eu', Read: '^eu' });
  await submit('Apply');
  await click('Set topic permissions…');
  await fill({ Exchange: 'amq.topic' });
  await sees('These permissions exist');
  await submit('Apply');
  assert.deepEqual(await read('topic-permissions?columns=write,read'), [{ write: '^eu', read: '^eu' }]);

  await open('#/vhosts/%2F');
  await click('Edit topic permissions for bob on amq.topic');
  await fill({ Read: '^us' });
  await submit('Apply');
  assert.deepEqual(await read('topic-permissions?columns=write,read'), [{ write: '^eu', read: '^us' }]);
  await click('Clear topic permissions for bob on amq.topic');
  await submit('Clear');
  await click('Edit permissions for bob');
  const bob = await connect(`amqp://bob:secret@127.0.0.1:${nodes[2].ports.amqp}`);
  const channel = (await bob.on('error', () => {}).createChannel()).on('error', () => {});
  await channel.consume('invoices', () => {}, { consumerTag: 'billing' });
  await fill({ Read: '' });
  await sees('The user loses rights on 1 queue.');
  await click('Apply', dialog);
  await sees("Closes 1 consumer: 'billing'", page.getByRole('dialog', { name: 'Apply this change?' }));
  await submit('Apply');
  await bob.close();
  await click('Clear permissions for bob');
  await sees('will not be able to connect');
  await submit('Clear');
  assert.deepEqual([await read('users/bob/permissions'), await read('topic-permissions')], [[], []]);
});

test('a virtual host is added, edited, and deleted after its messages are counted', async (t) => {
  await open('#/vhosts');
  await click('Add virtual host…');
  await fill({ Name: 'shop', Description: 'Web shop', Tags: 'a, b' });
  await submit('Add virtual host');
  await click('Edit…');
  await choose('Default queue type', 'quorum');
  await dialog.getByLabel('Tracing').check();
  await submit('Save');
  const { description, tags, tracing, default_queue_type } = await read('vhosts/shop');
  assert.deepEqual([description, tags, tracing, default_queue_type], ['Web shop', ['a', 'b'], true, 'quorum']);
  await filledQueue(t, 'carts', 'shop');
  await api.ok('POST', '/api/vhosts/shop/deletion/protection');
  await page.getByRole('button', { name: 'Delete…', disabled: true }).waitFor();
  await api.ok('DELETE', '/api/vhosts/shop/deletion/protection');
  await click('Delete…');
  await submit('Delete with 10 messages');
  assert.equal(await statusOf('vhosts/shop'), 404);
});

for (const [noun, base] of [
  ['policy', 'policies'],
  ['operator policy', 'operator-policies'],
] as const) {
  test(`${base} have a live preview, and drop messages only after a confirmation`, async (t) => {
    const length = await filledQueue(t, base);
    await open('#/policies');
    await click(`Add ${noun}…`);
    await click('Max length');
    await fill({ Name: 'short', Pattern: '(', 'Value 1': '20' });
    await sees('pattern should be regular expression');
    await fill({ Pattern: `^${base}$` });
    await sees('Changes 1 queue.');
    await submit('Apply');

    await page.getByRole('link', { name: 'short' }).click();
    await sees(/applies to 1 queue/);
    await click('Edit…');
    await fill({ 'Value 1': '3' });
    await page.keyboard.press('Enter'); // before the live preview has the new value
    await sees('Apply and drop 7 messages');
    await page.keyboard.press('Enter'); // the focus is on Cancel
    await sees('max-length: 20 → 3', region('Preview'));
    assert.equal(await length(), 10);
    await click('Apply');
    await submit('Apply and drop 7 messages');
    await eventually(3, length);

    await click('Delete…');
    await sees('max-length: 3 → none');
    await submit('Delete');
    assert.equal(await statusOf(`${base}/%2F/short`), 404);
  });
}

test('a TTL removes waiting messages only after a confirmation that counts them', async (t) => {
  const length = await filledQueue(t, 'mortal');
  await api.ok('PUT', '/api/policies/%2F/ttl', { pattern: '^mortal$', definition: { 'message-ttl': 3_600_000 } });
  await open('#/policies/%2F/ttl');
  await click('Edit…');
  await fill({ 'Value 1': '50' });
  await click('Apply');
  await sees('Apply and drop up to 10 messages');
  assert.equal(await length(), 10);
  await submit('Apply and drop up to 10 messages');
  await eventually(0, length);
});

test('limits are compared with the current use, set, edited and cleared', async (t) => {
  await clientOf(t, nodes[1]);
  await open('#/limits');
  for (const [title, owner, limit, path] of [
    ['Virtual host', '/', 'max-connections', 'vhost-limits'],
    ['User', 'guest', 'max-channels', 'user-limits'],
  ] as const) {
    await click('Set limit…', region(`${title} limits`));
    await choose(title, owner);
    await choose('Limit', limit);
    await fill({ Value: '1' });
    await sees('will be refused');
    await submit('Apply');
    await click(`Edit ${limit} of ${owner}`);
    await fill({ Value: '5' });
    await sees('There is room for 4 more');
    await submit('Apply');
    assert.deepEqual((await read(path))[0].value, { [limit]: 5 });
    await click(`Clear ${limit} of ${owner}`);
    await submit('Clear');
    assert.deepEqual(await read(path), []);
  }
});

test('a change needs a confirmation if the node has no previews', async (t) => {
  await api.ok('PUT', '/api/policies/%2F/old', { pattern: '^old$', definition: { 'max-length': 1 } });
  await page.route('**/api/preview/**', (route) => route.fulfill({ status: 404 }));
  t.after(() => page.unrouteAll());
  await open('#/policies/%2F/old');
  await click('Edit…');
  await fill({ Priority: '2' });
  await click('Apply');
  await submit('Apply without a preview');
  assert.equal((await read('policies/%2F/old')).priority, 2);
});

test('definitions are imported after a preview, and exported', async (t) => {
  await api.ok('PUT', '/api/vhosts/copy');
  const length = await filledQueue(t, 'long', 'copy');
  await open('#/definitions');
  const upload = (text: string) =>
    page
      .getByLabel('Definitions file')
      .setInputFiles({ name: 'backup', mimeType: 'text/plain', buffer: Buffer.from(text) });
  await upload('{"queues": [');
  await region('Import').getByRole('alert').waitFor();
  await choose('Virtual host', 'copy', region('Import'));
  await upload(JSON.stringify({ queues: [{ vhost: '/', name: 'imported', durable: true }] }));
  await sees('Creates 1 object and updates 0.');
  assert.equal(await statusOf('queues/copy/imported'), 404);
  await click('Import 1 change');
  await sees('Definitions imported');
  assert.equal(await statusOf('queues/copy/imported'), 200);
  await upload(JSON.stringify({ policies: [{ name: 'cut', pattern: '^long$', definition: { 'max-length': 4 } }] }));
  await sees('6 messages will be dropped from 1 queue');
  await click('Import 1 change');
  await submit('Import and drop 6 messages');
  await eventually(4, length);
  for (const [scope, path] of [
    ['All', 'definitions'],
    ['copy', 'definitions/copy'],
  ] as const) {
    await choose('Virtual host', scope, region('Export'));
    const [download] = await Promise.all([page.waitForEvent('download'), click('Download definitions')]);
    assert.deepEqual(await json(await download.createReadStream()), await read(path));
  }
});

test('an import that narrows a permission shows the lost rights', async () => {
  await api.ok('PUT', '/api/users/narrowed', { password: 'pw', tags: '' });
  await api.ok('PUT', '/api/permissions/%2F/narrowed', { configure: '', write: '^amq.topic$', read: '' });
  await open('#/definitions');
  const permissions = [{ user: 'narrowed', vhost: '/', configure: '', write: '', read: '' }];
  const buffer = Buffer.from(JSON.stringify({ permissions }));
  await page.getByLabel('Definitions file').setInputFiles({ name: 'rights', mimeType: 'text/plain', buffer });
  await sees('A refused publish closes its channel');
  await sees("User 'narrowed': Cannot publish.");
  await api.ok('DELETE', '/api/users/narrowed');
});

test('an import that replaces the own password asks first, and reports its result on the login page', async (t) => {
  await api.ok('PUT', '/api/users/importer', { password: 'old', tags: 'administrator' });
  const own = await newPage({ user: 'importer', password: 'old' });
  t.after(() => own.close());
  await open('#/definitions', own);
  const buffer = Buffer.from(JSON.stringify({ users: [{ name: 'importer', password: 'new', tags: 'administrator' }] }));
  await own.getByLabel('Definitions file').setInputFiles({ name: 'users', mimeType: 'text/plain', buffer });
  await click('Import 1 change', own);
  await click('Import and log out', own);
  await sees('Definitions imported. They have replaced your password', own);
});

test('an import can skip unsupported types', async () => {
  await open('#/definitions');
  const exchanges = ['x-unknown', 'fanout'].map((type) => ({ vhost: '/', name: type, type, durable: true }));
  const buffer = Buffer.from(JSON.stringify({ exchanges }));
  await choose('Virtual host', 'All', region('Import'));
  await page.getByLabel('Definitions file').setInputFiles({ name: 'plugins', mimeType: 'text/plain', buffer });
  await sees(/nothing was imported/);
  await page.getByLabel('Skip unsupported types').check();
  await sees(/Skips .*x-unknown/);
  await click('Import 1 change');
  await eventually(200, () => statusOf('exchanges/%2F/fanout'));
});

test('feature flags show their state, and deprecated features their use', async () => {
  await open('#/feature-flags');
  await eventually((await read('feature-flags')).length, () =>
    page.getByRole('cell', { name: 'enabled', exact: true }).count(),
  );
  await api.ok('PUT', '/api/policies/%2F/ha', { pattern: '^ha$', definition: { 'ha-mode': 'all' } });
  await open('#/deprecated-features');
  await sees('in use', page.getByRole('row', { name: 'classic_queue_mirroring' }));
});

test('users without the tag administrator see only the buttons that they may use', async () => {
  await api.ok('PUT', '/api/policies/%2F/shown', { pattern: '^shown$', definition: { expires: 1000 } });
  for (const [user, expected] of [
    ['management', []],
    ['policymaker', ['Add policy…', 'Edit…', 'Delete…']],
  ] as const) {
    await api.ok('PUT', `/api/users/${user}`, { password: 'pw', tags: user });
    await api.ok('PUT', `/api/permissions/%2F/${user}`, { configure: '', write: '', read: '' });
    const own = await newPage({ user, password: 'pw' });
    const buttons = [];
    for (const address of ['#/policies', '#/policies/%2F/shown', '#/limits']) {
      await open(address, own);
      assert.equal(await own.getByRole('alert').count(), 0);
      buttons.push(...(await own.getByRole('main').getByRole('button').filter({ hasText: '…' }).allInnerTexts()));
    }
    assert.deepEqual(buttons, expected);
    await own.close();
  }
});
