/**
 * Executes the SEND frames of one client.
 *
 * A frame may have to wait: for the end of an alarm or of back-pressure, for the declaration of its queue, or for the
 * queue of its `reply-to`. It has no effect until then, and is executed again from the start.
 */

import { renewOwnBytes } from '../../../../proto/base/bytes/copy-bytes.ts';
import { LazySet } from '../../../../proto/base/collections/lazy-map.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import { StompError } from '../../../../proto/stomp/errors.ts';
import type { FrameHead } from '../../../../proto/stomp/frame-head.ts';
import type { AlarmListener } from '../../../broker/alarms/alarm-board.ts';
import type { PeerBlock } from '../../../broker/alarms/peer-alarms.ts';
import { preconditionFailed, Refusal } from '../../../broker/base/refusal.ts';
import { type Publisher, type PublisherSink, PublishResult, type Route } from '../../../broker/front-end/session.ts';
import { MessageValidator } from '../../../broker/publishing/message-validator.ts';
import { CHANNEL_NUMBER } from '../../../network/connection-status.ts';
import { type Prober, PublishWait } from '../../../network/input/publish-wait.ts';
import { RouteMap } from '../../../network/input/route-cache.ts';
import { unlessRefused } from '../../../network/input/unfinished-body.ts';
import type { StompClient } from '../connection/client.ts';
import { subscribeToReplies } from '../delivery/subscribing.ts';
import { type Destination, parseDestination, TEMP_QUEUE_PREFIX } from '../mapping/destination.ts';
import { type Headers, shortHeader } from '../mapping/header-values.ts';
import { propertiesOf } from '../mapping/properties.ts';
import { hasQueueHeaders, queueOfSend } from '../mapping/queue-declaration.ts';

/** Queues of which one client remembers that it has sent to them. A full set is emptied. */
const USED_QUEUES_MAX = 4096;
const NO_BYTES = Buffer.alloc(0);

/** A destination that the client has used. */
interface Target {
  /** The value of the header `destination`. */
  readonly key: string;
  readonly destination: Destination;
  route: Route | null;
  /** For `/queue`: true after the declaration, until the next message was published. */
  isJustDeclared: boolean;
  /** For `/queue`: the route with which the queue was last found. */
  checkedRoute: Route | null;
}

export class Publishing implements PublisherSink, AlarmListener, Prober {
  readonly publisher: Publisher;
  readonly publishWait: PublishWait;
  peerBlock: PeerBlock | null = null;
  /** That of the last publish. */
  private needsResult = true;
  private readonly client: StompClient;
  private readonly validator: MessageValidator;
  private readonly targets: RouteMap<string, Target>;
  /** Only the first SEND to a queue declares it with its headers. That must not depend on the cache. */
  private readonly usedQueues = new LazySet<string>();
  /** The head of the previous SEND, with its destination and its encoded properties. */
  private last: { readonly head: FrameHead; readonly target: Target; readonly properties: Buffer } | null = null;
  private isFlowOpen = true;

  constructor(client: StompClient) {
    const { session } = client;
    this.client = client;
    this.targets = new RouteMap(session.caches);
    this.publishWait = new PublishWait(client.context.node, this, this);
    this.publisher = session.createPublisher(this, CHANNEL_NUMBER);
    this.validator = new MessageValidator(session.identity.user, session.identity.tags, session.stamp);
  }

  /**
   * Executes a SEND. Returns null if it is complete, and otherwise a promise. Hot path.
   * @throws StompError, Refusal, Undecided
   */
  send(head: FrameHead, bytes: Buffer, start: number, end: number): Promise<void> | null {
    const obstacle = this.whenUnblocked() ?? this.prepare(head) ?? this.trySend(head.headers, bytes, start, end);
    return obstacle === null ? null : this.sendAfter(obstacle, head, bytes, start, end);
  }

  /** See `BodyReader`. @param head that of the unfinished frame */
  mustWait(head: FrameHead | null, bytes: number): boolean | null {
    if (this.peerBlock !== null) return true;
    if (head?.command !== 'SEND') return null;
    return unlessRefused(StompError, () => {
      const route = this.routeOf(this.targetOf(head.headers.get('destination')));
      const message = this.validator.admitParts(route.address, propertiesOf(head.headers, null), NO_BYTES);
      return this.publisher.wouldBlock?.(route, Math.max(bytes, head.contentLength), message) ?? null;
    });
  }

  /** An ACK waits behind a blocked SEND without a receipt, which a restart would lose unnoticed. */
  holdAck(head: FrameHead, bytes: Buffer, start: number, end: number): Promise<void> | null {
    const obstacle = this.peerBlock === null || this.needsResult ? null : this.whenUnblocked();
    return obstacle === null ? null : this.sendAfter(obstacle, head, bytes, start, end);
  }

  private sendAfter(obstacle: Promise<void>, head: FrameHead, bytes: Buffer, start: number, end: number) {
    const { connection } = this.client;
    connection.input.setWaitingBytes(end - start);
    const waited = obstacle.finally(() => connection.input.setWaitingBytes(0));
    return connection.executeAfter(waited, head, bytes, start, end);
  }

  /** STOMP cannot return a message, so a mandatory one without a route counts as rejected. Hot path. */
  publish(route: Route, message: Message, isMandatory: boolean, needsResult = true): void {
    const { receipts, channel } = this.client;
    this.needsResult = needsResult;
    this.publisher.setKind(needsResult ? 'client' : 'incurious');
    const result = this.publisher.publish(route, message, receipts.nextToken);
    receipts.onPublish(isMandatory && result === PublishResult.unroutable ? PublishResult.rejected : result);
    channel.counters.publish++;
    if (result === PublishResult.unroutable) channel.counters.dropped++;
  }

  /**
   * Returns null if messages may be published. Otherwise, the promise resolves when that may have changed. A client
   * that has closed its side does not wait: its remaining input is already in memory.
   * @throws Refusal for such a client if memory is critically low
   */
  whenUnblocked(): Promise<void> | null {
    const { alarms } = this.client.context.node.broker;
    if (this.isFlowOpen && alarms.reason === null && this.peerBlock === null) return null;
    if (this.client.connection.input.endCause !== null) {
      this.client.session.checkRoom('message');
      return null;
    }
    return this.publishWait.wait(alarms.reason ?? this.publisher.pauseReason);
  }

  probe(): void {
    const { connection, context } = this.client;
    const expectsLineEnds = connection.version !== '1.0' || context.settings.hasTrailingLineFeed;
    if (expectsLineEnds && connection.input.isSocketPaused) connection.sendHeartbeat();
  }

  close(): void {
    this.publisher.close();
    this.targets.clear();
    this.publishWait.end();
  }

  onAlarm(reason: string | null): void {
    if (reason === null) this.publishWait.end();
  }

  onPublisherFlow(isOpen: boolean): void {
    this.isFlowOpen = isOpen;
    if (isOpen) this.publishWait.end();
  }

  onBlocked(block: PeerBlock | null): void {
    this.peerBlock = block;
    if (block === null) this.publishWait.end();
  }

  onPublishDone(token: number, isAccepted: boolean): void {
    this.client.receipts.onPublishDone(token, isAccepted);
  }

  /** Sets `last` to this head. Returns a promise if the queue for replies has to be created first. */
  private prepare(head: FrameHead): Promise<void> | null {
    if (this.last?.head === head) return null;
    const { headers } = head;
    const target = this.targetOf(headers.get('destination'));
    const replyTo = shortHeader(headers, 'reply-to');
    let replyQueue: string | null = null;
    if (replyTo?.startsWith(TEMP_QUEUE_PREFIX)) {
      const subscription = this.client.subscriptions.find(replyTo);
      if (subscription === null) return subscribeToReplies(this.client, replyTo);
      replyQueue = subscription.queue.definition.name;
    }
    const properties = renewOwnBytes(this.last?.properties ?? NO_BYTES, propertiesOf(headers, replyQueue));
    this.last = { head, target, properties };
    return null;
  }

  /** Forgets the previous SEND, because its queue for replies may have ended. */
  forgetLast(): void {
    this.last = null;
  }

  /** Returns a promise if the queue has to be declared first. */
  private trySend(headers: Headers, bytes: Buffer, start: number, end: number): Promise<void> | null {
    const { transactions, receipts } = this.client;
    const { target, properties } = this.last!;
    const transaction = transactions.of(headers);
    const route = this.routeOf(target);
    const { maxMessageBytes } = this.client.context.node.settings;
    if (end - start > maxMessageBytes) {
      throw preconditionFailed(`body of ${end - start} bytes, expected at most ${maxMessageBytes} (max_message_size)`);
    }
    const message = this.validator.admitParts(route.address, properties, bytes, start, end);
    if (target.destination.kind === 'queue' && target.checkedRoute !== route) {
      const isDescribed = !this.usedQueues.has(target.key) && hasQueueHeaders(headers);
      const isDue = !target.isJustDeclared && (isDescribed || !this.publisher.wouldRoute(route, message));
      if (isDue) return this.declare(target, headers);
      if (this.usedQueues.size >= USED_QUEUES_MAX) this.usedQueues.clear();
      this.usedQueues.add(target.key);
      target.checkedRoute = route;
      target.isJustDeclared = false;
    }
    const receipt = headers.get('receipt') ?? null;
    const { isMandatory } = target.destination;
    if (transaction !== null) {
      transactions.addPublish(transaction, { message, receipt, isMandatory });
    } else {
      this.publish(route, message, isMandatory, receipt !== null);
      if (receipt !== null) receipts.add(receipt, true);
    }
    return null;
  }

  private async declare(target: Target, headers: Headers): Promise<void> {
    await this.client.session.declareQueue(queueOfSend(target.destination, headers));
    target.isJustDeclared = true;
  }

  private targetOf(text: string | undefined): Target {
    const known = text === undefined ? undefined : this.targets.get(text);
    if (known !== undefined) return known;
    if (this.last !== null && this.last.target.key === text) return this.last.target;
    // Copy the text, because a substring would keep the whole head in memory.
    const key = text === undefined ? text : Buffer.from(text).toString();
    const destination = parseDestination('SEND', key, this.client.context.settings.topicExchange);
    return { key: key!, destination, route: null, isJustDeclared: false, checkedRoute: null };
  }

  private routeOf(target: Target): Route {
    if (target.route !== null && this.publisher.isCurrent(target.route)) return target.route;
    const route = this.publisher.route(target.destination.exchange, target.destination.key);
    if (route instanceof Refusal) throw route;
    target.route = route;
    this.targets.add(target.key, target, route);
    return route;
  }
}
