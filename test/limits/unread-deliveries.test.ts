/**
 * Goal: large messages that real clients do not read stop only the large deliveries of their vhost, `explain` names these
 * clients, and each way in which they leave ends the wait.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectTcp, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import type { Channel } from 'amqplib';
import { WebSocket } from 'ws';
import {
  clientOf,
  control,
  LocalCluster,
  type LocalNode,
  PATIENT_CLUSTER,
} from '../clustered/support/local-cluster.ts';
import { TestAuthority } from '../support/certificates.ts';
import { eventually } from '../support/wait-for.ts';

const host = '127.0.0.1';
/** A vhost of these nodes has room for two such messages. */
const BODY = Buffer.alloc(23_000_000, 'body ');
const SMALL_NODES = '--set=vm_memory_high_watermark.absolute=205MiB';

const subscription = (queue: string): string =>
  `CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\0SUBSCRIBE\nid:1\nack:client\ndestination:/amq/queue/${queue}\n\n\0`;

function overSocket(socket: Socket, queue: string) {
  socket.on('error', () => {}).write(subscription(queue)); // expected: the node resets the connection
  return () => void socket.destroy();
}

/** STOMP clients that never read. Each returns a function that ends it. */
const ways = {
  TCP: async ({ ports }, queue) => overSocket(connectTcp({ host, port: ports.stomp }), queue),
  TLS: async ({ ports }, queue) =>
    overSocket(connectTls({ host, port: ports.stomps, rejectUnauthorized: false }), queue),
  async WebSocket({ ports }, queue) {
    const socket = new WebSocket(`ws://${host}:${ports.webStomp}/ws`).on('error', () => {});
    await once(socket, 'open');
    socket.pause();
    socket.send(subscription(queue));
    return () => socket.terminate();
  },
} satisfies Record<string, (node: LocalNode, queue: string) => Promise<() => void>>;

/** An AMQP 0-9-1 client that takes nothing from its socket until `read`. */
async function deafClientOf(t: TestContext, node: LocalNode) {
  let read = (): void => {};
  t.after(() => read()); // before the connection is closed
  const { model, channel } = await clientOf(t, node);
  const { stream } = model.connection as unknown as { stream: Socket };
  const { mock } = t.mock.method(stream, 'read', () => null);
  read = () => {
    mock.restore();
    stream.emit('readable');
  };
  return { channel, read, end: () => stream.destroy(new Error('the client has ended')) };
}

/** Lets two clients of `node` leave a message unread. Resolves when the leader says that a third message waits for them. */
async function stall(t: TestContext, leader: LocalNode, node: LocalNode, way: keyof typeof ways, type = 'classic') {
  const { channel } = await clientOf(t, leader);
  const names = [1, 2, 3].map(() => crypto.randomUUID());
  const ends: (() => void)[] = [];
  for (const name of names) {
    await channel.assertQueue(name, { arguments: { 'x-queue-type': type, 'x-queue-leader-locator': 'client-local' } });
    channel.sendToQueue(name, BODY);
    await channel.waitForConfirms();
    if (ends.length === 2) break;
    ends.push(await ways[way](node, name));
    t.after(ends.at(-1));
    await eventually(0, async () => (await channel.checkQueue(name)).messageCount);
  }
  const { promise: delivered, resolve } = Promise.withResolvers<boolean>();
  const worker = await clientOf(t, node);
  await worker.channel.consume(names[2]!, (message) => resolve(message!.content.equals(BODY)), { noAck: true });
  let text = '';
  await eventually(2, async () => {
    text = await control(node, 'explain', 'queue', names[2]!).catch(String); // a warning may make the command fail
    return text.match(/has not read its message/g)?.length;
  });
  return { ends, delivered, text };
}

test('the unread large messages of a vhost', async (t) => {
  const { certFile, keyFile } = TestAuthority.create().issue('node', { subject: '/CN=localhost' });
  const settings = [
    `ssl_options.certfile=${certFile}`,
    `ssl_options.keyfile=${keyFile}`,
    'stomp.listeners.ssl.default=0',
  ];
  const cluster = new LocalCluster(t);
  const nodes = await cluster.start(...PATIENT_CLUSTER, SMALL_NODES, ...settings.map((one) => `--set=${one}`));
  const [leader, other] = [nodes[0]!, nodes[1]!];

  for (const [way, node] of [
    ['TLS', leader],
    ['WebSocket', leader],
    ['TCP', other],
  ] as const) {
    await t.test(
      `over ${way} to ${node.nodeName} stop others until a client ends, or is closed as explain says`,
      async (t) => {
        const first = await stall(t, leader, node, way);
        for (const end of first.ends) end();
        assert.ok(await first.delivered);
        const { text, delivered } = await stall(t, leader, node, way);
        const [, ...words] = /warrenctl (close_connection) "([^"]+)" "([^"]+)"/.exec(text.replace(/\s+/g, ' '))!;
        await control(leader, ...words);
        assert.ok(await delivered);
      },
    );
  }

  for (const noAck of [false, true]) {
    await t.test(`that basic.get (no-ack: ${noAck}) has fetched through another node stop further gets`, async (t) => {
      const { channel } = await clientOf(t, leader);
      const name = crypto.randomUUID();
      await channel.assertQueue(name, { arguments: { 'x-queue-leader-locator': 'client-local' } });
      const getters = [];
      for (let i = 0; i < 10; i++) {
        channel.sendToQueue(name, BODY);
        await channel.waitForConfirms();
        getters.push(await deafClientOf(t, other));
      }
      const get = (getter: { channel: Channel }) => getter.channel.get(name, { noAck }).catch(() => false as const);
      const stuck = getters.splice(0, 2);
      for (const getter of stuck) void get(getter);
      await eventually(8, async () => (await channel.checkQueue(name)).messageCount);
      const results = getters.map(get);
      await eventually(true, async () => {
        const text = await control(other, 'explain', 'queue', name).catch(String);
        return text.includes('basic.get on another node has not read');
      });
      assert.equal((await channel.checkQueue(name)).messageCount, 8);
      const unsent = await control(leader, 'list_connections', 'send_pend');
      assert.equal(unsent.match(/\d{8}/g)?.length, 2);
      await control(other, 'check_local_alarms');
      for (const getter of stuck) getter.end();
      for (const getter of getters) getter.read();
      for (const got of await Promise.all(results)) assert.ok(got && got.content.equals(BODY));
    });
  }

  await t.test('are neither lost nor damaged by a failover', async (t) => {
    const { ends, delivered } = await stall(t, leader, other, 'TCP', 'quorum');
    await cluster.end(leader, 'SIGKILL');
    for (const end of ends) end();
    assert.ok(await delivered);
  });
});
