/** Streams on three real nodes: failovers, replicas that catch up, and nodes without a replica. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually, waitFor } from '../support/wait-for.ts';
import { bodies, clientOf, LocalCluster, publish } from './support/local-cluster.ts';
import { follow, numbered, placeOf, STREAM } from './support/streams.ts';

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
