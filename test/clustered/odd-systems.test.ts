/**
 * Goal: no figure of the operating system ends a node or blocks its clients. Method: in a cluster of real processes, one
 * node reads zero for disks, memory, control groups, file limits and its clock, one reads nothing, and one huge values.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { withChannel } from '../chaos/clients.ts';
import { freePort } from '../support/broker/ports.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';
import { control, publish, take } from './support/local-cluster.ts';

const FIGURES = ['zero', 'missing', 'huge'];
const PRELOAD = new URL('./support/odd-system.ts', import.meta.url).href;

test('a cluster serves, and starts again, if its nodes read zero, nothing and huge values from their systems', async (t) => {
  const folder = temporaryFolder('odd-systems');
  writeFileSync(join(folder, 'cookie'), 'the cookie of three odd systems\n', { mode: 0o600 });
  const ports = [await freePort(), await freePort(), await freePort()];
  const peers = FIGURES.map((name, i) => [
    `cluster_formation.classic_config.nodes.${i + 1}`,
    `${name}@localhost:${ports[i]}`,
  ]);
  const start = async (name: string, i: number) => {
    const node = await WarrenProcess.start({
      dataDir: join(folder, name),
      words: ['--node-name', `${name}@localhost`, '--cookie-file', join(folder, 'cookie')],
      settings: {
        ...Object.fromEntries(peers),
        'cluster.port': ports[i],
        'cluster.interface': '127.0.0.1',
        'distribution.port': 0,
        'mqtt.listeners.tcp.default': '127.0.0.1:0',
      },
      nodeFlags: ['--import', PRELOAD],
      environment: { WARREN_TEST_FIGURES: name },
    });
    t.after(() => node.kill());
    return node;
  };
  const urlOf = (node: WarrenProcess) => `amqp://127.0.0.1:${node.address.port}`;

  const first = await Promise.all(FIGURES.map(start));
  for (const [i, node] of first.entries()) {
    await eventually(false, async () => /disabled/.test(await control(node.ready, 'list_feature_flags')));
    await withChannel(urlOf(node), async (channel) => {
      await channel.assertQueue('jobs', { arguments: { 'x-queue-type': 'quorum' } });
      await publish(channel, 'jobs', [FIGURES[i]!]);
    });
    const status = JSON.parse(await control(node.ready, 'status', '--formatter', 'json'));
    assert.deepEqual([status.alarms, status.disk_free], [[], 2 ** 50]);
    const metrics = await fetch(`http://127.0.0.1:${node.ready.ports.prometheus}/metrics`);
    assert.match(await metrics.text(), /^rabbitmq_disk_space_available_bytes 1125899906842624$/m);
    await control(node.ready, 'cluster_status');
  }
  assert.deepEqual(await Promise.all(first.map((node) => node.stop())), [0, 0, 0]);

  const second = await Promise.all(FIGURES.map(start));
  const taken = await withChannel(urlOf(second[2]!), (channel) => take(channel, 'jobs', 3));
  assert.deepEqual(
    taken.map(([text]) => text),
    FIGURES,
  );
});
