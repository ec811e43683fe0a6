/** Exchange types of plugins on three real nodes: every node routes alike, also after it has missed changes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { writeFiles } from '../plugin-host/support.ts';
import { assertHashed, declareHashed } from '../support/hashed-keys.ts';
import { eventually } from '../support/wait-for.ts';
import { clientOf, control, LocalCluster } from './support/local-cluster.ts';

test('a key goes to the same queue on every node, while a node is down, and after a restart', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second, third] = await cluster.start();
  process.kill(third!.pid, 'SIGKILL');
  await declareHashed((await clientOf(context, first!)).channel);
  await assertHashed((await clientOf(context, second!)).channel);
  await cluster.stop();
  for (const node of await cluster.start()) await assertHashed((await clientOf(context, node)).channel);
});

test('each node routes by its own queues and its own plugins, and refuses a type that it lacks', async (context) => {
  const directory = writeFiles({
    'first.js': `export default { name: 'first', api: 1, start: (host) => host.exchangeType({
      name: 'x-first',
      createTable(exchange, createIndex) {
        const index = createIndex('topic');
        return { add: index.add, remove: index.remove, match: (key, route) => route.take(index.find(key)[0]) };
      },
    }) };`,
  });
  const nodes = await new LocalCluster(context).start(`--set=warren.plugins_dir=${directory}`);
  const channels = await Promise.all(nodes.map(async (node) => (await clientOf(context, node)).channel));
  const send = (i: number, exchange: string): Promise<void> => {
    channels[i]!.publish(exchange, 'k', Buffer.from(`from ${i}`));
    return channels[i]!.waitForConfirms();
  };
  const next = async (queue: string) => {
    const message = await channels[0]!.get(queue, { noAck: true });
    return message && String(message.content);
  };

  await channels[0]!.assertExchange('near', 'x-local-random');
  for (const [i, channel] of channels.entries()) {
    await channel.assertQueue(`on ${i}`);
    await channel.bindQueue(`on ${i}`, 'near', '');
  }
  for (const i of [0, 1, 2, 0, 1, 2]) {
    await send(i, 'near');
    assert.equal(await next(`on ${i}`), `from ${i}`);
  }

  await control(nodes[0]!, 'plugins', 'enable', 'first');
  await channels[0]!.assertExchange('x', 'x-first');
  await channels[0]!.bindQueue('on 2', 'x', '#');
  await channels[0]!.bindExchange('x', 'amq.fanout', '');
  await send(0, 'amq.fanout');
  await assert.rejects(send(1, 'amq.fanout'), /nacked/);
  assert.match(await control(nodes[1]!, 'status'), /exchange 'x' in vhost '\/': type 'x-first'/);
  await control(nodes[1]!, 'plugins', 'enable', 'first');
  await send(1, 'amq.fanout');
  await eventually(2, async () => (await channels[0]!.checkQueue('on 2')).messageCount);
  assert.deepEqual([await next('on 2'), await next('on 2')], ['from 0', 'from 1']);
});
