/** Traces and events in a cluster of three processes, also with one of them down. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { clientOf, control, LocalCluster, publish } from './support/local-cluster.ts';

test('any node serves the traces of another, and each event is published once, also with a node down', async (context) => {
  const nodes = await new LocalCluster(context).start();
  const [first, second, third] = nodes;
  assert.ok(first !== undefined && second !== undefined && third !== undefined);
  const api = new ApiClient(first.ports.management);
  const traces = `/api/traces/node/${second.nodeName}`;
  await eventually('404', async () => String((await api.request('GET', traces)).status));
  await Promise.all(
    nodes.map((node) => control(node, 'plugins', 'enable', 'rabbitmq_tracing', 'rabbitmq_event_exchange')),
  );
  const secondApi = new ApiClient(second.ports.management);
  await eventually(200, async () => (await secondApi.request('GET', '/api/exchanges/%2F/amq.rabbitmq.event')).status);

  const { channel } = await clientOf(context, second);
  await channel.assertQueue('events', { exclusive: true });
  await channel.bindQueue('events', 'amq.rabbitmq.event', 'user.created');
  const names: unknown[] = [];
  await channel.consume('events', (event) => names.push(event?.properties.headers?.['name']));
  await api.ok('PUT', '/api/users/a', { password: 'p', tags: '' });
  await eventually('a', () => names.join());

  await api.ok('PUT', `${traces}/%2F/t`, { format: 'text', pattern: 'publish.#' });
  await control(second, 'start_trace', '--format', 'json', 'u', 'publish.#', '0');
  await publish(channel, 'nowhere', ['hello']);
  const read = async (name: string) =>
    (await api.request('GET', `/api/trace-files/node/${second.nodeName}/${name}`)).text;
  assert.match(await read('t.log'), /\nhello\n$/);
  assert.equal(JSON.parse(await read('u.log')).payload, '');
  assert.deepEqual(await api.ok('GET', '/api/trace-files'), []);
  await control(second, 'stop_trace', 't');
  assert.equal((await control(second, 'list_traces', '-s')).trim(), '/\tu\tpublish.#\tjson\trunning\t0');
  await control(second, 'plugins', 'disable', 'rabbitmq_tracing');
  await control(second, 'plugins', 'enable', 'rabbitmq_tracing');
  assert.deepEqual(await api.ok('GET', traces), []);
  assert.deepEqual(names, ['a']);

  process.kill(third.pid, 'SIGKILL');
  await eventually('503', async () => String((await api.request('GET', `/api/traces/node/${third.nodeName}`)).status));
  // If the killed node published the events, they continue when the cluster has recorded that it is down.
  let count = 0;
  await eventually('true', async () => {
    await api.request('PUT', `/api/users/${++count}`, { password: 'p', tags: '' });
    return String(names.length > 1);
  });
  assert.equal(new Set(names).size, names.length);
});
