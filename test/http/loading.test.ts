/** The first request loads the routes while the node serves its clients. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createRequestHandler, type HttpServerOptions } from '../../node/http/http-server.ts';
import { json } from '../../node/http/route.ts';

test('a table of 100 routes is compiled in at least 20 turns of the event loop', async () => {
  let turns = 0;
  const count = (): void => {
    turns++;
    next = setImmediate(count);
  };
  let next = setImmediate(count);
  const route = { method: 'GET', tag: null, summary: '', handle: () => json('ok') } as const;
  const routes = Array.from({ length: 100 }, (_, i) => ({ ...route, path: `/${i}` }));
  const options: Partial<HttpServerOptions> = { routes, pathPrefix: '', bodyBytesMax: 1 };
  await createRequestHandler(options as HttpServerOptions); // only requests use the other options
  clearImmediate(next);
  assert.ok(turns >= 20, `${turns} turns`);
});
