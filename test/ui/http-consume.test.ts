/** Consuming over HTTP in a browser: the example of the documentation on a page of another site, and the web UI. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { startConsumeNode } from '../plugins/http-consume/support/node.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { startBrowser } from './support/ui.ts';

test('the example consumes, appears in the web UI, and reconnects after its connection is closed', async (context) => {
  const site = createServer((_request, response) => response.setHeader('content-type', 'text/html').end('<body>'));
  await once(site.listen(0, '127.0.0.1'), 'listening');
  context.after(() => site.close().closeAllConnections());
  const origin = `http://localhost:${(site.address() as AddressInfo).port}`;
  const config = { 'management.cors.allow_origins.1': origin };
  const { api, queueWith, httpConnections } = await startConsumeNode(context, { config });
  const queue = await queueWith(['first ', 'second ']);
  const { page, open, newPage, origins, url } = await startBrowser(context, `http://127.0.0.1:${api.port}/`);
  origins.add(origin);

  const example = /```js\n(.*?)```/s.exec(
    readFileSync(join(repositoryRoot, 'docs/protocols/http-consuming.md'), 'utf8'),
  )?.[1];
  assert.ok(example !== undefined);
  const consumer = await newPage(null);
  await consumer.goto(origin);
  await consumer.addScriptTag({
    content: example.replace('http://localhost:15672/', url).replace('orders', queue.name),
  });
  await consumer.getByText('first second').waitFor();
  await queue.has(0, 0, 1);

  await open('#/connections');
  await page
    .getByRole('row', { name: /HTTP event stream/ })
    .getByRole('link')
    .first()
    .click();
  await page.getByRole('row', { name: /http-stream/ }).waitFor();
  await page.close();

  const [{ name }] = await httpConnections();
  await api.ok('DELETE', `/api/connections/${encodeURIComponent(name)}`);
  await queue.publish('third');
  await consumer.getByText('first second third').waitFor();
  await queue.has(0, 0, 1);
  await consumer.close();
  await queue.has(0, 0, 0);
});
