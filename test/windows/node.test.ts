/** Real nodes on Windows: a kill, the lock of the data directory, warrenctl, `startNode`, and `npm run cluster`. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { ConfirmChannel } from 'amqplib';
import { bodies, clientOf, LocalCluster, PATIENT_CLUSTER, publish, take } from '../clustered/support/local-cluster.ts';
import { follow, numbered, STREAM } from '../clustered/support/streams.ts';
import type { Ready } from '../support/broker/ready-file.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { warrenctl } from '../support/broker/warrenctl.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

assert.equal(process.platform, 'win32', 'these tests need Windows; on Linux, run .ci/nightly windows');
assert.ok(!existsSync('/proc/self'), 'Wine must not show the files of Linux on the current drive');

const TEXTS = bodies(200);
const QUEUES = { classic: {}, quorum: { 'x-queue-type': 'quorum' }, stream: STREAM };

const newDataDir = (): string => join(temporaryFolder('windows'), 'data of Zoë');

async function started(context: TestContext, dataDir: string): Promise<WarrenProcess> {
  const warren = await WarrenProcess.start({ dataDir });
  context.after(() => warren.kill());
  return warren;
}

async function runNode(...words: readonly string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, words, { cwd: repositoryRoot, timeout: 60_000 })).stdout;
}

async function fill(channel: ConfirmChannel, queues: Partial<typeof QUEUES>): Promise<void> {
  for (const [name, values] of Object.entries(queues)) {
    await channel.assertQueue(name, { arguments: values });
    await publish(channel, name, TEXTS);
  }
}

async function assertFilled(context: TestContext, node: Ready, queues: readonly string[]): Promise<void> {
  const { channel } = await clientOf(context, node);
  for (const name of queues) {
    const received = (await take(channel, name, TEXTS.length)).map(([text]) => text);
    assert.deepEqual(received, TEXTS, name);
  }
  const seen = await follow(context, node, 'stream');
  await eventually(numbered(TEXTS), () => seen);
}

test('confirmed messages of each queue type survive a kill', async (context) => {
  const dataDir = newDataDir();
  const first = await started(context, dataDir);
  await fill((await clientOf(context, first.ready)).channel, QUEUES);
  await assert.rejects(started(context, dataDir), /in use by another node/);
  await first.kill();
  await assertFilled(context, (await started(context, dataDir)).ready, ['classic', 'quorum']);
});

test('warrenctl finds a node, writes a backup, resets, restores and stops it', async (context) => {
  const dataDir = newDataDir();
  const warren = await started(context, dataDir);
  const control = (...words: string[]) => warrenctl(['--data-dir', dataDir, '-q', ...words]);
  await fill((await clientOf(context, warren.ready)).channel, { quorum: QUEUES.quorum });
  const file = join(dataDir, '..', 'backup');
  await control('backup', file);
  for (const command of ['stop_app', 'reset', 'start_app']) await control(command);
  assert.equal(await control('list_queues', '--no-table-headers'), '');
  await control('restore', file);
  assert.equal(await control('list_queues', '--no-table-headers'), `quorum\t${TEXTS.length}\n`);
  await runNode('bin/warrenctl', '--data-dir', dataDir, 'stop');
  await eventually('code 0', () => warren.ending);
});

test('startNode of the package keeps a message across a stop', async () => {
  const program = `
    import { connect } from 'amqplib';
    import { startNode } from '${pathToFileURL(join(repositoryRoot, 'dist/lib/index.js'))}';
    for (const isFirst of [true, false]) {
      const node = await startNode({ dataDir: process.argv[1], admin: true });
      const model = await connect('amqp://127.0.0.1:' + node.ports.amqp);
      const channel = await model.createConfirmChannel();
      await channel.assertQueue('kept');
      if (isFirst) channel.sendToQueue('kept', Buffer.from('hello'), { persistent: true });
      else console.log(String((await channel.get('kept')).content));
      await channel.waitForConfirms();
      await model.close();
      await node.stop();
    }`;
  assert.equal(await runNode('--input-type=module', '--eval', program, newDataDir()), 'hello\n');
});

test('a cluster of three loses its leader, which returns with all messages', async (context) => {
  const cluster = new LocalCluster(context);
  const [first, second] = await cluster.start(...PATIENT_CLUSTER);
  await fill((await clientOf(context, first!)).channel, { quorum: QUEUES.quorum, stream: STREAM });
  await cluster.end(first!, 'SIGKILL');
  const { model, channel } = await clientOf(context, second!);
  assert.equal((await take(channel, 'quorum', TEXTS.length)).length, TEXTS.length);
  await model.close();
  await assertFilled(context, await cluster.restarted(first!), ['quorum']);
});
