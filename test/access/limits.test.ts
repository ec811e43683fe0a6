/** The limits that the configuration sets for a node: channels, consumers of a channel, and vhosts. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import amqp from 'amqplib';
import { startApiNode } from '../plugins/management/support/api.ts';

test('channel_max_per_node counts the open channels of all connections', async (t) => {
  const { amqpUrl } = await startApiNode(t, { config: { channel_max_per_node: 2 } });
  const [first, second, third] = [
    await amqp.connect(amqpUrl),
    await amqp.connect(amqpUrl),
    await amqp.connect(amqpUrl),
  ];
  await first.createChannel();
  const channel = await second.createChannel();
  const failed = once(third, 'error');
  await assert.rejects(third.createChannel());
  assert.match(
    String(await failed),
    /530.*channels opened on node '.+' has reached the maximum allowed limit of \(2\)/,
  );
  await Promise.all([first.close(), channel.close()]);
  await second.createChannel();
  await second.createChannel();
  await second.close();
});

test('consumer_max_per_channel counts the current consumers of one channel', async (t) => {
  const { amqpUrl } = await startApiNode(t, { config: { consumer_max_per_channel: 1 } });
  const connection = await amqp.connect(amqpUrl);
  const failed = once(connection, 'error');
  const [first, second] = [await connection.createChannel(), await connection.createChannel()];
  await first.assertQueue('q');
  await first.cancel((await first.consume('q', () => {})).consumerTag);
  await first.consume('q', () => {});
  await second.consume('q', () => {});
  await assert.rejects(first.consume('q', () => {}));
  assert.match(String(await failed), /530.*reached maximum \(1\) of consumers per channel/);
});

test('the default prefetch limits consumers until the client sets its own', async (t) => {
  const { amqpUrl } = await startApiNode(t, { config: { 'warren.default_consumer_prefetch': 2 } });
  const connection = await amqp.connect(amqpUrl);
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue('q');
  for (let i = 0; i < 5; i++) channel.sendToQueue('q', Buffer.from('m'));
  await channel.waitForConfirms();
  const waitingAfterConsume = async (count: number): Promise<number> => {
    await new Promise((resolve) => void channel.consume('q', () => --count === 0 && resolve(null)));
    return (await channel.checkQueue('q')).messageCount;
  };
  assert.equal(await waitingAfterConsume(2), 3);
  await channel.prefetch(0);
  assert.equal(await waitingAfterConsume(3), 0);
  await connection.close();
});

test('vhost_max refuses a further vhost, also in an import, but not changes of existing ones', async (t) => {
  const { api } = await startApiNode(t, { config: { vhost_max: 2 } });
  await api.ok('PUT', '/api/vhosts/second');
  await api.ok('POST', '/api/definitions', { vhosts: [{ name: 'second' }] });
  const refused = [
    await api.request('PUT', '/api/vhosts/third'),
    await api.request('POST', '/api/definitions', { vhosts: [{ name: 'third' }] }),
  ];
  for (const { status, text } of refused) assert.match(`${status} ${text}`, /^400.*vhost limit of 2 is reached/);
  await api.ok('DELETE', '/api/vhosts/second');
  await api.ok('PUT', '/api/vhosts/third');
});

test('limits and disabled types refuse new queues and exchanges, also in an import, but not existing ones', async (t) => {
  const disabled = { 'queue_types.quorum.enabled': false, 'exchange_types.local_random.enabled': false };
  const config = { cluster_queue_limit: 2, cluster_exchange_limit: 9, ...disabled };
  const { api, amqpUrl } = await startApiNode(t, { config });
  const refuses = async (kind: string, items: readonly { name: string }[], reason: RegExp): Promise<void> => {
    const imported = await api.request('POST', '/api/definitions/%2F', { [kind]: items });
    assert.match(`${imported.status} ${imported.text}`, new RegExp(`^400 .*${reason.source}`));
  };
  const queue = (name: string, type = 'classic') => ({ name, durable: true, arguments: { 'x-queue-type': type } });
  const exchange = (name: string, type = 'direct') => ({ name, type, durable: true });
  await refuses('queues', [queue('q', 'quorum')], /queue_types.quorum.enabled is false/);
  await refuses('exchanges', [exchange('x', 'x-local-random')], /disabled by configuration/);
  await refuses('queues', [queue('a'), queue('b'), queue('c')], /'c': queue limit in cluster \(2\)/);
  await refuses('exchanges', [exchange('a'), exchange('b'), exchange('c')], /'c'.*exchange limit of 9/);
  const fitting = { queues: [queue('a'), queue('b')], exchanges: [exchange('a'), exchange('b')] };
  for (const _ of [1, 2]) await api.ok('POST', '/api/definitions/%2F', fitting);

  const connection = await amqp.connect(amqpUrl);
  const channel = async () => (await connection.createChannel()).on('error', () => {});
  await (await channel()).assertQueue('a');
  await (await channel()).assertExchange('a', 'direct');
  await assert.rejects((await channel()).assertQueue('c'), /406.*queue limit in cluster/);
  await assert.rejects((await channel()).assertQueue('c', queue('c', 'quorum')), /406.*queue_types.quorum/);
  await assert.rejects((await channel()).assertExchange('c', 'direct'), /406.*exchange limit of 9 is reached/);
  await connection.close();
});
