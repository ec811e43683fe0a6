/** Export, import and dry runs of definitions over HTTP. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PARTS_MAX } from '../../../../node/plugins/management/routes/administration/upload.ts';
import { startApiNode } from '../support/api.ts';
import { SAMPLE_DEFINITIONS, SECRET } from './sample-definitions.ts';
import { ALL_PERMISSIONS, runSteps } from './steps.ts';

test('the export of a virtual host can be imported into another one, with its limits and operator policies', async (t) => {
  const { api } = await startApiNode(t);
  await api.ok('POST', '/api/definitions', SAMPLE_DEFINITIONS);
  await api.ok('DELETE', '/api/parameters/shovel/team/s');
  const exported = await api.ok('GET', '/api/definitions/team');
  assert.deepEqual(
    ['parameters', 'policies', 'queues', 'exchanges', 'bindings'].map((name) => exported[name].length),
    [2, 1, 1, 1, 1],
  );
  await runSteps(api, [
    ['POST /definitions/%2F', { ...exported, users: [{ name: 'ignored' }] }, 204],
    ['GET /definitions/%2F', null, 200, exported],
    ['GET /users/ignored', null, 404],
    ['POST /definitions/%2F', { queues: [{ name: 'other', vhost: 'team' }] }, 204],
    ['GET /definitions/team', null, 200, exported],
    [
      'POST /definitions/team',
      { queues: ['team', '/'].map((vhost) => ({ name: 'q', vhost })) },
      400,
      /2 virtual hosts/,
    ],
    ['GET /definitions/nosuch', null, 400, /^vhost_not_found$/],
    ['POST /definitions/nosuch', {}, 404, /^vhost_not_found$/],
  ]);
});

test('a dry run returns the changes or the error of an import, and changes nothing', async (t) => {
  const { api } = await startApiNode(t);
  await api.ok('POST', '/api/definitions', SAMPLE_DEFINITIONS);
  await api.ok('PUT', '/api/policies/%2F/ttl', { pattern: '^ttl', definition: { 'message-ttl': 1000 } });
  const before = await api.ok('GET', '/api/definitions');
  const file = {
    vhosts: [{ name: 'v' }],
    users: [{ name: 'guest', password: 'new', tags: 'administrator' }],
    queues: [{ name: 'q', vhost: 'v' }, ...before.queues],
    bindings: [
      { vhost: 'v', source: 'amq.topic', destination: 'q', routing_key: '#' },
      { vhost: 'v', source: 'x', destination: 'q' },
    ],
  };
  const changes = [
    { action: 'create', kind: 'vhost', vhost: null, name: 'v', fields: [] },
    { action: 'update', kind: 'user', vhost: null, name: 'guest', fields: ['password_hash'] },
    { action: 'create', kind: 'queue', vhost: 'v', name: 'q', fields: [] },
    { action: 'create', kind: 'binding', vhost: 'v', name: 'amq.topic -> queue q (#)', fields: [] },
  ];
  const skipped = ["bindings[1] 'x' in vhost 'v': exchange 'x' does not exist"];
  await runSteps(api, [
    ['POST /definitions?dry_run=true', file, 200, { changes, skipped }],
    ['POST /definitions?dry_run=true', before, 200, { changes: [], skipped: [] }],
    ['POST /definitions?dry_run=yes', file, 400, /expected true or false/],
  ]);
  for (const request of ['POST /definitions?dry_run=true', 'POST /definitions']) {
    await runSteps(api, [
      [
        request,
        { permissions: [{ user: 'nosuch', vhost: '/', ...ALL_PERMISSIONS }] },
        400,
        /user 'nosuch' does not exist/,
      ],
      [request, { vhost: 'team', queues: [{ name: 'a' }, { name: 'b' }] }, 400, /queues\[1\].*limit/],
      [request, { vhost: 'team', queues: [{ name: 'q', durable: false }] }, 400, /exists with other properties/],
      [request, { vhost: '/', queues: [{ name: 'ü'.repeat(128) }] }, 400, /at most 255 bytes/],
      [request, { vhost: '/', exchanges: [{ name: 'x'.repeat(256), type: 'direct' }] }, 400, /at most 255 bytes/],
      [request, { vhosts: [{ name: '\ud800' }] }, 400, /lone surrogate/],
      [request, '{bad', 400, /not JSON/],
      ['GET /definitions', null, 200, before],
    ]);
  }
});

test('an export is complete, so that another broker gets the credentials of a shovel, which lists hide', async (t) => {
  const [{ api }, { api: other }] = [await startApiNode(t), await startApiNode(t)];
  await api.ok('POST', '/api/definitions', SAMPLE_DEFINITIONS);
  await api.ok('PUT', '/api/vhosts/team', { tracing: true });
  for (const path of ['parameters', 'parameters/shovel/team']) {
    const { text } = await api.request('GET', `/api/${path}`);
    assert.ok(text.includes('amqp://***@') && !text.includes(SECRET), path);
  }
  const imported = await other.request('POST', '/api/definitions', await api.ok('GET', '/api/definitions'));
  assert.deepEqual([imported.status, imported.headers.get('x-skipped-items')], [204, null]);
  const copy = await other.ok('GET', '/api/definitions/team');
  assert.deepEqual(copy, await api.ok('GET', '/api/definitions/team'));
  assert.ok(JSON.stringify(copy).includes(SECRET));
  assert.equal((await other.ok('GET', '/api/vhosts/team')).tracing, true);
});

test('a file can be uploaded in a form, and a broken form is refused', async (t) => {
  const { api } = await startApiNode(t);
  const part = (name: string, text: string) =>
    `--B\r\nContent-Disposition: form-data; name="${name}"; filename="f"\r\n\r\n${text}\r\n`;
  const queues = Array.from({ length: 1000 }, (_, index) => ({ name: `${'ü'.repeat(50)}${index}` }));
  const file = part('file', JSON.stringify({ queues }));
  const cases = [
    ['', `${file}--B--`, 400],
    ['; boundary=B', '', 400],
    ['; boundary=B', file, 400],
    ['; boundary=B', '--B\r\nContent-Dis', 400],
    ['; boundary=B', '--B\r\nno header\r\n--B--', 400],
    ['; boundary=B', '--B\r\n__proto__: x\r\nconstructor: y\r\n\r\n{}\r\n--B--', 400],
    ['; boundary=B', `${part('other', '{}')}--B--`, 400],
    ['; boundary=B', `${part('other', 'x').repeat(PARTS_MAX)}${file}--B--`, 400],
    ['; boundary=B', `${part('other', 'x').repeat(PARTS_MAX - 1)}${file}--B--\r\n${' '.repeat(200_000)}`, 204],
  ] as const;
  for (const [boundary, body, status] of cases) {
    const response = await api.request('POST', '/api/definitions/%2F', body, {
      'content-type': `multipart/form-data${boundary}`,
    });
    assert.equal(response.status, status, `${body.slice(0, 80)}: ${response.text}`);
  }
  const exported: typeof queues = (await api.ok('GET', '/api/definitions')).queues;
  assert.deepEqual(
    exported.map(({ name }) => ({ name })),
    queues,
  );
});

test('the name of a download cannot add headers or contain a path', async (t) => {
  const { api } = await startApiNode(t);
  const { headers } = await api.request('GET', `/api/definitions?download=${encodeURIComponent('../a"\r\nb: c.json')}`);
  assert.equal(headers.get('content-disposition'), 'attachment; filename=".._a___b__c.json"');
});
