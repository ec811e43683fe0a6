/** Every node answers the HTTP API for the whole cluster, and names a member that is down. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { amqpClient, valuesOf } from '../plugins/management/objects/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, type LocalNode, publish } from './support/local-cluster.ts';

const LEADERLESS = 'health/checks/quorum-queues-without-elected-leaders';

test('the HTTP API of a cluster', async (context) => {
  const [a, b, c] = await new LocalCluster(context).start();
  assert.ok(a !== undefined && b !== undefined && c !== undefined);
  const api = new ApiClient(a.ports.management);
  const get = (path: string) => api.ok('GET', `/api/${path}`);
  /** Changes of replicas are refused while a new replica catches up. */
  const succeeds = (method: string, path: string, body?: object) =>
    eventually(undefined, async () => (await api.request(method, `/api/${path}`, body)).json?.reason);
  const client = await amqpClient(b.ports.amqp, '/');
  await eventually([true, true, true], async () => valuesOf(await get('nodes'), 'running'));

  await context.test('shows a queue, its consumer and its counters, each from its own node', async () => {
    await api.ok('PUT', '/api/queues/%2F/on-b', { node: b.nodeName, durable: false });
    await api.ok('PUT', '/api/queues/%2F/on-c', { node: c.nodeName });
    await client.channel.checkQueue('on-c');
    await publish(client.channel, 'on-b', ['1']);
    await publish(client.channel, 'on-c', ['1', '2']);
    await client.channel.consume('on-c', () => {});
    await eventually(
      [
        { node: b.nodeName, messages: 1, message_stats: { publish: 1 } },
        { node: c.nodeName, messages: 2, message_stats: { publish: 2 } },
      ],
      () => get('queues?sort=messages&columns=node,messages,message_stats.publish'),
    );
    await eventually(
      {
        consumer_details: [{ channel_details: { node: b.nodeName, user_provided_name: 'client of guest' } }],
      },
      () =>
        get(
          'queues/%2F/on-c?columns=consumer_details.channel_details.node,consumer_details.channel_details.user_provided_name',
        ),
    );
    const found = await get('channels?page=1&name=of%20guest&columns=connection_details.user_provided_name');
    assert.deepEqual(found.items, [{ connection_details: { user_provided_name: 'client of guest' } }]);
    await eventually([{ node: b.nodeName, message_stats: { publish: 3 } }], () =>
      get('channels?columns=node,message_stats.publish'),
    );
  });

  await context.test('changes the members of a quorum queue', async () => {
    await api.ok('PUT', '/api/queues/%2F/quorum', { arguments: { 'x-queue-type': 'quorum' } });
    const all = { vhost_pattern: '.*', queue_pattern: '.*', strategy: 'all' };
    for (const [method, path, body, count] of [
      ['DELETE', '%2F/quorum/replicas/delete', { node: c.nodeName }, 2],
      ['POST', '%2F/quorum/replicas/add', { node: c.nodeName }, 3],
      ['DELETE', `replicas/on/${c.nodeName}/shrink`, {}, 2],
      ['POST', `replicas/on/${c.nodeName}/grow`, all, 3],
    ] as const) {
      await succeeds(method, `queues/quorum/${path}`, body);
      await eventually(count, async () => (await get('queues/quorum/%2F/quorum/status')).length);
    }
    await succeeds('GET', 'health/checks/node-is-quorum-critical');
  });

  await context.test('grows quorum queues to a number of members, and transfers their leadership', async () => {
    const single = { 'x-queue-type': 'quorum', 'x-quorum-initial-group-size': 1 };
    await api.ok('PUT', '/api/queues/%2F/single', { arguments: single, node: c.nodeName });
    await api.ok('PUT', '/api/queues/%2F/pair', { arguments: single });
    await control(a, 'grow_to_count', '2', 'all', '--queue-pattern', '^(pair|quorum)$');
    const { members, leader } = await get('queues/%2F/pair');
    assert.deepEqual([members.length, (await get('queues/%2F/quorum')).members.length], [2, 3]);
    for (const node of [members.find((name: string) => name !== leader), leader]) {
      await succeeds('POST', 'operations/transfer_leadership/%2F', { queue: 'pair', node });
      await eventually(node, async () => (await get('queues/%2F/pair')).leader);
    }
    await api.ok('DELETE', '/api/queues/%2F/pair');
    await succeeds('GET', `${LEADERLESS}/all-vhosts`);
  });

  await context.test('synchronises mirrors and rebalances leaders', async () => {
    for (const name of ['m1', 'm2', 'm3']) await api.ok('PUT', `/api/queues/%2F/${name}`);
    await client.channel.checkQueue('m1');
    await publish(client.channel, 'm1', ['1']);
    await api.ok('PUT', '/api/policies/%2F/ha', {
      pattern: '^m',
      definition: { 'ha-mode': 'all', 'ha-sync-mode': 'manual' },
    });
    await eventually(2, async () => {
      await succeeds('POST', 'queues/%2F/m1/actions', { action: 'sync' });
      return (await get('queues/%2F/m1')).synchronised_slave_nodes?.length;
    });
    await succeeds('GET', 'health/checks/node-is-mirror-sync-critical');
    await eventually(3, async () => {
      await succeeds('POST', 'rebalance/queues');
      return new Set(valuesOf((await get('queues?page=1&name=m')).items, 'node')).size;
    });
  });

  await context.test('answers without a member that is down, and names it', async () => {
    process.kill(c.pid, 'SIGKILL');
    for (const path of ['overview', 'nodes', 'queues', 'exchanges', 'connections', 'channels', 'consumers']) {
      await eventually(c.nodeName, async () =>
        (await api.request('GET', `/api/${path}`)).headers.get('x-silent-nodes'),
      );
    }
    await eventually(
      [[c.nodeName], { node: b.nodeName, state: 'running', messages: 1 }, { node: c.nodeName, state: 'down' }],
      async () => {
        const page = await get('queues?page=1&name=on-&columns=node,state,messages');
        return [page.silent_nodes, ...page.items];
      },
    );
    await eventually([503, 'quorum'], async () => {
      const { status, json } = await api.request('GET', '/api/health/checks/node-is-quorum-critical');
      return [status, json.queues?.[0].name];
    });
    for (const [selection, names] of [
      ['all-vhosts', ['single']],
      ['vhost/%2F/pattern/%5Esin', ['single']],
      ['all-vhosts/pattern/quorum', []],
    ] as const) {
      await eventually([names.length > 0 ? 503 : 200, names], async () => {
        const { status, json } = await api.request('GET', `/api/${LEADERLESS}/${selection}`);
        return [status, valuesOf(json.queues ?? [], 'name')];
      });
    }
    await assert.rejects(control(a, 'check_for_quorum_queues_without_an_elected_leader', '.'), /queue 'single'/);
    assert.equal((await api.request('GET', `/api/healthchecks/node/${c.nodeName}`)).status, 503);
    assert.equal((await api.request('PUT', '/api/queues/%2F/new', { node: c.nodeName })).status, 400);
    await api.request('DELETE', '/api/connections/username/guest', undefined, { 'x-reason': 'revoked' });
    assert.match(await client.closed, /revoked/);
  });
});

test('during a failover, every node knows the length of a queue, also one without a replica', async (context) => {
  const [a, b, c] = await new LocalCluster(context).start();
  assert.ok(a !== undefined && b !== undefined && c !== undefined);
  const definition = { 'ha-mode': 'nodes', 'ha-params': [a.nodeName, b.nodeName] };
  await control(a, 'set_policy', 'two', '^jobs$', JSON.stringify(definition));
  const { channel } = await clientOf(context, a);
  await channel.assertQueue('jobs', { durable: true });
  await publish(channel, 'jobs', bodies(3));
  const show = (node: LocalNode, columns: string) =>
    new ApiClient(node.ports.management).ok('GET', `/api/queues/%2F/jobs?columns=${columns}`);
  await eventually({ node: a.nodeName, synchronised_slave_nodes: [b.nodeName] }, () =>
    show(c, 'node,synchronised_slave_nodes'),
  );
  await publish(channel, 'jobs', bodies(2));
  const countsOn = async (node: LocalNode) => {
    const { silent_nodes: _, ...counts } = await show(node, 'messages,messages_ready,messages_unacknowledged');
    return counts;
  };
  const counts = () => Promise.all([b, c].map(countsOn));
  const expected = { messages: 5, messages_ready: 5, messages_unacknowledged: 0 };
  await counts();

  const totalOn = async (node: LocalNode): Promise<number> =>
    (await new ApiClient(node.ports.management).ok('GET', '/api/overview')).queue_totals.messages;
  await eventually([5, 5], () => Promise.all([b, c].map(totalOn)));

  process.kill(a.pid, 'SIGSTOP');
  try {
    assert.deepEqual(await Promise.all([counts(), totalOn(b), totalOn(c)]), [[expected, expected], 5, 5]);
    do assert.deepEqual(await counts(), [expected, expected]);
    while ((await show(c, 'node')).node === a.nodeName);
  } finally {
    process.kill(a.pid, 'SIGKILL');
  }
});
