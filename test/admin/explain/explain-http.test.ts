/**
 * `explain` over HTTP: the required permissions, and the situations of a route, which are compared with real publishes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { addUser, startWithChannel } from '../../plugins/management/messages/support.ts';
import type { ApiClient } from '../../plugins/management/support/api.ts';

test('explain route names the queues that a published message reaches, and why it misses others', async (context) => {
  const { api, channel } = await startWithChannel(context);
  const queues = ['a', 'b', 'unbound'];
  for (const name of queues) await channel.assertQueue(name);
  await channel.assertExchange('inner', 'fanout', { internal: true });
  await channel.assertExchange('spare', 'direct', { alternateExchange: 'amq.topic' });
  await channel.assertExchange('broken', 'direct', { alternateExchange: 'none' });
  await channel.bindExchange('inner', 'amq.direct', 'in');
  await channel.bindQueue('a', 'amq.topic', 'orders');
  await channel.bindQueue('b', 'amq.topic', 'users.*');
  await channel.bindQueue('b', 'amq.headers', '', { n: 1 });
  await addUser(api, 'al', '', 'topic');
  await api.ok('PUT', '/api/topic-permissions/%2F/al', { exchange: 'amq.topic', write: '^orders$', read: '' });
  for (const [exchange, key, headers, rest, codes, text] of [
    ['amq.topic', 'orders', {}, 'queue=a&user=al', 'may-publish,reaches-queue,routed', /"destination":"a"/],
    ['amq.topic', 'order', {}, 'queue=a', 'misses-queue,unroutable,wrong-binding', /Did you mean 'orders'/],
    ['amq.topic', 'users.a.b', {}, '', 'unroutable,wrong-binding', /Its binding keys are [^?]*$/],
    ['amq.topic', 'x', { BCC: ['orders'] }, 'user=al', 'no-write-permission,routed', /topic permission/],
    ['amq.topic', 'orders', { CC: ['x'] }, 'user=al', 'no-write-permission,routed', /key 'x' \(topic permission/],
    ['amq.default', 'a', { CC: ['b'] }, 'user=al', 'no-write-permission,routed', /write permission/],
    ['amq.default', 'a', {}, 'queue=b', 'misses-queue,routed', /Publish with routing key 'b'/],
    ['amq.headers', '', { n: 1 }, 'queue=a', 'misses-queue,routed', /does not come to that exchange/],
    ['amq.headers', '', { n: '1' }, '', 'unroutable', /with headers that match/],
    ['amq.fanout', '', {}, 'queue=unbound', 'not-bound,unroutable', /It has no bindings/],
    ['amq.direct', 'in', {}, 'queue=none', 'queue-missing,unroutable', /that it reaches: 'inner'/],
    ['inner', '', {}, '', 'internal-exchange,unroutable', /because it is internal/],
    ['spare', 'orders', {}, '', 'routed', /"alternate_exchange":"amq.topic"/],
    ['broken', '', {}, '', 'unroutable,alternate-exchange-missing', /Declare exchange 'none'/],
  ] as const) {
    const query = `routing_key=${key}&headers=${JSON.stringify(headers)}&${rest}`;
    const explained = await api.ok('GET', `/api/explain/route/%2F/${exchange}?${query}`);
    assert.equal(explained.findings.map(({ code }: { code: string }) => code).join(), codes, query);
    assert.match(JSON.stringify(explained), text);
    const message = { routing_key: key, properties: { headers }, payload: '', payload_encoding: 'string' };
    await api.request('POST', `/api/exchanges/%2F/${exchange}/publish`, message);
    const reached = [];
    for (const name of queues) if ((await channel.purgeQueue(name)).messageCount > 0) reached.push(name);
    assert.deepEqual(explained.queues, reached, query);
  }
});

test('explain shows users only what they may see, and refuses invalid questions', async (context) => {
  const { api, channel } = await startWithChannel(context);
  await channel.assertQueue('q');
  await api.ok('PUT', '/api/vhosts/other');
  await api.ok('PUT', '/api/policies/%2F/p', { pattern: 'q', definition: { 'max-length': 1 } });
  const [{ name }] = await api.ok('GET', '/api/connections');
  const clients: ApiClient[] = [];
  for (const tag of ['management', 'monitoring', 'policymaker']) clients.push(await addUser(api, tag, '', '', tag));
  for (const [path, statuses] of [
    ['queue/%2F/q', '200,200,200,200'],
    ['queue/%2F/q?user=management', '200,401,401,200'],
    ['queue/other/q', '404,401,404,404'],
    [`connection/${encodeURIComponent(name)}`, '401,200,401,200'],
    ['cluster', '200,200,200,200'],
    ['cluster/other', '404,401,404,200'],
    ['node/none', '401,404,401,404'],
    ['exchange/%2F/amq.default', '200,200,200,200'],
    ['exchange/other/none', '404,401,404,404'],
    ['policy/%2F/p', '401,401,200,200'],
    ['route/%2F/amq.topic?user=guest', '401,401,401,200'],
    ['route/%2F/amq.topic?headers=[]', '400,400,400,400'],
    [`route/%2F/amq.topic?headers={"${'n'.repeat(256)}":1}`, '400,400,400,400'],
    [`route/%2F/amq.topic?routing_key=${'k'.repeat(256)}`, '400,400,400,400'],
  ]) {
    const responses = await Promise.all([...clients, api].map((one) => one.request('GET', `/api/explain/${path}`)));
    assert.equal(responses.map(({ status }) => status).join(), statuses, path);
  }
});

test('explain route agrees with a publish to a full queue, and to a delayed exchange without a route', async (context) => {
  const { api, channel } = await startWithChannel(context);
  const headers = { 'x-delay': 3_600_000 };
  await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } });
  await channel.assertQueue('full', { maxLength: 1, overflow: 'reject-publish' });
  await channel.assertQueue('shut', { maxLength: 0, overflow: 'reject-publish' });
  await channel.assertQueue('ring', { maxLength: 1 });
  await channel.bindQueue('ring', 'later', 'ring');
  for (const [exchange, key, codes, answer] of [
    ['amq.default', 'full', 'routed', true],
    ['amq.default', 'full', 'full,not-taken', undefined],
    ['amq.default', 'shut', 'full,not-taken', undefined],
    ['amq.default', 'ring', 'routed', true],
    ['amq.default', 'ring', 'routed', true],
    ['later', 'ring', 'stored,routed,task', true],
    ['later', 'none', 'unroutable,task', false],
  ] as const) {
    const query = `routing_key=${key}&headers=${JSON.stringify(headers)}`;
    const { findings } = await api.ok('GET', `/api/explain/route/%2F/${exchange}?${query}`);
    assert.equal(findings.map(({ code }: { code: string }) => code).join(), codes, query);
    const message = { routing_key: key, properties: { headers }, payload: '', payload_encoding: 'string' };
    assert.equal((await api.request('POST', `/api/exchanges/%2F/${exchange}/publish`, message)).json.routed, answer);
  }
});

test('a route names the headers that do not match, and begins with the nearest binding', async (context) => {
  const { api, channel } = await startWithChannel(context);
  for (const name of ['far', 'near']) await channel.assertQueue(name);
  await channel.bindQueue('far', 'amq.headers', '', { 'x-match': 'any', kind: 'zip', signed: null });
  await channel.bindQueue('near', 'amq.headers', '', { kind: 'pdf', size: 10, 'x-ignored': 1 });
  const query = `queue=near&headers=${JSON.stringify({ kind: 'pdf', size: '10' })}`;
  const [missed, result] = (await api.ok('GET', `/api/explain/route/%2F/amq.headers?${query}`)).findings;
  assert.deepEqual(missed.evidence, [`bound to exchange 'amq.headers', but header 'size' is "10" (expected 10)`]);
  assert.deepEqual(result.evidence.slice(1), [
    `binding to queue 'near': header 'size' is "10" (expected 10)`,
    `binding to queue 'far': header 'kind' is "pdf" (expected "zip"), header 'signed' is missing (expected any value)`,
  ]);
});
