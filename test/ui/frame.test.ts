/** The parts that all pages share: navigation, lists, Find, preferences, and the warnings about missing data. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { startApiNode } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { addQueues, addSample } from './support/sample.ts';
import { startUi } from './support/ui.ts';

const ui = await startUi({ after });
const { page, api } = ui;
await addQueues(api, 60);
const addresses = await addSample({ after }, ui, 'shop');

const table = page.getByRole('table', { name: 'Queues' });
const names = () => table.locator('a[href^="#/queues/"] bdi').allTextContents();
const hash = () => new URL(page.url()).hash;
const button = (name: string) => page.getByRole('button', { name, exact: true });

test('the navigation has the entries and addresses of RabbitMQ, also on an unknown page', async () => {
  await ui.open('#/no/such%/page');
  await page.getByRole('heading', { name: 'Page not found' }).waitFor();
  const tree = await page.getByRole('navigation', { name: 'Main' }).ariaSnapshot();
  assert.deepEqual(
    [...tree.matchAll(/link "(\w+)":\s+- \/url: "(.*)"/g)].map(([, name, url]) => `${name} ${url}`),
    [
      'Overview #/',
      'Connections #/connections',
      'Channels #/channels',
      'Exchanges #/exchanges',
      'Queues #/queues',
      'Admin #/users',
    ],
  );
});

test('menus leave out the pages that the tags of a user do not allow', async () => {
  const limited = await ui.newPage({ user: 'shop', password: 'secret' });
  await ui.open('#/users', limited);
  await limited.getByText('needs a user with the tag "administrator"').waitFor();
  assert.equal(await limited.getByRole('link', { name: 'Users' }).count(), 0);
  await limited.close();
});

test('filter and order are set by keyboard, and are part of the address', async () => {
  await ui.open('#/queues?sort=name');
  await page.keyboard.press('/');
  await page.keyboard.type('q0000[12]');
  await page.getByText('No queue matches the filter').waitFor();
  await page.keyboard.press('Tab');
  await page.keyboard.press('Space');
  await eventually(['q00001', 'q00002'], names);
  await button('Name').press('Enter');
  await page.reload();
  await eventually(['q00002', 'q00001'], names);
  await page.getByRole('searchbox').fill('(');
  await page.getByRole('alert').getByText('invalid').waitFor();
});

test('a list has pages, and returns to the first if its page does not exist', async () => {
  await ui.open('#/queues?sort=name&page=9');
  await page.getByText('Page 1 of 2').waitFor();
  await button('Next').click();
  await eventually('q00050', async () => (await names())[0]);
  await page.getByLabel('Rows per page').selectOption('100 rows');
  await eventually(61, async () => (await names()).length);
});

for (const [by, hold, release] of [
  ['pointer', () => table.getByRole('link').first().hover(), () => page.mouse.move(0, 0)],
  ['focus', () => table.getByRole('checkbox').last().press('Tab'), () => page.keyboard.press('/')],
] as const) {
  test(`rows do not move under the ${by}`, async () => {
    const change = (method: string, number: number) => api.ok(method, `/api/queues/%2F/${by}${number}`, {});
    await Promise.all([change('PUT', 2), change('PUT', 3)]);
    await ui.open(`#/queues?sort=name&name=${by}`);
    await hold();
    await change('DELETE', 2);
    await change('PUT', 1);
    await eventually([`${by}2`, `${by}3`, `${by}1`], names);
    await release();
    await eventually([`${by}1`, `${by}3`], names);
  });
}

test('the browser remembers columns, virtual host and theme', async () => {
  await ui.open('#/queues');
  await button('Columns…').click();
  await page.getByRole('checkbox', { name: 'Ready', exact: true }).uncheck();
  await button('Done').click();
  await page.getByLabel('Shown vhost').selectOption('shop');
  await page.getByLabel('Theme').selectOption('Dark theme');
  await page.reload();
  await eventually(['shop'], names);
  assert.equal(await button('Ready').count(), 0);
  assert.equal(await page.evaluate('getComputedStyle(document.body).colorScheme'), 'dark');
  await page.getByLabel('Shown vhost').selectOption('All vhosts');
});

test('Ctrl-K finds objects, settings and pages by a part of their name', async () => {
  const find = async (text: string): Promise<void> => {
    await page.keyboard.press('Control+k');
    await page.getByRole('dialog', { name: 'Find' }).getByRole('combobox').fill(text);
  };
  await ui.open('#/');
  for (const [text, option, address] of [
    ['HOP', /queue in shop/, '#/queues/shop/shop'],
    ['hop', /exchange in shop/, '#/exchanges/shop/shop'],
    ['hop', /policy in shop/, '#/policies/shop/shop'],
    ['hop', /connection in shop/, addresses.get('/connections/:name')],
    ['hop', /user$/, '#/users/shop'],
    ['frame_m', /setting$/, `#/nodes/${encodeURIComponent(ui.nodes[0].nodeName)}?setting=frame_max`],
    ['polici', /^Policies page/, '#/policies'],
  ] as const) {
    await find(text);
    await page.getByRole('option', { name: option }).first().click();
    await eventually(address, hash);
  }
  await find('q0004');
  await page.getByRole('option', { name: 'q00041' }).waitFor();
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await eventually('#/queues/%2F/q00041', hash);
});

test('the editor for arguments names an invalid value, and sends typed values', async () => {
  await ui.open('#/queues?name=typed');
  await page.getByRole('button', { name: /^Add .*queue/ }).click();
  const field = (label: string) => page.getByRole('dialog').getByLabel(label, { exact: true });
  await field('Name').fill('typed');
  await field('Key 1').fill('x-max-length');
  await field('Value 1').fill('ten');
  await page.keyboard.press('Enter');
  await page.getByText('x-max-length: expected a number, got "ten"').waitFor();
  await field('Value 1').fill('10');
  await page.keyboard.press('Enter');
  await eventually(
    10,
    async () => (await api.request('GET', '/api/queues/%2F/typed')).json.arguments?.['x-max-length'],
  );
});

test('the UI works below a path prefix', async (context) => {
  const prefixed = await startApiNode(context, { config: { 'management.path_prefix': '/mq' } });
  const origin = `http://127.0.0.1:${prefixed.api.port}`;
  ui.origins.add(origin);
  const other = await ui.newPage(null);
  await other.goto(`${origin}/mq#/exchanges`);
  await other.getByLabel('Username').fill('guest');
  await other.getByLabel('Password').fill('guest');
  await other.keyboard.press('Enter');
  await other.getByRole('link', { name: 'amq.topic' }).waitFor();
  await other.close();
});

test('a page names a silent member, and keeps its data while its own node does not respond', async () => {
  const outdated = page.getByText(/The node does not respond. This data is from [\d: -]+, \d+ s ago/);
  await ui.open('#/connections');
  await page.context().setOffline(true);
  await outdated.waitFor();
  await page.context().setOffline(false);
  await outdated.waitFor({ state: 'detached' });
  process.kill(ui.nodes[2].pid, 'SIGKILL');
  await page.getByText(`No data from ${ui.nodes[2].nodeName}`).waitFor();
  process.kill(ui.nodes[0].pid, 'SIGKILL');
  await outdated.waitFor();
  assert.match(await page.getByRole('table').innerText(), /shop/);
});
