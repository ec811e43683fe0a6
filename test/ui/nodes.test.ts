/** The pages of a node, the cluster and the log, also while nodes fail. The tests share one cluster. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { userWithTag } from '../plugins/management/administration/steps.ts';
import { amqpClient, valuesOf } from '../plugins/management/objects/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { isFree } from '../support/broker/ports.ts';
import { eventually } from '../support/wait-for.ts';
import { startUi, type Ui } from './support/ui.ts';

test('nodes', async (context) => {
  const ui = await startUi(context);
  for (const group of [logPage, nodePage, clusterPage, failures]) await group(context, ui);
});

async function logPage(context: TestContext, { page, open, nodes: [, b] }: Ui): Promise<void> {
  const line = (text: string) => page.getByRole('table', { name: 'Log' }).getByText(text).first();
  const causeWarning = async (reason: string): Promise<void> => {
    await amqpClient(b.ports.amqp, '/');
    await new ApiClient(b.ports.management).request('DELETE', '/api/connections/username/guest', undefined, {
      'x-reason': reason,
    });
  };

  await context.test('the log of another node is followed and filtered', async () => {
    await open('#/log');
    await page.getByRole('combobox', { name: 'Node' }).selectOption(b.nodeName);
    for (const reason of ['<b>first</b>', 'second reason']) {
      await causeWarning(reason);
      await line(reason).waitFor();
    }
    await page.getByRole('searchbox').fill('FIRST');
    await line('second reason').waitFor({ state: 'detached' });
    await line('<b>first</b>').waitFor();
    await page.getByRole('button', { name: 'Error' }).click();
    await page.getByText('No matching lines').waitFor();
  });

  await context.test('without Follow, the log is not updated', async () => {
    const twoRefreshes = async (): Promise<void> => {
      for (let i = 0; i < 2; i++) await page.waitForResponse(/api\/nodes\?/);
    };
    await open(`#/log?node=${b.nodeName}`);
    await page.getByLabel('Follow').uncheck();
    await twoRefreshes();
    await causeWarning('third reason');
    await twoRefreshes();
    assert.equal(await line('third reason').count(), 0);
    await page.getByLabel('Follow').check();
    await line('third reason').waitFor();
  });
}

async function nodePage(context: TestContext, { page, api, open, newPage, nodes: [, b] }: Ui): Promise<void> {
  await context.test('a node shows its own process, listeners, plugins and settings', async () => {
    await open('#/nodes/nobody');
    await page.getByText('This node does not exist').waitFor();
    await open(`#/nodes/${b.nodeName}`);
    const expected = { Details: b.pid, Listeners: b.ports.amqp, Plugins: 'rabbitmq_management', Settings: b.nodeName };
    for (const [name, text] of Object.entries(expected)) {
      await page.getByRole('region', { name }).getByText(String(text), { exact: true }).waitFor();
    }
    await page.getByLabel('Filter settings').fill('heartbeat');
    await page.getByRole('row', { name: 'heartbeat 60 default', exact: true }).waitFor();
  });

  await context.test('a chart shows its values on hover and by keyboard, and has five time ranges', async () => {
    const chart = page.getByRole('figure', { name: 'Memory' });
    const slider = chart.getByRole('slider');
    const selected = async () => /^(.+): Used \d+ MiB$/.exec((await slider.getAttribute('aria-valuetext')) ?? '')?.[1];
    await slider.press('ArrowLeft');
    assert.match((await selected()) ?? '', /\d\d:\d\d:\d[05]$/);
    await slider.press('End');
    assert.equal(await selected(), 'Now');
    await slider.hover();
    await chart.getByText(/\d\d:\d\d:\d[05]$/).waitFor();
    for (const [name, age] of Object.entries({
      '10 min': 605,
      Hour: 3660,
      '8 hours': 29_400,
      Day: 86_400,
      Minute: 65,
    })) {
      const response = page.waitForResponse(new RegExp(`node_stats_age=${age}&`));
      await page.getByRole('button', { name, exact: true }).click();
      assert.equal((await response).status(), 200, name);
    }
  });

  await context.test('a monitoring user gets neither settings, nor the log, nor actions', async () => {
    await userWithTag(api, 'monitoring');
    const other = await newPage({ user: 'monitoring', password: 'pw' });
    for (const address of [`#/nodes/${b.nodeName}`, '#/cluster-name']) {
      await open(address, other);
      await other.getByText('Uptime').waitFor();
      assert.equal(
        await other
          .getByRole('main')
          .getByText(/^(Settings|Show log|Reset|Rename|Rebalance)/)
          .count(),
        0,
      );
    }
    await other.close();
  });
}

async function clusterPage(context: TestContext, { page, api, open, nodes: [a, b] }: Ui): Promise<void> {
  const click = (name: string) => page.getByRole('button', { name, exact: true }).click();

  await context.test('statistics are reset for one node, or for all', async () => {
    for (const [address, { nodeName }] of [
      [`#/nodes/${b.nodeName}`, b],
      ['#/cluster-name', a],
    ] as const) {
      const samples = async () =>
        (await api.ok('GET', `/api/nodes/${nodeName}?node_stats_age=600&node_stats_incr=5`)).mem_used_details.samples;
      await eventually(true, async () => (await samples()).length >= 2);
      const oldest = (await samples()).at(-1).timestamp;
      await open(address);
      await click('Reset statistics…');
      await click('Reset statistics');
      await eventually(false, async () => valuesOf(await samples(), 'timestamp').includes(oldest));
    }
  });

  await context.test('the cluster is renamed', async () => {
    await click('Rename…');
    await page.getByRole('textbox', { name: 'Name' }).fill('production');
    await click('Rename cluster');
    await eventually({ name: 'production' }, () => api.ok('GET', '/api/cluster-name'));
  });

  await context.test('leaders are rebalanced', async () => {
    const figures = async (key: string) => valuesOf(await api.ok('GET', '/api/replication'), key).sort();
    const queue = { arguments: { 'x-queue-type': 'quorum', 'x-queue-leader-locator': 'client-local' } };
    for (const name of ['q1', 'q2', 'q3'])
      await new ApiClient(b.ports.management).ok('PUT', `/api/queues/%2F/${name}`, queue);
    await eventually([0, 0, 3], () => figures('leaders'));
    await eventually([0, 0, 0], () => figures('out_of_sync'));
    await click('Rebalance queues…');
    await click('Rebalance queues');
    await eventually([1, 1, 1], () => figures('leaders'));
  });
}

async function failures(context: TestContext, { page, open, cluster, nodes: [a, b] }: Ui): Promise<void> {
  const resources = page.getByRole('region', { name: 'Resources' });
  let isPortTaken = false;

  await context.test('the open page of a node follows its failure and its return', async () => {
    await open(`#/nodes/${b.nodeName}`);
    await page.getByRole('button', { name: '10 min' }).click();
    await page.getByText('All its replicas have every confirmed message').waitFor();
    process.kill(b.pid, 'SIGKILL');
    await page.getByRole('region', { name: 'Explanation' }).getByText('The node is down').waitFor();
    await page.getByRole('row', { name: `${b.nodeName} down` }).waitFor();
    await page.getByText(/^down since [\d :-]+$/).waitFor();
    await page.getByRole('region', { name: 'Replication' }).getByRole('link', { name: 'q1' }).waitFor();
    assert.equal(await resources.count(), 0);

    // While the node is down, the system may give its port to another process. The node then gets a new one.
    isPortTaken = !(await isFree(b.ports.management));
    cluster.startEnded();
    await resources.waitFor();
    await page.getByRole('list', { name: 'Events' }).getByText(`${b.nodeName} came back`).waitFor();
    await page.getByText('No data from').waitFor({ state: 'detached' });
  });

  await context.test('the restarted node has its previous HTTP port', { skip: isPortTaken }, async () => {
    // A node answers other members before it opens its listeners.
    const overview = () => new ApiClient(b.ports.management).ok('GET', '/api/overview');
    await eventually(b.nodeName, () => overview().then(({ node }) => node, String));
  });

  await context.test(
    'if the node that serves the UI fails, the page keeps its data and says how old it is',
    async () => {
      process.kill(a.pid, 'SIGKILL');
      await page.getByText(/The node does not respond\. This data is from \d/).waitFor();
      assert.match(await resources.innerText(), /\d MiB of/);
    },
  );
}
