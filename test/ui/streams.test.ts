/** A stream in the web UI: its declaration, its page, its replicas and its message browser. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { bodies, clientOf, publish } from '../clustered/support/local-cluster.ts';
import { eventually } from '../support/wait-for.ts';
import { startUi } from './support/ui.ts';

const ui = await startUi({ after });
const { page, api } = ui;
const dialog = page.getByRole('dialog');
const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
const see = (text: string | RegExp) => page.getByText(text).first().waitFor();

test('the form declares a stream, and its page shows offsets, retention and the lag of a consumer', async (context) => {
  await ui.open('#/queues');
  await click('Add queue…');
  await dialog.getByLabel('Name', { exact: true }).fill('events');
  await dialog.getByLabel('Type', { exact: true }).selectOption('stream');
  await dialog.getByRole('button', { name: 'Max age' }).click();
  await page.keyboard.type('7D');
  await dialog.getByRole('button', { name: 'Add queue' }).click();
  await page.waitForURL(/#\/queues\/%2F\/events$/);

  const { channel } = await clientOf(context, ui.nodes[1]);
  await publish(channel, 'events', bodies(60));
  await channel.prefetch(10);
  await channel.consume('events', () => {}, { consumerTag: 'slow', arguments: { 'x-stream-offset': 'first' } });
  await page.locator('.queue-figures', { hasText: /Offsets0 to 59.*Retention7D/ }).waitFor();
  await page
    .getByRole('table', { name: 'Consumers' })
    .getByRole('row', { name: / 50 10 slow / })
    .waitFor();
  await see("The slowest consumer, 'slow', is 50 messages behind.");
  assert.equal(await page.getByRole('button', { name: 'Purge…' }).count(), 0);

  await channel.assertQueue('work');
  await publish(channel, 'work', bodies(7));
  await eventually(67, async () => (await api.ok('GET', '/api/overview')).queue_totals.messages_ready);
  await ui.open('#/');
  await page.locator('figure', { hasText: /Queued messages.*Ready\s*7(?!\d)/ }).waitFor();
});

test('an administrator removes and adds a replica', async () => {
  const members = async () => (await api.ok('GET', '/api/queues/%2F/events?columns=members')).members.length;
  for (const [action, count] of [
    ['Remove member', 2],
    ['Add member', 3],
  ] as const) {
    await ui.open('#/queues/%2F/events');
    await click(`${action}…`);
    await dialog.getByRole('button', { name: action }).click();
    await eventually(count, members);
  }
});

test('the browser reads from an offset or a time, and offers no transfers', async () => {
  const shown = () =>
    page.getByRole('table', { name: 'Messages' }).getByRole('button', { expanded: false }).allTextContents();
  const readFrom = async (start: string): Promise<void> => {
    await page.getByLabel('From').fill(start);
    await click('Search');
  };
  await ui.open('#/queues/%2F/events/messages');
  await eventually(bodies(25), shown);
  await readFrom('30');
  await eventually(bodies(55).slice(30), shown);
  await click('Next');
  await eventually(bodies(60).slice(55), shown);
  await readFrom('2020-01-31 12:00');
  await eventually(bodies(25), shown);
  assert.equal(await page.getByRole('button', { name: /^(Move|Copy|Delete messages|Get)/ }).count(), 0);
  await readFrom('2999-01-31');
  await see('No messages');
  await readFrom('soon');
  await see(/expected first, last, an offset/);
});
