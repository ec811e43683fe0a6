/** Exchanges with state on three real nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientOn, keyed } from '../plugins/stateful/support.ts';
import { sampleOf } from '../support/case-count.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster } from './support/local-cluster.ts';

for (const type of sampleOf(['x-lvc', 'x-recent-history', 'x-message-deduplication'])) {
  test(`${type}: the state and each confirmed message survive a kill of the task's node`, async (context) => {
    const nodes = await new LocalCluster(context).start();
    const first = clientOn((await clientOf(context, nodes[0]!)).channel);
    await first.channel.assertExchange('x', type, { arguments: { 'x-cache-size': 10_000 } });
    const status = async () => JSON.parse(await control(nodes[0]!, 'list_tasks', '--formatter', 'json'))[0];
    await eventually('running', async () => (await status())?.state);
    const { node: owner } = await status();
    const survivor = nodes.find(({ nodeName }) => nodeName !== owner)!;
    const { channel, send, read, replayOf } = clientOn((await clientOf(context, survivor)).channel);
    await channel.assertQueue('all', { arguments: { 'x-queue-type': 'quorum' } });
    for (const key of ['k', '']) await channel.bindQueue('all', 'x', key);
    await send('x', 'early', { ...keyed('early'), CC: ['early', 'deleted'] }, 'k');
    await eventually(1, async () => (await channel.checkQueue('all')).messageCount);
    if (type === 'x-lvc') await control(survivor, 'delete_last_value', 'x', 'deleted');

    const sent = bodies(5000);
    await Promise.all(sent.map((body) => send('x', body, keyed(body), 'k')));
    process.kill(nodes.find(({ nodeName }) => nodeName === owner)!.pid, 'SIGKILL');

    if (type === 'x-message-deduplication') {
      await Promise.all(['early', ...sent].map((body) => send('x', 'duplicate', keyed(body))));
    }
    assert.deepEqual(await read('x', 'all'), ['early', ...sent]);
    if (type === 'x-recent-history') assert.deepEqual(await replayOf('x'), sent.slice(-20));
    if (type === 'x-lvc') assert.deepEqual(await replayOf('x', 'early', 'deleted', 'k'), ['early', sent.at(-1)]);
  });
}
