/** The download of rabbitmqadmin. test/clients-apt runs the script. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../../support/repository-root.ts';
import { startApiNode } from './support/api.ts';

test('the page /cli/ links to the script, without a login and below a path prefix', async (context) => {
  const { api } = await startApiNode(context, { config: { 'management.path_prefix': '/mq' } });
  const page = `http://127.0.0.1:${api.port}/mq/cli/`;
  const link = /href="(.+?)"/.exec(await (await fetch(page)).text())?.[1] ?? '';
  const script = await (await fetch(new URL(link, page))).text();
  assert.equal(script, readFileSync(join(repositoryRoot, 'bin/rabbitmqadmin'), 'utf8'));
});
