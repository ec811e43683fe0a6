/** Backups and restores in a cluster of three processes, through nodes that do not lead the queues. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import type { ConfirmChannel, ConsumeMessage } from 'amqplib';
import {
  backup,
  circle,
  countOf,
  drain,
  drainTexts,
  fill,
  numbers,
  QUORUM,
  restore,
  restored,
  run,
  savedTexts,
  startNode,
} from '../admin/backup/support.ts';
import { eventually } from '../support/wait-for.ts';
import { clientOf, control, LocalCluster, type LocalNode } from './support/local-cluster.ts';
import { placeOf, STREAM } from './support/streams.ts';

const COUNT = 2400;

/** Returns `offset body` of the messages from `start` to the body `last`. */
async function replay(channel: ConfirmChannel, start: unknown, last: string): Promise<string[]> {
  const seen: string[] = [];
  await channel.prefetch(1000);
  const onMessage = (message: ConsumeMessage | null) =>
    seen.push(`${message?.properties.headers?.['x-stream-offset']} ${message?.content.toString().trimEnd()}`);
  const { consumerTag } = await channel.consume('stream', onMessage, { arguments: { 'x-stream-offset': start } });
  await eventually(last, () => seen.at(-1)?.split(' ')[1]);
  await channel.cancel(consumerTag);
  return seen;
}

test('a backup of three nodes goes to one node and back, while leaders are killed', async (context) => {
  const cluster = new LocalCluster(context);
  const [started, single] = await Promise.all([cluster.start(), startNode(context)]);
  const nodes = [...started];
  const channelOf = async (node: LocalNode) => (await clientOf(context, node)).channel;
  const whenComplete = (queue: string) => eventually(true, async () => (await placeOf(nodes[1]!, queue)).isComplete);
  const channel = await channelOf(nodes[0]!);
  await channel.assertQueue('long', QUORUM);
  await channel.assertQueue('large', QUORUM);
  await channel.assertQueue('unused', QUORUM);
  await channel.assertQueue('stream', { arguments: { ...STREAM, 'x-max-length-bytes': 50_000 } });
  const names = nodes.map(({ nodeName }) => nodeName);
  await control(nodes[0]!, 'set_policy', 'named', '^none$', JSON.stringify({ 'ha-mode': 'nodes', 'ha-params': names }));
  for (const queue of ['long', 'large', 'stream']) await whenComplete(queue);
  const large = randomBytes(7_000_000);
  channel.sendToQueue('large', large);
  await fill(channel, 'long', numbers(COUNT), 10_000);
  for (let i = 0; i < 30; i++) await fill(channel, 'stream', [`a${i}`, `b${i}`], 5000);
  assert.ok(await (await channelOf(nodes[2]!)).get('long'));
  const firstOffset = async () => (await replay(await channelOf(nodes[1]!), 'first', 'b29'))[0]!.split(' ')[0];
  await eventually(true, async () => (await firstOffset()) !== '0');

  const file = await backup(nodes[1]!, () => process.kill(nodes[0]!.pid, 'SIGKILL'));
  assert.match(await restored(single, file), /policy 'named' in vhost '\/' names other nodes, and asks for any 3/);
  await restored(single, file);
  const onSingle = await channelOf(single);
  const streamed = await replay(onSingle, 'first', 'b29');
  assert.ok(streamed.length < 60);
  assert.deepEqual(
    streamed,
    numbers(30)
      .flatMap((n, i) => [`${2 * i} a${n}`, `${2 * i + 1} b${n}`])
      .slice(-streamed.length),
  );
  assert.equal(await countOf(onSingle, 'long'), COUNT);
  const back = await backup(single);

  nodes[0] = await cluster.restarted(nodes[0]!);
  assert.match((await restore(nodes[1]!, back)).errors, /queues (?=.*'long')(?=.*'stream').* are not empty/);
  const onSecond = await channelOf(nodes[1]!);
  for (const queue of ['long', 'large', 'stream']) await onSecond.deleteQueue(queue);
  const onThird = await channelOf(nodes[2]!);
  await onThird.assertQueue('long', QUORUM);
  await onThird.assertQueue('lonely');
  await whenComplete('long');
  await restored(nodes[1]!, back, async () => {
    await eventually(true, async () => (await countOf(onSecond, 'long')) > 0);
    assert.equal((await placeOf(nodes[1]!, 'long')).leader, nodes[2]!.nodeName);
    process.kill(nodes[2]!.pid, 'SIGKILL');
  });
  assert.deepEqual(await drainTexts(onSecond, 'long'), numbers(COUNT));
  assert.deepEqual(
    (await drain(onSecond, 'large')).map(({ content }) => content.equals(large)),
    [true],
  );
  assert.deepEqual((await replay(onSecond, 'first', 'b29')).at(-1), '59 b29');

  const { code, errors } = await run(nodes[1]!, ['backup', '/dev/null']);
  assert.deepEqual([code, /queue 'lonely' in vhost '\/' is down/.test(errors)], [69, true], errors);
});

test('jobs that circle between nodes are in the backup, also if a leader is killed', async (context) => {
  const nodes = await new LocalCluster(context).start();
  const [first, second, third] = await Promise.all(nodes.map(async (node) => (await clientOf(context, node)).channel));
  const to = (queue: string, more = {}) => ({
    arguments: {
      ...QUORUM.arguments,
      ...{ 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': queue, ...more },
      ...{ 'x-dead-letter-strategy': 'at-least-once', 'x-overflow': 'reject-publish' },
    },
  });
  await second!.assertQueue('work', to('wait'));
  await first!.assertQueue('long');
  await third!.assertQueue('wait', to('work', { 'x-message-ttl': 300 }));
  for (const queue of ['work', 'wait'])
    await eventually(true, async () => (await placeOf(nodes[0]!, queue)).isComplete);
  const jobs = numbers(300).map((number) => `job ${number}`);
  await fill(first!, 'long', numbers(200), 100_000);
  await fill(first!, 'work', jobs);
  const cycle = await circle(first!, 'work');
  const jobsOf = (file: Buffer) => savedTexts(file).filter((text) => text.startsWith('job'));
  const saved = jobsOf(await backup(nodes[0]!, () => cycle.turn(900)));
  assert.deepEqual(new Set(saved), new Set(jobs));
  context.diagnostic(`${saved.length - jobs.length} duplicates`);
  const file = await backup(nodes[0]!, async () => {
    await cycle.turn(600);
    process.kill(nodes[2]!.pid, 'SIGKILL');
  });
  assert.deepEqual(new Set(jobsOf(file)), new Set(jobs));
  await cycle.stop();
});

test('restored queues are spread over the nodes', async (context) => {
  const [nodes, single] = await Promise.all([new LocalCluster(context).start(), startNode(context)]);
  const { channel } = await clientOf(context, single);
  for (const name of numbers(12)) {
    await channel.assertQueue(name, Number(name) < 6 ? QUORUM : {});
    await fill(channel, name, [name]);
  }
  await restored(nodes[1]!, await backup(single));
  const leaders = await control(nodes[0]!, 'list_queues', '--no-table-headers', 'pid');
  assert.deepEqual(
    nodes.map(({ nodeName }) => leaders.split(nodeName).length - 1),
    [4, 4, 4],
    leaders,
  );
  const copy = (await clientOf(context, nodes[2]!)).channel;
  for (const name of numbers(12)) assert.deepEqual(await drainTexts(copy, name), [name]);
});
