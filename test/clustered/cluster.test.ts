/**
 * Three real nodes from `npm run cluster`, used with amqplib. A client sees the same queues on every node, also after
 * nodes are killed.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, type LocalNode, publish, take } from './support/local-cluster.ts';

test('a queue declared on one node is used from the two others, in order, and survives kill -9 of all three', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second, third] = await cluster.start();
  const onFirst = await clientOf(context, first!);
  const onSecond = await clientOf(context, second!);
  const onThird = await clientOf(context, third!);
  await onFirst.channel.assertQueue('orders', { durable: true });
  // After declare-ok, every node has the queue.
  await publish(onSecond.channel, 'orders', bodies(200));
  const taken = await take(onThird.channel, 'orders', 200);
  assert.deepEqual(
    taken,
    bodies(200).map((body) => [body, false]),
  );

  // When the consumer's node dies, its unacknowledged messages are requeued and marked as redelivered.
  process.kill(third!.pid, 'SIGKILL');
  const again = await take(onSecond.channel, 'orders', 200);
  assert.deepEqual(
    again,
    bodies(200).map((body) => [body, true]),
  );

  // The two remaining nodes continue.
  await onSecond.channel.assertQueue('later', { durable: true });
  await publish(onFirst.channel, 'later', bodies(10));

  for (const node of [first!, second!]) process.kill(node.pid, 'SIGKILL');
  await cluster.stop();
  const nodes = await cluster.start();
  const after = await clientOf(context, nodes[2]!);
  assert.equal((await after.channel.checkQueue('orders')).messageCount, 200);
  assert.equal((await after.channel.checkQueue('later')).messageCount, 10);
});

test('when the node of a queue dies, clients on other nodes get errors, and its messages are there after a restart', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second] = await cluster.start();
  const onFirst = await clientOf(context, first!);
  const onSecond = await clientOf(context, second!);
  await onFirst.channel.assertQueue('q', { durable: true });
  await onFirst.channel.assertQueue('mine', { exclusive: true });
  await publish(onSecond.channel, 'q', ['kept']);
  const received: (string | undefined)[] = [];
  await onSecond.channel.consume('q', (message) => received.push(message?.content.toString()));
  await eventually(['kept'], () => received);
  process.kill(first!.pid, 'SIGKILL');
  onSecond.channel.sendToQueue('q', Buffer.from('refused'), { persistent: true });
  await assert.rejects(onSecond.channel.waitForConfirms(), /nacked/);
  assert.deepEqual(received, ['kept'], 'the consumer is not cancelled');
  await assert.rejects(
    control(second!, 'purge_queue', 'q'),
    /home node 'warren1@localhost' of durable queue 'q' in vhost '\/' is down or inaccessible/,
  );
  // The exclusive queue of the dead node is deleted, and its name is free.
  await eventually('q\tdown\n', () => control(second!, 'list_queues', '-s', 'name', 'state'));
  const next = await clientOf(context, second!);
  await next.channel.assertQueue('mine', { exclusive: true });
  await cluster.stop();
  const nodes = await cluster.start();
  const after = await clientOf(context, nodes[1]!);
  assert.deepEqual(await take(after.channel, 'q', 1), [['kept', true]]);
});

test('operators see the whole cluster from each node, and can remove a dead one', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second, third] = await cluster.start();
  const onSecond = await clientOf(context, second!);
  const onThird = await clientOf(context, third!);
  await onSecond.channel.assertQueue('on-second', { durable: true });
  await onThird.channel.assertQueue('on-third', { durable: true });
  await publish(onSecond.channel, 'on-third', bodies(7));
  await onSecond.channel.consume('on-second', () => {});
  const cancelled = new Promise<void>((resolve) => {
    void onSecond.channel.consume('on-third', (message) => message === null && resolve(), { consumerTag: 'waiting' });
  });
  await control(first!, 'await_online_nodes', '3');
  const flags = await control(third!, 'list_feature_flags', '-s');
  assert.match(flags, /^random_exchange\tenabled$/m);
  assert.doesNotMatch(flags, /disabled/);
  const columns = ['name', 'messages', 'consumers', 'state', 'pid'];
  const headers = `${columns.join('\t')}\n`;
  const rows = (await control(first!, 'list_queues', 'name', 'pid')).split('\n').sort();
  assert.deepEqual(
    rows.filter((row) => row.startsWith('on-')).map((row) => row.replace(/\.\d+>$/, '')),
    ['on-second\t<warren2@localhost', 'on-third\t<warren3@localhost'],
  );
  const list = async (node: LocalNode): Promise<string> => {
    const text = await control(node, 'list_queues', ...columns);
    return text.replaceAll(/\.\d+>/g, '>');
  };
  const all = `${headers}on-second\t0\t1\trunning\t<warren2@localhost>\non-third\t7\t1\trunning\t<warren3@localhost>\n`;
  await eventually(all, () => list(first!));
  await eventually(all, () => list(third!));
  await eventually('name\tmessages\non-third\t7\n', () => control(third!, 'list_queues', '--local'));
  assert.equal(await control(first!, 'list_queues', '--local'), '');
  await eventually('waiting\ttrue\n', async () => {
    const consumers = await control(first!, 'list_consumers', 'consumer_tag', 'active');
    return `${consumers.split('\n').find((row) => row.startsWith('waiting'))}\n`;
  });
  await eventually('2', async () =>
    String((await control(first!, 'list_connections', '-s', 'name')).split('\n').length - 1),
  );

  process.kill(third!.pid, 'SIGKILL');
  const names = async (key: string): Promise<string> => {
    const status = JSON.parse(await control(second!, 'cluster_status', '--formatter', 'json'));
    return [...status[key]].sort().join();
  };
  assert.equal(await names('disk_nodes'), 'warren1@localhost,warren2@localhost,warren3@localhost');
  await eventually('warren1@localhost,warren2@localhost', () => names('running_nodes'));
  await eventually(
    `${headers}on-second\t0\t1\trunning\t<warren2@localhost>\non-third\t\t\tdown\t<warren3@localhost>\n`,
    () => list(first!),
  );
  await eventually('name\non-third\n', () => control(second!, 'list_queues', '--offline', 'name'));
  await assert.rejects(control(second!, 'forget_cluster_node', 'warren2@localhost'), /must be stopped/);
  const forget = (...flags: string[]) => control(second!, 'forget_cluster_node', ...flags, 'warren3@localhost');
  const deletion = "Deletes queue 'on-third' in vhost '/' with its messages.\n";
  assert.equal(await forget('--dry-run'), deletion);
  assert.equal(await control(second!, 'list_queues', '--offline', 'name'), 'name\non-third\n');
  assert.equal(await forget(), deletion);
  assert.equal(await control(second!, 'list_queues', 'name'), 'name\non-second\n');
  await cancelled;
  assert.equal(await names('disk_nodes'), 'warren1@localhost,warren2@localhost');
});

test('the script restarts a node on new ports if its former port is taken while it starts', async (context) => {
  const cluster = new LocalCluster(context, join(repositoryRoot, 'test/support/broker/displaced-warren.ts'));
  const [before] = await cluster.start();
  process.kill(before!.pid, 'SIGKILL');
  const after = await cluster.restarted(before!);
  assert.notEqual(after.ports.amqp, before!.ports.amqp);
  await clientOf(context, after);
});
