/** What the broker publishes itself waits for a queue that is down, on three real nodes. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { test } from 'node:test';
import { serve } from '../plugin-host/tasks/connector.ts';
import { connect5, receiveTexts, subscriberOf, willOf } from '../plugins/mqtt/support/sessions.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, type LocalNode, publish, take } from './support/local-cluster.ts';

type Nodes = readonly [LocalNode, LocalNode, LocalNode];

const column = async (node: LocalNode, queue: string, name: string): Promise<string | undefined> => {
  const rows = (await control(node, 'list_queues', '-s', 'name', name)).trim().split('\n');
  return rows.map((row) => row.split('\t')).find(([first]) => first === queue)?.[1];
};

test('wills, notifications, events and dead letters reach queues whose node restarts, or that are replaced', async (context) => {
  const listeners = new Set<Socket>();
  const database = createServer((socket) => {
    socket.on('error', () => {}).on('close', () => listeners.delete(socket));
    socket.on('data', (chunk) => {
      socket.write('Z\0\0\0\x05I');
      if (chunk.includes('LISTEN')) listeners.add(socket);
    });
  });
  const port = await serve(context, database);
  const cluster = new LocalCluster(context);
  const settings = { host: '127.0.0.1', port };
  const [first, second, third] = (await cluster.start(
    ...Object.entries(settings).map(([key, value]) => `--set=plugins.pgsql_listen_exchange.${key}=${value}`),
  )) as Nodes;
  await Promise.all([second, third].map((node) => control(node, 'plugins', 'enable', 'rabbitmq_event_exchange')));
  const { model, channel: onFirst } = await clientOf(context, first);
  const { channel } = await clientOf(context, second);
  await channel.assertExchange('db', 'x-pgsql-listen');
  for (const queue of ['restarted', 'replaced']) {
    await onFirst.assertQueue(queue);
    for (const exchange of ['amq.topic', 'db', 'amq.direct']) await onFirst.bindQueue(queue, exchange, 'key');
    await channel.bindQueue(queue, 'amq.rabbitmq.event', 'policy.set');
  }
  await channel.assertQueue('source', { messageTtl: 0, deadLetterExchange: 'amq.direct', deadLetterRoutingKey: 'key' });
  const watcher = await subscriberOf(second.ports.mqtt, 'key');
  await model.close();
  await cluster.end(first, 'SIGTERM');
  await eventually('down', () => column(second, 'restarted', 'state'));

  for (const text of bodies(20)) (await connect5(third.ports.mqtt, { will: willOf('key', text) })).socket.destroy();
  assert.equal(new Set(await receiveTexts(watcher, 20)).size, 20, 'other subscribers do not wait');
  await publish(channel, 'source', bodies(20));
  await eventually(20, async () => (await channel.checkQueue('source')).messageCount);
  await eventually(true, async () =>
    /"channels":1|channels.1/.test(await control(second, 'list_tasks', '--formatter=json')),
  );
  const [listener] = listeners;
  for (let i = 0; i < 20; i++) listener!.write('A\0\0\0\x11....key\0text\0');
  await eventually(true, async () =>
    /"notifications":20/.test(await control(second, 'list_tasks', '--formatter=json')),
  );
  const closed = once(listener!, 'close');
  await control(second, 'set_policy', 'db', '^db$', '{"pgsql-listen-dbname":"other"}', '--apply-to', 'exchanges');
  await closed;

  await channel.deleteQueue('replaced');
  await channel.assertQueue('replaced');
  await eventually('61', () => column(second, 'replaced', 'messages'));
  cluster.startEnded();
  await eventually('61', () => column(second, 'restarted', 'messages'));
  assert.equal((await take(channel, 'restarted', 61)).length, 61);
});

test('a will that waits for a queue outlasts its own node, and is not repeated when its client returns', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second, third] = (await cluster.start()) as Nodes;
  const { model, channel } = await clientOf(context, first);
  await channel.assertQueue('wills');
  await channel.bindQueue('wills', 'amq.topic', 'key');
  await model.close();
  await cluster.end(first, 'SIGTERM');
  await eventually('down', () => column(second, 'wills', 'state'));
  const watcher = await subscriberOf(second.ports.mqtt, 'key');
  const ids = ['returns', 'returns elsewhere', 'stays away'];
  for (const [i, clientId] of ids.entries()) {
    const { socket } = await connect5(third.ports.mqtt, { clientId, will: willOf('key', clientId) });
    if (i > 0) await (await connect5((i === 1 ? third : second).ports.mqtt, { clientId: ids[i - 1]! })).disconnect();
    socket.destroy();
    assert.deepEqual(await receiveTexts(watcher, 1), [clientId]);
  }
  await cluster.end(third, 'SIGTERM');
  await cluster.stop();
  const [again] = (await cluster.start()) as Nodes;
  const { channel: reader } = await clientOf(context, again);
  await eventually(true, async () => {
    const got = await reader.get('wills');
    return got !== false && `${got.content}` === 'stays away';
  });
});

test('events that wait for a queue outlast an orderly restart of their nodes, and arrive once', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second, third] = (await cluster.start()) as Nodes;
  for (const node of cluster.nodes) await control(node, 'plugins', 'enable', 'rabbitmq_event_exchange');
  for (const [queue, node] of [
    ['down', first],
    ['up', second],
  ] as const) {
    const { model, channel } = await clientOf(context, node);
    await channel.assertQueue(queue);
    await channel.bindQueue(queue, 'amq.rabbitmq.event', 'policy.set');
    await model.close();
  }
  await cluster.end(first, 'SIGTERM');
  await eventually('down', () => column(second, 'down', 'state'));
  for (const name of bodies(20)) await control(third, 'set_policy', name, '^none$', '{"max-length":1}');
  await eventually('20', () => column(second, 'up', 'messages'));
  // One of the two holds the events.
  await cluster.stop();
  const [again] = (await cluster.start()) as Nodes;
  await eventually('20', () => column(again, 'down', 'messages'));
  await cluster.stop();
  const [last] = (await cluster.start()) as Nodes;
  await control(last, 'set_policy', 'last', '^none$', '{"max-length":1}');
  const { channel } = await clientOf(context, last);
  for (const queue of ['down', 'up']) {
    const names: string[] = [];
    await channel.consume(queue, (message) => names.push(message?.properties.headers?.['name']));
    await eventually([...bodies(20), 'last'], () => names);
  }
});
