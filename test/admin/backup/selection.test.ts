/** Restores of one queue or vhost into the running node that made the backup, and dry runs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import amqp from 'amqplib';
import { clientOf, control } from '../../clustered/support/local-cluster.ts';
import { backup, countOf, drainTexts, fill, QUORUM, restore, startNode } from './support.ts';

test('a part of a backup', async (context) => {
  const node = await startNode(context, undefined, { 'default_users.anna.vhost_pattern': '^team$' });
  await control(node, 'add_vhost', 'team');
  await control(node, 'delete_user', 'anna');
  await control(node, 'set_permissions', '-p', 'team', 'guest', '.*', '.*', '.*');
  const { channel } = await clientOf(context, node);
  const team = (await clientOf(context, node, 'team')).channel;
  await channel.assertExchange('gone', 'fanout');
  await channel.assertQueue('jobs', QUORUM);
  await channel.assertQueue('done');
  await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
  await team.assertQueue('jobs');
  for (const exchange of ['amq.fanout', 'gone']) await channel.bindQueue('jobs', exchange, '');
  await fill(channel, 'jobs', ['a', 'b']);
  await fill(channel, 'done', ['finished']);
  await fill(channel, 'log', ['logged']);
  await fill(team, 'jobs', ['of the team']);
  await control(node, 'add_user', 'reader', 'pw');
  await control(node, 'set_permissions', 'reader', '', '', '^jobs$');
  const file = await backup(node);
  await channel.deleteExchange('gone');
  for (const queue of ['jobs', 'done']) await channel.purgeQueue(queue);
  await team.purgeQueue('jobs');
  const attempt = (line: string) => restore(node, file, null, ...line.split(' '));
  const outputOf = async (line: string) => {
    const { code, output, errors } = await attempt(line);
    assert.equal(code, 0, errors);
    return output;
  };
  const stateOf = () =>
    Promise.all(['export_definitions -', 'list_queues name messages'].map((line) => control(node, ...line.split(' '))));

  await context.test('a purged queue is restored alone', async () => {
    assert.equal(await outputOf('--queue jobs'), "loaded 2 messages into queue 'jobs' in vhost '/'\n");
    assert.match(await outputOf('--queue jobs'), /the missing ones of 2 messages/);
    assert.deepEqual(await drainTexts(channel, 'jobs'), ['a', 'b']);
    assert.deepEqual([await countOf(channel, 'done'), await countOf(team, 'jobs')], [0, 0]);
    await outputOf('--queue jobs -p team');
    assert.deepEqual([await drainTexts(team, 'jobs'), await countOf(channel, 'jobs')], [['of the team'], 0]);
  });

  await context.test('the last line says how many messages of the file were loaded', async () => {
    for (const [line, summary] of [
      ['--queue jobs --to-queue counted --dry-run', 'Would load 2 of them, and leave out 3 of other queues'],
      ['--queue jobs --to-queue counted', 'Loaded 2 of them, and left out 3 of other queues'],
      ['--queue log --to-queue counted.log', 'Loaded 1 of them, and left out 4 of other queues'],
    ] as const)
      assert.match((await attempt(line)).errors, new RegExp(`^Read 5 messages, .*\\n${summary}\\n$`, 'm'));
  });

  await context.test('a queue with new messages gets the saved ones through a copy without bindings', async () => {
    await fill(channel, 'jobs', ['new']);
    for (const line of ['--queue jobs', '--queue jobs --dry-run'])
      assert.match((await attempt(line)).errors, /queue 'jobs' in vhost \S+ is not empty.*--to-queue/);
    for (const _ of ['first', 'again']) await outputOf('--queue jobs --to-queue copy');
    assert.match(await control(node, 'list_queues', 'name', 'type'), /copy\tquorum/);
    assert.doesNotMatch(await control(node, 'list_bindings'), /amq.fanout.*copy/);
    assert.match((await attempt('--queue done --to-queue copy')).errors, /queue 'copy' in vhost \S+ is not empty/);
    await control(node, 'move_messages', 'copy', '--to-queue', 'jobs');
    assert.deepEqual(await drainTexts(channel, 'jobs'), ['new', 'a', 'b']);
    assert.equal(await outputOf('--queue log --to-queue log2'), "loaded 1 message into queue 'log2' in vhost '/'\n");
    assert.match(await control(node, 'peek_messages', 'log2', '--from', 'first'), /logged/);
  });

  await context.test('a deleted queue comes back with its bindings from existing exchanges', async () => {
    await channel.deleteQueue('jobs');
    assert.match((await attempt('--queue jobs')).errors, /binding from 'gone' is left out/);
    assert.match(await control(node, 'list_bindings'), /amq.fanout.*jobs/);
    assert.doesNotMatch(await control(node, 'list_exchanges'), /gone/);
    assert.deepEqual(await drainTexts(channel, 'jobs'), ['a', 'b']);
  });

  await context.test('a dry run and a mistake change nothing', async () => {
    for (const queue of ['jobs', 'log']) await channel.deleteQueue(queue);
    const before = await stateOf();
    const output = await outputOf('--dry-run --with-access');
    for (const line of [
      'create exchange "gone" in vhost "/"',
      'create queue "jobs" in vhost "/"',
      "load 2 messages into queue 'jobs' in vhost '/'",
      "load 1 message into queue 'log' in vhost '/'",
      "load 1 message into queue 'jobs' in vhost 'team'",
    ])
      assert.ok(output.includes(`\n${line}\n`), output);
    for (const [line, code, text] of [
      ['--queue missing', 69, /the backup has no queue 'missing' in vhost '\/'/],
      ['-p missing', 69, /the backup has no vhost 'missing'/],
      ['--queue ', 64, /not empty/],
      ['-p ', 64, /not empty/],
      ['--to-queue copy', 64, /needs --queue/],
      ['--queue jobs --to-queue amq.copy', 69, /without 'amq.'/],
      ['--queue log --to-queue done', 69, /expected a stream/],
    ] as const) {
      const result = await attempt(line);
      assert.deepEqual([result.code, text.test(result.errors)], [code, true], `${line}: ${result.errors}`);
    }
    assert.deepEqual(await stateOf(), before);
  });

  await context.test('a dry run shows the consumers that a saved permission would end', async () => {
    await control(node, 'set_permissions', 'reader', '', '', '.*');
    await channel.assertQueue('newer', { durable: false });
    const connection = await amqp.connect(`amqp://reader:pw@127.0.0.1:${node.ports.amqp}`);
    await (await connection.createChannel()).consume('newer', () => {}, { consumerTag: 'wide' });
    assert.match(await outputOf('--dry-run --with-access'), /Closes 1 consumer: 'wide'/);
    await connection.close();
    await channel.deleteQueue('newer');
  });

  await context.test('a deleted vhost is restored alone, without default users', async () => {
    await control(node, 'delete_vhost', 'team');
    const queues = await control(node, 'list_queues');
    await outputOf('-p team');
    assert.deepEqual(await drainTexts((await clientOf(context, node, 'team')).channel, 'jobs'), ['of the team']);
    assert.equal(await control(node, 'list_queues'), queues);
    assert.doesNotMatch(await control(node, 'list_users'), /anna/);
  });
});
