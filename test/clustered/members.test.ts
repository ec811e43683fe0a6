/** A quorum queue changes its members by command while it holds messages: three real nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, publish, take } from './support/local-cluster.ts';

test('commands add and remove members of a quorum queue without losing messages', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second, third] = await cluster.start();
  const names = [first!, second!, third!].map(({ nodeName }) => nodeName);
  const { channel } = await clientOf(context, first!);
  const quorum = { 'x-queue-type': 'quorum', 'x-quorum-initial-group-size': 1 };
  await channel.assertQueue('orders', { durable: true, arguments: quorum });
  const texts = bodies(200);
  await publish(channel, 'orders', texts);
  const members = () => control(third!, 'list_queues', '-s', 'leader', 'members', 'online');
  const listed = (leader: string, ...all: readonly string[]) => `${leader}\t[${all.join(', ')}]\t[${all.join(', ')}]\n`;
  await eventually(listed(names[0]!, names[0]!), members);

  await control(third!, 'add_member', 'orders', names[1]!);
  const grown = await control(third!, 'grow', names[2]!, 'even', '--queue-pattern', '^ord');
  assert.equal(grown, 'vhost\tname\tsize\tresult\n/\torders\t3\tok\n');
  const positions = () => control(second!, 'quorum_status', '-s', '--formatter', 'table', 'orders');
  // 200 messages, and the bound of deliveries.
  const rows = names.map(
    (name, i) => `${name}\t${i === 0 ? 'leader' : 'follower'}\t201\t201\tundefined\t1\tundefined\n`,
  );
  await eventually(rows.join(''), positions);

  // Removing the leader transfers the leadership first.
  await control(third!, 'delete_member', 'orders', names[0]!);
  const left = (await members()).split('\t');
  assert.equal(left[1], `[${names[1]}, ${names[2]}]`);
  assert.deepEqual(
    (await take(channel, 'orders', 200)).map(([text]) => text),
    texts,
  );
  await control(third!, 'shrink', names[1]!);
  await eventually(listed(names[2]!, names[2]!), members);
  await assert.rejects(control(first!, 'delete_member', 'orders', names[2]!), /last_node/);
});
