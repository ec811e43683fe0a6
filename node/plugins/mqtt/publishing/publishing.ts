/**
 * Publishes the messages of one client to the exchange, and acknowledges them.
 *
 *   QoS 0   to the queues
 *   QoS 1   to the queues -> all have confirmed -> PUBACK
 *   QoS 2   to the QoS 2 state, which detects duplicates and calls `forward` and `sendPubrec`
 *
 * A message with the retain flag also waits until it is stored as the retained message of its topic.
 */

import { LazySet } from '../../../../proto/base/collections/lazy-map.ts';
import { RingQueue } from '../../../../proto/base/collections/ring-queue.ts';
import { type Flushable, TurnStage } from '../../../../proto/base/time/turn-queue.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import { MqttError, ReasonCode } from '../../../../proto/mqtt/errors.ts';
import { type AckType, PacketType, type PublishView, type Qos, type Will } from '../../../../proto/mqtt/packets.ts';
import type { PeerBlock } from '../../../broker/alarms/peer-alarms.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { ChannelCounters } from '../../../broker/front-end/front-end.ts';
import { type Publisher, type PublisherSink, PublishResult, type Route } from '../../../broker/front-end/session.ts';
import { hasInvalidTime, INVALID_TIME_TEXT } from '../../../broker/queue/schedule/delivery-time.ts';
import { CHANNEL_NUMBER } from '../../../network/connection-status.ts';
import { unlessRefused } from '../../../network/input/unfinished-body.ts';
import type { MqttClient } from '../connection/client.ts';
import { RECEIVE_MAXIMUM } from '../context.ts';
import type { ExactlyOncePublishing } from '../interfaces/exactly-once.ts';
import type { RetainSink } from '../interfaces/retained.ts';
import { messageOf, messageOfPublish } from '../mapping/to-message.ts';
import { isFailure } from '../reason-codes.ts';
import { type PendingPublish, PendingPublishes } from './pending-publishes.ts';
import { stamped } from './stamped.ts';
import { TopicRoutes } from './topic-routes.ts';

/**
 * Memory limit for unanswered publishes. Above it, new publishes wait. Clients before MQTT 5 have no receive maximum.
 */
const PENDING_BYTES_MAX = 4 * 1024 * 1024;
/** The limit while a queue is stalled. A PUBREC keeps its order, so it can also count messages for other queues. */
const STALLED_BYTES_MAX = 64 * 1024 * 1024;

export class Publishing implements PublisherSink, RetainSink, ExactlyOncePublishing, Flushable {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  readonly publisher: Publisher;
  peerBlock: PeerBlock | null = null;
  private readonly client: MqttClient;
  private readonly counters: ChannelCounters;
  private readonly routes: TopicRoutes;
  private readonly pending = new PendingPublishes();
  private readonly awaitingPubrec = new RingQueue<Message>();
  /** Packet ids of QoS 2 publishes until their PUBCOMP, for the receive maximum. */
  private readonly awaitingPubcomp = new LazySet<number>();
  private awaitingPubackCount = 0;
  private pendingBytes = 0;
  private lastToken = 0;
  private isFlowOpen = true;
  private hasStalledQueue = false;
  /** The lowest token that may be complete behind a publish to a stalled queue. */
  private overtakingFrom = Number.POSITIVE_INFINITY;
  private isExactlyOnceOpen = true;

  constructor(client: MqttClient) {
    this.client = client;
    this.counters = client.channel.counters;
    this.publisher = client.broker.createPublisher(this, CHANNEL_NUMBER);
    // Before MQTT 5, only closing the connection rejects a message. The client would repeat it at once, and the available
    // queues would get another copy each time.
    if (client.terms.version < 5) this.publisher.setKind('unrefusable');
    this.routes = new TopicRoutes(client.context, client.broker.caches, this.publisher);
  }

  /** False during back-pressure, and while a message waits for another node. */
  get hasRoom(): boolean {
    const bytesMax = this.hasStalledQueue ? STALLED_BYTES_MAX : PENDING_BYTES_MAX;
    return this.peerBlock === null && this.isFlowOpen && this.isExactlyOnceOpen && this.pendingBytes < bytesMax;
  }

  get unconfirmedCount(): number {
    return this.awaitingPubackCount + this.awaitingPubrec.length;
  }

  /** Hot path. @throws MqttError, Refusal; Undecided, after which the call can be repeated */
  publish(view: PublishView): void {
    const { client } = this;
    const { qos, packetId, isRetain } = view;
    this.checkSize(view.payloadEnd - view.payloadStart);
    const { route, exactTopic } = this.routes.ofPublish(view);
    const origin = client.session.hasNoLocal ? client.terms.clientId : null;
    const expires = view.properties.messageExpirySeconds !== undefined;
    const nowMs = expires ? client.context.expiryTimeMs() : 0;
    const wallMs = expires ? client.context.node.broker.clock.wallMs() : 0;
    const message = stamped(
      messageOfPublish(route.address, view, exactTopic, origin, nowMs, wallMs),
      client.broker.stamp,
    );
    checkTime(message);
    this.counters.publish++;
    if (qos > 0) this.countIncomplete(qos, packetId);
    if (qos === 2) {
      this.awaitingPubrec.push(message);
      this.pendingBytes += message.memoryBytes;
      client.exactlyOnce.onPublish(packetId, message, isRetain);
    } else if (qos === 1 || isRetain) {
      this.publishTracked(route, message, qos, packetId, isRetain);
    } else if (this.publisher.publish(route, message, ++this.lastToken) === PublishResult.unroutable) {
      this.counters.dropped++;
    }
  }

  /**
   * Discards a publish, but records its topic alias, which later publishes may use.
   * @throws as `publish`
   */
  discard(view: PublishView): void {
    this.routes.ofPublish(view);
  }

  /** See `BodyReader`. */
  mustWait(bytes: number): boolean | null {
    if (this.peerBlock !== null) return true;
    return unlessRefused(MqttError, () => {
      const view = this.client.connection.input.parser.peekPublish();
      const route = view && this.routes.peek(view);
      return route && (this.publisher.wouldBlock?.(route, bytes, null) ?? null);
    });
  }

  /** Checks a will like a publish. @throws MqttError, Refusal, Undecided */
  checkWill(will: Will): void {
    this.checkSize(will.payload.length);
    const { route, exactTopic } = this.routes.ofTopic(will.topic);
    checkTime(messageOf(route.address, will, exactTopic, null, 0)); // also checks the size of the properties
  }

  close(): void {
    this.publisher.close();
    this.routes.close();
  }

  // Calls of the QoS 2 state.

  forward(packetId: number, message: Message, isRetained: boolean): void {
    const route = this.routes.ofAllowed(message);
    if (route instanceof Refusal) this.client.connection.fail(route);
    else this.publishTracked(route, message, 2, packetId, isRetained);
  }

  sendPubrec(packetId: number, reasonCode: number): void {
    this.releaseBytes(this.awaitingPubrec.shift()!.memoryBytes);
    if (isFailure(reasonCode)) this.awaitingPubcomp.delete(packetId);
    this.acknowledge(PacketType.pubrec, packetId, reasonCode);
  }

  onExactlyOnceFlow(isOpen: boolean): void {
    this.isExactlyOnceOpen = isOpen;
    if (isOpen) this.client.requests.proceed();
  }

  sendPubcomp(packetId: number, reasonCode: number): void {
    this.client.connection.sendAck(PacketType.pubcomp, packetId, reasonCode);
    this.awaitingPubcomp.delete(packetId);
  }

  // Answers of the broker.

  onPublishDone(token: number, isAccepted: boolean): void {
    const publish = this.pending.find(token);
    if (publish !== null) this.answer(publish, isAccepted);
  }

  onRetained(token: number, isStored: boolean): void {
    this.onPublishDone(token, isStored);
  }

  onPublisherFlow(isOpen: boolean): void {
    this.isFlowOpen = isOpen;
    if (isOpen) this.client.requests.proceed();
  }

  onQueueStalled(isAny: boolean): void {
    this.hasStalledQueue = isAny;
    if (!isAny) return;
    this.letOvertake(0);
    this.client.requests.proceed();
  }

  onBlocked(block: PeerBlock | null): void {
    this.peerBlock = block;
    if (block === null && !this.client.connection.isEnded) this.client.requests.proceed();
  }

  private publishTracked(route: Route, message: Message, qos: Qos, packetId: number, isRetained: boolean): void {
    const token = ++this.lastToken;
    const bytes = message.memoryBytes;
    const missingAnswers = isRetained ? 2 : 1;
    const publish: PendingPublish = { token, qos, packetId, bytes, missingAnswers, reasonCode: ReasonCode.success };
    this.pending.add(publish);
    this.pendingBytes += bytes;
    const result = this.publisher.publish(route, message, token, false, isRetained);
    if (result === PublishResult.unroutable) {
      publish.reasonCode = ReasonCode.noMatchingSubscribers;
      if (!isRetained) this.counters.dropped++;
    }
    if (isRetained) this.client.context.retained.store(this.client.identity.vhost, message, this, token);
    if (result !== PublishResult.pending) this.answer(publish, result !== PublishResult.rejected);
  }

  private answer(publish: PendingPublish, isAccepted: boolean): void {
    if (!isAccepted) publish.reasonCode = ReasonCode.quotaExceeded;
    publish.missingAnswers--;
    while (!this.client.connection.isEnded) {
      const complete = this.pending.takeComplete();
      if (complete === null) break;
      this.finish(complete);
    }
    if (this.hasStalledQueue && this.pending.find(publish.token) !== null) this.letOvertake(publish.token);
  }

  /** Plans one search for all answers of this turn. */
  private letOvertake(token: number): void {
    this.overtakingFrom = Math.min(this.overtakingFrom, token);
    this.client.context.node.broker.turn.markDirty(this);
  }

  flush(): void {
    const complete = this.pending.takeOvertaking(this.overtakingFrom);
    this.overtakingFrom = Number.POSITIVE_INFINITY;
    for (const publish of complete) if (!this.client.connection.isEnded) this.finish(publish);
  }

  private finish({ qos, packetId, reasonCode, bytes }: PendingPublish): void {
    this.releaseBytes(bytes);
    if (qos === 1) {
      this.awaitingPubackCount--;
      this.acknowledge(PacketType.puback, packetId, reasonCode);
    } else if (qos === 2) this.client.exactlyOnce.onForwarded(packetId, reasonCode);
  }

  private acknowledge(type: AckType, packetId: number, reasonCode: number): void {
    if (!isFailure(reasonCode)) this.counters.confirm++;
    else if (this.client.terms.version < 5) {
      // These versions have no negative acknowledgement. The client repeats the message when it has reconnected.
      this.client.fail('a message was rejected, because a queue is full or unavailable');
      return;
    }
    this.client.connection.sendAck(type, packetId, reasonCode);
  }

  private releaseBytes(bytes: number): void {
    if (this.pendingBytes >= PENDING_BYTES_MAX) this.client.requests.proceed();
    this.pendingBytes -= bytes;
  }

  private countIncomplete(qos: Qos, packetId: number): void {
    this.counters.publishToConfirm++;
    if (qos === 1) this.awaitingPubackCount++;
    if (this.client.terms.version < 5) return;
    if (qos === 2) this.awaitingPubcomp.add(packetId);
    if (this.awaitingPubackCount + this.awaitingPubcomp.size <= RECEIVE_MAXIMUM) return;
    const text = `too many unacknowledged messages, expected at most the receive maximum of ${RECEIVE_MAXIMUM}`;
    throw new MqttError(ReasonCode.receiveMaximumExceeded, text);
  }

  private checkSize(payloadBytes: number): void {
    const { maxMessageBytes } = this.client.context.node.settings;
    if (payloadBytes <= maxMessageBytes) return;
    const text = `payload of ${payloadBytes} bytes, expected at most ${maxMessageBytes} (max_message_size)`;
    throw new MqttError(ReasonCode.packetTooLarge, text);
  }
}

function checkTime(message: Message): void {
  if (hasInvalidTime(message)) throw new MqttError(ReasonCode.implementationSpecificError, INVALID_TIME_TEXT);
}
