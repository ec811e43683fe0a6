/**
 * Goal: during a rolling upgrade or rollback, clients notice no more than the restarts. Method: three nodes of an earlier
 * release have clients on all of them. One node after the other is restarted with another release.
 */

import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { connect } from 'amqplib';
import { FEATURE_LEVEL, levelOf } from '../../cluster/metadata/features.ts';
import { Load, POLICIES } from '../chaos/load.ts';
import { faultTimesIn } from '../chaos/unplanned-faults.ts';
import { publish } from '../clustered/support/local-cluster.ts';
import { amqpClient } from '../plugins/management/objects/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { longTest, sampleOf } from '../support/case-count.ts';
import { eventually } from '../support/wait-for.ts';
import { declareBacklogs, expectBacklogs, mirrorsOfBacklogs, withUnacknowledged } from './fragile-queues.ts';
import { featuresDisabled, formatOf, HOLD, startOldCluster, type UpgradedNode } from './node.ts';
import { oldRelease, PREVIOUS_RELEASE, type Release } from './old-release.ts';

const PER_SECOND = 20;
/** Time that clients may need to reconnect, in addition to the restart itself. */
const PAUSE_MS = 5000;

for (const release of sampleOf<Release>(['level8', 'level15', PREVIOUS_RELEASE])) {
  test(`a held upgrade from ${release} is rolled back, repeated and enabled: every queue serves, and nothing is lost`, (context) =>
    upgradeTwice(context, release));
}

async function upgradeTwice(context: TestContext, release: Release): Promise<void> {
  const old = oldRelease(release);
  const { nodes, restart, finish } = await underLoad(context, release);
  const [first, second, last] = nodes;
  assert.ok(first !== undefined && second !== undefined && last !== undefined);
  // The answer depends on the links of the node, which may come up after it serves.
  const enable = (node: UpgradedNode, expected: RegExp) =>
    eventually(true, async () => expected.test(await node.control('enable_feature_flag', 'all').catch(String)));
  const format = formatOf(first);
  const lacksFeatures = format < FEATURE_LEVEL;
  if (release === 'level8') {
    await assert.rejects(first.control('backup', '-'), /runs a version without this command. Upgrade the node/);
  }

  // The last node holds the cluster alone. It is not the controller, because it has just been restarted.
  for (const node of nodes) await restart(node, () => node.start(null, node === last ? HOLD : {}));
  await first.control('pre_stop');
  await restart(first, async () => {
    if (lacksFeatures) await enable(second, /warren1@localhost is down/);
    rmSync(first.dataDir, { recursive: true });
    await first.start(null);
  });
  await eventually([format, format, format], async () => nodes.map(formatOf));

  for (const node of nodes) await restart(node, () => node.start(old));

  for (const node of nodes) {
    await restart(node, () => node.start(null, HOLD));
    if (lacksFeatures && node !== last) await enable(first, /warren3@localhost runs Warren 0\./);
  }
  if (!mirrorsBacklogs(first)) assert.deepEqual(await mirrorsOfBacklogs(last), [0, 0]);
  await enable(first, /^$/);
  await eventually([FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL], async () => nodes.map(formatOf));

  const startAgain = async (): Promise<void> => {
    await assert.rejects(last.start(old), /was written by a newer version/);
    await last.start(null);
  };
  if (lacksFeatures) await restart(last, startAgain);
  await finish();
}

longTest('a cluster is upgraded from the first release: every queue serves, and nothing is lost', async (context) => {
  const { nodes, restart, finish } = await underLoad(context, 'level1');
  for (const node of nodes) await restart(node, () => node.start(null));
  await finish();
});

longTest('a leader of 0.12.0 is listed and read, and a retry of its messages names the remedy', async (context) => {
  const [old, upgraded] = await startOldCluster(context, 2, oldRelease('level12'));
  assert.ok(old !== undefined && upgraded !== undefined);
  await upgraded.stop();
  await upgraded.start(null);
  const api = new ApiClient(upgraded.ready.ports.management);
  const { channel } = await amqpClient(old.place.amqp, '/');
  await channel.assertQueue('q');
  await publish(channel, 'q', ['1']);
  await eventually(1, async () => (await api.request('GET', '/api/queues/%2F/q')).json.messages);
  const [item] = (await api.ok('GET', '/api/queues/%2F/q/messages')).items;
  assert.deepEqual([item.payload, 'due_at' in item, 'blocked' in item], ['1', false, false]);
  const { status, json } = await api.request('POST', '/api/queues/%2F/q/retry-delayed');
  assert.equal(status, 503);
  assert.match(json.reason, /another node leads needs the feature flag retry_delayed: upgrade all nodes/);
});

longTest(
  'objects on a member of the first release are listed without rates, and the member is named',
  async (context) => {
    const [old, upgraded] = await startOldCluster(context, 2, oldRelease('level1'));
    assert.ok(old !== undefined && upgraded !== undefined);
    await upgraded.stop();
    await upgraded.start(null);
    const api = new ApiClient(upgraded.ready.ports.management);
    const node = old.place.name;
    await amqpClient(old.place.amqp, '/');
    const { channel } = await amqpClient(old.place.amqp, '/');
    await channel.assertQueue('q');
    await publish(channel, 'q', ['1', '2']);
    await channel.consume('q', () => {});

    const path = '/api/queues/%2F/q?columns=state,messages,message_stats,consumer_details.channel_details.node';
    await eventually(
      {
        state: 'running',
        messages: 2,
        consumer_details: [{ channel_details: { node } }],
        silent_nodes: [node],
      },
      async () => (await api.request('GET', path)).json,
    );
    assert.deepEqual((await api.ok('GET', '/api/overview')).silent_nodes, [node]);
    assert.equal((await api.ok('GET', `/api/nodes/${node}`)).running, true);
    const [consumer] = await api.ok('GET', '/api/consumers');
    assert.equal(consumer.channel_details.user_provided_name, 'client of guest');
    const connection = `/api/connections/${encodeURIComponent(consumer.channel_details.connection_name)}`;
    assert.deepEqual(await api.ok('GET', `${connection}/channels?columns=consumer_count`), [{ consumer_count: 1 }]);
    const { status, json } = await api.request('DELETE', connection);
    assert.deepEqual([status, json.reason.includes(node)], [503, true]);
  },
);

function mirrorsBacklogs(node: UpgradedNode): boolean {
  return formatOf(node) >= levelOf('mirrored_transient_queues');
}

async function underLoad(context: TestContext, release: Release) {
  const nodes = await startOldCluster(context, 3, oldRelease(release));
  for (const policy of POLICIES) await nodes[0]!.control('set_policy', ...policy);
  const hasStream = release !== 'level1';
  // The upgrade from the first release is not held, so its queues get mirrors at any time.
  const hasBacklogs = release !== 'level1';
  if (hasStream) for (const node of nodes) await eventually('', () => featuresDisabled(node));
  const load = new Load({ urls: nodes.map(({ url }) => url), perSecond: PER_SECOND, consumesLast: false, hasStream });
  load.book.unplannedFaults = () => nodes.flatMap(({ log }) => faultTimesIn(log));
  context.after(() => load.stop());
  await load.serving();
  await declareOnAll(nodes, 'before');

  if (hasBacklogs) for (const node of nodes) await declareBacklogs(node);

  let restarts = 0;
  const restartUnderLoad = async (node: UpgradedNode, start: () => Promise<void>): Promise<void> => {
    const { book } = load;
    const end = book.beginFault();
    book.takeLongestPauseMs();
    const startedMs = performance.now();
    await node.stop();
    await start();
    const restartMs = performance.now() - startedMs;
    await load.serving();
    end();
    const pauseMs = book.takeLongestPauseMs();
    context.diagnostic(`${node.place.name}: restart ${Math.round(restartMs)} ms, pause ${Math.round(pauseMs)} ms`);
    assert.ok(pauseMs < restartMs + PAUSE_MS, `${book.pausedQueue} stood still for ${pauseMs} ms`);
    await declareOnAll(nodes, `restart ${++restarts}`);
  };
  const restart = async (node: UpgradedNode, start: () => Promise<void>) => {
    // Queues that are not durable get their mirrors without a new declaration, and then survive their leader.
    const keepsBacklogs = hasBacklogs && mirrorsBacklogs(node);
    if (keepsBacklogs) for (const each of nodes) await eventually([2, 1], () => mirrorsOfBacklogs(each));
    const [leader, other] = [1, 2].map((step) => nodes[(nodes.indexOf(node) + step) % nodes.length]!);
    await withUnacknowledged(leader!, other!, () => restartUnderLoad(node, start));
    if (!hasBacklogs) return;
    if (!keepsBacklogs) await declareBacklogs(node);
    for (const each of nodes) await expectBacklogs(each, each === node ? other! : node);
  };
  return { nodes, restart, finish: () => assertComplete(nodes, load) };
}

/** Checks that all features are enabled, all members agree, and every confirmed message is delivered. */
async function assertComplete(nodes: readonly UpgradedNode[], load: Load): Promise<void> {
  for (const node of nodes) await eventually('', () => featuresDisabled(node));
  await declareOnAll(nodes, 'after');
  for (const what of [
    ['export_definitions', '-'],
    ['list_queues', 'name', 'type', 'durable', 'arguments', 'policy', 'pid', 'slave_pids'],
  ]) {
    // Replicas of the last restarted node may still be catching up.
    await eventually([], async () => {
      const outputs = new Set(await Promise.all(nodes.map(async (node) => sorted(await node.control(...what)))));
      return outputs.size === 1 ? [] : [...outputs];
    });
  }
  await load.drain();
  assert.deepEqual(load.book.told, []);
}

/** Checks that each client can declare objects, and can see and use those that the other clients have declared. */
async function declareOnAll(nodes: readonly UpgradedNode[], when: string): Promise<void> {
  const models = await Promise.all(nodes.map(({ url }) => connect(url)));
  const channels = await Promise.all(models.map((model) => model.createConfirmChannel()));
  const names = nodes.map(({ place }) => `${when}, by ${place.name}`);
  for (const [i, name] of names.entries()) {
    const channel = channels[i]!;
    await channel.assertExchange(name, 'topic');
    await channel.assertQueue(name, { arguments: { 'x-queue-type': i === 0 ? 'quorum' : 'classic' } });
    await channel.bindQueue(name, name, '#');
    await nodes[i]!.control('add_user', name, 'secret');
  }
  for (const [i, name] of names.entries()) {
    const [publisher, consumer] = [channels[(i + 1) % 3]!, channels[(i + 2) % 3]!];
    publisher.publish(name, 'key', Buffer.from(when), { persistent: true });
    await publisher.waitForConfirms();
    const message = await consumer.get(name, { noAck: true });
    assert.equal(message !== false && message.content.toString(), when, name);
  }
  await channels[0]!.deleteQueue(names[1]!);
  channels[2]!.on('error', () => {}); // the refusal closes it
  await assert.rejects(channels[2]!.checkQueue(names[1]!), /404/);
  await Promise.all(models.map((model) => model.close()));
}

/** Sorts the lines of a list, or the lists of an export. Their order depends on when a node has last started. */
function sorted(text: string): string {
  if (!text.startsWith('{')) return text.split('\n').sort().join('\n');
  const parts = Object.entries(JSON.parse(text));
  return JSON.stringify(parts.map(([key, part]) => [key, [part].flat().map(textOf).sort()]));
}

const textOf = (value: unknown): string => JSON.stringify(value);
