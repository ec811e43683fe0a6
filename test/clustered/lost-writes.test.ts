/**
 * Three real nodes that are killed together. One disk has lost its last writes, as after a power failure with a disk
 * cache that ignores syncs: the journal of its messages, or their write-ahead log, is truncated.
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { tearCommitNote } from '../support/power/torn-note.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, type LocalNode, publish } from './support/local-cluster.ts';

const MESSAGES = 2000;

function loseHalf(cluster: LocalCluster, node: LocalNode): void {
  const [name] = node.nodeName.split('@');
  const folder = join(cluster.folder, 'data', name!, 'messages');
  const log = readdirSync(folder).find((file) => file.endsWith(process.platform === 'linux' ? 'journal' : '.log'))!;
  truncateSync(join(folder, log), Math.floor(statSync(join(folder, log)).size / 2));
  tearCommitNote(join(folder, '..'));
}

test('no confirmed message is lost when all nodes are killed and one disk lacks its last writes', async (context) => {
  const cluster = new LocalCluster(context);
  const nodes = await cluster.start();
  const [first] = nodes;
  await control(first!, 'set_policy', 'ha-all', '^ha\\.', '{"ha-mode":"all"}');
  const { channel } = await clientOf(context, first!);
  const queues = Array.from({ length: 6 }, (_, i) => (i % 2 === 0 ? `ha.${i}` : `quorum.${i}`));
  for (const queue of queues) {
    const type = queue.startsWith('ha') ? 'classic' : 'quorum';
    await channel.assertQueue(queue, { durable: true, arguments: { 'x-queue-type': type } });
    await publish(channel, queue, bodies(MESSAGES));
  }
  for (const { pid } of nodes) process.kill(pid, 'SIGKILL');
  await cluster.stop();
  loseHalf(cluster, nodes[1]!);
  const [again] = await cluster.start();
  const expected = queues.map((queue) => `${queue}\t${MESSAGES}`).sort();
  const counts = async (): Promise<string> => {
    const text = await control(again!, 'list_queues', '-s', 'name', 'messages');
    return text.trim().split('\n').sort().join('\n');
  };
  await eventually(expected.join('\n'), counts);
  assert.doesNotMatch(await control(again!, 'cluster_status'), /that the leader lacks/);
});

/** A wrapper for bin/warren. It delays the start of the third node while the file `held` exists. */
function patientProgram(folder: string, held: string): string {
  const path = join(folder, 'patient.mjs');
  const warren = pathToFileURL(join(repositoryRoot, 'bin/warren')).href;
  const wait = `while (existsSync(${JSON.stringify(held)})) await new Promise((done) => setTimeout(done, 20));`;
  const text = `import { existsSync } from 'node:fs';
if (process.argv.includes('warren3@localhost')) ${wait}
await import(${JSON.stringify(warren)});
`;
  writeFileSync(path, text);
  return path;
}

test('a late replica keeps messages that its leader lacks, cluster_status reports them, and recover_messages restores them', async (context) => {
  const folder = temporaryFolder('patient');
  const held = join(folder, 'held');
  const cluster = new LocalCluster(context, patientProgram(folder, held));
  const nodes = await cluster.start();
  const on = ['warren2@localhost', 'warren3@localhost'];
  await control(nodes[0]!, 'set_policy', 'two', '^two\\.', JSON.stringify({ 'ha-mode': 'nodes', 'ha-params': on }));
  const { channel } = await clientOf(context, nodes[1]!);
  await channel.assertQueue('two.q', { durable: true });
  await eventually('two.q\trunning', async () =>
    (await control(nodes[0]!, 'list_queues', '-s', 'name', 'state')).trim(),
  );
  await publish(channel, 'two.q', bodies(MESSAGES));
  for (const { pid } of nodes) process.kill(pid, 'SIGKILL');
  await cluster.stop();
  loseHalf(cluster, nodes[1]!);

  writeFileSync(held, '');
  const second = join(cluster.folder, 'data', 'warren2', 'ready.json');
  rmSync(second); // this file has the ports of the killed process
  const starting = cluster.start();
  const countAt = async (file: string): Promise<number> => {
    if (!existsSync(file)) return 0;
    const node = JSON.parse(readFileSync(file, 'utf8')) as LocalNode;
    const text = await control(node, 'list_queues', '-s', 'messages', 'state').catch(() => '');
    const [count, state] = text.trim().split('\t');
    return state === 'down' ? 0 : Number(count); // a replica tells the length before it leads
  };
  let left = 0;
  await eventually(true, async () => {
    left = await countAt(second);
    return left > 0;
  });
  assert.ok(left < MESSAGES, `${left} messages without the complete replica`);
  rmSync(held);

  const [first, , third] = await starting;
  const lost = MESSAGES - left;
  const warned = async (): Promise<string> => {
    const text = await control(first!, 'cluster_status');
    return /this node has (\d+) confirmed messages that the leader lacks, of queue 'two.q'/.exec(text)?.[1] ?? '';
  };
  await eventually(String(lost), warned);
  assert.equal(await control(third!, 'recover_messages', 'two.q'), `${lost} messages\n`);
  await eventually(`two.q\t${MESSAGES}\trunning`, async () =>
    (await control(first!, 'list_queues', '-s', 'name', 'messages', 'state')).trim(),
  );
  await eventually('', warned);
});
