/** Previews on three real processes of which one is killed. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, publish } from './support/local-cluster.ts';

test('a preview counts the messages and clients of other nodes, and says what it cannot count', async (t) => {
  const [first, second, third] = await new LocalCluster(t).start();
  assert.ok(first && second && third);
  for (const [name, node] of Object.entries({ up: second, down: third })) {
    const { channel } = await clientOf(t, node);
    await channel.assertQueue(name);
    await publish(channel, name, bodies(5));
  }
  const mirrors = async () => (await control(first, 'list_queues', 'name', 'slave_pids')).includes(third.nodeName);
  await control(first, 'set_policy', 'ha', '^up$', '{"ha-mode":"all"}');
  await eventually(true, mirrors);
  assert.match(await control(first, 'clear_policy', 'ha', '--dry-run'), /1 queue will not be mirrored any more/);
  await control(first, 'clear_policy', 'ha');
  await eventually(false, mirrors);

  const limits = await control(first, 'set_vhost_limits', '{"max-connections":2}', '--dry-run');
  assert.equal(limits.match(/on node \S+: 1 connection\. There is room for 1 more/g)?.length, 2);
  const preview = () => control(first, 'set_policy', 'p', '^(up|down)$', '{"max-length":1}', '--dry-run');
  assert.match(await preview(), /8 messages will be dropped from 2 queues/);

  const { channel } = await clientOf(t, second);
  await channel.assertQueue('read');
  await publish(channel, 'read', bodies(2));
  await channel.purgeQueue('read');
  await channel.consume('read', () => {}, { noAck: true, consumerTag: 'nest' });
  const keys = '{"max-unacked":1,"delivery-limit":3}';
  const unaffected = /max-unacked has no effect on 1 consumer without acknowledgements: 'nest'/;
  assert.match(await control(first, 'set_policy', 'r', '^read$', keys, '--dry-run'), unaffected);
  assert.match(await control(first, 'explain', 'queue', 'read'), /2 dropped: purged/);

  const permissions = [{ user: 'guest', vhost: '/', configure: '', write: '', read: '' }];
  const file = join(temporaryFolder('previews'), 'narrow.json');
  writeFileSync(file, JSON.stringify({ permissions }));
  const narrowing = () => control(first, 'import_definitions', file, '--dry-run');
  assert.match(await narrowing(), /Closes 1 consumer: 'nest'/);

  process.kill(third.pid, 'SIGKILL');
  await eventually('true', async () => String((await preview()).includes(`${third.nodeName} did not answer`)));
  assert.match(await preview(), /4 messages will be dropped from 1 queue.*\n.*1 unavailable queue cannot be counted/);
  assert.match(await narrowing(), /Closes 1 consumer: 'nest'.*did not answer/s);
  const ttl = await control(first, 'set_policy', 'p', '^down$', '{"message-ttl":1000}', '--dry-run');
  assert.match(ttl, /problem: The messages of 1 unavailable queue cannot be counted/);
  const dryRun = (line: string) => control(first, ...line.split(' '), '--dry-run').catch(String);
  assert.match(await dryRun('delete_queue down'), /At least 0 messages/);
  await eventually(true, async () => /queue 'down' .* is down/.test(await dryRun('purge_queue down')));
  assert.match(await dryRun('delete_queue down --if-empty'), /queue 'down' .* is down/);
});
