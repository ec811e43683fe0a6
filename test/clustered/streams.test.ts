/** Streams on three real nodes: failovers, replicas that catch up, and nodes without a replica. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { eventually, waitFor } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, type LocalNode, publish } from './support/local-cluster.ts';

const STREAM = { 'x-queue-type': 'stream', 'x-stream-max-segment-size-bytes': 200_000 };

/** Starts a consumer. The list gets `offset body` for each delivery. */
async function follow(context: TestContext, node: LocalNode, queue: string): Promise<string[]> {
  const { channel } = await clientOf(context, node);
  const seen: string[] = [];
  await channel.prefetch(200);
  await channel.consume(
    queue,
    (message) => {
      seen.push(`${message?.properties.headers?.['x-stream-offset']} ${message?.content.toString().trimEnd()}`);
      if (message !== null) channel.ack(message);
    },
    { arguments: { 'x-stream-offset': 'first' } },
  );
  return seen;
}

const numbered = (texts: readonly string[]): string[] => texts.map((text, offset) => `${offset} ${text}`);

/** Returns the name of the leader's node, and the number of replicas that are online. */
async function placeOf(node: LocalNode, queue: string): Promise<{ leader: string; isComplete: boolean }> {
  const rows = JSON.parse(await control(node, 'list_queues', '--formatter=json', 'name', 'leader', 'online', 'state'));
  const { leader, online, state } = rows.find(({ name }: { name: string }) => name === queue);
  return { leader, isComplete: online?.length === 3 && state === 'running' };
}

test('each leader in turn is killed: clients of the other nodes get every message once, at the same offset', async (t) => {
  const cluster = new LocalCluster(t);
  const nodes = [...(await cluster.start())];
  const { channel: admin } = await clientOf(t, nodes[0]!);
  await admin.assertQueue('log', { arguments: STREAM });
  await admin.assertQueue('single', { arguments: { ...STREAM, 'x-initial-cluster-size': 1 } });
  await publish((await clientOf(t, nodes[1]!)).channel, 'single', bodies(100));
  const withoutReplica = await follow(t, nodes[2]!, 'single');
  await eventually(numbered(bodies(100)), () => withoutReplica);

  const sent: string[] = [];
  for (let round = 0; round < 3; round++) {
    await eventually(true, async () => (await placeOf(nodes[0]!, 'log')).isComplete);
    const { leader } = await placeOf(nodes[0]!, 'log');
    const index = nodes.findIndex(({ nodeName }) => nodeName === leader);
    const [publishing, consuming] = nodes.filter((_, i) => i !== index);
    const seen = await follow(t, consuming!, 'log');
    const { channel } = await clientOf(t, publishing!);
    for (let burst = 0; burst < 10; burst++) {
      // More than a leader keeps in memory, so the node that returns fetches from the files.
      const texts = bodies(300).map((text) => `${text} of ${round}.${burst}`);
      sent.push(...texts);
      const confirmed = publish(
        channel,
        'log',
        texts.map((text, i) => text.padEnd(i === 0 ? 700_000 : 1000)),
      );
      if (burst === 4) {
        await waitFor(() => seen.length > sent.length - texts.length);
        process.kill(nodes[index]!.pid, 'SIGKILL');
      }
      await confirmed;
    }
    await eventually(sent.length, () => seen.length);
    assert.deepEqual(seen, numbered(sent));
    nodes[index] = await cluster.restarted(nodes[index]!);
  }
});
