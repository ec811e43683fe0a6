/**
 * Goal: an hourly rate of groups holds through a rolling upgrade and a rollback. Method: the body of a job is its group,
 * and jobs run in order, so a job that is delivered shows that those before it must wait.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../cluster/metadata/features.ts';
import { withChannel } from '../chaos/clients.ts';
import { eventually } from '../support/wait-for.ts';
import { formatOf, HOLD, startOldCluster } from './node.ts';
import { OLDEST_LINKED_RELEASE, oldRelease } from './old-release.ts';

const HOURLY = { 'message-group-by': 'header:customer', 'message-group-rate': 1, 'delivery-rate-period': 3_600_000 };

test('a leader of an earlier release, which ignores the key of a group, does not answer with other groups', async (context) => {
  const [leader, upgraded] = await startOldCluster(context, 2, oldRelease(OLDEST_LINKED_RELEASE));
  await upgraded!.stop();
  await upgraded!.start(null);
  await withChannel(leader!.url, async (channel) => {
    await channel.assertQueue('mail', { arguments: { 'x-message-group-by': 'correlation-id' } });
    for (const correlationId of ['a', 'b']) channel.sendToQueue('mail', Buffer.from('x'), { correlationId });
    await channel.waitForConfirms();
    await channel.consume('mail', () => {});
    const find = (key: string) => upgraded!.control('list_message_groups', 'mail', '--key', key);
    await eventually(['b'], async () => (await find('b')).match(/^[ab](?=\t)/gm));
    await assert.rejects(find('c'), /runs an earlier release/);
  });
});

test('a group that was served waits after an upgrade, a rollback and a restart, and a new one only after the rollback', async (context) => {
  const old = oldRelease(OLDEST_LINKED_RELEASE);
  const nodes = await startOldCluster(context, 3, old);
  const first = nodes[0]!;
  const url = `amqp://127.0.0.1:${first.place.amqp}`;
  const roll = async (program: string | null, settings = {}): Promise<void> => {
    for (const node of nodes) {
      await node.stop();
      await node.start(program, settings);
    }
  };
  const expectServed = (expected: string | null, ...customers: readonly string[]) =>
    withChannel(url, async (channel) => {
      await channel.assertQueue('mail', { arguments: { 'x-queue-type': 'quorum' } });
      await channel.purgeQueue('mail');
      for (const customer of customers) channel.sendToQueue('mail', Buffer.from(customer), { headers: { customer } });
      await channel.waitForConfirms();
      const job = await channel.get('mail', { noAck: true });
      assert.equal(job === false ? null : String(job.content), expected);
    });
  await first.control('set_policy', 'hourly', '^mail$', JSON.stringify(HOURLY));
  await expectServed('a', 'a');
  assert.match(await first.control('list_message_groups', 'mail'), /^key\twaiting|^$/); // this warrenctl, and an old node
  await roll(null, HOLD);
  await expectServed('b', 'a', 'b');
  await roll(old);
  await expectServed(null, 'a', 'b', 'c');
  await roll(null);
  await eventually([FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL], async () => nodes.map(formatOf));
  await expectServed('c', 'a', 'c');
  await roll(null);
  await expectServed('d', 'a', 'c', 'd');
});
