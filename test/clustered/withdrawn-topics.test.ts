/** Suspended bindings on three real processes of which one stops, and in a backup of them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { backup, drainTexts, QUORUM, restore, run, startNode } from '../admin/backup/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { clientOf, control, LocalCluster, type LocalNode, PATIENT_CLUSTER } from './support/local-cluster.ts';

test('a binding is suspended on a node that was down and after a restore, until another user binds it', async (t) => {
  const cluster = new LocalCluster(t);
  const [first, second, third] = await cluster.start(...PATIENT_CLUSTER);
  assert.ok(first && second && third);
  const api = new ApiClient(first.ports.management);
  await api.ok('PUT', '/api/users/ann', { password: 'pw', tags: 'management' });
  await api.ok('PUT', '/api/permissions/%2F/ann', { configure: '.*', write: '.*', read: '.*' });
  await api.ok('PUT', '/api/queues/%2F/feed', { durable: true, ...QUORUM });
  for (const routing_key of ['news', 'secret'])
    await api.as('ann', 'pw').ok('POST', '/api/bindings/%2F/e/amq.topic/q/feed', { routing_key });
  const routedBy = async (node: LocalNode): Promise<string[]> => {
    const { channel } = await clientOf(t, node);
    for (const key of ['secret', 'news']) channel.publish('amq.topic', key, Buffer.from(key));
    await channel.waitForConfirms();
    return drainTexts(channel, 'feed');
  };
  const secretOn = async (node: LocalNode) =>
    /^secret\t(.*)$/m.exec(await control(node, 'list_bindings', 'routing_key', 'user', 'suspended'))?.[1];

  await cluster.end(third, 'SIGTERM');
  const { channel } = await clientOf(t, second);
  await channel.consume('feed', () => {}, { consumerTag: 'audit' });
  const { errors } = await run(second, ['set_topic_permissions', 'ann', 'amq.topic', '', '^news']);
  assert.match(errors, /Warning: Suspends the binding of user 'ann' .* key 'secret'\. .* 'audit of guest'/);
  await channel.close();
  const returned = await cluster.restarted(third);
  await eventually('ann\ttrue', () => secretOn(returned));
  assert.deepEqual(await routedBy(returned), ['news']);
  assert.match(await control(returned, 'status'), /a topic permission suspends the binding of user 'ann'/);

  const copy = await startNode(t);
  const file = await backup(first);
  for (const options of [['--dry-run'], []]) {
    const result = await restore(copy, file, null, ...options);
    assert.equal(result.code, 0);
    assert.match(result.errors, /Warning: In vhost '\/': Suspends the binding of user 'ann'/);
  }
  assert.deepEqual(await routedBy(copy), ['news']);

  await api.ok('POST', '/api/bindings/%2F/e/amq.topic/q/feed', { routing_key: 'secret' });
  await eventually('guest\tfalse', () => secretOn(returned));
  assert.deepEqual(await routedBy(returned), ['secret', 'news']);
});
