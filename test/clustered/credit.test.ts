/** Clients of AMQP 1.0 use replicated queues through two of three real nodes, while the third, their leader, is killed. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import rhea, { type Connection, type Delivery, type EventContext } from 'rhea';
import { eventually, WAIT_MS_MAX, waitFor } from '../support/wait-for.ts';
import { bodies, clientOf, control, LocalCluster, type LocalNode, publish } from './support/local-cluster.ts';
import { placesOf } from './support/places.ts';

const MESSAGES_PER_PROTOCOL = 1000;
const PUBLISHES_IN_FLIGHT = 20;
const CREDIT = 7;

function connect(context: TestContext, node: LocalNode): Connection {
  const options = { host: '127.0.0.1', port: node.ports.amqp, username: 'guest', password: 'guest', reconnect: false };
  const connection = rhea.create_container().connect(options);
  // The nodes stop before their clients.
  for (const event of ['disconnected', 'connection_error']) connection.on(event, () => {});
  context.after(() => connection.close());
  return connection;
}

/** Returns a function that drains some credit, and resolves with the deliveries for it. */
function drainer(connection: Connection, queue: string): (credit: number) => Promise<EventContext[]> {
  const receiver = connection.open_receiver({ source: `/queues/${queue}`, credit_window: 0, autoaccept: false });
  const received: EventContext[] = [];
  receiver.on('message', (event) => received.push(event));
  return async (credit) => {
    receiver.add_credit(credit);
    receiver.drain_credit();
    await once(receiver, 'receiver_drained', { signal: AbortSignal.timeout(WAIT_MS_MAX) });
    assert.ok(received.length <= credit, `${received.length} deliveries for a credit of ${credit}`);
    return received.splice(0);
  };
}

/** Returns a function that sends a message, and resolves when it is accepted. */
function sender(connection: Connection, queue: string): (text: string) => Promise<void> {
  const link = connection.open_sender(`/queues/${queue}`);
  const accepted = new WeakSet<Delivery>();
  link.on('accepted', ({ delivery }) => accepted.add(delivery!));
  return (text) => {
    const delivery = link.send({ durable: true, body: rhea.message.data_section(Buffer.from(text)) });
    return waitFor(() => accepted.has(delivery));
  };
}

async function stream(prefix: string, send: (text: string) => Promise<void>): Promise<void> {
  const texts = bodies(MESSAGES_PER_PROTOCOL).values();
  const lane = async (): Promise<void> => {
    for (const text of texts) await send(`${prefix} ${text}`);
  };
  await Promise.all(Array.from({ length: PUBLISHES_IN_FLIGHT }, lane));
}

const textOf = ({ message }: EventContext): string => String(message!.body.content);

test('AMQP 1.0 across the failure of a leader', async (context) => {
  const [leader, ...others] = await new LocalCluster(context).start();
  const { channel: onLeader } = await clientOf(context, leader!);
  for (const queue of ['shared', 'idle', 'retried']) {
    await onLeader.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum' } });
    // The state is `unsynchronised` until all replicas are in sync. Quorum queues list no mirrors.
    await eventually('warren1> running', () => placesOf(others[0]!, queue));
  }
  const connections = others.map((node) => connect(context, node));
  const { channel } = await clientOf(context, others[0]!);
  const counts = (): Promise<string> => control(others[0]!, 'list_queues', '-s', 'name', 'messages_ready', 'messages');

  // These receivers have used 2 of their 6 credits when the leader fails.
  const idle: string[][] = [];
  for (const connection of connections) {
    const receiver = connection.open_receiver({ source: '/queues/idle', credit_window: 0 });
    const texts: string[] = [];
    idle.push(texts);
    receiver.on('message', (event) => texts.push(textOf(event)));
    receiver.add_credit(3);
  }
  await publish(channel, 'idle', bodies(2));
  await waitFor(() => idle.flat().length === 2);

  const retried = drainer(connections[0]!, 'retried');
  await sender(connections[1]!, 'retried')('job');
  (await retried(1))[0]!.delivery!.modified({ delivery_failed: true, message_annotations: { 'x-opt-before': 1 } });
  const [held] = await retried(1);

  await context.test('it shares a queue with AMQP 0-9-1: no accepted message is lost, no credit exceeded', async () => {
    const seen = new Set<string>();
    const routes = new Set<string>();
    const onMessage = (text: string, protocol: string): void => {
      routes.add(`${text.split(' ')[0]} to ${protocol}`);
      if (!seen.has(text) && seen.add(text).size === MESSAGES_PER_PROTOCOL / 2) process.kill(leader!.pid, 'SIGKILL');
    };
    await channel.prefetch(CREDIT);
    await channel.consume('shared', (message) => {
      onMessage(message!.content.toString(), '0-9-1');
      channel.ack(message!);
    });
    let isOver = false;
    const receive = async (connection: Connection): Promise<void> => {
      const drain = drainer(connection, 'shared');
      while (!isOver) {
        for (const event of await drain(CREDIT)) {
          onMessage(textOf(event), '1.0');
          event.delivery!.accept();
        }
      }
    };
    await Promise.all([
      ...connections.map(receive),
      stream('1.0', sender(connections[1]!, 'shared')),
      stream('0-9-1', (text) => publish(channel, 'shared', [text])),
      eventually(2 * MESSAGES_PER_PROTOCOL, () => seen.size).finally(() => {
        isOver = true;
      }),
    ]);
    assert.equal(routes.size, 4);
    await eventually(true, async () => (await counts()).includes('shared\t0\t0\n'));
  });

  await context.test('the next leader delivers the remaining credit, and drains work on both nodes', async () => {
    await publish(channel, 'idle', bodies(9));
    await eventually([3, 3], () => idle.map((texts) => texts.length));
    const drained: string[][] = [];
    for (const connection of connections) drained.push((await drainer(connection, 'idle')(3)).map(textOf));
    assert.deepEqual(drained, [bodies(7).slice(4), bodies(9).slice(7)]);
  });

  await context.test('the next leader has the annotations and the number of failed deliveries', async () => {
    held!.delivery!.modified({ delivery_failed: true, message_annotations: { 'x-opt-after': 2 } });
    (await retried(1))[0]!.delivery!.release();
    const { delivery_count, message_annotations = {} } = (await retried(1))[0]!.message!;
    const annotations = ['x-opt-before', 'x-opt-after', 'x-delivery-count'].map((name) => message_annotations[name]);
    assert.deepEqual([delivery_count, ...annotations], [2, 1, 2, 3]);
  });
});
