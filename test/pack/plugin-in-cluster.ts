/** Uses the example plugin with amqplib on three real nodes: one lacks it at first, and one is killed. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { clientOf, control, LocalCluster, type LocalNode, take } from '../clustered/support/local-cluster.ts';
import { eventually } from '../support/wait-for.ts';

/** @param program `bin/warren` of the installed package @param directory the plugins directory */
export async function usePrefixExchange(context: TestContext, program: string, directory: string): Promise<void> {
  const cluster = new LocalCluster(context, program);
  const nodes = await cluster.start(`--set=warren.plugins_dir=${directory}`);
  const [first, second, third] = nodes as readonly [LocalNode, LocalNode, LocalNode];
  /** Publishes the routing key as the body. Resolves with the confirm. */
  const publish = async (node: LocalNode, exchange: string, key: string): Promise<void> => {
    const { channel } = await clientOf(context, node);
    await new Promise<void>((resolve, reject) => {
      channel.on('error', reject);
      channel.publish(exchange, key, Buffer.from(key), { persistent: true }, (error) =>
        error ? reject(error) : resolve(),
      );
    });
  };
  const untilDeclared = (node: LocalNode): Promise<void> =>
    eventually(true, async () => (await control(node, 'list_bindings')).includes('all-calls'));

  // A new cluster enables its features a moment after its start.
  await eventually(false, async () => (await control(first, 'list_feature_flags', 'state')).includes('disabled'));
  for (const node of [first, second]) await control(node, 'plugins', 'enable', 'prefix-exchange');
  const { channel } = await clientOf(context, first);
  await channel.assertExchange('calls', 'x-prefix');
  for (const key of ['+4', '+44']) {
    await channel.assertQueue(key, { arguments: { 'x-queue-type': 'quorum' } });
    await channel.bindQueue(key, 'calls', key);
  }
  await channel.assertExchange('all-calls', 'fanout');
  await channel.bindExchange('calls', 'all-calls', '');
  await Promise.all(nodes.map(untilDeclared));
  await publish(first, 'calls', '+441');
  await publish(second, 'all-calls', '+491');

  await assert.rejects(publish(third, 'calls', '+440'), /406.*x-prefix/);
  await assert.rejects(publish(third, 'all-calls', '+440'), /nack/);
  await control(third, 'plugins', 'enable', 'prefix-exchange');
  await publish(third, 'all-calls', '+442');

  process.kill(first.pid, 'SIGKILL');
  await publish(second, 'calls', '+443');
  await publish(third, 'calls', '+492');
  await publish(await cluster.restarted(first), 'calls', '+444');

  const consumer = (await clientOf(context, second)).channel;
  const bodiesOf = async (queue: string, count: number) => (await take(consumer, queue, count)).map(([body]) => body);
  assert.deepEqual(await bodiesOf('+44', 4), ['+441', '+442', '+443', '+444']);
  assert.deepEqual(await bodiesOf('+4', 2), ['+491', '+492']);
}
