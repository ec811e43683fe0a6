/** Which users see and close connections, and the reason that the closed client gets. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '../../../support/raw-client/connect.ts';
import { eventually } from '../../../support/wait-for.ts';
import { startApiNode } from '../support/api.ts';
import { amqpClient, PASSWORD, startWithUsers, valuesOf } from './support.ts';

test('[148] users see and close their own connections; monitoring sees all; administrators close all', async (context) => {
  const { api, node } = await startWithUsers(context);
  const [plain, monitor] = [api.as('plain', PASSWORD), api.as('monitor', PASSWORD)];
  const guest = await amqpClient(node.ports.amqp, 'other');
  await guest.channel.consume((await guest.channel.assertQueue('q')).queue, () => {});
  const own = [await amqpClient(node.ports.amqp, 'v', 'plain'), await amqpClient(node.ports.amqp, 'v', 'plain')];
  for (const kind of ['connections', 'channels']) {
    assert.deepEqual(valuesOf(await plain.ok('GET', `/api/${kind}`), 'user'), ['plain', 'plain']);
    assert.deepEqual(valuesOf(await monitor.ok('GET', `/api/${kind}`), 'user'), ['guest', 'plain', 'plain']);
    assert.deepEqual(valuesOf(await api.ok('GET', `/api/vhosts/other/${kind}`), 'user'), ['guest']);
  }
  assert.deepEqual(await plain.ok('GET', '/api/consumers'), []);
  const name = encodeURIComponent((await api.ok('GET', '/api/connections/username/guest'))[0].name);
  for (const path of [
    ...['', '/channels', '/consumers', '/close-preview'].map((part) => `connections/${name}${part}`),
    `channels/${name}%20(1)`,
  ]) {
    assert.equal((await plain.request('GET', `/api/${path}`)).status, 401);
    await monitor.ok('GET', `/api/${path}`);
  }
  assert.equal((await monitor.request('DELETE', `/api/connections/${name}`)).status, 401);
  await plain.ok('DELETE', '/api/connections/username/plain');
  for (const { closed } of own) assert.match(await closed, /320 .*Closed via management plugin/);

  // The reason is longer than the 255 bytes that AMQP has for it.
  const reason = Buffer.from(`Wartung für %0d%0a${'ü'.repeat(300)}`).toString('latin1');
  assert.equal(
    (await api.request('DELETE', `/api/connections/${name}`, undefined, { 'x-reason': reason })).status,
    204,
  );
  assert.match(await guest.closed, /320 .*Wartung für %0d%0aüü/);
});

test('a connection is found by its provided name, with its consumers and the effects of closing it', async (context) => {
  const { api, node } = await startWithUsers(context);
  const { channel } = await amqpClient(node.ports.amqp, 'v');
  await api.ok('PUT', '/api/permissions/v/plain', { configure: '', write: '', read: '^shared$' });
  const other = await amqpClient(node.ports.amqp, 'v', 'plain');
  const queues = { kept: {}, own: { exclusive: true }, alone: { autoDelete: true }, shared: { autoDelete: true } };
  for (const [name, options] of Object.entries(queues)) {
    await channel.assertQueue(name, options);
    channel.sendToQueue(name, Buffer.from(name));
    await channel.waitForConfirms();
    if (name !== 'own') await new Promise((delivered) => channel.consume(name, delivered, { consumerTag: name }));
  }
  await other.channel.consume('shared', () => {});
  const { items } = await api.ok('GET', '/api/connections?page=1&name=OF+GUEST');
  assert.deepEqual(valuesOf(items, 'user'), ['guest']);
  const get = (part: string) => api.ok('GET', `/api/connections/${encodeURIComponent(items[0].name)}/${part}`);
  assert.deepEqual(valuesOf(await get('consumers?sort=consumer_tag'), 'consumer_tag'), ['alone', 'kept', 'shared']);
  assert.deepEqual(await get('close-preview'), { messages_unacknowledged: 3, queues_deleted: 2, messages_lost: 2 });
});

test('health checks and the list of nodes show a memory alarm', async (context) => {
  const { api } = await startApiNode(context, { config: { 'vm_memory_high_watermark.absolute': 1 } });
  await eventually([{ mem_alarm: true }], () => api.ok('GET', '/api/nodes?columns=mem_alarm'));
  const { node } = await api.ok('GET', '/api/overview');
  for (const path of [
    'health/checks/alarms',
    'health/checks/local-alarms',
    'healthchecks/node',
    `healthchecks/node/${node}`,
  ]) {
    const { status, json } = await api.request('GET', `/api/${path}`);
    assert.deepEqual([status, json.alarms], [503, [{ node, resource: 'memory' }]]);
  }
});

test('connections, channels and consumers leave the lists as soon as they are closed', async (context) => {
  const { api, node } = await startApiNode(context);
  const counts = async () => {
    const [connections, ...others] = await Promise.all(
      ['connections', 'channels', 'consumers'].map((list) => api.ok('GET', `/api/${list}`)),
    );
    return [valuesOf(connections, 'channels'), ...others.map((list) => list.length)];
  };
  const connection = await connect({ host: '127.0.0.1', port: node.ports.amqp! });
  const [closed, failed] = [await connection.openChannel(), await connection.openChannel()];
  await closed.consume(await closed.declareQueue());
  assert.deepEqual(await counts(), [[2], 2, 1]);
  await closed.close();
  assert.deepEqual(await counts(), [[1], 1, 0]);
  failed.send('basic.get', { queue: 'missing' });
  await connection.expect(failed.number, 'channel.close'); // which this client does not answer
  assert.deepEqual(await counts(), [[0], 0, 0]);
  await connection.close();
  assert.deepEqual(await counts(), [[], 0, 0]);
});
