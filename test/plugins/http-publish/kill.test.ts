/** Real processes: a request with an Idempotency-Key is published once, whichever node gets it and whichever node dies. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { clientOf, control, LocalCluster, type LocalNode } from '../../clustered/support/local-cluster.ts';
import { WarrenProcess } from '../../support/broker/warren-process.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { eventually } from '../../support/wait-for.ts';
import { amqpClient } from '../management/objects/support.ts';
import { HttpPublisher, headOf, pathOf, publishOnce, RawHttp } from './support/client.ts';
import { takeAll } from './support/node.ts';

const KEYS = Array.from({ length: 200 }, (_, i) => `key ${1000 + i}`);
const AT_ONCE = 10;

/** Publishes each key as its own body. @param onConfirm gets the number of confirmed requests */
async function publishKeys(publishers: readonly HttpPublisher[], path: string, onConfirm = (_count: number) => {}) {
  const remaining = KEYS.values();
  let count = 0;
  const work = async (): Promise<void> => {
    for (const key of remaining) {
      await publishOnce(publishers, path, key, key);
      onConfirm(++count);
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
}

test('a single node knows the keys of stored and of consumed messages after kill -9', async (context) => {
  const dataDir = join(temporaryFolder('http-publish'), 'data');
  const settings = { 'warren.http_publish.port': '0', 'warren.http_publish.ip': '127.0.0.1' };
  const start = async () => {
    const warren = await WarrenProcess.start({ dataDir, settings });
    context.after(() => warren.kill());
    const { amqp, httpPublish } = warren.ready.ports;
    return { warren, http: new HttpPublisher(httpPublish), ...(await amqpClient(amqp, '/')) };
  };
  const path = pathOf('', 'q');
  const first = await start();
  await first.channel.assertQueue('q');
  await publishOnce([first.http], path, 'consumed', 'consumed');
  assert.deepEqual(await takeAll(first.channel, 'q'), ['consumed']);
  await publishOnce([first.http], path, KEYS[0]!, KEYS[0]!); // the commit of this publish also stores the settle
  const interrupted = KEYS.map((key) => first.http.post(path, key, { 'idempotency-key': key }));
  await Promise.any(interrupted);
  await Promise.all([first.warren.kill(), Promise.allSettled(interrupted)]);

  const second = await start();
  await publishOnce([second.http], path, 'consumed', 'consumed');
  await publishKeys([second.http], path);
  assert.deepEqual((await takeAll(second.channel, 'q')).sort(), KEYS);
});

test('requests that race on three nodes are stored once in each queue while a leader is killed', async (context) => {
  const cluster = new LocalCluster(context);
  const nodes = await cluster.start();
  const [victim, second, third] = nodes as [LocalNode, LocalNode, LocalNode];
  const queues = ['led by the victim', 'led by a survivor'];
  for (const [i, queue] of queues.entries()) {
    const { channel } = await clientOf(context, nodes[i]!);
    await channel.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum' } });
    await channel.bindQueue(queue, 'amq.fanout', '');
  }
  // A declaration returns only after its node has applied all earlier declarations.
  for (const node of nodes) await (await clientOf(context, node)).channel.assertExchange(node.nodeName, 'direct');
  const path = pathOf('amq.fanout', 'k');
  const publishers = nodes.map(({ ports }) => new HttpPublisher(ports.httpPublish));
  const killHalfway = (count: number) => count === KEYS.length / 2 && process.kill(victim.pid, 'SIGKILL');
  await Promise.all([
    publishKeys(publishers, path, killHalfway),
    publishKeys(publishers.slice(1), path),
    publishKeys(publishers.slice(2), path),
  ]);
  const { channel } = await clientOf(context, second);
  for (const queue of queues) assert.deepEqual((await takeAll(channel, queue)).sort(), KEYS);
  assert.match(await control(second, 'list_connections', 'protocol'), /HTTP publish/);

  await context.test('the keys survive kill -9 of all nodes', async () => {
    await publishOnce(publishers, path, 'last', 'last'); // the commit of this publish also stores the settles
    for (const { pid } of [second, third]) process.kill(pid, 'SIGKILL');
    await cluster.stop();
    const again = await cluster.start();
    await publishKeys([new HttpPublisher(again[0]!.ports.httpPublish)], path);
    const reader = await clientOf(context, again[1]!);
    for (const queue of queues) assert.deepEqual(await takeAll(reader.channel, queue), ['last']);

    const drained = again[2]!;
    const client = new RawHttp(drained.ports.httpPublish, headOf('/%2f/amq.direct/k'));
    assert.deepEqual(await client.answers(), [204]);
    await control(drained, 'drain');
    await client.closed();
    const post = () => new HttpPublisher(drained.ports.httpPublish).post(path, 'x');
    await assert.rejects(post(), { code: 'ECONNREFUSED' });
    await control(drained, 'revive');
    await eventually(204, async () => (await post()).status);
  });
});
