/** What an operator's actions promise, through nodes that do not lead the queues. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { backup, savedTexts } from '../admin/backup/support.ts';
import { runSteps } from '../plugins/management/administration/steps.ts';
import { testLists } from '../plugins/management/messages/lists.ts';
import { testPromises } from '../plugins/management/messages/promises.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { clientOf, control, LocalCluster, PATIENT_CLUSTER } from './support/local-cluster.ts';

test('each operation with a message in each list, through another node and after a failover', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second, third] = await cluster.start();
  const api = new ApiClient(second!.ports.management!);
  const { channel } = await clientOf(context, third!);
  await testLists(
    context,
    { api, channel },
    {
      node: first!.nodeName,
      fail: () => cluster.end(first!, 'SIGKILL'),
      backUp: async () => savedTexts(await backup(second!)),
    },
  );
});

test('actions do what they promise in a cluster', async (context) => {
  const [first, second, third] = await new LocalCluster(context).start(...PATIENT_CLUSTER);
  const api = new ApiClient(second!.ports.management!);
  await testPromises(context, {
    api,
    otherApi: new ApiClient(third!.ports.management!),
    channel: (await clientOf(context, first!)).channel,
    amqpUrl: `amqp://127.0.0.1:${third!.ports.amqp}`,
  });

  await context.test('a policy that names no member is refused if it would remove mirrors', async () => {
    const replicaCount = async () =>
      (await api.ok('GET', '/api/queues/%2F/mirrored?columns=replicas')).replicas?.length;
    const named = (...names: string[]) => ({
      pattern: '^mirrored$',
      definition: { 'ha-mode': 'nodes', 'ha-params': names },
    });
    const preview = ({ pattern, definition }: ReturnType<typeof named>) =>
      `GET /preview/policies/%2F/ha?${new URLSearchParams({ pattern, definition: JSON.stringify(definition) })}`;
    await api.ok('PUT', '/api/policies/%2F/ha', named(first!.nodeName, second!.nodeName));
    await api.ok('PUT', '/api/queues/%2F/mirrored', {});
    await eventually(2, replicaCount);
    const loss = /1 queue \(.*mirrored.*\) would lose all mirrors/;
    await runSteps(api, [
      [preview(named('typo')), null, 400, loss],
      ['PUT /policies/%2F/ha', named('typo'), 400, loss],
      ['PUT /policies/%2F/higher', { ...named('typo'), priority: 1 }, 400, loss],
      ['POST /definitions/%2F', { policies: [{ name: 'ha', ...named('typo') }] }, 400, loss],
      ['PUT /policies/%2F/lower', { ...named('typo'), priority: -1 }, 201],
    ]);
    const { effects } = await api.ok('GET', `/api${preview(named(first!.nodeName, 'typo')).slice('GET '.length)}`);
    assert.match(effects[0].sentence, /^ha-params names 'typo', which is not a member/);
    assert.equal(await replicaCount(), 2);
  });

  await context.test('a disk alarm of another node is explained with the free space and the limit', async () => {
    await control(third!, 'set_disk_free_limit', '1000000GB');
    await eventually(true, async () =>
      /\d MB are free, and disk_free_limit is 1000000000 MB/.test(
        (await api.request('GET', '/api/explain/cluster')).text,
      ),
    );
  });
});
