/**
 * Finds the route for the topic of a PUBLISH, which includes the permission checks. Routes are cached by the bytes of
 * the topic and by topic alias (MQTT 5, section 3.3.2.3.4).
 */

import { ownBytes } from '../../../../proto/base/bytes/copy-bytes.ts';
import type { CacheBudget } from '../../../../proto/base/collections/cache-budget.ts';
import { LazyMap } from '../../../../proto/base/collections/lazy-map.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import { MqttError, ReasonCode } from '../../../../proto/mqtt/errors.ts';
import type { PublishView } from '../../../../proto/mqtt/packets.ts';
import { readTopic } from '../../../../proto/mqtt/topics.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { Publisher, Route } from '../../../broker/front-end/session.ts';
import { RouteCache } from '../../../network/input/route-cache.ts';
import type { MqttContext } from '../context.ts';
import { plainQosOf, publicationOf } from '../mapping/from-message.ts';

export interface TopicRoute {
  /** The bytes of the topic. */
  readonly key: Buffer;
  /** The topic, if it cannot be derived from the routing key. */
  readonly exactTopic: string | null;
  /** See `TopicMapping.routedTopicOf`. */
  readonly routedTopic: string | null;
  route: Route;
}

export class TopicRoutes {
  private readonly context: MqttContext;
  private readonly publisher: Publisher;
  private readonly cache: RouteCache<TopicRoute>;
  private readonly aliases = new LazyMap<number, TopicRoute>();
  private last: Route | null = null;

  constructor(context: MqttContext, budget: CacheBudget, publisher: Publisher) {
    this.cache = new RouteCache(budget);
    this.context = context;
    this.publisher = publisher;
  }

  /** Hot path. @throws MqttError, Refusal, Undecided */
  ofPublish(view: PublishView): TopicRoute {
    const found = view.topicAlias === 0 ? this.byBytes(view) : this.byAlias(view);
    this.last = this.currentRoute(found);
    return found;
  }

  /** Like `ofPublish`, but defines no alias, because earlier publishes may still wait. Null for an unknown alias. */
  peek(view: PublishView): Route | null {
    const found = view.topicEnd > view.topicStart ? this.byBytes(view) : this.aliases.get(view.topicAlias);
    return found === undefined ? null : this.currentRoute(found);
  }

  /** @throws MqttError, Refusal, Undecided */
  ofTopic(topic: string): TopicRoute {
    const { topics } = this.context;
    const routingKey = topics.routingKeyOf(topic);
    const key = Buffer.from(topic);
    if (routingKey === null) {
      throw new MqttError(ReasonCode.topicNameInvalid, `topic of ${key.length} bytes, expected at most 255`);
    }
    const routedTopic = topics.routedTopicOf(topic);
    return {
      key: ownBytes(key),
      exactTopic: topics.exactTopicOf(topic),
      routedTopic,
      route: this.checkedRoute(routingKey, routedTopic),
    };
  }

  /** Returns the current route for a message that `ofPublish` has allowed earlier. */
  ofAllowed(message: Message): Route | Refusal {
    const { address } = message;
    const { last, publisher } = this;
    if (last?.address === address && publisher.isCurrent(last)) return last;
    const { topics } = this.context;
    const exactTopic = plainQosOf(message) === -1 ? publicationOf(message, topics).exactTopic : null;
    // An invalid topic has no exact form, and is routed by its key.
    const isInvalid = address.routingKey === '' || address.routingKey.includes('#');
    const topic = exactTopic ?? (isInvalid ? null : topics.topicOf(address.routingKey));
    return publisher.routeAgain(address.exchange, address.routingKey, topic);
  }

  close(): void {
    this.cache.clear();
  }

  private currentRoute(found: TopicRoute): Route {
    if (!this.publisher.isCurrent(found.route)) {
      found.route = this.checkedRoute(found.route.address.routingKey, found.routedTopic);
      this.cache.add(found);
    }
    return found.route;
  }

  private byBytes({ bytes, topicStart, topicEnd }: PublishView): TopicRoute {
    const cached = this.cache.find(bytes, topicStart, topicEnd);
    if (cached !== null) return cached;
    const added = this.ofTopic(readTopic(bytes, topicStart, topicEnd, this.context.settings.isStrict));
    this.cache.add(added);
    return added;
  }

  private byAlias(view: PublishView): TopicRoute {
    const alias = view.topicAlias;
    const { topicAliasMax } = this.context.settings;
    if (alias > topicAliasMax) {
      throw new MqttError(ReasonCode.topicAliasInvalid, `topic alias ${alias}, expected at most ${topicAliasMax}`);
    }
    if (view.topicEnd > view.topicStart) this.aliases.set(alias, this.byBytes(view));
    const found = this.aliases.get(alias);
    if (found !== undefined) return found;
    throw new MqttError(ReasonCode.protocolError, `topic alias ${alias} is not defined, expected a topic with it`);
  }

  private checkedRoute(routingKey: string, topic: string | null): Route {
    const route = this.publisher.route(this.context.settings.exchange, routingKey, topic);
    if (route instanceof Refusal) throw route;
    return route;
  }
}
