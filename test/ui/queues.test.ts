/** The list of queues and the page of a queue, with their actions. The last test kills a node. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import type { Locator } from 'playwright-core';
import { bodies, publish } from '../clustered/support/local-cluster.ts';
import { amqpClient } from '../plugins/management/objects/support.ts';
import { eventually } from '../support/wait-for.ts';
import { startUi } from './support/ui.ts';

const { page, api, nodes, open, newPage } = await startUi({ after });
const { channel } = await amqpClient(nodes[0].ports.amqp, '/');
const dialog = page.getByRole('dialog');
const QUORUM = { 'x-queue-type': 'quorum' };

const region = (name: string) => page.getByRole('region', { name, exact: true });
const row = (hasText: string | RegExp) => page.getByRole('row').filter({ hasText });
const button = (name: string, parent: Pick<Locator, 'getByRole'> = page) =>
  parent.getByRole('button', { name, exact: true });
const see = (parent: Locator, text: string) => parent.getByText(text, { exact: true }).first().waitFor();
const read = async (name: string, key: string) =>
  (await api.request('GET', `/api/queues/%2F/${name}?columns=${key}`)).json[key];

async function declare(name: string, count: number, table: object = {}, node = nodes[0]): Promise<void> {
  await api.ok('PUT', `/api/queues/%2F/${name}`, { arguments: table, node: node.nodeName });
  await publish(channel, name, bodies(count));
}

test('a classic and a quorum queue can be added, and an invalid argument is reported', async () => {
  await open('#/queues');
  await page.getByText('No queues yet').waitFor();
  await button('Add queue…').click();
  await dialog.getByLabel('Name').fill('new/<b>');
  await dialog.getByLabel('Node').selectOption(nodes[1].nodeName);
  await dialog.getByLabel('Auto-delete').check();
  await button('Max length').click();
  await page.keyboard.type('-1\n');
  await dialog.getByRole('alert').getByText('x-max-length').waitFor();
  await dialog.getByLabel('Value 1').fill('5');
  await button('Add queue').click();
  await page.getByRole('heading', { name: 'new/<b>' }).waitFor();
  assert.deepEqual(await api.ok('GET', '/api/queues/%2F/new%2F%3Cb%3E?columns=node,auto_delete,arguments'), {
    node: nodes[1].nodeName,
    auto_delete: true,
    arguments: { 'x-max-length': 5 },
  });

  await declare('present', 0);
  await open('#/queues');
  await button('Add queue…').click();
  await dialog.getByLabel('Name').fill('present');
  await button('Add queue').click();
  await page.getByText('This queue exists already').waitFor();

  await open('#/queues');
  await button('Add queue…').click();
  await dialog.getByLabel('Name').fill('new-quorum');
  await dialog.getByLabel('Durable').uncheck();
  await dialog.getByLabel('Type', { exact: true }).selectOption('Quorum');
  await button('Delivery limit').click();
  await page.keyboard.type('3\n');
  await page.getByRole('heading', { name: 'new-quorum' }).waitFor();
  assert.deepEqual(await read('new-quorum', 'arguments'), { ...QUORUM, 'x-delivery-limit': 3 });
});

test('long names leave room for all columns of the list at 1280 pixels', async (t) => {
  const name = 'orders.europe.priority-customers.'.repeat(4);
  await api.ok('PUT', `/api/policies/%2F/${name}`, { pattern: name, definition: { 'max-length': 99 } });
  await declare(name, 1);
  t.after(() => api.ok('DELETE', `/api/queues/%2F/${name}`));
  await open('#/queues');
  await see(row(name), 'no consumers');
  assert.equal(await page.locator('.scroll').evaluate((frame) => frame.scrollWidth - frame.clientWidth), 0);
});

test('the row of a queue shows how many dead letters it has dropped', async (t) => {
  await declare('circle', 2, { 'x-message-ttl': 0, 'x-dead-letter-exchange': '' });
  t.after(() => api.ok('DELETE', '/api/queues/%2F/circle'));
  await open('#/queues?name=circle');
  await see(row('circle'), '2 letters dropped');
});

test('the list shows problems and totals, and purges and deletes several queues', async () => {
  await declare('list-a', 2);
  await declare('list-b', 4, { 'x-max-length': 4 }, nodes[1]);
  await declare('list-c', 1);
  await open('#/queues?name=list-');
  await see(row('list-b'), 'full');
  await see(row('list-a'), 'no consumers');
  await see(row('Total'), '7');
  await eventually(['list-b', 'list-a', 'list-c'], () => page.getByRole('link', { name: /^list-/ }).allTextContents());
  const counts = () => Promise.all(['list-a', 'list-b', 'list-c'].map((name) => read(name, 'messages')));
  for (const name of ['list-a', 'list-b']) await page.getByLabel(`Select ${name}`).check();
  await button('Purge…').click();
  await button('Purge 6 messages').click();
  await dialog.waitFor({ state: 'hidden' });
  assert.deepEqual(await counts(), [0, 0, 1]);
  await button('Delete…').click();
  await button('Delete with 0 messages').click();
  await dialog.waitFor({ state: 'hidden' });
  assert.deepEqual(await counts(), [undefined, undefined, 1]);
});

test('the page shows the flow of messages and the sources of the settings', async () => {
  await declare('orders', 5, { 'x-max-length': 900, 'x-dead-letter-exchange': 'retry' });
  await declare('failed', 0);
  await channel.bindQueue('orders', 'amq.topic', 'order.*');
  await channel.prefetch(2);
  await channel.consume('orders', () => {}, { consumerTag: 'worker' });
  await api.ok('PUT', '/api/policies/%2F/short', { pattern: '^orders$', definition: { 'max-length': 100 } });
  await open('#/queues/%2F/orders');
  const flow = region('Message flow');
  for (const text of ['amq.topic', 'order.*', 'client of guest', '2 of 2 unacked', 'does not exist'])
    await see(flow, text);
  await row(/max-length100policy short.*overrides 900, declared/).waitFor();
  await see(region('Consumers'), 'worker');
  await see(region('Bindings'), 'order.*');
  await channel.assertExchange('retry', 'fanout');
  await channel.bindQueue('failed', 'retry', '');
  await flow.getByRole('link', { name: 'failed' }).click();
  await page.getByRole('heading', { name: 'failed' }).waitFor();
});

test('the page publishes, purges and deletes, and shows the message count when it asks', async () => {
  await declare('work', 2);
  await open('#/queues/%2F/work');
  await button('Publish…').click();
  await dialog.getByRole('button', { name: 'Publish' }).click();
  await eventually(3, () => read('work', 'messages'));
  await page.keyboard.press('Escape');
  await button('Delete…').first().click();
  await button('Delete with 3 messages').waitFor();
  await page.keyboard.press('Enter'); // the focus is on Cancel
  await button('Purge…').first().click();
  await button('Purge 3 messages').click();
  await eventually(0, () => read('work', 'messages'));
  await button('Delete…').first().click();
  await button('Delete with 0 messages').click();
  await page.waitForURL(/#\/queues$/);
  await open('#/queues/%2F/work');
  await page.getByText('This queue does not exist').waitFor();
});

test('a purge leaves the messages that have arrived since the count, and a deletion offers to include them', async () => {
  await declare('growing', 1);
  await declare('feeder', 0, { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'growing' });
  await open('#/queues/%2F/growing');
  await button('Purge…').first().click();
  await button('Purge 1 message').waitFor();
  await publish(channel, 'growing', bodies(2));
  await button('Purge 1 message').click();
  await dialog.waitFor({ state: 'hidden' });
  assert.equal(await read('growing', 'messages'), 2);
  await button('Delete…').first().click();
  await see(dialog, "The queue 'feeder' in vhost '/' sends its dead letters here.");
  await dialog.getByLabel('Include messages that arrive until I confirm').waitFor();
  await publish(channel, 'growing', bodies(5));
  await button('Delete with 2 messages').click();
  await dialog.getByText('was not deleted: expected at most 2 messages, found 7').waitFor();
  await dialog.getByLabel('Include messages that arrive until I confirm').check();
  await publish(channel, 'growing', bodies(5));
  await button('Delete with 7 messages and newer ones').click();
  await page.waitForURL(/#\/queues$/);
});

test('a deletion of several queues spares the one with other messages, and says what has happened to each', async () => {
  const names = ['three-a', 'three-b', 'three-c'];
  for (const name of names) await declare(name, 2);
  await open('#/queues?name=three-');
  await row('three-c').waitFor();
  await page.getByLabel('Select all on this page').check();
  await button('Delete…').click();
  await button('Delete with 6 messages').waitFor();
  for (const _ of [1, 2]) await channel.get('three-b', { noAck: true });
  await publish(channel, 'three-b', bodies(1));
  await button('Delete with 6 messages').click();
  for (const text of [
    /three-a.* was deleted/,
    /three-b.* was not deleted: messages have arrived/,
    /three-c.* was deleted/,
  ]) {
    await dialog.getByRole('listitem').filter({ hasText: text }).waitFor();
  }
  assert.deepEqual(await Promise.all(names.map((name) => read(name, 'messages'))), [undefined, 1, undefined]);
  await button('Delete with 1 message').click();
  await dialog.waitFor({ state: 'hidden' });
});

test('a scheduled message is called scheduled, and a link leads to it behind a backlog', async () => {
  await declare('planned', 30, { 'x-message-group-by': 'routing-key', 'x-message-group-order': 'fair' });
  const headers = { 'x-opt-delivery-time': Date.now() + 3_600_000 };
  channel.sendToQueue('planned', Buffer.from('tomorrow'), { headers });
  await open('#/queues/%2F/planned');
  await page.getByRole('table', { name: 'Groups' }).getByText('30', { exact: true }).waitFor();
  const link = page.locator('a[href*="cursor="]');
  await link.waitFor();
  assert.deepEqual([await button('Retry now…').count(), await page.getByText('not read yet').count()], [0, 0]);
  await link.click();
  await row(/tomorrow.*Scheduled for/).waitFor();
  await button('Delete messages…').click();
  await dialog.getByText('Delete all ready and scheduled messages').waitFor();
  await button('Delete 31 messages').click();
  await page.getByText('Deleted 31 messages.').waitFor();
});

test('the page says why messages wait, and pauses and resumes the queue', async () => {
  const retry = { 'x-delayed-retry-type': 'all', 'x-delayed-retry-min': 3_600_000 };
  await declare('jobs', 5, { ...retry, 'x-message-group-by': 'routing-key' });
  await channel.consume('jobs', (message) => message && channel.nack(message));
  await open('#/queues/%2F/jobs');
  await page.getByText('4 messages wait for earlier messages with the same key').waitFor();
  for (const text of ['Blocked by their group', 'Next due']) await page.getByText(text).waitFor();
  await button('Pause…').click();
  await button('Pause', dialog).click();
  await page.getByText('The queue is paused').waitFor();
  await open('#/queues/%2F/jobs/messages');
  await button('Get messages').click();
  await page.getByText('Got no message, because the queue is paused').waitFor();
  await open('#/queues/%2F/jobs');
  await button('Resume').click();
  await eventually('running', () => read('jobs', 'state'));
  await button('Purge…').first().click();
  await dialog.getByText(/5 messages will be lost.*This includes 1 delayed message/).waitFor();
  await page.keyboard.press('Escape');

  await open('#/queues/%2F/jobs/messages');
  await row('Retry at').waitFor();
  assert.equal(await row('Its group').count(), 4);
  await button('Retry now…').click();
  await button('Retry now', dialog).click();
  await page.getByText('Released 1 message').waitFor();
  await eventually(2, async () => (await api.ok('GET', '/api/queues/%2F/jobs/messages')).items[0]?.delivery_count);
});

test('the synchronisation of mirrors can be cancelled and started', async () => {
  await declare('mirrored', 0);
  // Publish more than the leader keeps in memory for new replicas.
  await publish(
    channel,
    'mirrored',
    bodies(300).map((text) => text.padEnd(8192)),
  );
  await api.ok('PUT', '/api/policies/%2F/ha', {
    pattern: '^mirrored$',
    definition: { 'ha-mode': 'all', 'ha-sync-mode': 'manual' },
  });
  await eventually('unsynchronised', () => read('mirrored', 'state'));
  // A real synchronisation would end before the click.
  const json = { ...(await api.ok('GET', '/api/queues/%2F/mirrored')), state: 'syncing' };
  await page.route(/api\/queues\/%2F\/mirrored\?/, (route) => route.fulfill({ json }));
  await open('#/queues/%2F/mirrored');
  await button('Cancel synchronisation').click();
  await eventually(true, () => read('mirrored', 'sync_stopped'));
  await page.unrouteAll({ behavior: 'wait' });
  await see(region('Replicas'), 'not in sync');
  await button('Synchronise', region('Replicas')).click();
  await see(region('Replicas'), 'in sync');
  await eventually('0,0,0', async () =>
    (await read('mirrored', 'replicas')).map(({ lag }: { lag: number }) => lag).join(),
  );
});

test('a member of a quorum queue can be removed and added', async () => {
  await declare('members', 1, QUORUM);
  await open('#/queues/%2F/members');
  for (const [action, isMember] of [
    ['Remove member', false],
    ['Add member', true],
  ] as const) {
    await button(`${action}…`).click();
    await dialog.getByLabel('Node').selectOption(nodes[1].nodeName);
    await button(action).click();
    await eventually(isMember, async () => (await read('members', 'members')).includes(nodes[1].nodeName));
  }
});

test('a user with few rights sees no member actions, and learns which deletions were refused', async () => {
  await declare('rights-own', 0);
  await declare('rights-other', 1, QUORUM);
  await api.ok('PUT', '/api/users/ann', { password: 'secret', tags: 'management' });
  await api.ok('PUT', '/api/permissions/%2F/ann', { configure: 'own$', write: '', read: '' });
  const ann = await newPage({ user: 'ann', password: 'secret' });
  await open('#/queues/%2F/rights-other', ann);
  const replicas = ann.getByRole('region', { name: 'Replicas' });
  await see(replicas, 'leader');
  assert.equal(await replicas.locator('a, button').count(), 0);
  await ann.getByTitle("You need the configure permission for queue 'rights-other'.").getByText('Pause…').waitFor();
  await open('#/queues?name=rights', ann);
  await ann.getByLabel('Select all on this page').check();
  await button('Delete…', ann).click();
  await button('Delete with 0 messages', ann).click();
  for (const text of [/rights-other.* was not deleted: Access refused/, /rights-own.* was deleted/])
    await ann.getByRole('listitem').filter({ hasText: text }).waitFor();
  assert.equal(await read('rights-own', 'name'), undefined);
  await ann.close();
});

test('when a leader goes down, the page shows its successor, or that the queue is down', async () => {
  await declare('down-single', 2, {}, nodes[2]);
  await declare('down-quorum', 3, QUORUM, nodes[2]);
  await open('#/queues/%2F/down-quorum');
  const replica = region('Replicas').getByRole('listitem').filter({ hasText: nodes[2].nodeName });
  await see(replica, 'leader');
  process.kill(nodes[2].pid, 'SIGKILL');
  await see(replica, 'node is down');
  await see(region('Replicas'), 'leader');
  await region('Message flow').getByText('3 ready').waitFor();
  await open('#/queues?name=down-');
  await see(row('down-single'), 'down');
  await page.getByRole('link', { name: 'down-single' }).click();
  await see(replica, 'node is down');
  await button('Delete…').first().click();
  await dialog.getByText('The messages of 1 unavailable queue cannot be counted').waitFor();
});
