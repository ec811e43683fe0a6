/**
 * Decides how a message is presented to a subscriber: its topic, QoS, retain flag and properties. Most messages have
 * no properties but their QoS. Their envelopes are cached by routing key.
 */
import { LazyMap } from '../../../../proto/base/lazy-map.ts';
import type { Address } from '../../../../proto/entry/address.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import { subscriptionIdProperties } from '../../../../proto/mqtt/packet-writer.ts';
import { NO_BYTES, type Qos } from '../../../../proto/mqtt/packets.ts';
import type { MqttContext } from '../context.ts';
import type { MessageSource, SubscriptionMatch, SubscriptionRequest } from '../interfaces/sessions.ts';
import { type Publication, plainQosOf, publicationOf } from '../mapping/from-message.ts';

/** Routing keys that one consumer caches, about 400 bytes each. A full cache is emptied. */
const CACHED_MAX = 1024;

export interface Envelope {
  readonly topic: string;
  readonly topicBytes: Buffer;
  readonly qos: Qos;
  readonly isRetain: boolean;
  readonly isExpired: boolean;
  /** Encoded for MQTT 5, without a topic alias. */
  readonly properties: Buffer;
}

interface Cached {
  address: Address;
  readonly publishedQos: number;
  readonly envelope: Envelope | null;
}

export class Envelopes {
  private readonly context: MqttContext;
  private readonly source: MessageSource;
  private readonly clientId: string;
  private readonly byKey = new LazyMap<string, Cached>();
  private last: Cached | null = null;
  private generation: number;

  constructor(context: MqttContext, source: MessageSource, clientId: string) {
    this.context = context;
    this.source = source;
    this.clientId = clientId;
    this.generation = source.generation;
  }

  /** Returns null if the client must not get the message from this source. Hot path. */
  of(message: Message): Envelope | null {
    const publishedQos = plainQosOf(message);
    if (publishedQos === -1) return this.create(message);
    if (this.generation !== this.source.generation) this.clear();
    const { address } = message;
    if (this.last?.address === address && this.last.publishedQos === publishedQos) return this.last.envelope;
    let cached = this.byKey.get(address.routingKey);
    if (cached?.publishedQos !== publishedQos || cached.address.exchange !== address.exchange) {
      if (this.byKey.size >= CACHED_MAX) this.clear();
      cached = { address, publishedQos, envelope: this.create(message) };
      this.byKey.set(address.routingKey, cached);
    }
    cached.address = address;
    this.last = cached;
    return cached.envelope;
  }

  private create(message: Message): Envelope | null {
    const { context } = this;
    const { exchange, routingKey } = message.address;
    const publication = publicationOf(message, context.topics, context.node.broker.clock.wallMs());
    const match = this.source.match(exchange, routingKey, publication.origin === this.clientId);
    return match === null ? null : envelopeOf(context, routingKey, publication, match);
  }

  private clear(): void {
    this.byKey.clear();
    this.last = null;
    this.generation = this.source.generation;
  }
}

/** Returns the envelope of a retained message for a new subscription. */
export function retainedEnvelope(
  context: MqttContext,
  message: Message,
  { qos, identifier }: SubscriptionRequest,
): Envelope {
  const publication = publicationOf(message, context.topics, context.node.broker.clock.wallMs());
  const match = { qos, isRetainAsPublished: true, identifiers: identifier === 0 ? [] : [identifier] };
  return envelopeOf(context, message.address.routingKey, { ...publication, isRetain: true }, match);
}

function envelopeOf(
  context: MqttContext,
  routingKey: string,
  publication: Publication,
  match: SubscriptionMatch,
): Envelope {
  const topic = publication.exactTopic ?? context.topics.topicOf(routingKey);
  const identifiers = match.identifiers.length === 0 ? NO_BYTES : subscriptionIdProperties(match.identifiers);
  return {
    topic,
    topicBytes: Buffer.from(topic),
    qos: publication.qos < match.qos ? publication.qos : match.qos,
    isRetain: publication.isRetain && match.isRetainAsPublished,
    isExpired: publication.isExpired,
    properties: joinProperties(publication.properties, identifiers),
  };
}

export function joinProperties(first: Buffer, second: Buffer): Buffer {
  if (second.length === 0) return first;
  return first.length === 0 ? second : Buffer.concat([first, second]);
}
