/** With `on-confirm`, a shovel loses nothing when a real process is killed while messages move. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import {
  bodies,
  clientOf,
  control,
  LocalCluster,
  type LocalNode,
  publish,
} from '../../clustered/support/local-cluster.ts';
import { freePort } from '../../support/broker/ports.ts';
import { WarrenProcess } from '../../support/broker/warren-process.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { eventually } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';
import { LOCAL, startShovels } from './support.ts';

/** The small prefetch makes the transfer last until the kill. */
const KEYS = { 'src-queue': 'from', 'dest-queue': 'to', 'src-prefetch-count': 5 };
const FAST = { 'src-prefetch-count': 1000 };
const MESSAGES = bodies(5000);
const QUORUM = { arguments: { 'x-queue-type': 'quorum' } };

async function untilMoving(api: ApiClient, since = 0): Promise<{ node: string; forwarded: number }> {
  for (const untilMs = performance.now() + 60_000; performance.now() < untilMs;) {
    const [status] = await api.ok('GET', '/api/shovels');
    assert.ok(status.forwarded < MESSAGES.length - 100, 'the shovel has finished before the kill');
    if (status.forwarded > since + 20) return status;
  }
  assert.fail('the shovel moves nothing');
}

async function expectAll(t: TestContext, node: LocalNode): Promise<void> {
  const { channel } = await clientOf(t, node);
  const missing = new Set(MESSAGES);
  await channel.consume('to', (message) => missing.delete(String(message?.content)), { noAck: true });
  await eventually(0, () => missing.size);
}

test('no message is lost when the source and then the destination is killed', async (t) => {
  const start = async () => {
    const settings = { 'listeners.tcp.default': `127.0.0.1:${await freePort()}` };
    const options = { dataDir: join(temporaryFolder('shovel'), 'data'), settings };
    const side = { options, process: await WarrenProcess.start(options) };
    t.after(() => side.process.kill());
    return { side, uri: `amqp://${settings['listeners.tcp.default']}` };
  };
  const [from, to, { api, statusOf }] = await Promise.all([start(), start(), startShovels(t)]);
  const { channel } = await clientOf(t, from.side.process.ready);
  await channel.assertQueue('from');
  await publish(channel, 'from', MESSAGES);
  const value = { ...KEYS, 'src-uri': from.uri, 'dest-uri': to.uri, 'reconnect-delay': 1 };
  await api.ok('PUT', '/api/parameters/shovel/%2F/s', { value });
  for (const { side } of [from, to]) {
    await untilMoving(api, (await statusOf('s')).forwarded);
    await side.process.kill();
    await eventually('terminated', async () => (await statusOf('s')).state);
    side.process = await WarrenProcess.start(side.options);
  }
  await api.ok('PUT', '/api/parameters/shovel/%2F/s', { value: { ...value, ...FAST } });
  await expectAll(t, to.side.process.ready);
});

test('another node continues a shovel whose node is killed, and no message is lost', async (t) => {
  const nodes = await new LocalCluster(t).start('--set=plugins.rabbitmq_shovel.predeclared=true');
  const api = new ApiClient(nodes[0]!.ports.management);
  const { channel } = await clientOf(t, nodes[0]!);
  for (const queue of ['from', 'to']) {
    await channel.assertQueue(queue, QUORUM);
    await eventually(3, async () => (await api.request('GET', `/api/queues/%2F/${queue}`)).json.online?.length);
  }
  await publish(channel, 'from', MESSAGES);
  await control(nodes[0]!, 'set_parameter', 'shovel', 's', JSON.stringify({ ...LOCAL, ...KEYS }));
  const { node } = await untilMoving(api);
  process.kill(nodes.find(({ nodeName }) => nodeName === node)!.pid, 'SIGKILL');
  const other = nodes.find(({ nodeName }) => nodeName !== node)!;
  const listed = () => new ApiClient(other.ports.management).ok('GET', '/api/shovels');
  await eventually(true, async () => (await listed())[0].forwarded > 0);
  await control(other, 'set_parameter', 'shovel', 's', JSON.stringify({ ...LOCAL, ...KEYS, ...FAST }));
  await expectAll(t, other);
  assert.equal((await listed()).length, 1);
});
