/** A node inside the test process, with an AMQP client that declares and fills queues. */
import { connect, type Options } from 'amqplib';
import type { StartNodeOptions } from '../../../../node/index.ts';
import { publish } from '../../../clustered/support/local-cluster.ts';
import { eventually } from '../../../support/wait-for.ts';
import { startApiNode } from '../../management/support/api.ts';
import { ConsumeClient, type Login } from './client.ts';

export async function startConsumeNode(context: Parameters<typeof startApiNode>[0], options: StartNodeOptions = {}) {
  const { node, api, amqpUrl } = await startApiNode(context, options);
  const connection = await connect(amqpUrl);
  connection.on('error', () => {}); // the node stops first
  const channel = await connection.createConfirmChannel();
  let lastNumber = 0;
  let readCount = 0;
  /** The API repeats its answer to an identical request for some seconds. */
  const read = (path: string) => api.ok('GET', `/api/${path}?read=${++readCount}`);

  /** Declares a new queue with these messages. */
  const queueWith = async (texts: readonly string[] = [], declared: Options.AssertQueue = {}) => {
    const name = `q${++lastNumber}`;
    await channel.assertQueue(name, declared);
    await publish(channel, name, texts);
    const counts = async () => {
      const row = await read(`queues/%2F/${name}`);
      return [row.messages_ready, row.messages_unacknowledged, row.consumers];
    };
    return {
      name,
      client: new ConsumeClient(api.port, name),
      as: (login: Login) => new ConsumeClient(api.port, name, login),
      publish: (...more: readonly string[]) => publish(channel, name, more),
      /** Waits until the queue has these counts. */
      has: (ready: number, unacknowledged: number, consumers: number) =>
        eventually([ready, unacknowledged, consumers], counts),
    };
  };

  /** Adds a user without tags, who may read the queues that match `pattern`. */
  const addUser = async (user: string, pattern: string | null = '.*'): Promise<Login> => {
    await api.ok('PUT', `/api/users/${user}`, { password: 'pw', tags: '' });
    if (pattern !== null)
      await api.ok('PUT', `/api/permissions/%2F/${user}`, { configure: '', write: '', read: pattern });
    return { user, password: 'pw' };
  };

  const httpConnections = async () =>
    (await read('connections')).filter(({ protocol }: { protocol: string }) => /^HTTP/.test(protocol));
  return { node, api, channel, queueWith, addUser, httpConnections };
}
