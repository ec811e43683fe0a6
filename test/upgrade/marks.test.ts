/** Goal: while the cluster has a node of 0.17.0, a mark spares the later messages or is refused, whichever node gets it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withChannel } from '../chaos/clients.ts';
import { controlVerbosely } from '../clustered/support/local-cluster.ts';
import { fill, numbers } from '../plugins/management/messages/support.ts';
import { startOldCluster } from './node.ts';
import { oldRelease } from './old-release.ts';

test('a mark loses no later message in a cluster of two releases', async (context) => {
  const [old, upgraded] = await startOldCluster(context, 2, oldRelease('level21'));
  await upgraded!.stop();
  await upgraded!.start(null);
  for (const [index, [leader, asked]] of [
    [old!, upgraded!],
    [upgraded!, old!],
  ].entries()) {
    await withChannel(leader!.url, async (channel) => {
      const queue = `q${index}`;
      const length = async () => (await channel.checkQueue(queue)).messageCount;
      const markOf = (text: string) => /--until (\S+)/.exec(text)?.[1];
      await channel.assertQueue(queue);
      await fill(channel, queue, numbers(3));
      const until = markOf(
        await controlVerbosely(asked!.ready, 'delete_messages', queue, '--count', '9', '--dry-run'),
      )!;
      const ofPurge = markOf(await controlVerbosely(asked!.ready, 'purge_queue', queue, '--dry-run'));
      assert.equal(ofPurge === undefined, asked === upgraded);
      await fill(channel, queue, ['later']);
      for (const node of [leader!, asked!])
        await assert.rejects(node.control('purge_queue', queue, '--until', ofPurge ?? until));
      await assert.rejects(leader!.control('delete_messages', queue, '--count', '9', '--until', until), /dry run/);
      assert.equal(await length(), 4);
      await asked!.control('delete_messages', queue, '--count', '9', '--until', until);
      assert.equal(await length(), 1);
    });
  }
});
