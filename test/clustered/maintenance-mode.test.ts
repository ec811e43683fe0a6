/** Drains and revives a member of a real cluster, and asks the upgrade checks while another member is down. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { controlOf } from '../cli/support/real-node.ts';
import { eventually } from '../support/wait-for.ts';
import { clientOf, LocalCluster, publish, take } from './support/local-cluster.ts';

test('a drained node gives up clients and leaders, loses nothing, and leads again after revive', async (context) => {
  const [first, second, third] = await new LocalCluster(context).start();
  const control = controlOf(first!.ports.admin, first!.cookieFile);
  const output = async (line: string): Promise<string> => (await control(`-s ${line}`)).out;
  const isLeader = async (queue: string): Promise<boolean> =>
    (await output('list_queues name leader')).includes(`${queue}\t${first!.nodeName}`);
  const quorum = { arguments: { 'x-queue-type': 'quorum' } };
  const { channel } = await clientOf(context, first!);
  const other = (await clientOf(context, second!)).channel;
  await channel.assertQueue('replicated', quorum);
  await channel.assertQueue('single');
  for (const queue of ['replicated', 'single']) await publish(channel, queue, ['kept']);
  await eventually(0, async () => (await control('enable_feature_flag all')).code);
  assert.equal((await control('await_online_quorum_plus_one')).code, 0);

  assert.equal((await control('drain')).code, 0);
  await eventually(false, () => isLeader('replicated'));
  await eventually('guest\n', () => output('list_connections user'));
  await assert.rejects(clientOf(context, first!), /ECONNREFUSED/);
  for (const queue of ['replicated', 'single']) assert.equal((await take(other, queue, 1))[0]![0], 'kept');

  assert.equal((await control('revive')).code, 0);
  await (await clientOf(context, first!)).channel.assertQueue('later', quorum);
  await eventually(true, () => isLeader('later'));
  assert.equal(await output('close_all_connections --global bye'), 'Closed 1 connections\n');

  await (await clientOf(context, third!)).channel.assertQueue('stranded');
  process.kill(third!.pid, 'SIGKILL');
  await eventually('stranded\n', () => output('list_unresponsive_queues'));
  await eventually(true, async () =>
    /'later' .* unavailable/.test((await control('check_if_node_is_quorum_critical')).err),
  );
  await eventually(true, async () => /time is up/.test((await control('await_online_quorum_plus_one -t 1')).err));
  assert.equal((await control('check_alarms')).code, 0);
});
