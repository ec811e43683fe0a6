/** HTTP consumers as operators see them: lists, metrics, limits, and the stop of a node. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { eventually } from '../../support/wait-for.ts';
import { seen } from './support/client.ts';
import { startConsumeNode } from './support/node.ts';

const config = {
  'warren.http_consume.max_requests': 2,
  'warren.http_consume.max_unacked': 3,
  'prometheus.tcp.port': 0,
  'prometheus.tcp.ip': '127.0.0.1',
};
const { node, api, queueWith, addUser, httpConnections } = await startConsumeNode({ after }, { config });
const allClosed = () => eventually([], httpConnections);

async function metric(name: string): Promise<string[]> {
  const text = await (await fetch(`http://127.0.0.1:${node.ports.prometheus}/metrics`)).text();
  return text.split('\n').filter((line) => line.startsWith(`${name}{`) && !line.endsWith(' 0'));
}

test('streams and polls appear in lists and metrics, and an operator can close them', async () => {
  const queue = await queueWith(['a', 'b']);
  await queue.client.poll();
  const stream = await queue.client.stream({ prefetch: 2 }, { 'user-agent': 'test/1' });
  await stream.next();
  // The list is in the order of names, which contain ports that the kernel chose.
  const connections = await httpConnections();
  connections.sort((a: { protocol: string }, b: { protocol: string }) => b.protocol.localeCompare(a.protocol));
  const [poll, events] = connections;
  assert.deepEqual([poll.protocol, events.protocol], ['HTTP long poll', 'HTTP event stream']);
  assert.deepEqual(events.client_properties, { product: 'test/1', ack_timeout_ms: 60_000 });
  const [consumer] = await api.ok('GET', '/api/consumers');
  const { consumer_tag, prefetch_count, channel_details } = consumer;
  assert.deepEqual([consumer_tag, prefetch_count, channel_details.connection_name], ['http-stream', 2, events.name]);
  const channel = await api.ok('GET', `/api/channels/${encodeURIComponent(channel_details.name)}`);
  assert.deepEqual([channel.messages_unacknowledged, channel.consumer_count], [1, 1]);
  assert.deepEqual(await metric('rabbitmq_global_consumers'), ['rabbitmq_global_consumers{protocol="http"} 1']);
  const deliveries = await metric('rabbitmq_global_messages_delivered_total');
  assert.deepEqual(
    deliveries.map((line) => line.split(' ').at(-1)),
    ['2'],
  );

  for (const { name } of [poll, events]) {
    await api.request('DELETE', `/api/connections/${encodeURIComponent(name)}`, undefined, { 'x-reason': 'go away' });
  }
  assert.deepEqual(await stream.ended(), { error: 'unavailable', reason: 'go away' });
  await queue.has(2, 0, 0);
  await allClosed();
});

test('the polls of a user get no more messages of a queue than max_unacked', async () => {
  const queue = await queueWith(['a', 'b', 'c', 'd', 'e']);
  const { client } = queue;
  const held = [...(await client.poll({ count: 2 })), ...(await client.poll({ count: 2 }))];
  assert.deepEqual(seen(held), ['a', 'b', 'c']);
  const { status, json, headers } = await client.tryPoll();
  const reason = '3 messages of earlier polls are not acknowledged (warren.http_consume.max_unacked)';
  assert.deepEqual([status, json.reason, headers.get('retry-after')], [429, reason, '1']);
  await client.ack(...held);
  await client.ack(...(await client.poll({ count: 2 })));
  await queue.has(0, 0, 0);
  await allClosed();
});

test('at max_requests, acknowledgements still work, and a reconnecting stream is told to try again', async () => {
  const { client } = await queueWith(['a']);
  const streams = [await client.stream(), await client.stream()];
  const reason = 'this node has reached its limit of 2 open streams and polls (warren.http_consume.max_requests)';
  const { status, json } = await client.tryPoll();
  assert.deepEqual([status, json], [429, { error: 'limit_reached', reason }]);
  assert.deepEqual(await (await client.stream({}, { 'last-event-id': 'other' })).ended(), json);
  assert.equal((await client.ack(await streams[0]!.next())).status, 204);
  for (const stream of streams) stream.close();
  await allClosed();
  assert.deepEqual(await client.poll({ wait: 0 }), []);
});

test('the connection limit of a user counts streams, and polls with unacknowledged messages', async () => {
  const client = (await queueWith(['a'])).as(await addUser('limited'));
  await api.ok('PUT', '/api/user-limits/limited/max-connections', { value: 1 });
  const messages = await client.poll();
  const { status, json } = await client.tryPoll();
  assert.equal(status, 429);
  assert.match(json.reason, /user connection limit \(1\) is reached/);
  assert.equal((await client.ack(...messages)).status, 204);
  const former = await client.stream();
  assert.equal((await client.tryPoll()).status, 429);
  former.close();
  await allClosed();
});

for (const [key, value, status] of [
  ['warren.http_consume.max_requests', 0, 403],
  ['connection_max', 1, 429],
] as const) {
  test(`with ${key} = ${value} and one AMQP client, a poll gets status ${status}`, async (t) => {
    const own = await startConsumeNode(t, { config: { [key]: value } });
    const response = await (await own.queueWith(['a'])).client.tryPoll();
    assert.equal(response.status, status);
    assert.ok(response.json.reason.includes(key));
  });
}

test('a node that stops tells its streams and polls why they end', async (t) => {
  const own = await startConsumeNode(t);
  const queue = await own.queueWith();
  const stream = await queue.client.stream();
  const poll = queue.client.tryPoll({ wait: 60 });
  await queue.has(0, 0, 2);
  await own.node.stop();
  const expected = { error: 'unavailable', reason: "broker forced connection closure with reason 'shutdown'" };
  assert.deepEqual(await stream.ended(), expected);
  assert.deepEqual([(await poll).status, (await poll).json], [503, expected]);
});
