/** Clients of the stream protocol on three real nodes, behind one load balancer address. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import rabbit from 'rabbitmq-stream-js-client';
import { Code, Key } from '../../../proto/stream/frames.ts';
import { control, LocalCluster, type LocalNode } from '../../clustered/support/local-cluster.ts';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';
import { atOffset, FIRST, publishFrame, RawStreamClient, u8, u16 } from './raw-client.ts';
import { libraryClient, texts } from './support.ts';

const host = '127.0.0.1';
const BATCH = 20;
const BATCHES_IN_FLIGHT = 10;

/** Returns the port of a TCP proxy that gives each connection to the next node. */
async function startBalancer(context: TestContext, nodes: readonly LocalNode[]): Promise<number> {
  let count = 0;
  const server = createServer({ noDelay: true }, (client) => {
    const node = connect({ host, port: nodes[count++ % nodes.length]!.ports.stream, noDelay: true });
    for (const [from, to] of [
      [client, node],
      [node, client],
    ] as const)
      from.on('error', () => to.destroy()).pipe(to);
  });
  await once(server.listen(0, host), 'listening');
  context.after(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/**
 * Runs `work` on a connection, and again on a new one after the connection or the stream was lost. A lost connection
 * is the only expected failure.
 */
async function reconnecting(port: number, isDone: () => boolean, work: (client: RawStreamClient) => Promise<void>) {
  while (!isDone()) {
    const client = new RawStreamClient(port);
    client.socket.on(
      'data',
      () => client.unread.some(({ key }) => key === Key.metadataUpdate) && client.socket.destroy(),
    );
    try {
      if ((await client.logIn({})) === Code.ok) await work(client);
    } catch (error) {
      assert.match(String(error), /closed before frame/);
    }
    client.socket.destroy();
    await pause(20);
  }
}

test('the stream protocol in a cluster', async (context) => {
  const cluster = new LocalCluster(context);
  const nodes = [...(await cluster.start())];
  const port = await startBalancer(context, nodes);

  await context.test('the JavaScript client works through the load balancer, in both of its modes', async (t) => {
    for (const enabled of [true, false]) {
      const client = await libraryClient(t, port, { addressResolver: { enabled } });
      const stream = `balanced-${enabled}`;
      await client.createStream({ stream, arguments: { 'initial-cluster-size': 1 } });
      const seen: string[] = [];
      await client.declareConsumer(
        { stream, offset: rabbit.Offset.first() },
        ({ content }) => void seen.push(`${content}`),
      );
      await (await client.declarePublisher({ stream })).send(Buffer.from('hello'));
      await eventually(['hello'], () => seen);
    }
  });

  await context.test('a group spans the nodes, operators see all members, and maintenance moves it', async () => {
    const clients = await Promise.all(nodes.map(({ ports }) => RawStreamClient.connect(ports.stream)));
    await clients[0]!.createWithPublisher('grouped');
    await clients[0]!.publish(0, 0, ['a']);
    const group = { 'single-active-consumer': 'true', name: 'group' };
    await clients[1]!.subscribe(0, 'grouped', FIRST, 1, group);
    (await clients[1]!.update()).answer(FIRST);
    await clients[2]!.subscribe(0, 'grouped', FIRST, 1, group);
    const listed = await new ApiClient(nodes[0]!.ports.management).ok(
      'GET',
      '/api/stream/consumers?sort=node&columns=node',
    );
    assert.deepEqual(
      listed,
      nodes.slice(1).map(({ nodeName }) => ({ node: nodeName })),
    );
    await control(nodes[1]!, 'drain');
    await clients[1]!.closed();
    (await clients[2]!.update()).answer(FIRST);
    assert.deepEqual((await clients[2]!.delivery()).bodies, ['a']);
    await control(nodes[1]!, 'revive');
    for (const { socket } of clients) socket.destroy();
  });

  await context.test('a paused member of a group does not repeat what its successor has read', async (t) => {
    const [stream, consumerRef] = ['handed-over', 'group'];
    const admin = await RawStreamClient.connect(nodes[0]!.ports.stream);
    t.after(() => void admin.socket.destroy());
    await admin.createWithPublisher(stream);
    const join = async ({ ports }: LocalNode) => {
      const client = await libraryClient(t, ports.stream, { addressResolver: { enabled: true } });
      const member = { offsets: [] as number[], updateCount: 0 };
      const consumerUpdateListener = async () => {
        member.updateCount++;
        const stored = await client.queryOffset({ reference: consumerRef, stream }).catch(() => -1n);
        return rabbit.Offset.offset(stored + 1n);
      };
      const consumer = await client.declareConsumer(
        { stream, consumerRef, singleActive: true, offset: rabbit.Offset.first(), consumerUpdateListener },
        ({ offset }) => {
          member.offsets.push(Number(offset));
          void consumer.storeOffset(offset!);
        },
      );
      return { member, leave: () => client.closeConsumer(consumer.extendedId) };
    };
    const publisher = await (
      await libraryClient(t, nodes[0]!.ports.stream, { addressResolver: { enabled: true } })
    ).declarePublisher({ stream });
    const first = await join(nodes[1]!);
    await waitFor(() => first.member.updateCount > 0);
    const second = await join(nodes[2]!);
    const { updateCount } = first.member;
    process.kill(nodes[1]!.pid, 'SIGSTOP');
    try {
      for (const text of texts(1000)) await publisher.send(Buffer.from(text));
      await waitFor(() => second.member.offsets.includes(999));
    } finally {
      process.kill(nodes[1]!.pid, 'SIGCONT');
    }
    await waitFor(() => first.member.updateCount > updateCount);
    await second.leave();
    await publisher.send(Buffer.from('last'));
    await eventually([1000], () => first.member.offsets);
  });

  await context.test(
    'while each node is killed in turn, every confirmed message is read once, in order, at one offset',
    async (t) => {
      const admin = await RawStreamClient.connect(port);
      await admin.ok(Key.create, 'ledger', {});
      admin.socket.destroy();
      const allOnline = () =>
        eventually(
          3,
          async () =>
            (await new ApiClient(nodes[0]!.ports.management).request('GET', '/api/queues/%2F/ledger')).json?.online
              ?.length,
        );
      let confirmed = 0;
      let total = Number.POSITIVE_INFINITY;
      let sentMax = 0;
      t.after(() => void (total = 0));
      // After a reconnection, the producer repeats every message that was not confirmed.
      const producer = reconnecting(
        port,
        () => confirmed >= total,
        async (client) => {
          if ((await client.code(Key.declarePublisher, u8(0), 'producer', 'ledger')) !== Code.ok) return;
          for (let sent = confirmed; confirmed < total;) {
            for (; sent < Math.min(confirmed + BATCH * BATCHES_IN_FLIGHT, total); sent += BATCH) {
              client.socket.write(
                publishFrame(
                  0,
                  sent,
                  Array.from({ length: BATCH }, (_, i) => `${sent + i}`),
                ),
              );
            }
            sentMax = Math.max(sentMax, sent);
            for (const id of await client.confirms(1)) assert.equal(id, confirmed++);
          }
        },
      );
      // Each body must be the offset at which it is read.
      const read = [0, 0];
      const consumers = read.map((_, index) =>
        reconnecting(
          port,
          () => read[index]! >= total,
          async (client) => {
            if ((await client.subscribe(0, 'ledger', atOffset(read[index]!), 10)) !== Code.ok) return;
            while (read[index]! < total) {
              const { firstOffset, bodies } = await client.delivery();
              assert.equal(firstOffset, read[index]);
              assert.deepEqual(
                bodies,
                bodies.map((_body, i) => `${firstOffset + i}`),
              );
              read[index]! += bodies.length;
              client.send(Key.credit, u8(0), u16(1));
            }
          },
        ),
      );
      const progress = async (): Promise<void> => {
        const goal = sentMax + 1000;
        await waitFor(() => Math.min(confirmed, ...read) >= goal);
      };
      const kill = async (): Promise<void> => {
        for (const [index, node] of nodes.entries()) {
          await Promise.all([allOnline(), progress()]);
          process.kill(node.pid, 'SIGKILL');
          await progress();
          nodes[index] = await cluster.restarted(node);
        }
        total = sentMax + BATCH;
      };
      await Promise.all([producer, ...consumers, kill()]);
      assert.deepEqual([confirmed, ...read], [total, total, total]);
      for (const { ports } of nodes) {
        const client = await RawStreamClient.connect(ports.stream);
        await client.subscribe(0, 'ledger', u16(2));
        const { firstOffset, bodies } = await client.delivery();
        assert.equal(firstOffset + bodies.length, total, 'nothing follows the last message');
      }
    },
  );

  await context.test('a publisher ends with an error and MetadataUpdate when the only replica is lost', async () => {
    const [owner, client] = await Promise.all(
      [2, 0].map((index) => RawStreamClient.connect(nodes[index]!.ports.stream)),
    );
    await owner!.ok(Key.create, 'lonely', { 'initial-cluster-size': '1', 'queue-leader-locator': 'client-local' });
    await client!.ok(Key.declarePublisher, u8(0), 'producer', 'lonely');
    await client!.publish(0, 1, ['stored']);
    process.kill(nodes[2]!.pid, 'SIGKILL');
    await owner!.closed();
    client!.socket.write(publishFrame(0, 2, ['lost']));
    assert.deepEqual(await client!.errors(), [[2, Code.streamNotAvailable]]);
    assert.equal((await client!.next(Key.metadataUpdate)).u16(), Code.streamNotAvailable);
    assert.equal(await client!.code(Key.deletePublisher, u8(0)), Code.publisherDoesNotExist);
    assert.equal(await client!.subscribe(0, 'lonely'), Code.streamNotAvailable);
  });
});
