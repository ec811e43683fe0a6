/** Delayed messages on three real nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bodies, clientOf, control, LocalCluster, type LocalNode } from '../../clustered/support/local-cluster.ts';
import { eventually } from '../../support/wait-for.ts';
import { declareDelayed, HOUR_MS, receive, textsOf } from './support.ts';

const ask = async (node: LocalNode, line: string) =>
  JSON.parse(await control(node, ...line.split(' '), '--formatter', 'json'));
/** The call fails while the task moves. */
const untilCount = (node: LocalNode, count: number) =>
  eventually({ messages_delayed: count }, () => ask(node, 'count_delayed_messages later').catch(String));

test('waiting messages and cancellations survive the death of the owner, and a restart of all nodes', async (context) => {
  const cluster = new LocalCluster(context);
  const nodes = await cluster.start();
  await declareDelayed((await clientOf(context, nodes[0]!)).channel, 'later', {
    arguments: { 'x-queue-type': 'quorum' },
  });
  await untilCount(nodes[0]!, 0);
  const [{ node: name }] = await ask(nodes[0]!, 'list_tasks');
  const other = nodes.find(({ nodeName }) => nodeName !== name)!;
  const { channel } = await clientOf(context, other);
  const send = await declareDelayed(channel, 'later', { arguments: { 'x-queue-type': 'quorum' } });
  for (const [i, body] of bodies(3000).entries()) send(body, HOUR_MS, `k${i % 2}`);
  for (const [i, body] of bodies(1000).entries()) send(body, 1 + i * 6);
  await channel.waitForConfirms();
  assert.deepEqual(await ask(other, 'cancel_delayed_messages later --routing-key k1'), { cancelled: 1500 });
  process.kill(nodes.find(({ nodeName }) => nodeName === name)!.pid, 'SIGKILL');
  await untilCount(other, 1500);
  assert.equal((await channel.checkQueue('later')).messageCount, 1000);
  assert.deepEqual(textsOf(await receive(channel, 'later', 1000)).sort(), bodies(1000).sort());

  send('after the restart', 3000);
  await channel.waitForConfirms();
  await cluster.stop();
  const [again] = await cluster.start();
  await untilCount(again!, 1500);
  assert.deepEqual(textsOf(await receive((await clientOf(context, again!)).channel, 'later', 1)), [
    'after the restart',
  ]);
  assert.deepEqual(await ask(again!, 'cancel_delayed_messages later --all'), { cancelled: 1500 });
});

test('a rejected message arrives when its queue has room, and another queue gets it only once', async (context) => {
  const [node] = await new LocalCluster(context).start('--nodes', '1');
  const { channel } = await clientOf(context, node!);
  const send = await declareDelayed(channel, 'later', { maxLength: 1, arguments: { 'x-overflow': 'reject-publish' } });
  await channel.assertQueue('roomy');
  await channel.bindQueue('roomy', 'later', '*');
  for (const body of bodies(2)) send(body, 1);
  await receive(channel, 'roomy', 2);
  assert.deepEqual(textsOf(await receive(channel, 'later', 2)), bodies(2));
  await untilCount(node!, 0);
  assert.equal((await channel.checkQueue('roomy')).messageCount, 0);
});
