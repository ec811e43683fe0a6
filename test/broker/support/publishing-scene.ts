/** A publisher in a broker with fake queues. */
import { Refusal } from '../../../node/broker/base/refusal.ts';
import type { Publisher, PublishResult, Route, Session } from '../../../node/broker/front-end/session.ts';
import type { FakeQueue } from './fake-queue.ts';
import { type MessageOptions, message } from './messages.ts';
import { queueRequest, RecordingSink, World } from './world.ts';

export class Scene {
  readonly world = new World();
  readonly session: Session = this.world.session();
  readonly sink = new RecordingSink();
  readonly publisher: Publisher = this.session.createPublisher(this.sink, 1);
  private token = 0;

  /** Queues bound to amq.fanout. */
  async queues(...names: readonly string[]): Promise<readonly FakeQueue[]> {
    for (const name of names) {
      await this.session.declareQueue(queueRequest(name));
      await this.session.bind(binding('amq.fanout', name));
    }
    return names.map((name) => this.world.queue(name));
  }

  route(exchange: string, routingKey: string): Route {
    const route = this.publisher.route(exchange, routingKey);
    if (route instanceof Refusal) throw route;
    return route;
  }

  publish(exchange: string, routingKey: string, options: MessageOptions = {}): PublishResult {
    return this.publisher.publish(
      this.route(exchange, routingKey),
      message(exchange, routingKey, options),
      ++this.token,
    );
  }
}

export const binding = (source: string, destination: string, routingKey = '') =>
  ({ source, destinationKind: 'queue', destination, routingKey, arguments: [] }) as const;

export const tokensOf = (queue: FakeQueue): readonly number[] => queue.taken.map(({ token }) => token);
