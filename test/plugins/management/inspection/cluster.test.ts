/** Logs, settings, events and replication figures of a cluster of three nodes, read through one of them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientOf, control, LocalCluster } from '../../../clustered/support/local-cluster.ts';
import { eventually } from '../../../support/wait-for.ts';
import { valuesOf } from '../objects/support.ts';
import { ApiClient } from '../support/api.ts';

test('a member of a cluster', async (context) => {
  const [a, b] = await new LocalCluster(context).start();
  assert.ok(a !== undefined && b !== undefined);
  const api = new ApiClient(a.ports.management);
  const get = (path: string) => api.ok('GET', `/api/${path}`);
  await eventually([true, true, true], async () => valuesOf(await get('nodes'), 'running'));

  await context.test('returns the log and the settings of another member', async () => {
    await clientOf(context, b);
    await new ApiClient(b.ports.management).request('DELETE', '/api/connections/username/guest', undefined, {
      'x-reason': 'maintenance',
    });
    await eventually(['warning'], async () => valuesOf(await get(`nodes/${b.nodeName}/log?text=maintenance`), 'level'));
    assert.deepEqual(await get(`nodes/${a.nodeName}/log?text=maintenance`), []);
    assert.match(await control(b, 'log_tail', '-N', '20'), /^\S+Z \[warning\] .*maintenance/m);
    assert.ok(valuesOf(await get(`nodes/${b.nodeName}/settings`), 'value').includes(b.nodeName));
  });

  await context.test('names what is wrong with a request', async () => {
    for (const [path, reason] of [
      [`nodes/${b.nodeName}/log?level=loud`, 'level: expected one of debug, info, warning, error'],
      [`nodes/${b.nodeName}/log?count=501`, 'expected a number of lines from 1 to 500'],
      ['nodes/nobody/log', 'Not Found'],
      ['timeline?age=-1', 'age: expected a number of seconds'],
    ]) {
      assert.equal((await api.request('GET', `/api/${path}`)).json.reason, reason);
    }
  });

  await context.test('reports a failover, and a restarted member knows it too', async () => {
    const figures = async () => (await get('replication')).find(({ node }: { node: string }) => node === b.nodeName);
    await new ApiClient(b.ports.management).ok('PUT', '/api/queues/%2F/moved', {
      arguments: { 'x-queue-type': 'quorum' },
    });
    await api.ok('PUT', '/api/queues/%2F/stayed', { durable: false });
    await eventually(
      { node: b.nodeName, leaders: 1, followers: 0, out_of_sync: 0, out_of_sync_queues: [], entries_behind: 0 },
      figures,
    );
    await eventually([0, 0, 0], async () => valuesOf(await get('replication'), 'out_of_sync'));

    await new ApiClient(b.ports.management).ok('PUT', '/api/queues/%2F/single', {});

    await control(b, 'stop_app');
    const types = async (path: string) => valuesOf(await get(path), 'type');
    await eventually(true, async () => (await types('timeline')).includes('node_down'));
    await eventually(true, async () => (await types('queues/%2F/moved/timeline')).includes('leader_changed'));
    assert.ok(!(await types('queues/%2F/stayed/timeline')).includes('leader_changed'));
    await eventually([{ vhost: '/', name: 'moved' }], async () => (await figures()).out_of_sync_queues);
    await api.ok('PUT', '/api/users/monitor', { password: 'pw', tags: 'monitoring' });
    for (const path of ['replication', `explain/node/${b.nodeName}`, 'explain/cluster']) {
      assert.match(JSON.stringify(await get(path)), /moved|single/);
      assert.doesNotMatch(JSON.stringify(await api.as('monitor', 'pw').ok('GET', `/api/${path}`)), /moved|single/);
    }
    assert.equal((await api.request('GET', `/api/nodes/${b.nodeName}/log`)).status, 503);
    assert.equal((await api.request('GET', '/api/timeline?age=9')).headers.get('x-silent-nodes'), b.nodeName);

    await control(b, 'start_app');
    const port = async () => {
      const contexts: { description: string; port: string }[] = (await get(`nodes/${b.nodeName}`)).contexts ?? [];
      return contexts.find(({ description }) => description === 'RabbitMQ Management')?.port;
    };
    await eventually('string', async () => typeof (await port()));
    const restarted = new ApiClient(Number(await port()));
    await eventually(
      new Set(['node_down', 'leader_changed', 'node_up']),
      async () => new Set(valuesOf(await restarted.ok('GET', '/api/timeline'), 'type')),
    );
  });
});
