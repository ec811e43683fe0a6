/** One virtual host of a broker, Warren or RabbitMQ, as the tests of federation use it. */
import assert from 'node:assert/strict';
import { type ConfirmChannel, connect, type Message, type Options } from 'amqplib';
import type { StartNodeOptions } from '../../../node/index.ts';
import type { Operable } from '../../../node/wiring/node-options.ts';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { type ApiClient, startApiNode } from '../management/support/api.ts';

type Scope = { after(cleanUp: () => Promise<void>): void };

export interface Broker {
  readonly api: ApiClient;
  readonly amqpUrl: string;
}

/** The exchange that `Site.open` declares. */
export const NEWS = 'news';

export async function startBroker(scope: Scope, clusterName: string, options: StartNodeOptions = {}) {
  const plugins = ['rabbitmq_federation', 'rabbitmq_shovel'];
  const { promise, resolve: onOperable } = Promise.withResolvers<Operable>();
  const config = { cluster_name: clusterName };
  const started = await startApiNode(scope, { plugins, ...options, config, testing: { onOperable } });
  const { parts, admin } = await promise;
  /** Like `eventually`, but an hour has passed for the queues that the links of a virtual host have left. */
  const anHourLater = (vhost: string, expected: unknown, read: () => unknown): Promise<void> =>
    eventually(expected, async () => {
      for (const row of [...parts.metadata.view.rows('parameters')]) {
        const { link, idle } = Object(row.value);
        if (link?.vhost !== vhost || !(idle?.sinceMs > 0)) continue;
        const value = { ...Object(row.value), idle: { ...idle, sinceMs: 0 } };
        await parts.metadata.propose({ type: 'put-parameter', parameter: { ...row, value } });
      }
      return read();
    });
  return { ...started, admin, anHourLater };
}

export class Site {
  readonly api: ApiClient;
  readonly vhost: string;
  readonly uri: string;
  readonly channel: ConfirmChannel;

  private constructor({ api, amqpUrl }: Broker, vhost: string, channel: ConfirmChannel) {
    this.api = api;
    this.vhost = vhost;
    this.uri = `${amqpUrl}/${vhost}`;
    this.channel = channel;
  }

  /** Creates the virtual host with a topic exchange, and deletes neither. */
  static async open(scope: Scope, broker: Broker, vhost: string): Promise<Site> {
    await broker.api.ok('PUT', `/api/vhosts/${vhost}`, {});
    await broker.api.ok('PUT', `/api/permissions/${vhost}/guest`, { configure: '.*', write: '.*', read: '.*' });
    const model = await connect(`${broker.amqpUrl}/${vhost}`);
    model.on('error', () => {}); // expected when the test stops the broker
    scope.after(() => model.close().catch(() => {})); // the connection may be closed already
    const channel = await model.createConfirmChannel();
    await channel.assertExchange(NEWS, 'topic');
    return new Site(broker, vhost, channel);
  }

  set(component: string, name: string, value: unknown): Promise<void> {
    return this.api.ok('PUT', `/api/parameters/${component}/${this.vhost}/${name}`, { value });
  }

  setPolicy(definition: object, pattern = `^${NEWS}$`): Promise<void> {
    return this.api.ok('PUT', `/api/policies/${this.vhost}/federate`, { pattern, definition });
  }

  clearPolicy(): Promise<void> {
    return this.api.ok('DELETE', `/api/policies/${this.vhost}/federate`);
  }

  /** Federates the objects that match the pattern from the upstream `up`, and waits for their link. */
  async follow({ uri }: { readonly uri: string }, keys: object = {}, pattern?: string): Promise<void> {
    await this.set('federation-upstream', 'up', { uri, ...keys });
    await this.setPolicy({ 'federation-upstream': 'up' }, pattern);
    await this.untilLinks([['running']], 'status');
  }

  links() {
    return this.api.ok('GET', `/api/federation-links/${this.vhost}`);
  }

  untilLinks(expected: readonly unknown[][], ...columns: string[]): Promise<void> {
    const row = (link: Record<string, unknown>) => columns.map((column) => link[column]);
    return eventually(expected, async () => (await this.links()).map(row));
  }

  /** Returns the names of the objects that links have created here. */
  async leftovers(): Promise<string[]> {
    const lists = await Promise.all(
      ['queues', 'exchanges'].map((it) => this.api.ok('GET', `/api/${it}/${this.vhost}`)),
    );
    return lists.flat().flatMap(({ name }) => (name.startsWith('federation: ') ? name : []));
  }

  /** Waits until the bindings that links have made on an exchange have these keys. */
  untilBound(keys: readonly string[], exchange = NEWS): Promise<void> {
    return eventually(keys, async () => {
      const path = `/api/exchanges/${this.vhost}/${exchange}/bindings/source`;
      const all: { destination: string; routing_key: string }[] = await this.api.ok('GET', path);
      return all.flatMap((it) => (it.destination.startsWith('federation: ') ? it.routing_key : [])).sort();
    });
  }

  async bind(queue: string, ...keys: string[]): Promise<void> {
    await this.channel.assertQueue(queue);
    for (const key of keys) await this.channel.bindQueue(queue, NEWS, key);
  }

  /** Publishes persistent messages whose bodies are their routing keys. */
  publish(keys: readonly string[], options: Options.Publish = {}, exchange = NEWS): Promise<void> {
    for (const key of keys) this.channel.publish(exchange, key, Buffer.from(key), { persistent: true, ...options });
    return this.channel.waitForConfirms();
  }

  /** Consumes until `count` messages have arrived. Returns all that have arrived by the end of the consumer. */
  async receive(queue: string, count: number): Promise<Message[]> {
    const messages: Message[] = [];
    const { consumerTag } = await this.channel.consume(queue, (it) => it && messages.push(it), { noAck: true });
    await waitFor(() => messages.length >= count);
    await this.channel.cancel(consumerTag);
    return messages;
  }

  async expect(queue: string, bodies: readonly string[]): Promise<Message[]> {
    const messages = await this.receive(queue, bodies.length);
    assert.deepEqual(textsOf(messages), bodies);
    return messages;
  }
}

export const textsOf = (messages: readonly Message[]): string[] => messages.map(({ content }) => String(content));

/** Makes each site the downstream of the one before it, and checks that each gets every message once. */
export async function checkRing(sites: readonly Site[]): Promise<void> {
  for (const site of sites) await site.bind('all', '#');
  for (const [i, site] of sites.entries()) await site.follow(sites.at(i - 1)!, { 'max-hops': 10 });
  for (const site of sites) await site.untilBound(sites.slice(1).map(() => '#'));
  // Links keep the order, so a repeat of one round would arrive before the end of a later one.
  for (const round of [1, 2, 3]) {
    const bodies = sites.map((_, i) => `${round}.${i}`);
    for (const [i, site] of sites.entries()) await site.publish([bodies[i]!]);
    for (const site of sites) assert.deepEqual(textsOf(await site.receive('all', sites.length)).sort(), bodies);
  }
}
