/**
 * Goal: a queue that 0.14.0 has declared with `x-message-deduplication` keeps its duplicates and can be declared as before.
 * It refuses new ones only when every node is upgraded, and then also through another node and after a kill of its leader.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ConfirmChannel, connect } from 'amqplib';
import { FEATURE_LEVEL } from '../../cluster/metadata/features.ts';
import { drainTexts } from '../plugins/management/messages/support.ts';
import { eventually } from '../support/wait-for.ts';
import { formatOf, HOLD, startOldCluster, type UpgradedNode } from './node.ts';
import { oldRelease } from './old-release.ts';

const QUORUM = { 'x-queue-type': 'quorum' };
const ARGUMENTS = { ...QUORUM, 'x-message-deduplication': true };

async function using<T>({ url }: UpgradedNode, use: (channel: ConfirmChannel) => Promise<T>): Promise<T> {
  const model = await connect(url);
  return use(await model.createConfirmChannel()).finally(() => model.close());
}

/** Declares the queue in both ways, publishes a key, and returns whether that was confirmed. */
function offer(node: UpgradedNode, key: string): Promise<boolean> {
  return using(node, async (channel) => {
    for (const table of [ARGUMENTS, QUORUM]) await channel.assertQueue('jobs', { arguments: table });
    const options = { persistent: true, headers: { 'x-deduplication-header': key } };
    return new Promise((resolve) => channel.sendToQueue('jobs', Buffer.from(key), options, (error) => resolve(!error)));
  });
}

test('a queue refuses duplicates once every node is upgraded, and keeps those that it has', async (context) => {
  const nodes = await startOldCluster(context, 3, oldRelease('level18'));
  for (const node of nodes) {
    assert.equal(await offer(node, 'old'), true);
    await node.stop();
    await node.start(null, HOLD);
    assert.equal(await offer(node, 'old'), true);
  }
  const [first] = nodes;
  await assert.rejects(first!.control('set_policy', 'p', '^p$', '{"message-deduplication":true}'), /feature flag/);
  await eventually('', () => first!.control('enable_feature_flag', 'all').catch(String));
  await eventually([FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL], async () => nodes.map(formatOf));

  const [{ leader: name }] = JSON.parse(await first!.control('list_queues', 'leader', '--formatter', 'json'));
  const leader = nodes.find(({ ready }) => ready.nodeName === name)!;
  const other = nodes.find((node) => node !== leader)!;
  assert.deepEqual([await offer(other, 'old'), await offer(other, 'new')], [false, true]);
  process.kill(leader.ready.pid, 'SIGKILL');
  assert.deepEqual([await offer(other, 'old'), await offer(other, 'new')], [false, false]);
  assert.deepEqual(await using(other, (channel) => drainTexts(channel, 'jobs')), [...Array(6).fill('old'), 'new']);
});
