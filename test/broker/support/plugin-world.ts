/** A broker with fake queues and all features, for tests of the exchange types of plugins. */
import assert from 'node:assert/strict';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { PublishResult, type Route } from '../../../node/broker/front-end/session.ts';
import type { ExchangeType } from '../../../node/plugin-api/exchange.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { type MessageOptions, message } from './messages.ts';
import { exchangeRequest, queueRequest, RecordingSink, World } from './world.ts';

export class PluginWorld extends World {
  /** The texts of the faults that would make the plugin fail. */
  readonly faults: string[] = [];
  readonly client = this.session();
  readonly publisher = this.client.createPublisher(new RecordingSink(), 1);
  lastSent: Message | null = null;
  private readonly routes = new Map<string, Route>();
  private readonly queueNames: string[] = [];
  private lastToken = 0;

  /** Returns a function that removes the type. */
  add(type: ExchangeType): () => void {
    return this.exchangeTypes.add(type, (error) => this.faults.push(error.message));
  }

  exchange(name: string, type: string, table: FieldTable = []): Promise<void> {
    return this.client.declareExchange(exchangeRequest(name, { type, arguments: table }));
  }

  /** Binds an exchange of that name if there is one. Otherwise, declares and binds a queue. */
  async bind(source: string, destination: string, routingKey = '', table: FieldTable = []): Promise<void> {
    const isExchange = this.broker.topology.vhosts.get('/')!.exchanges.has(destination);
    if (!isExchange && !this.queueNames.includes(destination)) {
      await this.client.declareQueue(queueRequest(destination));
      this.queueNames.push(destination);
    }
    const destinationKind = isExchange ? 'exchange' : 'queue';
    await this.client.bind({ source, destinationKind, destination, routingKey, arguments: table });
  }

  unbind(source: string, destination: string, routingKey = ''): Promise<void> {
    return this.client.unbind({ source, destinationKind: 'queue', destination, routingKey, arguments: [] });
  }

  /**
   * Publishes a message, and caches its route as a protocol does.
   * @returns the queues that got it, `nack`, or the text of the refusal
   */
  send(exchange: string, routingKey: string, options: MessageOptions = {}): string {
    const key = `${exchange} ${routingKey}`;
    const cached = this.routes.get(key);
    const route = cached && this.publisher.isCurrent(cached) ? cached : this.publisher.route(exchange, routingKey);
    if (route instanceof Refusal) return route.message;
    this.routes.set(key, route);
    this.lastSent = message(exchange, routingKey, options);
    const result = this.publisher.publish(route, this.lastSent, ++this.lastToken);
    const reached = this.queueNames.filter((name) => this.queue(name).taken.splice(0).length > 0).join(' ');
    if (result !== PublishResult.rejected) return reached;
    assert.equal(reached, '', 'no queue gets a message that is nacked');
    return 'nack';
  }
}
