/** A node with a plugin that connects to a server of the test. The exchange and the queue are both named `db`. */
import { once } from 'node:events';
import type { AddressInfo, Server } from 'node:net';
import type { TestContext } from 'node:test';
import type { Message, Options } from 'amqplib';
import { amqpClient } from '../../plugins/management/objects/support.ts';
import { eventually } from '../../support/wait-for.ts';
import { startHosted } from '../hosted.ts';

export type Keys = Readonly<Record<string, string | number | boolean>>;

const PLUGINS = { 'x-pgsql-listen': 'pgsql_listen_exchange', 'x-influxdb-storage': 'influxdb_storage_exchange' };

export async function startConnector(
  context: TestContext,
  type: keyof typeof PLUGINS,
  keys: Keys & { port: number },
  config: Keys = {},
) {
  const own = Object.entries({ host: '127.0.0.1', ...keys }).map(([key, value]) => [
    `plugins.${PLUGINS[type]}.${key}`,
    value,
  ]);
  const hosted = await startHosted(context, { config: { ...Object.fromEntries(own), ...config } });
  const { channel } = await amqpClient(hosted.node.ports.amqp, '/');
  channel.on('error', () => {}); // the test gets the error from its call
  const messages: Message[] = [];
  await channel.assertQueue('db');
  await channel.consume('db', (message) => messages.push(message!), { noAck: true });
  const status = async (): Promise<Record<string, unknown>> => {
    const [task] = await hosted.admin.tasks.list({ name: 'db' });
    return { ...task, ...task?.counters, ...task?.gauges };
  };
  return {
    ...hosted,
    channel,
    messages,
    status,
    bodies: () => messages.map(({ content }) => String(content)),
    /** Replaces the exchange. */
    async declare(fields: object = {}): Promise<void> {
      await channel.deleteExchange('db');
      await channel.assertExchange('db', type, { arguments: fields });
    },
    send: (key: string, body: string, options: Options.Publish = {}) =>
      channel.publish('db', key, Buffer.from(body), { contentType: 'application/json', ...options }),
    /** Waits until the columns, counters and gauges of the task have these values, or match these patterns. */
    expectTask: (expected: Record<string, unknown>) =>
      eventually(Object.entries(expected), async () => {
        const actual = await status();
        return Object.entries(expected).map(([key, value]) => [
          key,
          value instanceof RegExp && value.test(`${actual[key]}`) ? value : actual[key],
        ]);
      }),
  };
}

/** Returns the port. */
export async function serve(context: TestContext, server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => void server.close());
  return (server.address() as AddressInfo).port;
}
