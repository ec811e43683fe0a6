/** Operators move the replicas and the leader of a stream while it holds messages: three real nodes. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { peekTexts } from '../plugins/management/messages/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, PATIENT_CLUSTER, publish } from './support/local-cluster.ts';

test('commands change the replicas and the leader of a stream, and every node browses its messages', async (context) => {
  const nodes = await new LocalCluster(context).start(...PATIENT_CLUSTER);
  const [first, second, third] = nodes;
  assert.ok(first !== undefined && second !== undefined && third !== undefined);
  const [a, b, c] = [first.nodeName, second.nodeName, third.nodeName];
  const { channel } = await clientOf(context, first);
  await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream', 'x-initial-cluster-size': 1 } });
  await channel.assertQueue('orders', { arguments: { 'x-queue-type': 'quorum', 'x-quorum-initial-group-size': 1 } });
  const texts = bodies(200);
  await publish(channel, 'log', texts);
  const streams = async (...words: readonly string[]): Promise<string> => {
    const program = join(repositoryRoot, 'bin/rabbitmq-streams');
    const address = ['--cookie-file', third.cookieFile, '--address', `127.0.0.1:${third.ports.admin}`];
    return (await promisify(execFile)(program, [...address, '-s', ...words])).stdout;
  };
  const status = async (): Promise<readonly string[]> => {
    const rows: Record<string, unknown>[] = JSON.parse(
      await control(third, 'stream_status', 'log', '--formatter', 'json'),
    );
    return rows
      .map((row) => [row['node'], row['role'], row['in_sync'], row['committed_offset']].join(' ').trim())
      .sort();
  };
  const assertBrowsed = async (): Promise<void> => {
    for (const { ports } of nodes)
      assert.deepEqual(await peekTexts(new ApiClient(ports.management), 'log', 'count=150'), texts);
  };
  await eventually([`${a} writer true 199`], status);
  await assertBrowsed();
  await assert.rejects(control(first, 'check_if_node_is_quorum_critical'), /'log'/);
  await assert.rejects(control(third, 'restart_stream', 'log', '--preferred-leader-node', b), /no replica on/);
  await assert.rejects(control(third, 'add_replica', 'orders', b), /expected a stream/);
  await assert.rejects(control(third, 'add_member', 'log', b), /expected a quorum queue/);

  await control(third, 'add_replica', 'log', b);
  assert.equal(await streams('grow', c, 'all'), '/\tlog\t3\tok\n');
  await eventually([`${a} writer true 199`, `${b} replica true`, `${c} replica true`], status);
  assert.equal(await control(third, 'restart_stream', 'log', '--preferred-leader-node', b), `${b}\n`);
  await eventually([`${a} replica true`, `${b} writer true 199`, `${c} replica true`], status);
  assert.match(await control(third, 'rebalance', 'stream'), /Number of streams/);

  await control(second, 'drain');
  await eventually(true, async () => (await status()).includes(`${b} replica true`));
  await control(second, 'revive');
  await control(third, 'delete_replica', 'log', a);
  assert.equal(await streams('shrink', c), '/\tlog\t1\tok\n');
  await eventually([`${b} writer true 199`], status);
  await assertBrowsed();
});
