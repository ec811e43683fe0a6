/**
 * Goal: a single node can return to the previous release until its features are enabled, and tells the operator so.
 * Method: this release holds the features and is killed, so that the previous release must also read its journal.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { FEATURE_LEVEL, type FeatureName, levelOf } from '../../cluster/metadata/features.ts';
import { control, publish } from '../clustered/support/local-cluster.ts';
import { amqpClient } from '../plugins/management/objects/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';
import { formatOf, HOLD } from './node.ts';
import { oldRelease, type Release } from './old-release.ts';

const TYPES = ['classic', 'quorum', 'stream'];
const PORTS = { 'mqtt.listeners.tcp.default': '127.0.0.1:0', 'distribution.port': '0' };

for (const [release, feature] of [
  ['level8', 'compact_commits'],
  ['level15', 'shared_prefetch'],
] as const) {
  test(`a single node is rolled back to ${release} after a crash, and enables its features on request`, (context) =>
    rollBack(context, release, feature));
}

/** @param feature one that the release lacks */
async function rollBack(context: TestContext, old: Release, feature: FeatureName): Promise<void> {
  const program = oldRelease(old);
  const dataDir = join(temporaryFolder('rollback'), 'data');
  const sent: string[] = [];
  /** Starts the node, checks that it has all messages, and adds more. */
  const run = async (release: { readonly program?: string }): Promise<WarrenProcess> => {
    const node = await WarrenProcess.start({ ...release, dataDir, settings: { ...PORTS, ...HOLD } });
    context.after(() => node.stop());
    const { channel } = await amqpClient(node.address.port, '/');
    await channel.prefetch(100);
    const added = [1, 100, 10_000, 300_000].map((bytes, i) => `${sent.length + i}`.padEnd(bytes, '.'));
    sent.push(...added);
    for (const type of TYPES) {
      await channel.assertQueue(type, { arguments: { 'x-queue-type': type } });
      await publish(channel, type, added);
      const got: string[] = [];
      const options = { arguments: type === 'stream' ? { 'x-stream-offset': 'first' } : {} };
      await channel.consume(type, (message) => got.push(String(message?.content)), options);
      await eventually(sent.length, async () => got.length);
      assert.deepEqual(got, sent, type);
    }
    return node;
  };

  await (await run({ program })).stop();
  const format = formatOf({ dataDir });
  await (await run({})).kill();
  await (await run({ program })).stop();
  await (await run({})).stop();
  await (await run({ program })).stop();
  const node = await run({});
  assert.equal(formatOf({ dataDir }), format);
  assert.doesNotMatch(node.output, /after the last stop|damage/);

  const api = new ApiClient(node.ready.ports.management);
  const findingOf = async () =>
    (await api.ok('GET', '/api/explain/cluster')).findings.find(
      ({ code }: { code: string }) => code === 'features-disabled',
    );
  const metrics = async () => (await fetch(`http://127.0.0.1:${node.ready.ports.prometheus}/metrics`)).text();
  const { severity, evidence, advice, fixes } = await findingOf();
  assert.equal(severity, 'warning');
  assert.match(`${evidence} ${advice}`, new RegExp(`disabled: ${feature} .*enable_feature_flag all`));
  assert.match(await metrics(), new RegExp(`^warren_feature_flags_disabled ${evidence.length}$`, 'm'));

  await control(node.ready, 'enable_feature_flag', feature);
  await eventually(levelOf(feature), async () => formatOf({ dataDir }));
  const [{ method, path }] = fixes[0].requests;
  await api.ok(method, path, {});
  await eventually(FEATURE_LEVEL, async () => formatOf({ dataDir }));
  assert.equal(await findingOf(), undefined);
  assert.match(await metrics(), /^warren_feature_flags_disabled 0$/m);
}
