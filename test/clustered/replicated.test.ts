/**
 * Replicated queues on three real nodes survive the failure of their leader. Clients of the other nodes see only a
 * pause.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import type { ChannelModel, ConfirmChannel } from 'amqplib';
import { repositoryRoot } from '../support/repository-root.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, type LocalNode, publish, take } from './support/local-cluster.ts';

const MESSAGES = 2000;
/** Number of messages that are confirmed and consumed before the leader is killed. */
const BEFORE = 500;
const WINDOW = 100;
const WITHIN_MS = 60_000;

/** Names of the nodes in a list of pids: `[<warren2@localhost.17>, ...]`. */
const nodesIn = (text: string): string =>
  [...text.matchAll(/<(\w+)@/g)]
    .map(([, name]) => name)
    .sort()
    .join();

/** Returns the leader, the synchronised mirrors and the state of a queue. */
async function placesOf(node: LocalNode, queue: string, ...options: readonly string[]): Promise<string> {
  const columns = ['name', 'pid', 'synchronised_slave_pids', 'state'];
  const rows = (await control(node, 'list_queues', '-s', ...options, ...columns)).split('\n');
  const [, pid = '', mirrors = '', state = ''] = (rows.find((row) => row.startsWith(`${queue}\t`)) ?? '').split('\t');
  return `${nodesIn(pid)}>${nodesIn(mirrors)} ${state}`;
}

/** Returns a signal that is aborted when the connection or the channel closes. */
function unbroken({ model, channel }: { model: ChannelModel; channel: ConfirmChannel }): AbortSignal {
  const broken = new AbortController();
  model.once('close', () => broken.abort(new Error('the connection has ended')));
  channel.once('close', () => broken.abort(new Error('the channel has ended')));
  return broken.signal;
}

/** Publishes MESSAGES messages with at most WINDOW unconfirmed. Fails if one is nacked. */
async function stream(channel: ConfirmChannel, queue: string, onConfirmed: (count: number) => void): Promise<void> {
  let confirmed = 0;
  const one = (text: string): Promise<void> =>
    new Promise((resolve, reject) => {
      channel.sendToQueue(queue, Buffer.from(text), { persistent: true }, (error) => {
        if (error !== null) return reject(new Error(`${text} was refused`));
        onConfirmed(++confirmed);
        resolve();
      });
    });
  const texts = bodies(MESSAGES).values();
  const lane = async (): Promise<void> => {
    for (const text of texts) await one(text);
  };
  await Promise.all(Array.from({ length: WINDOW }, lane));
}

test('the leader is killed in the middle of a stream: nothing is lost, and clients of the other nodes see a pause', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second, third] = await cluster.start();
  await control(first!, 'set_policy', 'ha-all', '^ha\\.', '{"ha-mode":"all"}');
  const onFirst = await clientOf(context, first!);
  await onFirst.channel.assertQueue('ha.orders', { durable: true });
  await eventually('warren1>warren2,warren3 running', () => placesOf(third!, 'ha.orders'));

  const publisher = await clientOf(context, second!);
  const consumer = await clientOf(context, third!);
  const ends = [unbroken(publisher), unbroken(consumer)];
  const seen = new Set<string>();
  const doubled: string[] = [];
  let isKilled = false;
  const killInTheMiddle = (confirmed: number): void => {
    if (isKilled || confirmed < BEFORE || seen.size < BEFORE) return;
    isKilled = true;
    process.kill(first!.pid, 'SIGKILL');
  };
  await consumer.channel.prefetch(WINDOW);
  const allTaken = new Promise<void>((resolve, reject) => {
    for (const end of [...ends, AbortSignal.timeout(WITHIN_MS)])
      end.addEventListener('abort', () => reject(end.reason));
    const consuming = consumer.channel.consume('ha.orders', (message) => {
      if (message === null) return reject(new Error('the consumer was cancelled'));
      const text = message.content.toString();
      if (seen.has(text) && !message.fields.redelivered) doubled.push(text);
      seen.add(text);
      consumer.channel.ack(message);
      if (seen.size === MESSAGES) resolve();
    });
    consuming.catch(reject);
  });
  await Promise.all([stream(publisher.channel, 'ha.orders', killInTheMiddle), allTaken]);
  assert.equal(isKilled, true);
  assert.deepEqual(doubled, [], 'delivered again without a word');
  await eventually('ha.orders\t0\n', () => control(second!, 'list_queues', '-s', 'name', 'messages'));
  const places = await placesOf(third!, 'ha.orders');
  assert.match(places, /^(warren2>warren3|warren3>warren2) unsynchronised$/, 'the third replica is not there');
});

/** Creates the vhost host1 and returns a channel in it. */
async function vhostOf(context: TestContext, node: LocalNode): Promise<ConfirmChannel> {
  await control(node, 'add_vhost', 'host1');
  await control(node, 'set_permissions', '-p', 'host1', 'guest', '.*', '.*', '.*');
  return (await clientOf(context, node, 'host1')).channel;
}

test('a policy adds replicas to a queue with messages, sync_queue fills them, and the messages survive a failover', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second] = await cluster.start();
  const channel = await vhostOf(context, first!);
  for (const queue of ['ha.q', 'two.q', 'nodes.q', 'here.q']) await channel.assertQueue(queue, { durable: true });
  // This is more data than the leader keeps in memory for new replicas.
  const texts = bodies(300).map((text) => text.padEnd(8192, '.'));
  await publish(channel, 'ha.q', texts);
  const places = (queue: string) => () => placesOf(second!, queue, '-p', 'host1');
  assert.equal(await places('ha.q')(), 'warren1> running');

  // These arguments are from RabbitMQ's documentation.
  await control(first!, 'set_policy', '-p', 'host1', 'ha-all', '^ha\\.', '{"ha-mode":"all"}');
  await control(second!, 'set_policy', '-p', 'host1', 'ha-two', '^two\\.', '{"ha-mode":"exactly","ha-params":2}');
  const byName = '{"ha-mode":"nodes","ha-params":["rabbit@node-b"]}';
  await control(second!, 'set_policy', '-p', 'host1', 'ha-nodes', '^nodes\\.', byName);
  await eventually('2 running', async () => {
    const [leader, mirrors] = (await places('two.q')()).split(/[> ]/);
    return `${[leader, mirrors].filter((name) => name !== '').length} running`;
  });
  await eventually('warren1> unsynchronised', places('ha.q'));
  assert.equal(await places('nodes.q')(), 'warren1> running', 'a node that nobody knows is no error');
  await assert.rejects(control(second!, 'sync_queue', '-p', 'host1', 'here.q'), /not_mirrored/);
  await control(second!, 'sync_queue', '-p', 'host1', 'ha.q');
  await eventually('warren1>warren2,warren3 running', places('ha.q'));
  assert.equal(await control(second!, 'cancel_sync_queue', '-p', 'host1', 'ha.q'), 'not_syncing\n');

  process.kill(first!.pid, 'SIGKILL');
  const after = await clientOf(context, second!, 'host1');
  const taken = await take(after.channel, 'ha.q', 300);
  assert.deepEqual(
    taken,
    texts.map((text) => [text, true]),
  );
});

test('a node with a stalled disk loses its leadership, and becomes a follower when the disk recovers', async (context) => {
  const program = join(repositoryRoot, 'dist/test/support/broker/stalling-warren.js');
  const cluster = new LocalCluster(context, program);
  const [first, second, third] = await cluster.start();
  await control(first!, 'set_policy', 'ha-all', '^ha\\.', '{"ha-mode":"all"}');
  const onFirst = await clientOf(context, first!);
  await onFirst.channel.assertQueue('ha.disk', { durable: true });
  await eventually('warren1>warren2,warren3 running', () => placesOf(third!, 'ha.disk'));
  process.kill(first!.pid, 'SIGUSR2');
  const { channel } = await clientOf(context, second!);
  const texts = bodies(100);
  await publish(channel, 'ha.disk', texts);
  assert.match(await placesOf(third!, 'ha.disk'), /^warren[23]>/);
  process.kill(first!.pid, 'SIGUSR2');
  await eventually('warren1,warren2,warren3', async () => {
    const places = await placesOf(third!, 'ha.disk');
    return [...places.matchAll(/warren\d/g)].sort().join();
  });
  const taken = await take((await clientOf(context, third!)).channel, 'ha.disk', 100);
  assert.deepEqual(
    taken.map(([text]) => text),
    texts,
  );
});
