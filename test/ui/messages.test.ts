/**
 * The message browser, its transfers and "Get messages". The queues are declared on a node that does not serve the UI.
 */
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, test } from 'node:test';
import { addUser, messagesPath, peekAll } from '../plugins/management/messages/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { startUi } from './support/ui.ts';

const ui = await startUi({ after });
const { page } = ui;
const api = new ApiClient(ui.nodes[1].ports.management);
const dialog = page.getByRole('dialog');
const table = page.getByRole('table', { name: 'Messages' });

const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
const see = (text: string | RegExp) => page.getByText(text).waitFor();
const shown = () => table.getByRole('button', { expanded: false }).allTextContents();
const stored = async (queue: string) => (await peekAll(api, queue)).map(({ payload }) => payload);
const numbered = (count: number) => Array.from({ length: count }, (_, index) => `m${index}`);
const deadLettersTo = (queue: string) => ({ 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': queue });

async function browse(queue: string, query = ''): Promise<void> {
  await ui.open(`#/queues/%2F/${queue}/messages${query}`);
  await page.getByRole('form', { name: 'Filter messages' }).waitFor();
}

async function publish(queue: string, body: string | Buffer, headers: object = {}): Promise<void> {
  const content = { payload: Buffer.from(body).toString('base64'), payload_encoding: 'base64' };
  await api.ok('POST', '/api/exchanges/%2F/amq.default/publish', {
    routing_key: queue,
    properties: { headers },
    ...content,
  });
}

async function declare(queue: string, bodies: readonly (string | Buffer)[] = [], values: object = {}): Promise<void> {
  await api.ok('PUT', `/api/queues/%2F/${queue}`, { durable: true, arguments: values });
  for (const body of bodies) await publish(queue, body);
}

async function download(): Promise<Buffer> {
  const [file] = await Promise.all([page.waitForEvent('download'), click('Download')]);
  return readFile(await file.path());
}

test('pages are full even if they take several responses, and browsing changes nothing', async () => {
  const names = numbered(30);
  await declare(
    'paged',
    names.map((name) => name.padEnd(60_000)),
  );
  const before = await peekAll(api, 'paged', 'truncate=3');
  await browse('paged');
  await eventually(names.slice(0, 25), shown);
  await click('Next');
  await eventually(names.slice(25), shown);
  const secondPage = page.url();
  await click('Previous');
  await eventually(names.slice(0, 25), shown);
  await page.goto(secondPage);
  await eventually(names.slice(25), shown);
  assert.deepEqual(await peekAll(api, 'paged', 'truncate=3'), before);
});

test('filters are part of the address, and a deletion takes only the matches that were counted', async () => {
  await declare('filtered', ['apple']);
  await publish('filtered', 'pear', { tenant: 'a=b' });
  await publish('filtered', 'plum', { tenant: 'c' });
  await browse('filtered');
  for (const [label, text, expected] of [
    ['Body contains', 'pl', ['apple', 'plum']],
    ['Header', 'tenant', ['pear', 'plum']],
    ['Routing key', 'other', []],
    ['Exchange', 'other', []],
  ] as const) {
    await page.getByLabel(label, { exact: true }).fill(text);
    await click('Search');
    await see(`${expected.length} matches in 3 ready messages`);
    assert.deepEqual(await shown(), expected);
    await click('Clear');
  }
  await browse('filtered', '?header=tenant%3Da%3Db');
  await click('Delete messages…');
  await see('1 message will be lost');
  assert.equal(await page.locator(':focus').textContent(), 'Cancel');
  await publish('filtered', 'late', { tenant: 'a=b' });
  await click('Delete 1 message');
  await eventually(['late'], shown);
  assert.deepEqual(await stored('filtered'), ['apple', 'plum', 'late']);
});

test('bodies are shown as exact JSON, text or hex, and downloaded byte for byte', async () => {
  const cases = [
    [
      '{"id":9007199254740993,"1":[1.10,{}],"s":"\\",:{"}',
      '{\n  "id": 9007199254740993,\n  "1": [\n    1.10,\n    {}\n  ],\n  "s": "\\",:{"\n}',
    ],
    ['{<img src=x>', '{<img src=x>'],
    [Buffer.from([0xff, 0, 0x41]), `0000  ${'ff 00 41'.padEnd(48)} ..A`],
    ['한'.repeat(30_000), '한'.repeat(21_845)],
  ] as const;
  await declare(
    'bodies',
    cases.map(([body]) => body),
  );
  await browse('bodies');
  for (const [index, [body, expected]] of cases.entries()) {
    await table.getByRole('button').nth(index).click();
    assert.equal(await table.locator('pre').textContent(), expected);
    assert.deepEqual(await download(), Buffer.from(body));
    await table.getByRole('button', { expanded: true }).click();
  }
});

test('selected messages are copied to an exchange and moved to a queue', async () => {
  await declare('source', numbered(3));
  await declare('target');
  await api.ok('POST', '/api/bindings/%2F/e/amq.direct/q/target', { routing_key: 'key' });
  await browse('source');
  await page.getByLabel('Select message 2').check();
  await click('Copy…');
  await dialog.getByLabel('Target type').selectOption('Exchange');
  await dialog.getByLabel('To exchange').fill('amq.direct');
  await dialog.getByLabel('Routing key').fill('key');
  await click('Copy 1 message');
  await see('Copied 1 message.');

  await page.getByLabel('Select all on this page').check();
  await click('Move…');
  await dialog.getByLabel('Only the first').fill('2');
  await dialog.getByLabel('To queue').fill('missing');
  await click('Move 2 messages');
  await see("no queue 'missing'");
  await dialog.getByLabel('To queue').fill('target');
  await click('Move 2 messages');
  await eventually(['m2'], shown);
  assert.deepEqual(await stored('target'), ['m1', 'm0', 'm1']);
});

test('dead letters show their history and return to their origin; other messages stay', async () => {
  await declare('dead');
  await publish('dead', 'forged', { 'x-death': [null, { queue: {} }] });
  await declare('jobs', numbered(2), deadLettersTo('dead'));
  await api.ok('POST', '/api/queues/%2F/jobs/get', { count: 2, ackmode: 'reject_requeue_false', encoding: 'auto' });
  await eventually(['forged', 'm0', 'm1'], () => stored('dead'));
  await browse('dead');
  await click('forged');
  await see('[null,{"queue":{}}]');
  await click('m0');
  await see(/Rejected in jobs at /);
  await click('Return to origin…');
  await see('1 message without an existing queue of origin will stay here');
  await click('Return 2 messages');
  await see('Finished');
  assert.deepEqual([await stored('jobs'), await stored('dead')], [['m0', 'm1'], ['forged']]);
});

test('a slow move shows its progress, also after a reload, and can be cancelled', async () => {
  await declare('slow', numbered(100));
  await declare('slow.target');
  await browse('slow');
  await click('Move…');
  await dialog.getByLabel('To queue').fill('slow.target');
  await dialog.getByLabel('Messages per second').fill('1');
  await click('Move 100 messages');
  await see(/Moved \d+ of 100 messages/);
  await page.reload();
  await click('Cancel transfer');
  await see('Cancelled');
  const moved = await stored('slow.target');
  await see(`Moved ${moved.length} message`);
  assert.deepEqual([...moved, ...(await stored('slow'))], numbered(100));
});

test('a move to a full queue reports its failure', async () => {
  await declare('refused', ['m0']);
  await declare('full', ['old'], { 'x-max-length': 1, 'x-overflow': 'reject-publish' });
  await browse('refused');
  await click('Move…');
  await dialog.getByLabel('To queue').fill('full');
  await click('Move 1 message');
  await see("Moved 0 of 1 message. Reason: queue 'full' is full");
});

test('a move whose answer is lost runs once, and its failure is shown on another page and after a reload', async () => {
  await declare('lost', numbered(20));
  await declare('lost.target', [], { 'x-max-length': 10 });
  await browse('lost');
  await click('Move…');
  await dialog.getByLabel('To queue').fill('lost.target');
  await dialog.getByLabel('Only the first').fill('-1');
  await see('expected a whole number of at least 1');
  await dialog.getByLabel('Only the first').fill('2');
  await page.route('**/messages/move', (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await click('Move 2 messages');
  await see('The node does not respond.');
  await click('Move 2 messages');
  await see('Moved 2 messages.');
  assert.deepEqual(await stored('lost.target'), numbered(2));

  await click('Move…');
  await dialog.getByLabel('To queue').fill('lost.target');
  await dialog.getByLabel('Messages per second').fill('1');
  await click('Move 18 messages');
  await see('Cancel transfer');
  await page.getByRole('link', { name: 'Exchanges' }).click();
  await api.ok('PUT', '/api/policies/%2F/tight', { pattern: '^lost.target$', definition: { 'max-length': 2 } });
  await see("The move from lost has failed: queue 'lost.target' is full.");
  const colours = `[...document.querySelectorAll('.toasts :is(a, button)')].map((it) => getComputedStyle(it).color)`;
  assert.equal(new Set(await page.evaluate<string[]>(colours)).size, 1);
  await browse('lost');
  await see("Reason: queue 'lost.target' is full.");
});

test('a filter that is only typed stops the actions, and headers show their types and spaces', async () => {
  await declare('typed');
  await publish('typed', 'body', { number: 5, text: '5', spaced: 'a  b' });
  await browse('typed');
  await click('body');
  await eventually(['delivery_mode: 2', 'number: 5', 'text: "5"', 'spaced: a  b'], () =>
    table.locator('.pair').allTextContents(),
  );
  assert.equal(await table.locator('.pair .space').count(), 2);
  await page.getByLabel('Body contains').fill('other');
  await page.getByRole('button', { name: 'Move…', disabled: true }).waitFor();
});

test('indented JSON takes one line, and what the page shows can be pasted into the filter', async () => {
  await declare('pasted', ['other']);
  await publish('pasted', JSON.stringify({ a: { b: 1 } }, null, 2), { cid: '42' });
  await browse('pasted');
  await page.getByLabel('Header').fill('cid: "42"');
  await page.getByLabel('Exchange', { exact: true }).fill('(AMQP default)');
  await click('Search');
  await eventually(['{ "a": { "b": 1 } }'], shown);
});

test('a return says before that it changes the routing key, and can count again', async () => {
  await declare('keyed.dead');
  await declare('keyed', [], deadLettersTo('keyed.dead'));
  await api.ok('POST', '/api/bindings/%2F/e/amq.direct/q/keyed', { routing_key: 'former' });
  const message = { routing_key: 'former', properties: { expiration: '0' }, payload: 'm', payload_encoding: 'string' };
  await api.ok('POST', '/api/exchanges/%2F/amq.direct/publish', message);
  await eventually(['m'], () => stored('keyed.dead'));
  await addUser(ui.api, 'returner', '^keyed', '^keyed');
  const other = await ui.newPage({ user: 'returner', password: 'secret' });
  await ui.open('#/queues/%2F/keyed.dead/messages', other);
  await other.getByRole('button', { name: 'Return to origin…' }).click();
  await other.getByText('the name of the queue as the routing key of 1 message').waitFor();
  // A new queue outdates the count as a new leader does.
  await api.ok('DELETE', '/api/queues/%2F/keyed.dead');
  await declare('keyed.dead');
  for (let i = 0; i < 2; i++) await api.ok('POST', '/api/exchanges/%2F/amq.direct/publish', message);
  await eventually(['m', 'm'], () => stored('keyed.dead'));
  await other.getByRole('button', { name: 'Return 1 message' }).click();
  await other.getByText('since the count: count again').waitFor();
  await other.getByRole('button', { name: 'Count again' }).click();
  await other.getByRole('button', { name: 'Return 2 messages' }).click();
  await eventually(['keyed', 'keyed'], async () => (await peekAll(api, 'keyed')).map((it) => it.routing_key));
  await other.close();
});

test('a get has every acknowledgement mode, and asks before it removes messages', async () => {
  await declare('got.dead');
  await declare('got', numbered(2), deadLettersTo('got.dead'));
  for (const [mode, body, remaining, dead] of [
    ['Nack and requeue', 'm0', ['m0', 'm1'], []],
    ['Reject and requeue', 'm0', ['m0', 'm1'], []],
    ['Acknowledge and remove', 'm0', ['m1'], []],
    ['Reject and dead-letter', 'm1', [], ['m1']],
  ] as const) {
    await browse('got');
    await page.getByLabel('Ack mode').selectOption(mode);
    await page.getByRole('button', { name: 'Get messages' }).click();
    if (mode.endsWith('remove')) await click('Remove up to 1 message');
    if (mode.endsWith('letter')) await click('Reject');
    await page.getByRole('article').getByText(body).waitFor();
    await eventually([remaining, dead], () => Promise.all([stored('got'), stored('got.dead')]));
  }
  await see('No ready messages');
  await declare('unbound', ['m0'], { 'x-dead-letter-exchange': 'amq.direct' });
  await api.ok('POST', '/api/bindings/%2F/e/amq.direct/q/got', { routing_key: 'other' });
  await browse('unbound');
  await page.getByLabel('Ack mode').selectOption('Reject and dead-letter');
  await page.getByRole('button', { name: 'Get messages' }).click();
  await see("1 message will be lost, because exchange 'amq.direct' has no queue");
  await click('Reject and drop 1 message');
});

test('a user without the read permission is told so', async () => {
  await declare('private', ['m0']);
  await addUser(ui.api, 'writer', '', '.*');
  const other = await ui.newPage({ user: 'writer', password: 'secret' });
  await ui.open('#/queues/%2F/private/messages', other);
  await other.getByText('ACCESS_REFUSED').waitFor();
  assert.equal(await other.getByRole('button', { name: 'Move…' }).isDisabled(), true);
  await other.close();
});

test('a transfer whose node goes down is not shown as running', async () => {
  await declare('orphan', numbered(100));
  await browse('orphan');
  const third = new ApiClient(ui.nodes[2].ports.management);
  await third.ok('POST', `${messagesPath('orphan')}/delete`, { count: 100, rate: 1 });
  await see('Cancel transfer');
  process.kill(ui.nodes[2].pid, 'SIGKILL');
  await see('Start it again for the rest');
  await see('Interrupted');
  await see(/Deleted at least \d+ message/);
  const paths: string[] = [];
  page.on('request', (request) => paths.push(new URL(request.url()).pathname));
  await eventually(true, async () => paths.filter((path) => path === '/api/transfers/%2F').length >= 2);
  assert.deepEqual(
    paths.filter((path) => path.startsWith('/api/transfers/%2F/')),
    [],
  );
});
