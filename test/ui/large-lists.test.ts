/** With 10,000 queues and thousands of bindings, the browser gets one page of queues and draws a small diagram. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bodies, clientOf, publish } from '../clustered/support/local-cluster.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { startUi } from './support/ui.ts';

const RESPONSE_BYTES_MAX = 200_000;

test('one of 10,000 queues can be found and opened', async (context) => {
  const { page, api, nodes, open } = await startUi(context);
  const many = (length: number, objectOf: (i: number) => object) =>
    Array.from({ length }, (_, i) => ({ ...objectOf(i), arguments: {} }));
  const lasting = { durable: true, auto_delete: false };
  await api.ok('POST', '/api/definitions/%2F', {
    queues: many(10_000, (i) => ({ name: `q${i}`, ...lasting })),
    exchanges: many(50, (i) => ({ name: `x${i}`, type: 'direct', ...lasting })),
    bindings: many(3000, (i) => ({
      source: `x${i % 50}`,
      destination: 'q9876',
      destination_type: 'queue',
      routing_key: `key${i}`,
    })),
  });
  // The other node would drop messages for queues that it does not know yet.
  const other = new ApiClient(nodes[1].ports.management);
  await eventually(200, async () => (await other.request('GET', '/api/queues/%2F/q9999')).status);
  const { channel } = await clientOf(context, nodes[1]);
  await publish(channel, 'q7777', bodies(30));
  await publish(channel, 'q9876', bodies(12));
  const names = page.getByRole('table', { name: 'Queues' }).getByRole('link', { name: /^q\d/ });
  const total = (text: string) => page.getByRole('row').filter({ hasText: 'Total' }).getByText(text, { exact: true });

  const [response] = await Promise.all([page.waitForResponse(/api\/queues\?.*sort=/), open('#/queues')]);
  assert.ok((await response.body()).length < RESPONSE_BYTES_MAX);
  await page.getByText('10,000 queues').waitFor();
  await eventually(['q7777', 'q9876', 'q0'], async () => (await names.allTextContents()).slice(0, 3));

  await page.getByRole('button', { name: 'Name', exact: true }).click();
  await names.getByText('q7777').waitFor({ state: 'detached' });
  await total('42').waitFor();
  await page.getByLabel('Filter queues').fill('q987');
  await page.getByText('11 of 10,000 queues').waitFor();
  await total('12').waitFor();

  await names.getByText('q9876').click();
  const flow = page.getByRole('region', { name: 'Message flow' });
  await flow.getByText('44 more').waitFor();
  assert.equal(await flow.getByText('and 59 more').count(), 6);
  assert.equal(await flow.getByRole('listitem').count(), 9);
});
