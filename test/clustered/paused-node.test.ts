/**
 * One of three real nodes is stopped by SIGSTOP until the others have considered it dead for some time. Clients of all
 * nodes notice only a wait, whichever node leads their queue.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ConfirmChannel, connect, type Options } from 'amqplib';
import { findingsOf } from '../admin/explain/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { clientOf, control, LocalCluster, type LocalNode } from './support/local-cluster.ts';

/** Longer than the 5 s for which a request waits for a leader that moves, and than several heartbeats. */
const SILENCE_MS = 7000;
const KINDS: Readonly<Record<string, Options.AssertQueue>> = {
  durable: { durable: true },
  transient: { durable: false },
  'auto-delete': { durable: false, autoDelete: true },
  expiring: { durable: true, expires: 5000 },
  mirrored: { durable: true },
  'mirrored-expiring': { durable: true, expires: 5000 },
  quorum: { durable: true, arguments: { 'x-queue-type': 'quorum' } },
};

/** One queue with a publisher that keeps ten messages unconfirmed, and a consumer. */
class Flow {
  readonly name: string;
  readonly troubles: string[] = [];
  readonly received: number[] = [];
  publishedCount = 0;
  confirmedCount = 0;
  isStopped = false;

  constructor(name: string) {
    this.name = name;
  }

  async consume(channel: ConfirmChannel, noAck: boolean): Promise<void> {
    await channel.consume(
      this.name,
      (message) => {
        if (message === null) this.troubles.push('cancelled');
        else this.received.push(Number(message.content));
        if (message !== null && !noAck) channel.ack(message);
      },
      { noAck },
    );
  }

  publish(channel: ConfirmChannel): void {
    if (this.isStopped) return;
    channel.publish(
      'amq.direct',
      this.name,
      Buffer.from(String(this.publishedCount++)),
      { persistent: true },
      (nack) => {
        if (nack !== null) this.troubles.push('nack');
        this.confirmedCount++;
        setTimeout(() => this.publish(channel), 100);
      },
    );
  }
}

async function startFlows(context: TestContext, paused: LocalNode, healthy: LocalNode): Promise<Flow[]> {
  const channels = {
    paused: (await clientOf(context, paused)).channel,
    healthy: (await clientOf(context, healthy)).channel,
  };
  const flows: Flow[] = [];
  for (const [kind, options] of Object.entries(KINDS)) {
    for (const [leader, consumer, noAck] of [
      ['paused', 'healthy', true],
      ['healthy', 'paused', true],
      ['healthy', 'paused', false],
      ['paused', 'paused', false],
    ] as const) {
      const flow = new Flow(`${kind}, led on ${leader}, consumed on ${consumer}, ${noAck ? 'no acks' : 'acks'}`);
      await channels[leader].assertQueue(flow.name, options);
      await flow.consume(channels[consumer], noAck);
      await channels[leader].bindQueue(flow.name, 'amq.direct', flow.name);
      flows.push(flow);
    }
  }
  for (const flow of flows) for (let i = 0; i < 10; i++) flow.publish(channels.healthy);
  return flows;
}

test('a pause of a node causes no loss, nack, cancel or error', async (context) => {
  const [healthy, paused] = (await new LocalCluster(context).start()) as readonly [LocalNode, LocalNode, LocalNode];
  await control(healthy, 'set_policy', 'all', '^mirrored', '{"ha-mode":"all"}');
  const flows = await startFlows(context, paused, healthy);
  const asker = (await clientOf(context, healthy)).channel;
  await (await clientOf(context, paused)).channel.assertQueue('flooded');
  const flooder = await connect(`amqp://127.0.0.1:${healthy.ports.amqp}?heartbeat=2`);
  const flood = await flooder.createConfirmChannel();
  await eventually(true, () => flows.every(({ received }) => received.length > 20));

  process.kill(paused.pid, 'SIGSTOP');
  let waiting: Promise<unknown>;
  try {
    const api = new ApiClient(healthy.ports.management);
    await eventually('down', async () => (await api.ok('GET', '/api/queues/%2F/flooded')).state);
    for (let i = 0; i < 100; i++) flood.sendToQueue('flooded', Buffer.alloc(100_000));
    waiting = Promise.all([asker.checkQueue('flooded'), flood.waitForConfirms()]);
    assert.equal(await Promise.race([waiting, sleep(SILENCE_MS, 'waiting')]), 'waiting');
  } finally {
    process.kill(paused.pid, 'SIGCONT');
  }
  await waiting;
  assert.equal((await asker.checkQueue('flooded')).messageCount, 100);
  await flooder.close();

  for (const flow of flows) flow.isStopped = true;
  const unfinished = (flow: Flow): boolean =>
    flow.confirmedCount < flow.publishedCount || new Set(flow.received).size < flow.publishedCount;
  await eventually('', () =>
    flows
      .filter(unfinished)
      .map(({ name }) => name)
      .join('; '),
  );
  for (const { name, troubles, received, publishedCount } of flows) {
    // A classic queue delivers before its commit, so the unconfirmed messages of a replaced leader can arrive twice.
    const repeatedMax = /^mirrored.*led on paused/.test(name) ? 10 : 0;
    assert.deepEqual(troubles, [], name);
    assert.ok(received.length - publishedCount <= repeatedMax, `${name}: ${received.length} of ${publishedCount}`);
    assert.deepEqual(
      [...new Set(received)],
      Array.from({ length: publishedCount }, (_, i) => i),
      name,
    );
  }
});

test('a queue on a paused node stops no other queue of a fanout, and explain names it', async (context) => {
  const [healthy, paused] = (await new LocalCluster(context).start()) as readonly [LocalNode, LocalNode, LocalNode];
  const api = new ApiClient(healthy.ports.management);
  const sentences = async (subject: string): Promise<string> =>
    (await findingsOf(api, subject)).map(({ sentence }) => sentence).join('\n');
  const { channel } = await clientOf(context, healthy);
  await (await clientOf(context, paused)).channel.assertQueue('far');
  await channel.assertQueue('near');
  await channel.assertQueue('source', { messageTtl: 0, deadLetterExchange: '', deadLetterRoutingKey: 'far' });
  for (const name of ['far', 'near']) await channel.bindQueue(name, 'amq.fanout', '');

  process.kill(paused.pid, 'SIGSTOP');
  try {
    channel.sendToQueue('source', Buffer.alloc(1));
    for (let i = 0; i < 3000; i++) channel.publish('amq.fanout', '', Buffer.alloc(2000));
    assert.equal((await channel.checkQueue('near')).messageCount, 3000);
    const far = `queue 'far' in vhost '/' on node '${paused.nodeName}'`;
    await eventually(true, async () => (await sentences('queue/%2F/source')).includes(`Dead letters wait for ${far}`));
    const connections: { name: string; node: string }[] = await api.ok('GET', '/api/connections');
    const name = encodeURIComponent(connections.find(({ node }) => node === healthy.nodeName)!.name);
    await eventually(true, async () => (await sentences(`connection/${name}`)).includes(`Confirms wait for ${far}`));
    for (let i = 0; i < 70; i++) channel.sendToQueue('far', Buffer.alloc(1_000_000));
    await eventually(true, async () => (await sentences(`connection/${name}`)).includes(`back-pressure from ${far}`));
  } finally {
    process.kill(paused.pid, 'SIGCONT');
  }
  await channel.waitForConfirms();
  assert.equal((await channel.checkQueue('far')).messageCount, 3071);
});

test('changes that reach a node during its pause succeed when it runs again', async (context) => {
  const [healthy, paused] = (await new LocalCluster(context).start()) as readonly [LocalNode, LocalNode, LocalNode];
  const api = new ApiClient(healthy.ports.management);
  await (await clientOf(context, healthy)).channel.assertQueue('far', { durable: false });
  const changes: readonly ((channel: ConfirmChannel) => Promise<unknown>)[] = [
    (it) => it.assertQueue('far', { durable: false }),
    (it) => it.assertQueue('', { exclusive: true }),
    (it) => it.assertQueue('new').then(() => it.deleteQueue('new')),
    (it) => it.bindQueue('far', 'amq.direct', 'key').then(() => it.unbindQueue('far', 'amq.direct', 'key')),
    () => control(paused, 'set_user_tags', 'guest', 'administrator'),
  ];
  const clients = await Promise.all(changes.map(() => clientOf(context, paused)));
  const isRunning = async () => (await api.ok('GET', `/api/nodes/${paused.nodeName}`)).running;

  // The time that new links need differs from pause to pause.
  for (let round = 0; round < 3; round++) {
    process.kill(paused.pid, 'SIGSTOP');
    const answers = Promise.all(changes.map((change, i) => change(clients[i]!.channel)));
    await eventually(false, isRunning).finally(() => process.kill(paused.pid, 'SIGCONT'));
    await assert.doesNotReject(answers);
    await eventually(true, isRunning);
  }
});
