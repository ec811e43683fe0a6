/** Security headers, CORS, and cross-site requests that try to change something. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkOrigin, DEFAULT_POLICY } from '../../node/http/browser-policy.ts';
import { type ApiResponse, startApiNode } from '../plugins/management/support/api.ts';
import { startServer } from './support.ts';

const origin = 'https://tools.example';

function cors({ headers }: ApiResponse): Record<string, string> {
  const prefix = 'access-control-';
  return Object.fromEntries(
    [...headers].flatMap(([name, value]) => (name.startsWith(prefix) ? [[name.slice(prefix.length), value]] : [])),
  );
}

test('only pages of the same or an allowed origin may change something', () => {
  for (const [allowedOrigins, method, headers, isAllowed] of [
    [[], 'POST', {}, true],
    [[], 'POST', { origin: 'http://mq:15672' }, true],
    [[], 'POST', { origin, 'x-forwarded-host': 'tools.example' }, true],
    [[], 'POST', { origin, 'sec-fetch-site': 'same-origin' }, true],
    [[], 'POST', { origin, 'sec-fetch-site': 'same-site' }, false],
    [[], 'POST', { origin: 'http://mq:8080' }, false],
    [[], 'POST', { origin: 'null' }, false],
    [[], 'POST', { origin, 'x-forwarded-host': 'tools.example:443, inner' }, true],
    [[], 'POST', { origin, forwarded: 'for=10.0.0.1;host="tools.example"' }, true],
    [[], 'POST', { origin, 'x-forwarded-host': 'tools.example.org' }, false],
    [[], 'POST', { origin: 'http://mq:8080', host: 'mq' }, true],
    [[], 'POST', { origin: 'http://mq:8080', host: 'mq', 'sec-fetch-site': 'same-site' }, false],
    [[], 'POST', { origin: 'http://localhost:8080', host: '127.0.0.1' }, false],
    // Behind a proxy that hides the host, only what a form cannot send is accepted.
    [[], 'PUT', { origin }, true],
    [[], 'PUT', { origin, 'sec-fetch-site': 'cross-site' }, false],
    [[], 'POST', { origin, 'content-type': 'application/json' }, true],
    [[], 'POST', { origin, 'content-type': 'multipart/form-data', 'x-warren-ui': '1' }, true],
    [[], 'POST', { origin, 'content-type': 'multipart/form-data', authorization: 'Basic YTpi' }, false],
    [[], 'POST', { origin, 'content-type': 'application/json;a=b,text/plain' }, false],
    [[origin], 'POST', { origin, 'sec-fetch-site': 'cross-site' }, true],
    [['*'], 'PUT', { origin, 'sec-fetch-site': 'cross-site' }, true],
    [['*'], 'POST', { origin, 'content-type': 'application/json; charset=utf-8' }, true],
    [['*'], 'POST', { origin, 'content-type': 'text/plain' }, false],
  ] as const) {
    const check = () =>
      checkOrigin({ ...DEFAULT_POLICY, allowedOrigins }, { method, headers: { host: 'mq:15672', ...headers } });
    if (isAllowed) check();
    else assert.throws(check, { status: 403 }, JSON.stringify(headers));
  }
});

test('by default, another site gets no CORS headers and changes nothing', async (t) => {
  const { api, changes } = await startServer(t);
  const preflight = await api.request('OPTIONS', '/echo', undefined, {
    origin,
    'access-control-request-method': 'PUT',
  });
  assert.deepEqual(cors(preflight), {});
  const response = await api.request('PUT', '/echo', {}, { origin, 'sec-fetch-site': 'cross-site' });
  assert.deepEqual([response.status, cors(response), changes], [403, {}, []]);
  assert.equal(response.headers.get('content-security-policy'), "default-src 'none'; frame-ancestors 'none'");
});

test('a named origin may use remembered credentials, an origin that matches * may not', async (t) => {
  const config = { 'management.cors.allow_origins.1': origin, 'management.cors.allow_origins.2': '*' };
  const { api } = await startApiNode(t, { config });
  const preflight = { origin, 'access-control-request-headers': 'authorization' };
  assert.deepEqual(cors(await api.as('', '').request('OPTIONS', '/api/whoami', undefined, preflight)), {
    'allow-origin': origin,
    'allow-credentials': 'true',
    'allow-methods': 'HEAD, GET, OPTIONS',
    'allow-headers': 'authorization',
    'max-age': '1800',
  });
  await api.request('GET', '/api/overview', undefined, { origin }); // a shared answer must not keep these headers
  for (const other of ['https://other.example', '*']) {
    assert.deepEqual(cors(await api.request('GET', '/api/overview', undefined, { origin: other })), {
      'allow-origin': '*',
    });
  }
});

test('by default, the API and the web UI forbid framing, the guessing of types, and referrers to other sites', async (t) => {
  const { api } = await startApiNode(t);
  const names = ['x-frame-options', 'x-content-type-options', 'referrer-policy'];
  for (const path of ['/', '/api/whoami', '/api/none']) {
    const { headers } = await api.request('GET', path);
    assert.deepEqual(
      names.map((name) => headers.get(name)),
      ['DENY', 'nosniff', 'same-origin'],
    );
    assert.match(headers.get('content-security-policy')!, /frame-ancestors 'none'/);
  }
});

test('configured headers are in successful and failed responses', async (t) => {
  const config = {
    'management.path_prefix': 'mq/',
    'management.csp.policy': "default-src 'self'",
    'management.hsts.policy': 'max-age=60',
    'management.headers.frame_options': 'SAMEORIGIN',
  };
  const { api } = await startApiNode(t, { config });
  const names = ['content-security-policy', 'strict-transport-security', 'x-frame-options'];
  for (const [method, path, expected] of [
    ['GET', '/mq/api/whoami', 200],
    ['HEAD', '/mq/api/whoami', 200],
    ['GET', '/api/whoami', 404],
  ] as const) {
    const { status, headers } = await api.request(method, path);
    assert.deepEqual(
      [status, ...names.map((name) => headers.get(name))],
      [expected, "default-src 'self'", 'max-age=60', 'SAMEORIGIN'],
    );
  }
});
