/** A cluster that is rebuilt from its definitions continues with the queues of its links. A copy of it takes none away. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { eventually } from '../../support/wait-for.ts';
import { numbers } from '../shovel/support.ts';
import { findingOf, LINKS, queuesOf } from './left-queues.ts';
import { NEWS, Site, startBroker } from './support.ts';

const far = await startBroker({ after }, 'far');

/** Returns a new cluster with these definitions, the warnings of the import, and its response. */
async function imported(t: TestContext, vhost: string, definitions: object, path = '/api/definitions') {
  const broker = await startBroker(t, 'empty');
  const site = await Site.open(t, broker, vhost);
  const { warnings = [] } = await broker.api.ok('POST', `${path}?dry_run=true`, definitions);
  const response = await broker.api.request('POST', path, definitions);
  assert.equal(response.status, 204, response.text);
  return { ...broker, site, warnings, response };
}

for (const [kind, link] of Object.entries(LINKS)) {
  const renamed = async (t: TestContext, vhost: string) => {
    const first = await startBroker(t, 'old');
    const [up, down] = [await Site.open(t, far, vhost), await Site.open(t, first, vhost)];
    await down.bind('q', '#');
    await link.set(down, up.uri);
    await first.api.ok('PUT', '/api/cluster-name', { name: 'new' });
    const [queue = ''] = await queuesOf(up);
    await eventually(
      200,
      async () => (await far.api.request('GET', `/api/exchanges/${vhost}/${encodeURIComponent(queue)}`)).status,
    );
    const consumers = (count: number) =>
      eventually(count, async () => (await up.channel.checkQueue(queue)).consumerCount);
    return { first, up, down, queue, consumers };
  };

  test(`${kind}: a renamed cluster is rebuilt twice from its export, and gets its backlog`, async (t) => {
    const { first, up, queue, consumers } = await renamed(t, kind);
    let { api, node } = first;
    for (const _ of [1, 2]) {
      const definitions = await api.ok('GET', '/api/definitions');
      await node.stop();
      await consumers(0);
      await up.publish(numbers(100));
      const next = await imported(t, kind, definitions);
      assert.match(next.warnings.join(), /renames the cluster from 'empty' to 'new'/);
      assert.equal(next.response.headers.get('x-cluster-name'), 'new');
      await up.publish(numbers(110).slice(100));
      await next.site.expect('q', numbers(110));
      assert.deepEqual(await queuesOf(up), [queue]);
      assert.equal(
        (await next.api.request('POST', '/api/definitions', definitions)).headers.get('x-cluster-name'),
        null,
      );
      await eventually([0], async () => (await next.admin.tasks.list()).map(({ gauges }) => gauges['unconfirmed']));
      ({ api, node } = next);
    }
  });

  test(`${kind}: a copy of a running cluster gets a queue of its own`, async (t) => {
    const { first, up, down, consumers } = await renamed(t, `${kind}-copy`);
    await link.set(down, up.uri);
    await consumers(1);
    const copy = await imported(t, up.vhost, await first.api.ok('GET', '/api/definitions'));
    await eventually(['running'], async () => (await copy.admin.tasks.list()).map(({ state }) => state));
    await up.publish(numbers(4));
    for (const site of [down, copy.site]) await site.expect('q', numbers(4));
  });

  test(`${kind}: an export has the queue of an ended link without its bindings, however the link has addressed it`, async (t) => {
    const first = await startBroker(t, 'old');
    const addresses = { short: 'amqp:///short', full: `${first.amqpUrl}/full`, used: 'amqp:///used' };
    for (const [vhost, uri] of Object.entries(addresses)) {
      const [up, down] = [await Site.open(t, first, vhost), await Site.open(t, first, `to-${vhost}`)];
      await down.bind('q', '#');
      await link.set(down, uri);
      if (vhost !== 'used') {
        await link.remove(down);
        await up.publish(['a']);
        await findingOf(down, /1 message/);
      }
      const { queues, bindings } = await first.api.ok('GET', `/api/definitions/${vhost}`);
      const isBound = bindings.some(({ source }: { source: string }) => source === NEWS);
      assert.deepEqual([queues.length, isBound], [1, vhost === 'used'], vhost);
    }
  });
}

test('a link within a virtual host keeps its queue when that is moved to a cluster with another name', async (t) => {
  const down = await Site.open(t, await startBroker(t, 'old'), 'moved');
  await LINKS.shovel.set(down, 'amqp:///moved');
  const definitions = await down.api.ok('GET', '/api/definitions/moved');
  const { site, admin } = await imported(t, 'moved', definitions, '/api/definitions/moved');
  await eventually(['running'], async () => (await admin.tasks.list()).map(({ state }) => state));
  assert.deepEqual(await queuesOf(site), await queuesOf(down));
});

test('invalid names of queues are refused, and a forged record is ignored', async (t) => {
  const { api, admin } = await startBroker(t, 'careful');
  for (const item of [{}, { link: 'shovel:s' }, { link: 5, cluster_name: 'a' }, { cluster_ids: ['no id'] }]) {
    const { status } = await api.request('POST', '/api/definitions', { link_queue_names: [{ vhost: '/', ...item }] });
    assert.equal(status, 400, JSON.stringify(item));
  }
  await api.ok('POST', '/api/definitions', {
    parameters: [{ vhost: '', component: 'link-state', name: 'queue 1', value: { id: '1' } }],
  });
  assert.deepEqual(await admin.tasks.list(), []);
});
