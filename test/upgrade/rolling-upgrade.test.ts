/**
 * Goal: during a rolling upgrade or rollback, clients notice no more than the restarts. Method: three nodes of the previous
 * release have clients on all of them. One node after the other is restarted with another release.
 */

import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { connect } from 'amqplib';
import { FEATURE_LEVEL, OLDEST_LEVEL } from '../../cluster/metadata/features.ts';
import { Load, POLICIES } from '../chaos/load.ts';
import { faultTimesIn } from '../chaos/unplanned-faults.ts';
import { longTest } from '../support/case-count.ts';
import { eventually } from '../support/wait-for.ts';
import { declareBacklogs, expectBacklogs, mirrorsOfBacklogs, withUnacknowledged } from './fragile-queues.ts';
import { featuresDisabled, formatOf, HOLD, startOldCluster, tlsSettings, type UpgradedNode } from './node.ts';
import { OLDEST_LINKED_RELEASE, oldRelease, PREVIOUS_RELEASE } from './old-release.ts';

const PER_SECOND = 20;
/** Time that clients may need to reconnect, in addition to the restart itself. */
const PAUSE_MS = 5000;
const DELAY = { 'feature_flags.auto_enable_delay': '3' };

test('a held upgrade is rolled back, repeated and enabled: every queue serves, and nothing is lost', async (context) => {
  const old = oldRelease(PREVIOUS_RELEASE);
  const { nodes, restart, finish } = await underLoad(context);
  const [first, second, last] = nodes;
  assert.ok(first !== undefined && second !== undefined && last !== undefined);
  // The answer depends on the links of the node, which may come up after it serves.
  const enable = (node: UpgradedNode, expected: RegExp) =>
    eventually(true, async () => expected.test(await node.control('enable_feature_flag', 'all').catch(String)));
  const format = formatOf(first);
  const lacksFeatures = format < FEATURE_LEVEL;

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
  await enable(first, /^$/);
  await eventually([FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL], async () => nodes.map(formatOf));

  const startAgain = async (): Promise<void> => {
    await assert.rejects(last.start(old), /was written by a newer version/);
    await last.start(null);
  };
  if (lacksFeatures) await restart(last, startAgain);
  await finish();
});

test('an upgrade with TLS between the nodes enables its features after the delay, and nothing is lost', async (context) => {
  const tls = tlsSettings();
  const { nodes, restart, finish } = await underLoad(context, tls);
  for (const node of nodes) await restart(node, () => node.start(null, { ...tls, ...DELAY }));
  await finish();
});

longTest(
  'a cluster that still holds the level before that of the oldest linked release is upgraded and rolled back',
  async (context) => {
    const old = oldRelease(OLDEST_LINKED_RELEASE);
    const { nodes, restart, finish } = await underLoad(context, {}, `level${OLDEST_LEVEL - 1}`);
    for (const node of nodes) await restart(node, () => node.start(old, HOLD));
    assert.deepEqual(new Set(nodes.map(formatOf)), new Set([OLDEST_LEVEL - 1]));
    const [first] = nodes as [UpgradedNode];
    await restart(first, () => first.start(null, HOLD));
    await eventually(new Set([OLDEST_LEVEL]), () => new Set(nodes.map(formatOf)));
    await restart(first, () => first.start(old, HOLD));
    for (const node of nodes) await restart(node, () => node.start(null));
    await finish();
  },
);

async function underLoad(
  context: TestContext,
  settings: Readonly<Record<string, string>> = {},
  from = PREVIOUS_RELEASE,
) {
  const nodes = await startOldCluster(context, 3, oldRelease(from), settings);
  for (const policy of POLICIES) await nodes[0]!.control('set_policy', ...policy);
  for (const node of nodes) await eventually('', () => featuresDisabled(node));
  const urls = nodes.map(({ url }) => url);
  const load = new Load({
    urls,
    perSecond: PER_SECOND,
    consumesLast: false,
    hasStream: true,
    hasWorkQueues: true,
    hasFanout: true,
  });
  load.book.unplannedFaults = () => nodes.flatMap(({ log }) => faultTimesIn(log));
  context.after(() => load.stop());
  await load.serving();
  await declareOnAll(nodes, 'before');
  for (const node of nodes) await declareBacklogs(node);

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
    for (const each of nodes) await eventually([2, 1], () => mirrorsOfBacklogs(each));
    const [leader, other] = [1, 2].map((step) => nodes[(nodes.indexOf(node) + step) % nodes.length]!);
    await withUnacknowledged(leader!, other!, () => restartUnderLoad(node, start));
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
