/** The limits of `management.rabbitmq_ui_dir`. The UI itself is tested in test/ui. */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { startApiNode } from './support/api.ts';

test("only the files of RabbitMQ's UI are served, and only its export takes a login in the query", async (t) => {
  const parent = temporaryFolder('rabbitmq-ui');
  mkdirSync(join(parent, 'www/js'), { recursive: true });
  for (const name of ['outside.js', 'www/js/main.js', 'www/js/key.pem']) writeFileSync(join(parent, name), 'text');
  const { api } = await startApiNode(t, { config: { 'management.rabbitmq_ui_dir': join(parent, 'www') } });
  const { api: usual } = await startApiNode(t);
  const login = `?auth=${btoa('guest:guest')}`;
  const cases = [
    [api, 'js/main.js', 200],
    [api, 'js/missing.js', 404],
    [api, 'js/key.pem', 404],
    [api, 'js/..%2F..%2Foutside.js', 404],
    [api, `api/definitions${login}`, 200],
    [api, `api/users${login}`, 401],
    [usual, `api/definitions${login}`, 401],
  ] as const;
  for (const [{ port }, path, status] of cases)
    assert.equal((await fetch(`http://127.0.0.1:${port}/${path}`)).status, status, path);
  assert.match((await api.request('GET', '/')).json.reason, /management.rabbitmq_ui_dir: cannot read index.html/);
});
