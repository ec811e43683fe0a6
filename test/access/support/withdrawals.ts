/** A node with all protocols, and the steps that tests of withdrawn rights share. */
import { after, type TestContext } from 'node:test';
import amqp from 'amqplib';
import { userWith } from '../../plugins/mqtt/support/sessions.ts';
import { startStompNode } from '../../support/stomp/node.ts';

export const host = '127.0.0.1';

export async function startWithdrawals() {
  const { api, node, parts } = await startStompNode({ after }, { mqtt: true, stream: true });
  const { ports } = node;

  async function channelOf(t: TestContext, username: string, port = ports.amqp, password = 'pw') {
    const connection = await amqp.connect({ hostname: host, port, username, password });
    t.after(() => connection.close().catch(() => {})); // the node may have stopped
    connection.on('error', () => {});
    return { connection, channel: await connection.createConfirmChannel() };
  }

  function publish(exchange: string, key: string, payload: string): Promise<unknown> {
    const message = { routing_key: key, payload, payload_encoding: 'string', properties: {} };
    return api.ok('POST', `/api/exchanges/%2F/${exchange}/publish`, message);
  }

  /** Creates a user, and a queue of the same name with one message, which a counted return would drop. */
  async function prepare(name: string): Promise<void> {
    await userWith(api, name, '.*');
    await api.ok('PUT', `/api/queues/%2F/${name}`, {
      durable: true,
      arguments: { 'x-queue-type': 'quorum', 'x-delivery-limit': 0 },
    });
    await publish('amq.default', name, 'held');
  }

  const limitTopics = (user: string, read: string) =>
    api.ok('PUT', `/api/topic-permissions/%2F/${user}`, { exchange: 'amq.topic', write: '', read });

  return { api, parts, ports, channelOf, publish, prepare, limitTopics };
}
