/** AMQP clients can use the queues, exchanges and bindings that the HTTP API creates. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { amqpClient, PASSWORD, startWithUsers, valuesOf } from './support.ts';

test('declared objects route messages, and can be purged and deleted', async (context) => {
  const { api, node } = await startWithUsers(context);
  const status = async (method: string, path: string, body?: object) => (await api.request(method, path, body)).status;
  for (const expected of [201, 204]) {
    assert.equal(await status('PUT', '/api/queues/v/q', { arguments: { 'x-max-length': 2 } }), expected);
    assert.equal(await status('PUT', '/api/exchanges/v/x', { type: 'topic' }), expected);
  }
  await api.ok('POST', '/api/bindings/v/e/amq.fanout/e/x');
  await api.ok('POST', '/api/bindings/v/e/x/q/q', { routing_key: 'a.#' });
  const { channel } = await amqpClient(node.ports.amqp, 'v');
  for (const key of ['a.1', 'a.2', 'a.3']) channel.publish('amq.fanout', key, Buffer.from(key));
  await channel.waitForConfirms();
  assert.equal((await channel.assertQueue('q', { maxLength: 2 })).messageCount, 2);
  assert.deepEqual(valuesOf(await api.ok('GET', '/api/queues/v/q/bindings'), 'source'), ['', 'x']);
  assert.equal(await status('DELETE', '/api/queues/v/q/contents'), 204);
  assert.equal(await status('DELETE', '/api/queues/v/q?if-empty=true&if-unused=true'), 204);
  assert.equal(await status('GET', '/api/queues/v/q'), 404);
  assert.equal(await status('DELETE', '/api/exchanges/v/x?if-unused=true'), 204);
  assert.deepEqual(await api.ok('GET', '/api/bindings/v'), []);
});

test('the location of a new binding reads and deletes exactly that binding', async (context) => {
  const { api } = await startWithUsers(context);
  await api.ok('PUT', '/api/queues/v/q');
  const base = '/api/bindings/v/e/amq.topic/q/';
  const cases = [
    ['', {}, /^q\/~$/],
    ['~', {}, /^q\/%257E$/],
    ['with/slash %', {}, /^q\/with%252Fslash%2B%2525$/],
    ['*.ü+\r\n', {}, /^q\/%252A\.%25C3%25BC%252B%250D%250A$/],
    ['a.#', {}, /^q\/a\.%2523$/],
    ['a.#', { n: 1 }, /^q\/a\.%2523~[\w-]+$/],
    ['a.#', { n: '1' }, /^q\/a\.%2523~[\w-]+$/],
    ['', { n: 1 }, /^q\/~[\w-]+$/],
  ] as const;
  const created = new Map<string, object>();
  for (const [key, table, pattern] of cases) {
    const body = { routing_key: key, arguments: table };
    const location = (await api.request('POST', `${base}q`, body)).headers.get('location') ?? '';
    assert.match(location, pattern);
    created.set(location, body);
  }
  for (const [location, body] of created) {
    assert.deepEqual(await api.ok('GET', `${base}${location}?columns=routing_key,arguments`), body);
    await api.ok('DELETE', base + location);
  }
  assert.deepEqual(await api.ok('GET', `${base}q`), []);
});

test('unusual names and argument names are plain data', async (context) => {
  const { api } = await startWithUsers(context);
  const table = JSON.parse('{"__proto__":{"polluted":1},"constructor":2}');
  for (const name of ['__proto__', '<script>"', 'a/../b', '%2F', 'a+b c?#;', '\u001b[2J', '日本', 'n'.repeat(255)]) {
    for (const kind of ['queues', 'exchanges']) {
      const path = `/api/${kind}/v/${encodeURIComponent(name)}`;
      await api.ok('PUT', path, { arguments: table });
      const found = await api.ok('GET', `${path}?columns=name,arguments.__proto__.polluted,arguments.constructor`);
      assert.deepEqual(found, { name, arguments: table });
    }
  }
  assert.ok(!('polluted' in {}));
});

test('the queue limit of a virtual host applies, and its connection limit does not', async (context) => {
  const value = { 'max-connections': 0, 'max-queues': 1 };
  const { api } = await startWithUsers(context, {
    parameters: [{ component: 'vhost-limits', vhost: 'v', name: 'limits', value }],
  });
  await api.as('plain', PASSWORD).ok('PUT', '/api/queues/v/own');
  const { json } = await api.request('PUT', '/api/queues/v/more');
  assert.equal(json.reason, "cannot declare queue 'more': queue limit in vhost 'v' (1) is reached");
});
