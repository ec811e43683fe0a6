/**
 * Runs the same session with the rabbitmqadmin that a node serves and with the one of RabbitMQ 3.13, each
 * against its own node. Output and exit codes must be the same.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { connect } from 'amqplib';
import { rabbitmqVersion } from '../../node/base/version.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import { rabbitRelease } from '../support/broker/rabbit-release.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { PYTHON } from './program.ts';

const RABBITMQ_SCRIPT = join(rabbitRelease(rabbitmqVersion).www, 'cli/rabbitmqadmin');

/** One command per line. `!` marks the commands that must fail. */
const SESSION = `
declare vhost name=v tracing=false
declare user name=u password=-p tags=management,policymaker
declare permission vhost=v user=u configure=.* write=.* read=.*
declare exchange name=a/é type=topic durable=false
declare queue name=q arguments={"x-max-length":5}
-N other declare queue name=r queue_type=quorum
declare binding source=a/é destination=q routing_key=k
declare binding source=amq.fanout destination=a/é destination_type=exchange
declare policy name=p pattern=^q definition={"max-length":9} priority=2 apply-to=queues
declare operator_policy name=o pattern=^q definition={"max-length":8} apply-to=queues
declare vhost_limit vhost=v name=max-queues value=3
list queues
-N other list queues name type
-u u -p -p list vhosts name
-f long list queues name arguments.x-max-length nosuch
-f kvp -V v list exchanges
-f bash -S name -R list exchanges
list bindings -f tsv -q
list bindings source destination_type properties_key
-f pretty_json list permissions
-f raw_json list permissions
list permissions
list users name tags
list policies
-d 2 list operator_policies
list vhost_limits
list parameters
list consumers
list connections user channels
list channels user number
list nodes name type
show overview rabbitmq_version object_totals.queues
publish exchange=a/é routing_key=k payload=hello properties={"headers":{"a":1}}
publish routing_key=q
publish routing_key=nowhere payload=x
-d 3 get queue=q count=2
get queue=q payload_file=payload ackmode=ack_requeue_false
purge queue name=q
get queue=q
export all.json
-V v export v.json
delete binding source=a/é destination_type=queue destination=q properties_key=k
delete binding source=amq.fanout destination_type=exchange destination=a/é
delete queue name=q
delete exchange name=a/é
delete policy name=p
delete operator_policy name=o
delete vhost_limit vhost=v name=max-queues
delete permission vhost=v user=u
delete user name=u
delete vhost name=v
import all.json
-V v import v.json
list queues vhost name
! delete queue name=nosuch
! close connection name=nosuch
! declare queue name=q durable=false
! declare queue name=q arguments={
! declare queue
! list nosuch
! -p wrong list queues`;

/** Starts a node for a script. @param script null for the one that the node serves */
async function start(context: TestContext, script: string | null) {
  const { api, amqpUrl } = await startApiNode(context);
  const connection = await connect(amqpUrl);
  connection.on('error', () => {}); // the node stops first
  await connection.createChannel();
  const home = temporaryFolder('rabbitmqadmin');
  const download = await fetch(`http://127.0.0.1:${api.port}/cli/rabbitmqadmin`);
  writeFileSync(join(home, 'rabbitmqadmin'), await download.text());
  writeFileSync(join(home, '.rabbitmqadmin.conf'), '[other]\nusername = u\npassword = -p\nvhost = v\n');
  const run = (line: string, input = Buffer.from('from standard input')) =>
    new Promise<{ code: number | null; out: string; err: string }>((resolve) => {
      const words = [script ?? 'rabbitmqadmin', '-H', '127.0.0.1', '-P', String(api.port), ...line.split(' ')];
      const child = execFile(PYTHON, words, { cwd: home, env: { HOME: home, PYTHONUTF8: '1' } }, (_error, out, err) =>
        resolve({ code: child.exitCode, out, err }),
      );
      child.stdin?.on('error', () => {}).end(input); // most commands don't read it
    });
  return { run, port: api.port, read: (name: string) => readFileSync(join(home, name)) };
}

test("our rabbitmqadmin and RabbitMQ's print the same", async (context) => {
  const [ours, theirs] = [await start(context, null), await start(context, RABBITMQ_SCRIPT)];
  for (const row of SESSION.trim().split('\n')) {
    await context.test(row, async () => {
      const line = row.replace(/^! /, '');
      const [actual, expected] = await Promise.all([ours.run(line), theirs.run(line)]);
      assert.deepEqual(actual, expected);
      assert.equal(actual.code, line === row ? 0 : 1, actual.err);
    });
  }
  assert.equal(ours.read('payload').toString(), 'hello');
});

test('our rabbitmqadmin takes a base URI, and a binary message survives a wrong payload_file', async (context) => {
  const { run, read, port } = await start(context, null);
  const body = Buffer.from([0, 255, 128]);
  assert.equal((await run(`-p wrong -U http://guest:guest@127.0.0.1:${port} declare queue name=q`)).code, 0);
  await run('publish routing_key=q', body);
  assert.equal((await run('get queue=q ackmode=ack_requeue_false payload_file=no/such')).code, 1);
  await run('get queue=q payload_file=payload');
  assert.deepEqual(read('payload'), body);
});

test('our rabbitmqadmin prints the text of a message as text', async (context) => {
  const { run } = await start(context, null);
  await run('declare queue name=q');
  await run('publish routing_key=q', Buffer.from('=SUM(A1)\t\n\x1b[2J'));
  assert.match((await run('-f tsv get queue=q')).out, /\t'=SUM\(A1\)\\011\\012\\033\[2J\t/);
  assert.match((await run('-q -f tsv get queue=q')).out, /\t=SUM\(A1\)\\011\\012\\033\[2J\t/);
  assert.match((await run('get queue=q')).out, /=SUM\(A1\)\t\n\\033\[2J/);
});
