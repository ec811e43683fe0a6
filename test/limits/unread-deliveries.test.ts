/**
 * Goal: large messages that real clients do not read stop only the large deliveries of their vhost, `explain` names these
 * clients, and each way in which they leave ends the wait.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectTcp, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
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
const BODY = Buffer.alloc(20_000_000, 'body ');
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

  await t.test('are neither lost nor damaged by a failover', async (t) => {
    const { ends, delivered } = await stall(t, leader, other, 'TCP', 'quorum');
    await cluster.end(leader, 'SIGKILL');
    for (const end of ends) end();
    assert.ok(await delivered);
  });
});
