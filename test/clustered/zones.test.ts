/** Five real nodes in three zones: their tags, the placement of new queues, `explain` and `rebalance`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, PATIENT_CLUSTER, publish, take } from './support/local-cluster.ts';

const ZONES = ['a', 'a', 'b', 'b', 'c'];

test('replicas are spread over the zones, and rebalance repairs the queues that explain names', async (context) => {
  const nodes = await new LocalCluster(context).start('--nodes=5', `--zones=${ZONES}`, ...PATIENT_CLUSTER);
  const [first, last] = [nodes[0]!, nodes[4]!];
  const names = nodes.map(({ nodeName }) => nodeName);
  const api = new ApiClient(last.ports.management);
  assert.match(await control(last, 'status'), /^Tags\n\naz: c$/m);
  assert.deepEqual((await api.ok('GET', '/api/overview')).node_tags, { az: 'c' });
  assert.deepEqual((await api.ok('GET', `/api/nodes/${first.nodeName}`)).node_tags, { az: 'a' });
  const { node_tags: tags } = JSON.parse(await control(first, 'cluster_status', '--formatter', 'json'));
  assert.deepEqual(
    names.map((name) => tags[name].az),
    ZONES,
  );

  // The tags reach the metadata after the new cluster has enabled its features. A queue on each node shows when.
  for (const [at, { ports }] of nodes.entries()) {
    await new ApiClient(ports.management).ok('PUT', `/api/queues/%2F/single${at}`, { durable: true });
    await eventually(true, async () =>
      (await control(first, 'explain', 'queue', `single${at}`)).includes(`zone '${ZONES[at]}'`),
    );
  }

  const { channel } = await clientOf(context, first);
  const texts = bodies(100);
  await control(
    first,
    'set_policy',
    'p',
    '^old',
    JSON.stringify({ 'ha-mode': 'nodes', 'ha-params': names.slice(0, 3) }),
  );
  for (const name of ['old1', 'old2']) {
    await channel.assertQueue(name);
    await publish(channel, name, texts);
  }
  await control(first, 'set_policy', 'p', '^old', '{"ha-mode":"exactly","ha-params":3}');
  const explained = async (): Promise<string> => JSON.stringify(await api.ok('GET', '/api/explain/cluster'));
  await eventually(true, async () => /zone 'a' would stop.*warrenctl rebalance all.*old2/.test(await explained()));

  await channel.assertQueue('quorum', { arguments: { 'x-queue-type': 'quorum' } });
  await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream', 'x-initial-cluster-size': 3 } });
  const membersOf = async (name: string): Promise<number[]> => {
    const { members, node, slave_nodes: mirrors } = await api.ok('GET', `/api/queues/%2F/${name}`);
    return (members ?? [node, ...mirrors]).map((member: string) => names.indexOf(member)).sort();
  };
  const zonesOf = async (name: string): Promise<string> => (await membersOf(name)).map((at) => ZONES[at]).join('');
  assert.deepEqual([await zonesOf('quorum'), await zonesOf('log'), await zonesOf('old1')], ['abc', 'abc', 'aab']);

  await control(last, 'rebalance', 'all');
  const queues = ['old1', 'old2', 'quorum', 'log'];
  for (const name of queues) await eventually('abc', () => zonesOf(name));
  const held = (await Promise.all(queues.map(membersOf))).flat();
  assert.deepEqual(
    names.map((_name, at) => held.filter((one) => one === at).length),
    [2, 2, 2, 2, 4],
  );
  assert.deepEqual(await api.ok('GET', '/api/operations/list_replica_moves'), []);
  assert.doesNotMatch(await explained(), /rebalance all/);
  for (const name of ['old1', 'old2'])
    assert.deepEqual(
      (await take(channel, name, 100)).map(([text]) => text),
      texts,
    );
});
