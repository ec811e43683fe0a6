/** Mirrored queues that are not durable, on three real nodes with amqplib. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import type { ConfirmChannel, ConsumeMessage } from 'amqplib';
import { eventually, waitFor } from '../support/wait-for.ts';
import {
  bodies,
  clientOf,
  control,
  LocalCluster,
  type LocalNode,
  PATIENT_CLUSTER,
  publish,
  take,
} from './support/local-cluster.ts';

const TRANSIENT = { durable: false };
/** More than the memory window of a queue, so that most of it is paged out. */
const BACKLOG = bodies(3000).map((text) => text.padEnd(8000));

async function rowOf(
  node: LocalNode,
  name: string,
  ...columns: string[]
): Promise<Record<string, unknown> | undefined> {
  const rows: { name: string }[] = JSON.parse(
    await control(node, 'list_queues', 'name', ...columns, '--formatter=json'),
  );
  return rows.find((row) => row.name === name);
}

function untilMirrored(node: LocalNode, name: string, count: number): Promise<void> {
  const column = 'synchronised_slave_pids';
  return eventually(count, async () => String((await rowOf(node, name, column))?.[column]).match(/@/g)?.length ?? 0);
}

/** Consumes without acknowledging. A cancel by the broker appears as null. */
async function hold(channel: ConfirmChannel, queue: string, prefetch: number): Promise<(ConsumeMessage | null)[]> {
  const held: (ConsumeMessage | null)[] = [];
  await channel.prefetch(prefetch);
  await channel.consume(queue, (message) => held.push(message));
  await eventually(prefetch, () => held.length);
  return held;
}

const textsOf = (messages: readonly (ConsumeMessage | null)[]) =>
  messages.map((message) => message?.content.toString().trim());

test('a policy mirrors queues that are not durable', async (context) => {
  const cluster = new LocalCluster(context);
  const nodes = [...(await cluster.start(...PATIENT_CLUSTER))];
  const channelOn = async (i: number) => (await clientOf(context, nodes[i]!)).channel;
  const setPolicy = (pattern: string, definition: object) =>
    control(nodes[2]!, 'set_policy', pattern, pattern, JSON.stringify(definition));
  const end = (i: number, signal: NodeJS.Signals) => cluster.end(nodes[i]!, signal);
  const restart = async (i: number): Promise<void> => {
    nodes[i] = await cluster.restarted(nodes[i]!);
  };

  await context.test('setting, changing and clearing it keeps all messages with their holders', async () => {
    const [local, remote, getter] = [await channelOn(0), await channelOn(1), await channelOn(0)];
    await local.assertQueue('running', { ...TRANSIENT, maxPriority: 1 });
    await publish(local, 'running', BACKLOG);
    const [here, there] = [await hold(local, 'running', 2), await hold(remote, 'running', 2)];
    const got = await getter.get('running');
    getter.sendToQueue('running', Buffer.from('urgent'), { priority: 1 });
    await getter.waitForConfirms();
    await setPolicy('running', { 'ha-mode': 'all' });
    await untilMirrored(nodes[0]!, 'running', 2);

    assert.ok(got);
    getter.ack(got);
    local.ack(here[0]!);
    await waitFor(() => here.length > 2);
    remote.ack(there[0]!);
    await waitFor(() => there.length > 2);
    assert.deepEqual(textsOf(here), ['message 0', 'message 1', 'urgent']);
    assert.deepEqual(textsOf(there), ['message 2', 'message 3', 'message 5']);
    await setPolicy('running', { 'ha-mode': 'exactly', 'ha-params': 2 });
    await untilMirrored(nodes[0]!, 'running', 1);
    await control(nodes[0]!, 'clear_policy', 'running');
    await untilMirrored(nodes[0]!, 'running', 0);
    const rest = await take(getter, 'running', BACKLOG.length - 6);
    assert.ok(rest.every(([text], i) => text === BACKLOG[6 + i]));
    assert.equal(rest.filter(([, isRedelivered]) => isRedelivered).length, 0);
    assert.deepEqual([here.length, there.length], [3, 3]);
  });

  await setPolicy('mirrored', { 'ha-mode': 'all' });
  await setPolicy('pair', { 'ha-mode': 'nodes', 'ha-params': [nodes[0]!.nodeName, nodes[1]!.nodeName] });

  await context.test('the queue survives a kill with its binding and its consumer on another node', async () => {
    const [local, remote] = [await channelOn(0), await channelOn(1)];
    await local.assertExchange('fan', 'fanout', TRANSIENT);
    await local.assertQueue('mirrored', { ...TRANSIENT, autoDelete: true, expires: 600_000 });
    await local.assertQueue('mirrored-exclusive', { exclusive: true });
    await local.bindQueue('mirrored', 'fan', '');
    await publish(local, 'mirrored', bodies(150));
    const held = await hold(remote, 'mirrored', 150);
    await end(0, 'SIGKILL');
    remote.publish('fan', '', Buffer.from('routed'));
    await remote.waitForConfirms();
    remote.ack(held[0]!);
    await eventually([...bodies(150), 'routed'], () => textsOf(held));
    await eventually(['mirrored'], async () =>
      (await control(nodes[1]!, 'list_queues', 'name')).match(/^mirrored.*/gm),
    );
    await restart(0);
  });

  await context.test('a leader that stops waits until the restarted replica has the backlog', async () => {
    const channel = await channelOn(2);
    await channel.assertQueue('pair', TRANSIENT);
    await publish(channel, 'pair', BACKLOG);
    for (const i of [1, 0, 1]) {
      await end(i, 'SIGTERM');
      await restart(i);
    }
    assert.ok((await take(channel, 'pair', BACKLOG.length)).every(([text], i) => text === BACKLOG[i]));
  });

  await context.test('a node that stops closes its clients first, however long its hand-over takes', async () => {
    const [idle, channel] = [await channelOn(0), await channelOn(2)];
    await idle.assertQueue('pair-two', TRANSIENT);
    await untilMirrored(nodes[2]!, 'pair-two', 1);
    await publish(channel, 'pair-two', bodies(3));
    process.kill(nodes[1]!.pid, 'SIGSTOP');
    const ended = end(0, 'SIGTERM');
    await once(idle, 'close').finally(() => process.kill(nodes[1]!.pid, 'SIGCONT'));
    await ended;
    assert.doesNotMatch(cluster.said, /no other leader/);
    assert.equal((await take(channel, 'pair-two', 3)).length, 3);
    await restart(0);
  });

  await context.test('the queue ends when no replica has kept running', async () => {
    await Promise.all(nodes.map((_, i) => end(i, 'SIGKILL')));
    await cluster.stop();
    nodes.splice(0, nodes.length, ...(await cluster.start(...PATIENT_CLUSTER)));
    const channel = await channelOn(0);
    assert.equal((await channel.assertQueue('pair', TRANSIENT)).messageCount, 0);
    await eventually(undefined, () => rowOf(nodes[0]!, 'mirrored'));
  });
});
