/**
 * Performs SUBSCRIBE and UNSUBSCRIBE for one connection: opens queues, gives them to the connection, and changes their
 * bindings. A session creates it with its first subscription. All methods reject with a `Refusal`.
 */

import type { Command } from '../../../../cluster/metadata/commands.ts';
import { type QueueDefinition, rowKey } from '../../../../cluster/metadata/definitions.ts';
import { bindingKey } from '../../../../cluster/metadata/keys.ts';
import { sessionQueueName } from '../../../../cluster/metadata/mqtt/apply-session.ts';
import { LazyMap, LazySet } from '../../../../proto/base/collections/lazy-map.ts';
import { whenDecided } from '../../../access/access.ts';
import { boundBy, isBoundBy } from '../../../access/user-names.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import { filterOf } from '../../../broker/exchange/mqtt/filters.ts';
import type { Queue } from '../../../broker/queue/queue.ts';
import type {
  MessageSource,
  SessionClient,
  SessionRequest,
  SubscriptionMatch,
  SubscriptionRequest,
} from '../interfaces/sessions.ts';
import { ATTEMPTS_MAX, propose, type SessionsContext } from './context.ts';
import { Locks } from './locks.ts';
import { ignoreRefusal, openQueue, queuesOf } from './queues.ts';
import { connectedRecord, putRecord, takenOver } from './records.ts';
import { checkSubscription, filterOfKey, newSubscription, type Subscription } from './subscription.ts';
import { DEFAULT_MATCH, SubscriptionTable } from './subscription-table.ts';

/** Limits of one session. Each subscription is a binding on every node, and each shared one also a queue. */
export const SUBSCRIPTIONS_MAX = 16_384;
export const SHARED_SUBSCRIPTIONS_MAX = 256;
/** The metadata applies a batch of this size in one turn, so no message finds its subscription missing. */
const ADOPTED_AT_ONCE = 50;
/** The lock for all shared subscriptions, which change the same record. */
const SHARED_LOCK = '$share/';

export class Subscriber {
  readonly table: SubscriptionTable;
  private readonly context: SessionsContext;
  private readonly request: SessionRequest;
  private readonly client: SessionClient;
  /** By the name of the queue. */
  private readonly sources = new LazyMap<string, Promise<MessageSource>>();
  private readonly ownQueues = new LazySet<Queue>();
  private readonly locks = new Locks();
  private isClosed = false;

  constructor(
    context: SessionsContext,
    request: SessionRequest,
    client: SessionClient,
    table = new SubscriptionTable(),
  ) {
    this.context = context;
    this.request = request;
    this.client = client;
    this.table = table;
  }

  /** Consumes from the queues of a resumed session. */
  async resume(): Promise<void> {
    for (const { name } of queuesOf(this.context, this.request)) {
      await this.consume(name, name === sessionQueueName(this.request.clientId, 'qos0') ? 'qos0' : 'qos1', '');
    }
    for (const { kind, binding, filter } of this.table.values()) {
      if (kind === 'shared') await this.consume(binding.destination, kind, filter);
    }
    await this.adopt().catch(ignoreRefusal); // the next connection tries again
  }

  /** Takes the subscriptions over, so that neither the deletion nor the topic permission of a former user affects them. */
  private async adopt(): Promise<void> {
    const { identity } = this.request.broker;
    const foreign = [...this.table.values()].filter(({ binding }) => !isBoundBy(identity, binding));
    while (foreign.length > 0) {
      const commands = foreign.splice(-ADOPTED_AT_ONCE).flatMap(({ binding }): Command[] => [
        { type: 'delete-binding', binding },
        { type: 'declare-binding', binding: boundBy(identity, binding) },
      ]);
      await propose(this.context, { type: 'batch', commands });
    }
  }

  subscribe(request: SubscriptionRequest): Promise<boolean> {
    return this.change(request.filter, async (previous) => {
      const subscription = newSubscription(this.context, this.request, request);
      await whenDecided(() => checkSubscription(this.request, subscription));
      if (previous === null && this.table.size >= SUBSCRIPTIONS_MAX) {
        throw new Refusal('limit-reached', `a session may have at most ${SUBSCRIPTIONS_MAX} subscriptions`);
      }
      // Messages can arrive before the binding is confirmed, and need the options by then.
      if (previous !== null) this.table.delete(previous.filter);
      this.table.set(subscription, previous?.kind === subscription.kind);
      try {
        if (subscription.kind === 'shared' && previous === null) await this.join(subscription);
        else {
          await this.consume(subscription.binding.destination, subscription.kind, subscription.filter);
          await this.bind(subscription, previous);
        }
      } catch (error) {
        this.table.delete(request.filter);
        if (previous !== null) this.table.set(previous, true);
        throw error;
      }
      this.table.set(subscription, true);
      return previous === null;
    });
  }

  unsubscribe(filter: string): Promise<boolean> {
    return this.change(filter, async (previous) => {
      if (previous === null) return false;
      if (previous.kind === 'shared') await this.leave(previous);
      else await propose(this.context, { type: 'delete-binding', binding: previous.binding });
      this.table.delete(previous.filter);
      return true;
    });
  }

  /** Waits for the running changes, which must not affect a later session. Returns the queues that are not shared. */
  async close(): Promise<QueueDefinition[]> {
    this.isClosed = true;
    await this.locks.allReleased();
    return [...this.ownQueues].map((queue) => queue.definition);
  }

  private async change(filter: string, apply: (previous: Subscription | null) => Promise<boolean>): Promise<boolean> {
    const unlock = await this.locks.acquire(filter.startsWith(SHARED_LOCK) ? SHARED_LOCK : filter);
    try {
      if (this.isClosed) throw new Refusal('unavailable', 'the connection is closed');
      return await apply(this.table.get(filter) ?? this.withKeyOf(filter));
    } finally {
      unlock();
    }
  }

  /** Returns the subscription with the key of `filter`, if its binding has no filter. A key does not tell a dot from a slash. */
  private withKeyOf(filter: string): Subscription | null {
    const key = filter.startsWith(SHARED_LOCK) ? null : this.context.mapping.routingKeyOf(filter);
    const subscription = key === null ? null : this.table.get(filterOfKey(key));
    return subscription !== null && filterOf(subscription.binding) === null ? subscription : null;
  }

  /** Replaces a binding in one command, so that every message is routed by exactly one of the two. */
  private async bind({ binding }: Subscription, previous: Subscription | null): Promise<void> {
    const key = bindingKey(binding);
    const isReplaced = previous !== null && bindingKey(previous.binding) !== key;
    if (!isReplaced && this.context.metadata.view.get('bindings', key) !== null) return;
    this.request.broker.checkRoom('new subscription');
    let command: Command = { type: 'declare-binding', binding };
    if (isReplaced)
      command = { type: 'batch', commands: [command, { type: 'delete-binding', binding: previous.binding }] };
    const answer = await propose(this.context, command);
    const reply = answer.type === 'batch-refused' ? answer.reply : answer;
    if (reply.type === 'not-found') throw new Refusal('not-found', `no ${reply.what}`);
    if (reply.type === 'refused') throw new Refusal('precondition-failed', reply.reason);
  }

  /** Joins a shared subscription. The record is written first, so that no crash leaves a queue without members. */
  private async join(subscription: Subscription): Promise<void> {
    const name = subscription.binding.destination;
    await this.setMembership(name, true);
    for (let attempt = 1; ; attempt++) {
      try {
        await openQueue(this.context, this.request, name, 'shared');
        await this.bind(subscription, null);
        await this.consume(name, 'shared', subscription.filter);
        return;
      } catch (error) {
        // The queue is deleted if its last member leaves before the binding exists.
        if (error instanceof Refusal && error.kind === 'not-found' && attempt < ATTEMPTS_MAX) continue;
        await this.setMembership(name, false).catch(ignoreRefusal);
        throw error;
      }
    }
  }

  private async leave({ binding, filter }: Subscription): Promise<void> {
    const name = binding.destination;
    const source = await this.sources.get(name);
    this.sources.delete(name);
    if (source !== undefined) this.client.stopConsuming(source);
    try {
      await this.setMembership(name, false);
    } catch (error) {
      await this.consume(name, 'shared', filter);
      throw error;
    }
  }

  private async setMembership(queue: string, isMember: boolean): Promise<void> {
    const { context, request } = this;
    const { vhost, connectionId } = request.broker.identity;
    const record =
      context.metadata.view.get('mqttSessions', rowKey(vhost, request.clientId)) ??
      connectedRecord(context, request, null);
    const sharedQueues = record.sharedQueues.filter((name) => name !== queue);
    if (isMember) sharedQueues.push(queue);
    if (sharedQueues.length > SHARED_SUBSCRIPTIONS_MAX) {
      throw new Refusal('limit-reached', `a session may have at most ${SHARED_SUBSCRIPTIONS_MAX} shared subscriptions`);
    }
    if (record.owner.connectionId !== connectionId) throw takenOver();
    if (!(await putRecord(context, { ...record, sharedQueues }))) throw takenOver();
  }

  /** Opens a queue and gives it to the connection, once. @param filter used only for a shared subscription */
  private consume(name: string, kind: MessageSource['kind'], filter: string): Promise<MessageSource> {
    const known = this.sources.get(name);
    if (known !== undefined) return known;
    const started = openQueue(this.context, this.request, name, kind).then(async (queue) => {
      if (kind !== 'shared') this.ownQueues.add(queue);
      const source = new QueueSource(this.context, this.table, queue, kind, filter);
      if (!this.isClosed) await this.client.consume(source);
      return source;
    });
    this.sources.set(name, started);
    started.catch(() => this.sources.delete(name));
    return started;
  }
}

class QueueSource implements MessageSource {
  readonly queue: Queue;
  readonly kind: MessageSource['kind'];
  private readonly exchange: string;
  private readonly table: SubscriptionTable;
  private readonly filter: string;

  constructor(
    context: SessionsContext,
    table: SubscriptionTable,
    queue: Queue,
    kind: MessageSource['kind'],
    filter: string,
  ) {
    this.exchange = context.exchange;
    this.table = table;
    this.queue = queue;
    this.kind = kind;
    this.filter = filter;
  }

  get generation(): number {
    return this.table.generation;
  }

  match(exchange: string, routingKey: string, topic: string, isOwn: boolean): SubscriptionMatch | null {
    if (this.kind === 'shared') return this.table.matchShared(this.filter, routingKey, topic);
    // A message from another exchange might reach only one of the two queues, even if its key matches both.
    const match = this.table.match(this.kind, routingKey, topic, isOwn);
    return exchange === this.exchange ? match : (match ?? DEFAULT_MATCH[this.kind]);
  }
}
