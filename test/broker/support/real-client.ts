/** A broker with real queues and an in-memory store, and one client of it. */
import assert from 'node:assert/strict';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import type { Publisher, PublishResult, Session } from '../../../node/broker/front-end/session.ts';
import type { Queue, QueueReply } from '../../../node/broker/queue/queue.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { type MessageOptions, message } from './messages.ts';
import { queueRequest, RecordingSink, World, type WorldOptions } from './world.ts';

export class Client {
  readonly world: World;
  readonly session: Session;
  readonly sink = new RecordingSink();
  private readonly publisher: Publisher;
  private token = 0;

  constructor(options: WorldOptions = {}) {
    this.world = new World({ ...options, hasRealQueues: true });
    this.session = this.world.session();
    this.publisher = this.session.createPublisher(this.sink, 1);
  }

  declare(name: string, table: FieldTable = [], isDurable = true): Promise<Queue> {
    return this.session.declareQueue(queueRequest(name, { isDurable, arguments: table }));
  }

  publish(exchange: string, key: string, options: MessageOptions = {}): PublishResult {
    const route = this.publisher.route(exchange, key);
    if (route instanceof Refusal) throw route;
    return this.publisher.publish(route, message(exchange, key, options), ++this.token);
  }

  /** Gets and acknowledges a message. Returns null if the queue is empty. */
  take(queue: Queue): Message | null {
    const replies: QueueReply[] = [];
    const holder = this.world.broker.nextHolderId();
    queue.get(holder, true, { onQueueReply: (_queue, _token, reply) => replies.push(reply) }, 1);
    this.world.endTurns();
    const [reply] = replies;
    assert.ok(reply !== undefined && (reply.type === 'got' || reply.type === 'empty'), JSON.stringify(reply));
    return reply.type === 'got' ? reply.message : null;
  }

  takeBodies(queue: Queue): readonly string[] {
    const bodies: string[] = [];
    for (let taken = this.take(queue); taken !== null; taken = this.take(queue)) bodies.push(taken.body().toString());
    return bodies;
  }

  pass(ms: number): void {
    const { clock, broker } = this.world;
    clock.nowMs += ms;
    clock.wallNowMs += ms;
    for (let i = 0; i < 10; i++) {
      broker.advance(clock.nowMs);
      this.world.endTurns();
    }
  }
}
