/**
 * A user who starts at the Overview finds and fixes each problem of `npm run cluster -- --demo` with three clicks on
 * visible text. The API only confirms the effects.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { assertQuiet } from '../clients-apt/support/time-lapse.ts';
import { control, LocalCluster } from '../clustered/support/local-cluster.ts';
import { addUser } from '../plugins/management/messages/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { startBrowser } from './support/ui.ts';

const FOUND_WITHIN_MS = 30_000;

const cluster = new LocalCluster({ after });
const nodes = await cluster.start('--demo');
const node = nodes[0]!;
const api = new ApiClient(node.ports.management);
const { page, open, newPage } = await startBrowser({ after }, `http://127.0.0.1:${api.port}/`);

const queue = (name: string) => api.ok('GET', `/api/queues/%2F/${name}`);
const isConsumed = async (name: string): Promise<boolean> => (await queue(name)).message_stats?.ack > 0;

const problems = [
  {
    what: 'stuck consumer',
    symptom: /20 of 20 messages unacknowledged/,
    fix: 'Close the connection',
    consequence: /20 unacknowledged messages will return to this queue.*No queue will be deleted. Queues on warren3/,
    isFixed: () => isConsumed('orders.eu'),
  },
  {
    what: 'full queue',
    symptom: /The queue is (nearly )?full/,
    fix: 'Raise the limit to 200 messages',
    consequence: "max-length of policy 'invoices' changes from 100 to 200",
    isFixed: async () => (await queue('invoices.pdf')).messages_ready > 110,
  },
  {
    what: 'wrong binding',
    symptom: /reached no queue/,
    fix: 'Add a second binding',
    consequence: "New messages that match 'payment.refunded.*' go to queue 'refunds'",
    isFixed: () => isConsumed('refunds'),
  },
  {
    what: 'node that is down',
    symptom: /The node is down/,
    fix: 'Remove from the cluster',
    consequence: 'No message is lost',
    isFixed: async () => (await api.ok('GET', '/api/nodes')).length === 2,
  },
];

test('the list has the leader and the policy of each queue, and the stopped node does not hide the stuck one', async () => {
  await open('#/queues');
  const row = (hasText: string) => page.getByRole('row').filter({ hasText });
  await row('orders.eu').getByText('stuck', { exact: true }).waitFor({ timeout: 90_000 });
  await row('orders.us').getByText('replica down').waitFor();
  for (const name of [(await queue('orders.eu')).node, 'orders'])
    await row('orders.eu').getByRole('link', { name, exact: true }).waitFor();
  await open('#/queues/%2F/orders.eu');
  await page.locator('.finding').first().getByText('20 of 20 messages unacknowledged').waitFor();
});

test('the Overview begins with the stopped node, as a problem that threatens the majority', async () => {
  await open('#/');
  await page
    .getByRole('heading', { level: 1, name: /The node is down.* One more failure ends the majority/ })
    .waitFor();
  await page.locator('.health > .badge.bad').getByText('Down').waitFor();
});

test('the list of policies has the number of their queues', async () => {
  await open('#/policies');
  await page.getByRole('row', { name: /^invoices .* 1$/ }).waitFor();
});

test('the page of the fair queue begins its groups with the import', async () => {
  await open('#/queues/%2F/thumbnails');
  const first = page.getByRole('table', { name: 'Groups' }).locator('tbody tr').first();
  await first.filter({ hasText: /^wholesale\s*[56]\d/ }).waitFor();
});

test('the list of connections begins with the stuck consumer, and has its queue and node', async () => {
  await open('#/connections');
  const first = page.getByRole('table', { name: 'Connections' }).locator('tbody tr').first();
  await first.filter({ hasText: /stuck on orders\.eu.*warren\d@/ }).waitFor();
});

test('a monitoring user sees the problems and the start command, but no fix that needs another tag', async () => {
  await addUser(api, 'watcher', '', '', 'monitoring');
  const own = await newPage({ user: 'watcher', password: 'secret' });
  await open('#/', own);
  await own.getByRole('heading').getByText('It has replicas of 9 queues').getByRole('link').click();
  await own.getByText(/^kill -USR2 \d+$/).waitFor();
  assert.equal(await own.getByRole('button', { name: 'Remove from the cluster' }).count(), 0);
  await own.close();
});

for (const { what, symptom, fix, consequence, isFixed } of problems) {
  test(`the ${what} is found and fixed with three clicks`, async () => {
    assert.equal(await isFixed(), false);
    await page.mouse.move(0, 0);
    await open('#/');
    await page.getByText(symptom).getByRole('link').click({ timeout: FOUND_WITHIN_MS });
    await page.getByRole('button', { name: `${fix}…` }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByText(consequence).waitFor();
    await dialog.getByRole('button', { name: fix }).click();
    await eventually(true, isFixed);
    await page.getByText(symptom).first().waitFor({ state: 'detached' });
  });
}

test('after the four fixes the cluster is healthy, and its dead letters are one click away', async () => {
  await open('#/');
  await page.getByRole('heading', { name: /^Healthy: 2 nodes, 9 queues, / }).waitFor();
  assert.match(await control(node, 'explain', 'cluster'), /NOTE +Queue 'orders.dead' in vhost '\/': The queue holds/);
  await page
    .getByText(/holds \d+ dead letters/)
    .getByRole('link')
    .click();
  await page.getByText('order.us.created').first().waitFor();
});

test('the healthy queues give no finding and no alert', async (t) => {
  const names = (await api.ok('GET', '/api/queues')).map(({ name }: { name: string }) => name);
  const subjects = ['cluster', ...names.map((name: string) => `queue/%2F/${name}`)];
  await assertQuiet(t, { api, nodes: nodes.slice(0, 2) }, subjects);
});

test('the Overview shows totals, listeners and churn, and leads to the definitions', async () => {
  await open('#/');
  await page.getByRole('link', { name: '9 queues' }).waitFor();
  await page.getByRole('table', { name: 'Listeners' }).getByText(String(node.ports.amqp)).waitFor();
  await page.getByRole('button', { name: 'Show churn' }).click();
  await page.getByText('Connection churn').first().waitFor();
  await page.getByRole('link', { name: 'Export or import' }).click();
  await page.getByRole('heading', { name: 'Definitions', level: 1 }).waitFor();
});

test('the start command lets the removed node join again', async () => {
  await open('#/');
  cluster.startEnded();
  await page.getByRole('heading', { name: /^Healthy: 3 nodes/ }).waitFor({ timeout: 90_000 });
});
