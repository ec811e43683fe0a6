/** The queue of a link keeps its name and its messages when the cluster gets another name. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { eventually } from '../../support/wait-for.ts';
import { numbers } from '../shovel/support.ts';
import { LINKS, queuesOf, watchesOf } from './left-queues.ts';
import { type Broker, NEWS, Site, startBroker } from './support.ts';

const far = await startBroker({ after }, 'far');
const rename = ({ api }: Broker, name: string) => api.ok('PUT', '/api/cluster-name', { name });
for (const [kind, link] of Object.entries(LINKS)) {
  test(`${kind}: a new cluster name and a restart strand no message, and leave no queue`, async (t) => {
    const dataDir = temporaryFolder('renamed');
    const [up, first] = [await Site.open(t, far, kind), await startBroker(t, 'old', { dataDir })];
    let down = await Site.open(t, first, kind);
    await down.bind('q', '#');
    await link.set(down, up.uri, 'running');
    const before = await queuesOf(up);
    await link.set(down, up.uri.replace('//', '//guest:wrong@'), 'error');
    await up.publish(numbers(50));
    await rename(first, 'new');
    await first.node.stop();
    const second = await startBroker(t, 'old', { dataDir });
    down = await Site.open(t, second, kind);
    await up.publish(['50']);
    await link.set(down, up.uri, 'running');
    assert.deepEqual(await queuesOf(up), before);
    up.channel.publish(NEWS, '', Buffer.from('51')); // without a delivery mode
    const messages = await down.expect('q', numbers(52));
    assert.equal(messages.at(-1)!.properties.deliveryMode, 2);

    await link.remove(down);
    await eventually(['running'], () => watchesOf(down));
    await up.publish(['absent']);
    await link.set(down, up.uri, 'running');
    await down.expect('q', ['absent']);

    await link.remove(down);
    await second.anHourLater(kind, [[], [], []], () => Promise.all([queuesOf(up), up.leftovers(), watchesOf(down)]));
    await link.set(down, up.uri, 'running');
    await eventually([before[0]!.replace('-> old', '-> new')], () => queuesOf(up));
  });

  test(`${kind}: a cluster that takes the former name of another one gets its own queue`, async (t) => {
    const vhost = `${kind}-successor`;
    const [up, blue] = [await Site.open(t, far, vhost), await startBroker(t, 'prod')];
    const sites = [await Site.open(t, blue, vhost), await Site.open(t, await startBroker(t, 'prod'), vhost)];
    for (const site of sites) await site.bind('q', '#');
    await link.set(sites[0]!, up.uri, 'running');
    const [queue] = await queuesOf(up);
    await rename(blue, 'retired');
    const claim = `/api/exchanges/${vhost}/${encodeURIComponent(queue!)}`;
    await eventually(200, async () => (await far.api.request('GET', claim)).status);
    await link.set(sites[1]!, up.uri, 'running');
    await up.publish(numbers(4));
    for (const site of sites) await site.expect('q', numbers(4));
  });
}
