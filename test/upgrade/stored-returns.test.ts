/**
 * Goal: returns are recorded only when every node can read them. Method: messages return to their positions in a mixed
 * cluster, in a held one that is then rolled back, and in an upgraded one that is then restarted.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, type GetMessage } from 'amqplib';
import { FEATURE_LEVEL } from '../../cluster/metadata/features.ts';
import { publish } from '../clustered/support/local-cluster.ts';
import { eventually } from '../support/wait-for.ts';
import { formatOf, HOLD, startOldCluster, type UpgradedNode } from './node.ts';
import { oldRelease } from './old-release.ts';

const ARGUMENTS = { 'x-queue-type': 'quorum', 'x-delivery-limit': 100 };

/** Returns the queue's message twice: by a reject, and by the end of the channel. Returns its count before that. */
async function returnTwice(node: UpgradedNode, queue: string): Promise<number> {
  const model = await connect(node.url);
  const channel = await model.createConfirmChannel();
  const take = async (): Promise<GetMessage> => {
    let got: GetMessage | false = false;
    await eventually(true, async () => (got = await channel.get(queue)) !== false);
    return got as unknown as GetMessage;
  };
  const first = await take();
  channel.reject(first, true);
  await take();
  await channel.close();
  const next = await model.createConfirmChannel();
  await eventually(1, async () => (await next.checkQueue(queue)).messageCount);
  await model.close();
  return first.properties.headers?.['x-delivery-count'] ?? 0;
}

test('delivery counts survive a restart once every node is upgraded, and no earlier release gets a requeue', async (context) => {
  const old = oldRelease('level8');
  const nodes = await startOldCluster(context, 3, old);
  const [first, second, last] = nodes;
  assert.ok(first !== undefined && second !== undefined && last !== undefined);
  const restart = (node: UpgradedNode, program: string | null) =>
    node.stop().then(() => node.start(program, program === null ? HOLD : {}));
  const returnAll = async (): Promise<void> => {
    for (const queue of ['new', 'old']) for (const node of [first, last]) await returnTwice(node, queue);
  };
  await restart(first, null);
  for (const [queue, node] of Object.entries({ new: first, old: last })) {
    const model = await connect(node.url);
    const channel = await model.createConfirmChannel();
    await channel.assertQueue(queue, { arguments: ARGUMENTS });
    await publish(channel, queue, ['job']);
    await model.close();
  }
  await returnAll();

  for (const node of [second, last]) await restart(node, null);
  await returnAll();
  await restart(first, old);
  await returnAll();
  for (const { log } of nodes) assert.doesNotMatch(log, /unknown kind|malformed/);

  await restart(first, null);
  await eventually('', () => first.control('enable_feature_flag', 'all').catch(String));
  await eventually([FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL], async () => nodes.map(formatOf));
  const count = await returnTwice(last, 'new');
  await Promise.all(nodes.map((node) => node.stop()));
  await Promise.all(nodes.map((node) => node.start(null)));
  assert.equal(await returnTwice(second, 'new'), count + 2);
});
