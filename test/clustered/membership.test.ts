/**
 * Membership commands of warrenctl on two real processes that start as single nodes: joining, restarting, leaving, and
 * a forced boot after the other node is lost.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { ConfirmChannel } from 'amqplib';
import { freePort } from '../support/broker/ports.ts';
import { eventually, waitFor } from '../support/wait-for.ts';
import { publish } from './support/local-cluster.ts';
import { Machine } from './support/machine.ts';

function statusIs(machine: Machine, expected: string): Promise<void> {
  return eventually(expected, () => machine.status());
}

async function twoMachines(context: TestContext): Promise<readonly [Machine, Machine]> {
  const machines = [new Machine(context, 'a@localhost'), new Machine(context, 'b@localhost')] as const;
  await Promise.all(
    machines.map(async (machine) =>
      machine.start(`cluster.port=${await freePort()}`, `warren.node_name=${machine.name}`),
    ),
  );
  // The admin service answers before a node serves clients.
  await waitFor(() => machines.every((machine) => machine.isServing));
  return machines;
}

const BOTH = 'a@localhost,b@localhost running a@localhost,b@localhost';

test('a single node joins a cluster, rejoins it after a restart, and leaves it', async (context) => {
  const [a, b] = await twoMachines(context);
  await a.withChannel(async (channel) => {
    await channel.assertQueue('of-a', { durable: true });
    channel.sendToQueue('of-a', Buffer.from('hello'), { persistent: true });
    await channel.waitForConfirms();
  });
  await b.withChannel(async (channel) => void (await channel.assertQueue('of-b', { durable: true })));
  const early = await b.control('join_cluster', 'a@localhost');
  assert.equal(early.code, 64);
  assert.match(early.err, /^Error: this command requires the 'rabbit' app to be stopped on the target node\./);

  await b.does('stop_app');
  assert.equal(b.isServing, false);
  assert.equal((await b.control('list_queues')).code, 64);
  await b.does(`join_cluster ${await a.peerAddress()}`, 'start_app');
  await statusIs(a, BOTH);
  await b.withChannel(async (channel) => {
    const message = await channel.get('of-a', { noAck: true });
    assert.equal(message === false ? null : message.content.toString(), 'hello');
  });
  assert.doesNotMatch((await b.control('list_queues', 'name')).out, /of-b/, 'what it had alone is gone');

  await b.kill();
  await b.start(); // starts without settings, from its data directory alone
  await statusIs(b, BOTH);

  await b.does('stop_app', 'reset');
  await statusIs(a, 'a@localhost running a@localhost');
  await b.does('start_app');
  assert.equal(await b.status(), 'b@localhost running b@localhost');
  await a.does('stop_app', 'start_app');
  await a.withChannel(async (channel) => assert.equal((await channel.checkQueue('of-a')).messageCount, 0));
});

test('a stream of a single node gets a replica on a node that joins, and its clients go on', async (context) => {
  const [a, b] = await twoMachines(context);
  const seen: string[] = [];
  const read = async (channel: ConfirmChannel): Promise<void> => {
    await channel.prefetch(0xffff);
    await channel.consume('log', (message) => seen.push(String(message?.content)), {
      arguments: { 'x-stream-offset': 0 },
    });
  };
  const sent: string[] = [];
  await a.withChannel(async (channel) => {
    await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
    await read(channel);
    let isReplicated = false;
    const joining = (async () => {
      await b.does('stop_app', `join_cluster ${await a.peerAddress()}`, 'start_app');
      await eventually(
        0,
        async () => (await a.control('restart_stream', 'log', '--preferred-leader-node', b.name)).code,
      );
      await eventually(true, async () => (await a.control('-q', 'list_queues', 'leader')).out.includes(b.name));
    })().finally(() => (isReplicated = true));
    while (!isReplicated && sent.length < 60_000)
      await publish(channel, 'log', [sent[sent.push(`m${sent.length}`) - 1]!]);
    await joining;
    await eventually(sent, () => seen);
  });
  seen.length = 0;
  await b.withChannel(async (channel) => {
    await read(channel);
    await eventually(sent, () => seen);
  });
});

test('if one of two nodes is lost, the other waits until it is forced to boot, and then refuses the lost disk', async (context) => {
  const [a, b] = await twoMachines(context);
  await b.does('stop_app', `join_cluster ${await a.peerAddress()}`, 'start_app');
  // A new member gets its vote a moment after it has joined. Until then, the first node needs no other.
  await eventually(true, async () => /\bvoter\b/.test((await b.control('metadata_store_status')).out));
  await b.withChannel(async (channel) => void (await channel.assertQueue('of-b')));
  await a.withChannel(async (channel) => void (await channel.assertQueue('of-a')));
  await a.does('add_vhost before'); // its commit also stores that the queues were applied
  await b.kill();
  await a.kill();
  await a.start();
  assert.equal((await a.control('list_users')).code, 64, 'it waits for the other');
  await a.does('stop_app');
  const { code, err } = await a.control('reset');
  assert.deepEqual([code, /no_running_cluster_nodes/.test(err)], [69, true]);
  for (const flags of [['--dry-run'], ['--dry-run'], []]) {
    const { out } = await a.control('forget_cluster_node', '-q', '--offline', ...flags, 'b@localhost');
    assert.equal(out, "Deletes queue 'of-b' in vhost '/' with its messages.\n");
  }
  await a.does('start_app', 'add_vhost after');
  await statusIs(a, 'a@localhost running a@localhost');

  await b.start();
  const refusal = /a@localhost belongs to cluster [0-9a-f]{32}, b@localhost belongs to cluster [0-9a-f]{32}/;
  await waitFor(() => refusal.test(b.said));
  await eventually(['other-cluster b@localhost'], () => a.findings());
  assert.equal(a.said.match(/b@localhost belongs to cluster/g)?.length, 1, a.said);
  await b.does('stop_app', 'force_reset', `join_cluster --ram ${await a.peerAddress()}`, 'start_app');
  await statusIs(a, 'a@localhost running a@localhost,b@localhost');
  assert.match((await b.control('list_vhosts')).out, /after/);
  assert.deepEqual(await a.findings(), []);
});
