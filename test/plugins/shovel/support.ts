/** A node with the plugin, and its clients. Tests share it, so each one uses its own names. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { StartNodeOptions } from '../../../node/index.ts';
import { startHosted } from '../../plugin-host/hosted.ts';
import { uniqueName } from '../../support/raw-client/channel.ts';
import { connect } from '../../support/raw-client/connect.ts';
import { eventually } from '../../support/wait-for.ts';
import { ApiClient } from '../management/support/api.ts';

export type Keys = Readonly<Record<string, unknown>>;
export type Shovels = Awaited<ReturnType<typeof startShovels>>;

export const LOCAL = { 'src-uri': 'amqp://', 'dest-uri': 'amqp://' };

export async function startShovels(
  context: TestContext,
  config: StartNodeOptions['config'] = {},
  plugins: string[] = [],
) {
  const hosted = await startHosted(context, {
    plugins: ['rabbitmq_shovel', ...plugins],
    config: { 'management.tcp.port': 0, 'management.tcp.ip': '127.0.0.1', ...config },
  });
  const { amqp: port, management } = hosted.node.ports;
  const api = new ApiClient(management!);
  const connection = await connect({ host: '127.0.0.1', port });
  context.after(() => connection.destroy());

  const statusOf = async (name: string) => (await api.ok('GET', '/api/shovels')).find((it: Keys) => it.name === name);
  /** Waits until the status has these values. A regular expression must match. */
  const until = (name: string, expected: Keys): Promise<void> =>
    eventually(expected, async () => {
      const status = (await statusOf(name)) ?? assert.fail(`${name} is not listed`);
      const seen = ([key, it]: [string, unknown]) => (it instanceof RegExp && it.test(status[key]) ? it : status[key]);
      return Object.fromEntries(Object.entries(expected).map((entry) => [entry[0], seen(entry)]));
    });

  /** Returns two new queues, and a shovel between them that `set` creates or changes. */
  const pair = async (destinationArguments = {}) => {
    const channel = await connection.openChannel();
    const name = uniqueName('shovel');
    const from = await channel.declareQueue({ durable: true });
    const to = await channel.declareQueue({ durable: true, arguments: destinationArguments });
    const path = `/api/parameters/shovel/%2F/${name}`;
    const set = (keys: Keys = {}) =>
      api.ok('PUT', path, { value: { ...LOCAL, 'src-queue': from, 'dest-queue': to, ...keys } });
    const holds = (queue: string, count: number) =>
      eventually(count, async () => (await channel.inspect(queue)).messages);
    /** Publishes to the source, and waits until the broker has processed that. */
    const fill = async (...bodies: readonly string[]): Promise<void> => {
      channel.publishTo(from, ...bodies);
      await channel.inspect(from);
    };
    /** Deletes the shovel, and waits until it has returned its messages to the source. */
    const remove = async (): Promise<void> => {
      await api.ok('DELETE', path);
      await eventually(0, async () => (await channel.inspect(from)).consumers);
    };
    return { channel, name, from, to, path, set, holds, fill, remove, until: (keys: Keys) => until(name, keys) };
  };
  return { ...hosted, api, connection, uri: `amqp://127.0.0.1:${port}`, statusOf, until, pair };
}

export const numbers = (count: number): string[] => Array.from({ length: count }, (_, index) => String(index));
