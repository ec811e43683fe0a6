/** Mistakes in forms get a clear answer, and hints and names are shown correctly. One node is enough for that. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { after, test } from 'node:test';
import { connect } from 'amqplib';
import { addUser } from '../plugins/management/messages/support.ts';
import { amqpClient } from '../plugins/management/objects/support.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import { GUEST, startBrowser } from './support/ui.ts';

const { api, node } = await startApiNode({ after }, { plugins: ['rabbitmq_shovel'] });
const { page, open, newPage, url } = await startBrowser({ after }, `http://127.0.0.1:${api.port}/`);

const click = (name: string) => page.getByRole('button', { name, exact: true }).first().click();
const fill = (label: string, text: string) => page.getByLabel(label, { exact: true }).fill(text);
const see = (text: string) => page.getByText(text).waitFor();

/** Declares a queue, and publishes one message with these properties to it. */
async function publish(queue: string, properties: object): Promise<void> {
  await api.ok('PUT', `/api/queues/%2F/${queue}`, { durable: true });
  const message = { routing_key: queue, properties, payload: `body in ${queue}`, payload_encoding: 'string' };
  await api.ok('POST', '/api/exchanges/%2F/amq.default/publish', message);
}

test('a new virtual host cannot end with a space', async () => {
  await open('#/vhosts');
  await click('Add virtual host…');
  await fill('Name', 'shop ');
  await click('Add virtual host');
  await see('expected no space at its beginning or end');
});

test('a mistyped key of a policy is named, and so are missing nodes', async () => {
  await open('#/policies');
  await click('Add policy…');
  for (const [label, text] of Object.entries({ Name: 'p', Pattern: '.*', 'Key 1': 'max-lenght', 'Value 1': '5' }))
    await fill(label, text);
  await see('["max-lenght"] are not recognised policy settings');
  await fill('Key 1', 'target-group-size');
  await page.getByLabel('Type 1').selectOption('Number');
  await see('asks for 5 replicas, but the cluster has only 1 node');
});

test('the export of one virtual host asks for a virtual host', async () => {
  for (const name of ['a', 'b']) await api.ok('PUT', `/api/queues/%2F/${name}`, { durable: true });
  const buffer = Buffer.from((await api.request('GET', '/api/definitions/%2F')).text);
  await open('#/definitions');
  await page.getByLabel('Definitions file').setInputFiles({ name: 'one.json', mimeType: 'text/plain', buffer });
  await see('choose a virtual host');
  assert.doesNotMatch(await page.getByRole('alert').innerText(), /queues\[/);
});

test('a shell reads the example of a shovel for any virtual host, and its preset takes a number', async () => {
  await api.ok('PUT', "/api/vhosts/o'brien");
  await open('#/dynamic-shovels');
  await page.getByLabel('Shown vhost').selectOption("o'brien");
  const hint = await page.locator('.copy code', { hasText: 'brien' }).innerText();
  const words = execFileSync('sh', ['-c', `printf '%s\\n' ${hint}`], { encoding: 'utf8' }).split('\n');
  assert.deepEqual([words[3], JSON.parse(words[6]!)['src-uri']], ["o'brien", "amqp:///o'brien"]);
  await page.getByLabel('Shown vhost').selectOption('');
  await click('Add shovel…');
  const fields = {
    Name: 's',
    'Source URI': 'amqp://',
    'Source queue': 'a',
    'Destination URI': 'amqp://',
    'Destination queue': 'b',
  };
  for (const [label, text] of Object.entries(fields)) await fill(label, text);
  await click('src-delete-after');
  await fill('Value 1', '10');
  await click('Add shovel');
  await see('Added');
  assert.equal((await api.ok('GET', '/api/parameters/shovel/%2F/s')).value['src-delete-after'], 10);
});

test('the largest groups show a UUID completely', async () => {
  const key = 'dddddddd-dddd-4ddd-bddd-dddddddddddd';
  await api.ok('PUT', '/api/queues/%2F/grouped', { durable: true, arguments: { 'x-message-group-by': 'header:key' } });
  const message = { routing_key: 'grouped', properties: { headers: { key } }, payload: '', payload_encoding: 'string' };
  await api.ok('POST', '/api/exchanges/%2F/amq.default/publish', message);
  await (await amqpClient(node.ports.amqp, '/')).channel.consume('grouped', () => {});
  await open('#/queues/%2F/grouped');
  await see(key);
  const cutOff = `[...document.querySelectorAll('[aria-label="Groups"] .name')].map((it) => it.scrollWidth > it.clientWidth)`;
  assert.deepEqual(await page.evaluate(cutOff), [false]);
});

test('the row of a group pauses it, and gives it limits', async () => {
  await api.ok('PUT', '/api/queues/%2F/shop', { durable: true, arguments: { 'x-message-group-by': 'routing-key' } });
  const message = { routing_key: 'shop', properties: {}, payload: '', payload_encoding: 'string' };
  await api.ok('POST', '/api/exchanges/%2F/amq.default/publish', message);
  await (await amqpClient(node.ports.amqp, '/')).channel.consume('shop', () => {});
  await open('#/queues/%2F/shop');
  await click('Pause shop');
  await click('Limits of shop');
  await fill('Rate', '50');
  await click('Set limits');
  await see('rate 50, paused');
  await click('Resume shop');
  await page.getByRole('button', { name: 'Pause shop' }).waitFor();
  await page.getByRole('table', { name: 'Groups' }).getByRole('link', { name: 'shop' }).click();
  await see('Ack of amq.ctag');
});

test('a small group is found by its key, stays listed while it is paused, and is resumed from its finding', async () => {
  const { channel } = await amqpClient(node.ports.amqp, '/');
  await channel.assertQueue('many', {
    arguments: { 'x-message-group-by': 'correlation-id', 'x-message-group-max-length': 9 },
  });
  const large = Array.from({ length: 11 }, (_, i) => `large${i}`);
  for (const correlationId of ['small', ...large, ...large])
    channel.sendToQueue('many', Buffer.from('x'), { correlationId });
  await channel.waitForConfirms();
  await open('#/queues/%2F/many');
  await fill('Find a group', 'small');
  await click('Pause small');
  await page.getByRole('button', { name: 'Resume small' }).waitFor();
  await open('#/queues/%2F/many');
  await page.getByRole('row', { name: /^small 1 .*paused/ }).waitFor();
  await click("Resume group 'small'…");
  await click("Resume group 'small'");
  await page.getByText('waits in paused groups').waitFor({ state: 'detached' });
});

test('a large integer in a nested header has no quotes, and the filter finds the header as it is shown', async () => {
  const digits = '9007199254740993';
  await publish('nested', { headers: { order: { ids: [JSON.rawJSON(digits)], text: digits } } });
  const shown = `order: {"ids":[${digits}],"text":"${digits}"}`;
  await open(`#/queues/%2F/nested/messages?header=${encodeURIComponent(shown.replace(': ', '='))}`);
  await page.getByText('body in nested').click();
  await see(shown);
});

test('a pasted id finds its message despite the spaces around it', async () => {
  await publish('pasted', { message_id: 'm-1', correlation_id: 'c-1' });
  await open('#/queues/%2F/pasted/messages?message_id=none');
  await fill('Message id', 'm-1 ');
  await fill('Correlation id', ' c-1');
  await click('Search');
  await see('body in pasted');
});

test('a cluster name of only spaces is refused', async () => {
  const before = await api.ok('GET', '/api/cluster-name');
  await open('#/cluster-name');
  await click('Rename…');
  await fill('Name', '  ');
  await click('Rename cluster');
  await see('not only spaces');
  assert.deepEqual(await api.ok('GET', '/api/cluster-name'), before);
});

test('an error toast goes away after half a minute', async () => {
  await publish('gone', {});
  const tab = await newPage(GUEST);
  await tab.clock.install();
  await tab.route('**/api/preview/**', (route) => route.fulfill({ status: 400, json: { reason: 'it is refused' } }));
  await open('#/queues/%2F/gone', tab);
  await tab.getByRole('button', { name: 'Purge…' }).click();
  const toast = tab.locator('.toasts').getByText('it is refused');
  await toast.waitFor();
  await tab.clock.fastForward(6000);
  assert.ok(await toast.isVisible());
  await tab.clock.fastForward(24_000);
  await toast.waitFor({ state: 'detached' });
  await tab.close();
});

test('the deletion of a user is marked as a loss only if an exclusive queue has messages', async () => {
  await api.ok('PUT', '/api/users/owner', { password: 'secret', tags: '' });
  await api.ok('PUT', '/api/permissions/%2F/owner', { configure: '.*', read: '.*', write: '.*' });
  const connection = await connect(`amqp://owner:secret@127.0.0.1:${node.ports.amqp}`);
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue('own', { exclusive: true });
  for (const [sentence, losses] of [
    ['No message is lost.', 0],
    ['1 message will be lost', 1],
  ] as const) {
    await open('#/users/owner');
    await click('Delete…');
    await see(sentence);
    assert.equal(await page.getByRole('dialog').locator('.badge.bad').count(), losses);
    channel.sendToQueue('own', Buffer.from('x'));
    await channel.waitForConfirms();
  }
  await connection.close();
});

test('on a phone, the buttons of a group and of a binding are within the window', async () => {
  const [queue, key] = ['phone', 'a-customer-with-a-long-name'];
  await api.ok('PUT', `/api/queues/%2F/${queue}`, {
    durable: true,
    arguments: { 'x-message-group-by': 'routing-key' },
  });
  const settings = { rate: 1000, concurrency: 100, 'max-length': 100_000 };
  await api.ok('POST', '/api/operations/set_message_group/%2F', { queue, key, settings });
  await api.ok('POST', '/api/operations/pause_message_group/%2F', { queue, key });
  await api.ok('POST', `/api/bindings/%2F/e/amq.headers/q/${queue}`, {
    routing_key: key,
    arguments: { customer: key },
  });
  const tab = await newPage(GUEST);
  await tab.setViewportSize({ width: 360, height: 740 });
  await open(`#/queues/%2F/${queue}`, tab);
  for (const name of [`Resume ${key}`, `Limits of ${key}`, 'Unbind']) {
    const { x, width } = (await tab.getByRole('button', { name }).boundingBox())!;
    assert.ok(x + width <= 360, `${name} ends at ${x + width}`);
  }
  await tab.close();
});

test('a tab follows a change of its tags, and a login in another tab', async () => {
  await addUser(api, 'eve', '.*', '.*');
  const tab = await newPage({ user: 'eve', password: 'secret' });
  await open('#/users', tab);
  await tab.getByText('Not authorised').waitFor();
  await api.ok('PUT', '/api/users/eve', { ...(await api.ok('GET', '/api/users/eve')), tags: 'administrator' });
  await tab.getByRole('heading', { name: 'Users', level: 1 }).waitFor();
  const data = { username: 'guest', password: 'guest' };
  await tab.request.post(`${url}api/login`, { data, headers: { 'x-warren-ui': '1' } });
  await tab.getByText('Logged in as guest').waitFor();
  await tab.close();
});
