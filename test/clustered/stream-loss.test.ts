/** A node of three loses files of streams: while it is stopped, and while it runs. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, publish } from './support/local-cluster.ts';
import { follow, numbered, placeOf, STREAM } from './support/streams.ts';

test('a leader that has lost the files of a stream fetches them again, and no reader misses a message', async (t) => {
  const cluster = new LocalCluster(t);
  let [node] = await cluster.start();
  const folder = join(cluster.folder, 'data', node!.nodeName.split('@')[0]!, 'streams');
  const segments = (): string[] => readdirSync(folder).filter((name) => name.endsWith('.segment'));
  const { channel } = await clientOf(t, node!);
  await channel.assertQueue('log', { arguments: STREAM });
  await publish(channel, 'log', bodies(100));
  const leadAndRead = async (): Promise<void> => {
    await eventually(true, async () => (await placeOf(node!, 'log')).isComplete && segments().length > 0);
    await eventually(node!.nodeName, async () => {
      await control(node!, 'restart_stream', 'log', '--preferred-leader-node', node!.nodeName).catch(String);
      return (await placeOf(node!, 'log')).leader;
    });
    const seen = await follow(t, node!, 'log');
    await eventually(numbered(bodies(100)), () => seen);
  };
  await leadAndRead();

  await cluster.stop();
  assert.ok(existsSync(join(folder, 'list')));
  rmSync(folder, { recursive: true });
  [node] = await cluster.start();
  await leadAndRead();

  for (const name of segments()) rmSync(join(folder, name));
  await assert.rejects(control(node!, 'scrub'), /segment of stream \d+ is damaged at position \d+ \(ENOENT/);
  await leadAndRead();
});
