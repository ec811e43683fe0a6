/** The OpenAPI document and its page. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { startApiNode } from './support/api.ts';
import { apiRoutes } from './support/api-routes.ts';

test('the document and the page describe every route, and the page needs no script or other file', async (t) => {
  const { api } = await startApiNode(t, { config: { 'management.path_prefix': '/mq' } });
  const base = `http://127.0.0.1:${api.port}/mq/`;
  const { paths, servers } = await api.ok('GET', '/mq/api/openapi.json');
  assert.equal(new URL(servers[0].url, `${base}api/openapi.json`).href, base);
  const { parameters, requestBody } = paths['/api/permissions/{vhost}/{user}'].put;
  assert.deepEqual(
    parameters,
    ['vhost', 'user'].map((name) => ({ name, in: 'path', required: true, schema: { type: 'string' } })),
  );
  assert.deepEqual(requestBody.content['application/json'].schema.required, ['configure', 'write', 'read']);

  const response = await fetch(`${base}api/`);
  const html = await response.text();
  const ids = new Set<string>();
  for (const { method, path, tag } of apiRoutes.filter((route) => route.tag !== null)) {
    const template = path.replace(/:(\w+)/g, '{$1}');
    const operation = paths[template][method.toLowerCase()];
    assert.equal(operation['x-user-tag'], tag);
    assert.ok(!ids.has(operation.operationId), operation.operationId);
    ids.add(operation.operationId);
    assert.ok(html.includes(`${method}</span> <code>${template}</code>`), path);
  }
  assert.doesNotMatch(html, /<script|<link| src=|href="(\w+:|\/\/)/);
  const hash = createHash('sha256')
    .update(/<style>(.*)<\/style>/s.exec(html)?.[1] ?? '')
    .digest('base64');
  assert.equal(
    response.headers.get('content-security-policy'),
    `default-src 'none'; style-src 'sha256-${hash}'; frame-ancestors 'none'`,
  );
});
