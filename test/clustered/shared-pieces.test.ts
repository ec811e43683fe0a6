/** The bodies of a fanout on three real nodes: their disk space after a sync and a restore, and the repair of a damaged one. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { entriesIn } from '../../storage/bodies/body-files.ts';
import { Prefix } from '../../storage/database/message-keys.ts';
import { backup, restored } from '../admin/backup/support.ts';
import { eventually } from '../support/wait-for.ts';
import { clientOf, control, LocalCluster, type LocalNode, take } from './support/local-cluster.ts';

const QUEUES = Array.from({ length: 12 }, (_, i) => `q${i}`);
const BODIES = [100_000, 100_000, 100_000, 2_500_000].map(
  (bytes, i) => `body ${i} ${randomBytes(bytes / 2).toString('hex')}`,
);
const BYTES = BODIES.join('').length;
/** A node does not free less than this. */
const UNRECLAIMED_BYTES_MAX = 2 * 1024 * 1024;
const skip = process.platform !== 'linux' && 'only Linux shares pieces';

const filesIn = (folder: string): string[] =>
  readdirSync(folder).flatMap((name) => (name.endsWith('.bodies') ? join(folder, name) : []));

function flipPieces(folder: string): void {
  for (const file of filesIn(folder)) {
    const bytes = readFileSync(file);
    for (const { key, value } of entriesIn(bytes)) if (key[0] === Prefix.pieces) value[1000]! ^= 0x10;
    writeFileSync(file, bytes, { flag: 'r+' });
  }
}

test('each node stores the bodies of a fanout at most twice', { skip }, async (context) => {
  const cluster = new LocalCluster(context);
  let nodes = await cluster.start();
  const folderOf = ({ nodeName }: LocalNode): string =>
    join(cluster.folder, 'data', nodeName.split('@')[0]!, 'messages');
  const fileBytesOf = (node: LocalNode): number =>
    filesIn(folderOf(node)).reduce((sum, file) => sum + (statSync(file, { throwIfNoEntry: false })?.size ?? 0), 0);
  const metricOf = async ({ ports }: LocalNode, name: string): Promise<number> => {
    const text = await (await fetch(`http://127.0.0.1:${ports.prometheus}/metrics`)).text();
    return Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(text)![1]);
  };
  const writtenBy = (node: LocalNode): Promise<number> => metricOf(node, 'warren_commit_size_bytes_sum');
  const whenInSync = (count: number): Promise<unknown> =>
    eventually(
      QUEUES.map(() => ['running', count - 1]),
      async () => {
        const rows = await control(nodes[0]!, 'list_queues', '--formatter=json', 'state', 'synchronised_slave_pids');
        return JSON.parse(rows).map((row: Record<string, string>) => [
          row['state'],
          row['synchronised_slave_pids']!.length,
        ]);
      },
    );
  /** Runs the work, which must write the bodies to these nodes. */
  const assertWrites = async (writers: readonly LocalNode[], work: () => Promise<unknown>): Promise<void> => {
    const before = await Promise.all(writers.map(writtenBy));
    await work();
    await whenInSync(writers.includes(nodes[2]!) ? 3 : 2);
    for (const [i, node] of writers.entries()) {
      const copies = ((await writtenBy(node)) - before[i]!) / BYTES;
      assert.ok(copies >= 1 && copies < 2.5, `${node.nodeName} has written ${copies} copies`);
    }
  };
  const placeOn = (count: number): Promise<string> => {
    const policy = { 'ha-mode': 'nodes', 'ha-params': nodes.slice(0, count).map(({ nodeName }) => nodeName) };
    return control(nodes[0]!, 'set_policy', 'places', '^q', JSON.stringify(policy));
  };
  const assertDrains = async (): Promise<void> => {
    const { channel } = await clientOf(context, nodes[2]!);
    for (const queue of QUEUES) {
      const texts = (await take(channel, queue, BODIES.length)).map(([text]) => text);
      assert.ok(texts.join() === BODIES.join(), `the bodies of ${queue} have changed`);
      await channel.deleteQueue(queue);
    }
    for (const node of nodes) await eventually(true, () => fileBytesOf(node) < UNRECLAIMED_BYTES_MAX);
  };

  await context.test('after a publish', async () => {
    await placeOn(2);
    const { channel } = await clientOf(context, nodes[0]!);
    for (const queue of QUEUES) {
      await channel.assertQueue(queue);
      await channel.bindQueue(queue, 'amq.fanout', '');
    }
    await whenInSync(2);
    await assertWrites(nodes.slice(0, 2), () => {
      for (const body of BODIES) channel.publish('amq.fanout', '', Buffer.from(body), { persistent: true });
      return channel.waitForConfirms();
    });
  });

  await context.test('as a new replica', () => assertWrites(nodes.slice(2), () => placeOn(3)));
  const file = await backup(nodes[1]!);

  await context.test('and repairs a damaged piece for all its queues', async () => {
    await cluster.stop();
    nodes = await cluster.start();
    await whenInSync(3);
    const node = nodes[2]!;
    flipPieces(folderOf(node));
    await control(node, 'scrub').catch(() => {}); // it fails unless the repair has ended first
    await eventually(true, async () => /records: 0/.test(await control(node, 'scrub').catch(() => '')));
    assert.ok((await metricOf(node, 'warren_replica_repairs_total')) > 0);
    await assertDrains();
  });

  await context.test('after a restore', async () => {
    await assertWrites(nodes, () => restored(nodes[1]!, file));
    await assertDrains();
  });
});
