/**
 * `warrenctl upgrade check` of this checkout examines real nodes of the previous release. The subtest about changed defaults
 * belongs to node/plugins/migration/upgrade/release, and is replaced with that folder.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { warrenVersion } from '../../node/base/version.ts';
import type { Finding } from '../../node/plugins/migration/review.ts';
import { PREVIOUS_RELEASE as CHECKED_RELEASE } from '../../node/plugins/migration/upgrade/release/changes.ts';
import { controlOf } from '../cli/support/real-node.ts';
import { clientOf } from '../clustered/support/local-cluster.ts';
import { eventually } from '../support/wait-for.ts';
import { HOLD, startOldCluster, type UpgradedNode } from './node.ts';
import { oldRelease, PREVIOUS_RELEASE } from './old-release.ts';

const run = ({ ready }: UpgradedNode, line: string) => controlOf(ready.ports.admin, ready.cookieFile)(line);
const namesIn = (findings: readonly Finding[], text: RegExp) => findings.find((it) => text.test(it.text))?.names;

async function check(node: UpgradedNode) {
  const { code, out, err } = await run(node, 'upgrade check --formatter json');
  assert.notEqual(out, '', err);
  return { code, ...JSON.parse(out) };
}

test('upgrade check examines a cluster of the previous release', async (t) => {
  const nodes = await startOldCluster(t, 3, oldRelease(PREVIOUS_RELEASE), HOLD);
  const [a, b, c] = nodes as [UpgradedNode, UpgradedNode, UpgradedNode];
  await a.control('await_online_nodes', '3');

  await t.test('an empty cluster is ready', async () => {
    const { code, out } = await run(a, 'upgrade check');
    assert.equal(code, 0, out);
    assert.ok(out.startsWith(`Upgrade to Warren ${warrenVersion} of `) && out.includes(`(${CHECKED_RELEASE})`), out);
    assert.match(out, /only when you run warrenctl enable_feature_flag all\.\n\nThe upgrade can begin\.\n$/);
  });

  await t.test('it names the objects that changed defaults affect, and changes nothing', async () => {
    await a.control('plugins', 'enable', 'rabbitmq_shovel');
    await a.control('add_user', 'ann', 'secret');
    await a.control('set_permissions', 'ann', '^feed$', '^feed$', '^(feed|amq\\.topic)$');
    const ann = await connect(a.url.replace('//', '//ann:secret@'));
    const own = await ann.createChannel();
    await own.assertQueue('feed');
    for (const key of ['news.#', 'prices.#']) await own.bindQueue('feed', 'amq.topic', key);
    await ann.close();
    await a.control('set_topic_permissions', 'ann', 'amq.topic', '^$', '^news\\.');
    const { channel } = await clientOf(t, b.ready);
    await channel.assertQueue('jobs', { arguments: { 'x-queue-type': 'quorum' } });
    await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
    await channel.assertQueue('scratch', { durable: false });
    await channel.assertQueue('routed', { deadLetterExchange: '', deadLetterRoutingKey: 'jobs' });
    await channel.assertQueue('mqtt-subscription-pumpqos1');
    await a.control('set_policy', 'dead', '^jobs$', '{"dead-letter-exchange":"missing"}');
    const shovel = { 'src-uri': 'amqp://', 'src-queue': 'routed', 'dest-uri': 'amqp://' };
    await a.control('set_parameter', 'shovel', 'loop', JSON.stringify(shovel));
    const before = await a.control('export_definitions', '-');

    await eventually('affected', async () => (await check(c)).result);
    const { code, changes, interruptions } = await check(c);
    assert.equal(code, 78);
    assert.deepEqual(
      changes.map(({ names }: Finding) => names),
      [
        ["'prices.#' from 'amq.topic' to queue 'feed' (user 'ann')"],
        ["'jobs' (policy 'dead')"],
        ["'mqtt-subscription-pumpqos1'"],
        ["'jobs'"],
        ["shovel 'loop'"],
      ],
    );
    assert.deepEqual(namesIn(interruptions, /one copy/)?.toSorted(), ["'feed'", "'routed'"]);
    assert.deepEqual(namesIn(interruptions, /are transient/), ["'scratch'"]);
    assert.equal(await a.control('export_definitions', '-'), before);
  });

  await t.test('a node that is down prevents the upgrade', async () => {
    await b.stop();
    await eventually('blocked', async () => (await check(a)).result);
    const { code, obstacles, changes } = await check(a);
    assert.deepEqual([code, namesIn(obstacles, /are down/)], [69, [b.place.name]]);
    assert.ok(namesIn(obstacles, /not available/)?.includes("'routed'"));
    assert.deepEqual(namesIn(changes, /dead letters/), ["'jobs' (policy 'dead')"]);
  });

  await t.test(
    'it also works during the upgrade, and the new node suspends the binding that it has named',
    async () => {
      await b.start(null, HOLD);
      await eventually('affected', async () => (await check(b)).result);
      assert.equal((await check(a)).nodes[b.place.name], warrenVersion);
      const rows = await b.control('list_bindings', 'routing_key', 'suspended');
      assert.deepEqual(rows.match(/^.*\ttrue$/gm), ['prices.#\ttrue']);
    },
  );
});
