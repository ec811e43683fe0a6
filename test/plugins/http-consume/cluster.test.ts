/** HTTP consumers on three real nodes. The last test kills one of them. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import {
  bodies,
  clientOf,
  control,
  LocalCluster,
  type LocalNode,
  publish,
} from '../../clustered/support/local-cluster.ts';
import { eventually } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';
import { ConsumeClient, seen } from './support/client.ts';

const cluster = new LocalCluster({ after });
const [first, second, third] = (await cluster.start()) as [LocalNode, LocalNode, LocalNode];
const api = new ApiClient(second.ports.management);
const LONG = { ack_timeout: 600 };

/** Declares a quorum queue that the first node leads. Returns a client for each node. */
async function quorumQueue(t: TestContext, name: string, texts: readonly string[]) {
  const { channel } = await clientOf(t, first);
  await channel.assertQueue(name, { arguments: { 'x-queue-type': 'quorum' } });
  await publish(channel, name, texts);
  const on = (node: LocalNode) => new ConsumeClient(node.ports.management, name);
  const row = () => api.ok('GET', `/api/queues/%2F/${name}`);
  await eventually(3, async () => (await row()).online?.length);
  assert.equal((await row()).node, first.nodeName);
  return { clients: [on(first), on(second), on(third)] as const, count: async () => (await row()).messages };
}

test('any node settles the deliveries of any other node, for their user only', async (t) => {
  const { clients, count } = await quorumQueue(t, 'anywhere', ['a', 'b', 'c']);
  const [a, b, c] = clients;
  const messages = [...(await a.poll(LONG)), ...(await b.poll(LONG)), ...(await c.poll(LONG))];
  assert.deepEqual(seen(messages), ['a', 'b', 'c']);
  await api.ok('PUT', '/api/users/other', { password: 'pw', tags: '' });
  await api.ok('PUT', '/api/permissions/%2F/other', { configure: '', write: '', read: '.*' });
  const other = new ConsumeClient(second.ports.management, 'anywhere', { user: 'other', password: 'pw' });
  assert.equal((await other.ack(...messages)).json.gone.length, 3);

  await c.nack(true, messages[1]!);
  const stream = await b.stream(LONG);
  const again = await stream.next();
  assert.deepEqual(seen([again]), ['b!']);
  assert.match(await control(third, 'list_connections', 'protocol'), /HTTP event stream/);
  assert.match(await control(third, 'list_consumers'), /http-stream/);
  await c.ackPatiently(messages[0]!, again, messages[2]!);
  await eventually(0, count);

  const successor = await c.stream({}, { 'last-event-id': stream.lastEventId });
  assert.equal((await stream.ended())?.reason, 'the client has opened a new stream');
  successor.close();
});

test('consumers work during a disk alarm, and end on every node when their login is revoked', async (t) => {
  const { count } = await quorumQueue(t, 'alarm', ['a']);
  await api.ok('PUT', '/api/users/revoked', { password: 'pw', tags: '' });
  await api.ok('PUT', '/api/permissions/%2F/revoked', { configure: '', write: '', read: '.*' });
  const client = new ConsumeClient(third.ports.management, 'alarm', { user: 'revoked', password: 'pw' });
  const alarmStatus = async () => (await api.request('GET', '/api/health/checks/alarms')).status;
  await control(third, 'set_disk_free_limit', '1000000GB');
  await eventually(503, alarmStatus);
  const stream = await client.stream(LONG);
  await client.ackPatiently(await stream.next());
  await eventually(0, count);
  await control(third, 'set_disk_free_limit', '1MB');
  await eventually(200, alarmStatus);
  await control(second, 'revoke_login', 'revoked');
  assert.equal((await stream.ended())?.reason, "the login of user 'revoked' was revoked");
});

test('a node in maintenance mode requeues its deliveries and takes no consumers, but passes on acks', async (t) => {
  const { clients, count } = await quorumQueue(t, 'drained', ['a']);
  const [a, , c] = clients;
  const stream = await c.stream(LONG);
  await stream.next();
  await control(third, 'drain');
  assert.equal((await stream.ended())?.reason, 'Node was put into maintenance mode');
  assert.equal((await c.tryPoll()).status, 503);
  const messages = await a.poll(LONG);
  assert.deepEqual(seen(messages), ['a!']);
  await c.ackPatiently(...messages);
  await eventually(0, count);
  await control(third, 'revive');
  assert.deepEqual(await c.poll({ wait: 0 }), []);
});

test('when the leader is killed, consumers on other nodes continue and get the requeued messages', async (t) => {
  const texts = bodies(30);
  const { clients, count } = await quorumQueue(t, 'failover', texts);
  const [a, b, c] = clients;
  await api.ok('PUT', '/api/queues/%2F/single', { durable: true, node: first.nodeName });
  const single = new ConsumeClient(second.ports.management, 'single');
  const orphan = await single.stream();
  const doomed = await a.stream({ ...LONG, prefetch: 5 });
  const lost = await doomed.take(5);
  const polled = await c.poll({ ...LONG, count: 5 });
  const stream = await b.stream({ ...LONG, prefetch: 5 });
  const held = await stream.take(5);
  process.kill(first.pid, 'SIGKILL');

  assert.equal(await doomed.ended(), null);
  assert.equal(await b.ackPatiently(...lost), 410);
  await b.ackPatiently(...polled);
  await c.ackPatiently(...held);
  const received = new Set([...polled, ...held].map(({ payload }) => payload));
  await eventually([new Set(texts), 0], async () => {
    const messages = stream.messages.splice(0);
    assert.ok(!stream.isClosed);
    for (const { payload } of messages) received.add(payload);
    await c.ackPatiently(...messages);
    return [received, await count()];
  });
  stream.close();

  // A queue without replicas is unavailable until its node returns.
  await eventually(503, async () => (await single.tryPoll({ wait: 0 })).status);
  assert.ok(!orphan.isClosed);
  const retry = await single.stream({}, { 'last-event-id': orphan.lastEventId });
  assert.match((await retry.ended())?.reason ?? '', /is down or inaccessible/);

  cluster.startEnded();
  await eventually(200, async () => (await single.tryPoll({ wait: 0 })).status);
  await eventually(3, async () => (await api.ok('GET', '/api/queues/%2F/failover')).online?.length);
  assert.equal(await b.ackPatiently(...lost), 410);
});
