/** A migration from RabbitMQ 4. A second node stands for the old broker, behind an API that reports another version. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import type { Tables } from '../../../cluster/metadata/features.ts';
import { behaviourOfSource, findingsOfBehaviour } from '../../../node/plugins/migration/review.ts';
import { startApiNode } from '../management/support/api.ts';

const PARAMETER = '/api/global-parameters/quorum_queue_behaviour';
const RETRY = { 'delayed-retry-type': 'all', 'delayed-retry-min': 500, 'delayed-retry-max': 1500 };
const ARGUMENTS = {
  'x-queue-type': 'quorum',
  'x-delivery-limit': -1,
  'x-delayed-retry-type': 'failed',
  'x-delayed-retry-min': 9,
};
const POLICY = { ...RETRY, 'delivery-limit': -1, 'consumer-disconnected-timeout': 60_000 };

async function migrationFrom(t: TestContext, version: string) {
  const old = await startApiNode(t, { config: { cluster_name: 'old' } });
  const warren = await startApiNode(t);
  await old.api.ok('PUT', '/api/queues/%2F/jobs', { durable: true, arguments: ARGUMENTS });
  await old.api.ok('PUT', '/api/policies/%2F/retried', { pattern: '^jobs', definition: POLICY });
  const statistics = { messages_delayed: 2 };
  const server = createServer(async ({ method = '', url = '' }, response) => {
    const { status, json } = await old.api.request(method, url);
    if (url.startsWith('/api/definitions')) json.rabbit_version = version;
    if (/^\/api\/queues\?.*messages_delayed/.test(url))
      for (const queue of json.items ?? json) Object.assign(queue, statistics);
    response.writeHead(status, { 'content-type': 'application/json', connection: 'close' }).end(JSON.stringify(json));
  }).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const source = `http://guest:guest@127.0.0.1:${(server.address() as AddressInfo).port}`;
  const run = async (step: string): Promise<string> => {
    const { findings } = await warren.api.ok('POST', '/api/operations/migration_step', { step, url: source });
    return JSON.stringify(findings);
  };
  return { api: warren.api, run, statistics };
}

test('each version of RabbitMQ has its behaviour', () => {
  const cases = {
    '3.10.8': '3.13',
    '4.0.9': '4.0',
    '4.2.5+tanzu': '4.0',
    '4.3.0-rc.1': '4.3',
    '4.4.2': '4.4',
    '4.10.0': '4.4',
    '5.0.0': '4.4',
  };
  for (const [version, name] of Object.entries(cases))
    assert.equal(behaviourOfSource({ rabbit_version: version }), name);
});

test('the behaviours 4.3 and 4.4 do not count as a difference', () => {
  const differs = (wanted: '4.3' | '4.4', value: string) =>
    findingsOfBehaviour(wanted, { get: () => ({ value }) } as Tables).length > 0;
  assert.deepEqual([differs('4.4', '4.3'), differs('4.3', '4.4'), differs('4.4', '4.0')], [false, false, true]);
});

test('a migration from 4.3 sets the behaviour, copies the new keys, and waits for delayed retries', async (t) => {
  const { api, run, statistics } = await migrationFrom(t, '4.3.6');
  assert.match(await run('check'), /migrate start gives all quorum queues in Warren the rules of RabbitMQ 4\.3/);
  assert.equal((await api.request('GET', PARAMETER)).status, 404);
  await run('start');
  assert.equal((await api.ok('GET', PARAMETER)).value, '4.3');
  const queue = await api.ok('GET', '/api/queues/%2F/jobs');
  assert.deepEqual([queue.arguments, queue.effective_policy_definition], [ARGUMENTS, POLICY]);

  const finish = () => api.ok('POST', '/api/operations/migration_step', { step: 'finish' });
  let ending = await finish();
  while (ending.state === 'running' && ending.waiting.length === 0) ending = await finish();
  assert.deepEqual([ending.state, ending.waiting], ['running', [{ vhost: '/', name: 'jobs', messages: 2 }]]);
  statistics.messages_delayed = 0;
  assert.equal((await finish()).state, 'ended');
});

test('a migration keeps the behaviour that the operator has set, and reports the difference', async (t) => {
  const { api, run } = await migrationFrom(t, '4.2.5');
  await api.ok('PUT', PARAMETER, { value: '3.13' });
  assert.match(await run('start'), /rules of RabbitMQ 3\.13 in Warren, and those of 4\.0 on the old broker/);
  assert.equal((await api.ok('GET', PARAMETER)).value, '3.13');
});
