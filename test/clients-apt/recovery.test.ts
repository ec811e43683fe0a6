/**
 * Celery and the Java client recover with their defaults from a partition and from a loss of the majority. The nodes have
 * their default time-outs too, so this takes five minutes. Their network namespaces need root.
 */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from 'amqplib';
import { NamespaceWires } from '../chaos/namespaces.ts';
import { patiently } from '../chaos/patiently.ts';
import { BrokerNode, warrenOf } from '../parity/nodes.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { type Program, python } from './program.ts';
import { java } from './support/java.ts';

const PARTITION_MS = 120_000;
const DOWN_MS = 20_000;
const RECOVERY_MS = 180_000;
const OPTIONS = { skip: process.getuid?.() !== 0 && 'network namespaces need root' };

/** Starts three nodes, and listeners that begin on the first one. */
async function begin(context: TestContext) {
  const folder = temporaryFolder('recovery');
  const wires = await NamespaceWires.open(3);
  const places = [1, 2, 3].map((number) => wires.placeOf(number));
  const nodeOf = (index: number) => new BrokerNode(warrenOf(repositoryRoot), places[index]!, places, folder);
  const nodes = [nodeOf(0), nodeOf(1), nodeOf(2)] as const;
  context.after(async () => {
    await Promise.all(nodes.map((node) => node.close()));
    await wires.close();
    rmSync(folder, { recursive: true, force: true });
  });
  await Promise.all(nodes.map((node) => node.start()));
  await nodes[0].run('rabbitmqctl', 'set_policy', 'mirrored', '^celery$', '{"ha-mode":"all"}');
  const hosts = places.map(({ address }) => address);
  const listeners = {
    'Java with a generated name': java(context, 'Listener', ['', ...hosts]),
    'Java with its own name': java(context, 'Listener', ['named', ...hosts]),
    Celery: python(context, 'celery_listener.py', hosts),
  };
  await untilHeard(nodes[2], listeners, 'before');
  return { wires, nodes, listeners };
}

async function open({ url }: BrokerNode) {
  const model = await connect(url);
  model.on('error', () => {}); // expected when the nodes are killed at the end
  return { model, channel: await model.createConfirmChannel() };
}

function task(text: string) {
  const options = { contentType: 'application/json', headers: { task: 'say', id: randomUUID() } };
  return ['celery', Buffer.from(JSON.stringify([[text], {}, {}])), options] as const;
}

/** Repeats a message until every listener has printed it. */
async function untilHeard(node: BrokerNode, listeners: Record<string, Program>, text: string): Promise<void> {
  const { model, channel } = await open(node);
  const deaf = new Map(Object.entries(listeners));
  await patiently(RECOVERY_MS, async () => {
    channel.publish('amq.fanout', '', Buffer.from(text));
    channel.sendToQueue(...task(text));
    for (const [name, program] of deaf) if ((await program.unreadLines()).includes(text)) deaf.delete(name);
    assert.equal(deaf.size, 0, `'${text}' has not reached ${[...deaf.keys()].join(', ')}`);
  });
  await model.close();
}

const checkReady = (node: BrokerNode) => node.run('rabbitmqctl', 'check_port_connectivity');

test('the clients of a node that is cut off go to other nodes, unless their queues work', OPTIONS, async (context) => {
  const { wires, nodes, listeners } = await begin(context);
  const [local, waiting] = [await open(nodes[0]), await open(nodes[0])];
  await local.channel.assertQueue('local');
  await local.channel.consume('local', () => {}, { noAck: true });
  const change = (how: 'cut' | 'join') => Promise.all([2, 3].flatMap((to) => [wires[how](1, to), wires[how](to, 1)]));
  await change('cut');
  const partition = delay(PARTITION_MS);
  const closed = once(waiting.model.connection as never, 'close');
  waiting.channel.sendToQueue(...task('unconfirmed'));

  await patiently(RECOVERY_MS, () => assert.rejects(checkReady(nodes[0]), /is cut off: no majority/));
  await patiently(RECOVERY_MS, () => checkReady(nodes[1]));
  assert.match(String(await closed), /320.*no majority/);
  await untilHeard(nodes[2], listeners, 'meanwhile');
  await partition;
  local.channel.sendToQueue('local', Buffer.from('served'), { persistent: true });
  await local.channel.waitForConfirms();

  await change('join');
  await patiently(RECOVERY_MS, () => checkReady(nodes[0]));
  await untilHeard(nodes[0], listeners, 'after');
});

test('clients that reconnect to the last of three nodes recover with the majority', OPTIONS, async (context) => {
  const { nodes, listeners } = await begin(context);
  const ended = nodes.slice(0, 2);
  await Promise.all(ended.map((node) => node.end('SIGKILL')));
  await delay(DOWN_MS);
  await checkReady(nodes[2]);
  await Promise.all(ended.map((node) => node.start()));
  await untilHeard(nodes[2], listeners, 'after');
});
