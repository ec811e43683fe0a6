/** Large bodies on three real nodes: the budget of full garbage collections, and a node with wrong checksums. */
import assert from 'node:assert/strict';
import { randomBytes, randomFillSync } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { eventually } from '../support/wait-for.ts';
import {
  clientOf,
  control,
  LocalCluster,
  type LocalNode,
  PATIENT_CLUSTER,
  publish,
  take,
} from './support/local-cluster.ts';

const QUORUM = { arguments: { 'x-queue-type': 'quorum' } };
/** For each GB and node. A node needs 0 to 3, also on a busy machine, and 13 if a piece keeps its memory. */
const FULL_COLLECTIONS_MAX = 8;

test('bodies on their way to a consumer cause few full collections', async (context) => {
  const cluster = new LocalCluster(context, join(import.meta.dirname, 'support/counting-warren.ts'));
  const nodes = await cluster.start(...PATIENT_CLUSTER);
  const [leader, publisher, consumer] = await Promise.all(nodes.map((node) => clientOf(context, node)));
  await leader!.channel.assertQueue('bodies', QUORUM);
  let onDelivery = (_body: Buffer): void => {};
  await consumer!.channel.consume('bodies', (message) => {
    consumer!.channel.ack(message!);
    onDelivery(message!.content);
  });
  const body = Buffer.alloc(1_000_000);
  const pass = async (count: number): Promise<number> => {
    for (let i = 0; i < count; i++) {
      randomFillSync(body);
      const delivered = new Promise<Buffer>((resolve) => (onDelivery = resolve));
      publisher!.channel.sendToQueue('bodies', body, { persistent: true });
      assert.ok((await delivered).equals(body));
    }
    return cluster.said.split('full collection').length;
  };
  const before = await pass(100);
  const perGigabyte = ((await pass(400)) - before) / nodes.length / 0.4;
  context.diagnostic(`${perGigabyte.toFixed(1)} full collections for each GB and node`);
  assert.ok(before > 1 && perGigabyte <= FULL_COLLECTIONS_MAX, `${perGigabyte} for each GB and node`);
});

test('the wrong checksums of one node damage no other replica', async (context) => {
  const cluster = new LocalCluster(context, join(import.meta.dirname, 'support/miscounting-warren.ts'));
  const [faulty, ...others] = (await cluster.start(...PATIENT_CLUSTER)) as [LocalNode, LocalNode, LocalNode];
  const bodies = [100_000, 600_000].map((bytes) => randomBytes(bytes / 2).toString('hex'));
  // The bodies enter the cluster at the faulty node, which leads only the first queue.
  for (const [i, node] of [faulty, others[0]].entries()) {
    await (await clientOf(context, node)).channel.assertQueue(`q${i}`, QUORUM);
  }
  const file = join(cluster.folder, 'data', faulty.nodeName.split('@')[0]!, 'miscount');
  writeFileSync(file, '');
  const { channel } = await clientOf(context, faulty);
  for (const queue of ['q0', 'q1'])
    await publish(
      channel,
      queue,
      bodies.map((body) => queue + body),
    );
  rmSync(file);

  const repairsOf = async ({ ports }: LocalNode): Promise<number> => {
    const text = await (await fetch(`http://127.0.0.1:${ports.prometheus}/metrics`)).text();
    return Number(/^warren_replica_repairs_total (\d+)$/m.exec(text)![1]);
  };
  for (const node of others) assert.match(await control(node, 'scrub'), /records: 0/);
  await eventually(true, async () => /records: 0/.test(await control(faulty, 'scrub').catch(() => '')));
  assert.ok((await repairsOf(faulty)) > 0, 'the faulty node had wrong checksums');
  assert.deepEqual(await Promise.all(others.map(repairsOf)), [0, 0]);
  for (const queue of ['q0', 'q1']) {
    const taken = await take((await clientOf(context, others[1])).channel, queue, bodies.length);
    assert.ok(
      taken.every(([text], i) => text === queue + bodies[i]),
      `the bodies of ${queue} have changed`,
    );
  }
});
