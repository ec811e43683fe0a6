/**
 * Publishes the messages of one link, and answers each with its outcome:
 *
 *   accepted   all queues have confirmed it
 *   released   no queue matched
 *   rejected   a queue is full, unavailable, or has a duplicate; or, with an error, the message or its address is invalid
 *
 * As in RabbitMQ, an error also ends the link, except for a wrong address behind the anonymous relay.
 */
import { composite } from '../../../../proto/amqp10/composites.ts';
import { TRANSFER_HEAD_BYTES_MIN, type Transfer } from '../../../../proto/amqp10/delivery-frames.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import type { ValueReader } from '../../../../proto/amqp10/value-reader.ts';
import { Descriptor } from '../../../../proto/amqp10/values.ts';
import { resourceText } from '../../../../proto/base/text/resource-text.ts';
import { Undecided } from '../../../access/access.ts';
import type { PeerBlock } from '../../../broker/alarms/peer-alarms.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { IncomingLinkStatus } from '../../../broker/front-end/front-end.ts';
import { type Publisher, type PublisherSink, PublishResult, type Route } from '../../../broker/front-end/session.ts';
import { DeliveryTags } from '../../../network/consuming/delivery-tags.ts';
import type { WaitReason } from '../../../network/input/reading-gate.ts';
import { RouteMap } from '../../../network/input/route-cache.ts';
import { unlessRefused } from '../../../network/input/unfinished-body.ts';
import { expectedError } from '../conditions.ts';
import { routeOfAddress } from '../nodes/addresses.ts';
import { checkRoute, type openTarget } from '../nodes/termini.ts';
import type { Amqp10Session } from '../session/session.ts';
import { IncomingLink, SETTLED } from './incoming-link.ts';
import type { Attach } from './link.ts';

const KEY_BYTES_MAX = 255;

type Target = Omit<Awaited<ReturnType<typeof openTarget>>, 'terminus'>;

export class PublishingLink extends IncomingLink implements PublisherSink {
  readonly messageBytesMax: number;
  /** The tag is the token of a publish, and the position is its delivery id. */
  readonly unconfirmed = new DeliveryTags<PublishingLink>();
  peerBlock: PeerBlock | null = null;
  private readonly target: Target;
  private readonly publisher: Publisher;
  /** By `to` or by routing key. */
  private readonly routes: RouteMap<string, Route>;
  /** The latest new route. It is kept also if the cache has no room. */
  private last: { readonly key: string; readonly route: Route } | null = null;
  private backPressure: WaitReason | null = null;

  constructor(session: Amqp10Session, attach: Attach, target: Target) {
    super(session, attach);
    this.target = target;
    this.routes = new RouteMap(this.client.broker.caches);
    this.messageBytesMax = this.client.context.node.settings.maxMessageBytes;
    this.publisher = this.client.broker.createPublisher(this, session.number);
  }

  get heldBy(): WaitReason | null {
    const { reason } = this.client.context.node.broker.alarms;
    return reason === null ? this.pause : { what: reason, sinceMs: this.session.blockedAtMs };
  }

  /** Why the link gets no more credit. */
  private get pause(): WaitReason | null {
    return this.peerBlock ?? this.backPressure;
  }

  /** Hot path. */
  override onTransfer(transfer: Transfer, payload: ValueReader): void {
    const { heldBy } = this;
    if (heldBy !== null) this.client.surplus.add(payload.end - payload.at, heldBy.what);
    super.onTransfer(transfer, payload);
  }

  override mustWait(bytes: number): boolean | null {
    const { exchange, routingKey } = this.target;
    if (this.peerBlock !== null) return true;
    if (exchange === null || routingKey === null) return null;
    return unlessRefused(Amqp10Error, () => this.publisher.wouldBlock?.(this.routeOf(routingKey), bytes, null) ?? null);
  }

  onPublishDone(token: number, isAccepted: boolean): void {
    const entry = this.unconfirmed.take(token);
    if (entry === null) return;
    this.answer(entry.position, isAccepted ? Descriptor.accepted : Descriptor.rejected);
    this.renewCredit();
  }

  onPublisherFlow(isOpen: boolean): void {
    const sinceMs = this.client.context.node.broker.clock.wallMs();
    this.backPressure = isOpen ? null : { what: this.publisher.pauseReason, sinceMs };
    this.onPauseChanged();
  }

  onBlocked(block: PeerBlock | null): void {
    this.peerBlock = block;
    if (!this.isEnded) this.onPauseChanged();
  }

  /** Checks the target again. As in RabbitMQ, a refusal ends the session, after the response to the new token. */
  async checkPermission(): Promise<void> {
    const { exchange, routingKey } = this.target;
    if (exchange === null) return;
    await checkRoute(this.client.broker, exchange, routingKey).catch((error: unknown) => {
      if (!(error instanceof Refusal)) throw error;
      if (error.kind !== 'access-refused') return; // the next message reports it
      this.client.context.node.timers.after(0, () => this.isEnded || this.session.fail(error));
    });
  }

  private onPauseChanged(): void {
    if (this.pause === null) this.client.surplus.relieve();
    this.renewCredit();
  }

  status(): IncomingLinkStatus {
    return {
      handle: this.handle,
      link_name: this.name,
      target_address: this.address,
      snd_settle_mode: this.sendMode,
      max_message_size: this.messageBytesMax,
      delivery_count: this.deliveryCount,
      credit: this.credit,
      unconfirmed_messages: this.unconfirmed.count,
    };
  }

  protected wantedCredit(): number {
    const { linkCredit } = this.client.context.settings;
    return this.pause === null && this.unconfirmed.count < linkCredit ? linkCredit : 0;
  }

  protected override close(): void {
    super.close();
    this.publisher.close();
    this.routes.clear();
    this.target.close();
    if (this.pause !== null) this.client.surplus.relieve();
  }

  /** Hot path. */
  protected onMessage(
    deliveryId: number,
    bytes: Buffer,
    start: number,
    end: number,
    tail: readonly Buffer[] | null,
  ): void {
    if (deliveryId !== SETTLED && this.client.connection.state === 'leaving') return;
    try {
      // A payload that does not begin its buffer follows the head of its frame, which is not needed any more.
      const spareStart = Math.max(0, start - TRANSFER_HEAD_BYTES_MIN);
      this.client.incoming.read(tail, bytes, start, end, spareStart, deliveryId !== SETTLED);
      this.publish(deliveryId, this.route());
    } catch (error) {
      this.client.incoming.release();
      if (error instanceof Undecided) this.repeatAfter(error, deliveryId, bytes.subarray(start, end), tail);
      else this.reject(deliveryId, expectedError(error));
    }
  }

  private repeatAfter({ decided }: Undecided, deliveryId: number, head: Buffer, tail: readonly Buffer[] | null): void {
    const repeat = (): void => {
      if (!this.isEnded) this.onMessage(deliveryId, head, 0, head.length, tail);
    };
    this.session.waitFor(decided.then(repeat), this);
  }

  /** Returns the route of the message that was just read. */
  private route(): Route {
    const { exchange, routingKey } = this.target;
    const { incoming } = this.client;
    const key = exchange === null ? incoming.to() : (routingKey ?? incoming.subject() ?? '');
    if (key === null)
      throw new Amqp10Error('precondition-failed', "anonymous terminus requires 'to' address to be set");
    return this.routeOf(key);
  }

  private routeOf(key: string): Route {
    const { exchange } = this.target;
    const known = this.routes.get(key) ?? (this.last?.key === key ? this.last.route : undefined);
    if (known !== undefined && this.publisher.isCurrent(known)) return known;
    const names = exchange === null ? routeOfAddress(key) : { exchange, routingKey: key };
    const keyBytes = Buffer.byteLength(names.routingKey);
    if (keyBytes > KEY_BYTES_MAX) {
      throw new Amqp10Error(
        'precondition-failed',
        `routing key of ${keyBytes} bytes, expected at most ${KEY_BYTES_MAX}`,
      );
    }
    const route = this.publisher.route(names.exchange, names.routingKey);
    if (route instanceof Refusal) throw route;
    this.routes.add(key, route, route);
    this.last = { key, route };
    return route;
  }

  private publish(deliveryId: number, route: Route): void {
    const { unconfirmed, publisher } = this;
    const { counters } = this.session;
    const { incoming, validator } = this.client;
    // The check comes first, because the payload must be intact if it throws Undecided.
    const refusal = publisher.extraKeysRefusal(route, incoming.extraRoutingKeys);
    const message = refusal ?? incoming.toMessage(route.address, validator);
    if (message instanceof Refusal) throw message;
    counters.publish++;
    if (deliveryId !== SETTLED) counters.publishToConfirm++;
    publisher.setKind(deliveryId === SETTLED ? 'incurious' : 'client');
    const result = publisher.publish(route, message, unconfirmed.lastTag + 1, deliveryId !== SETTLED);
    if (result === PublishResult.pending && deliveryId !== SETTLED) unconfirmed.add(this, 0, deliveryId);
    else unconfirmed.skip();
    if (result === PublishResult.accepted) this.answer(deliveryId, Descriptor.accepted);
    else if (result === PublishResult.unroutable) this.onUnroutable(deliveryId);
    else if (publisher.refusal) this.reject(deliveryId, expectedError(publisher.refusal));
    else if (result === PublishResult.rejected) this.answer(deliveryId, Descriptor.rejected);
  }

  private answer(deliveryId: number, outcome: number): void {
    if (deliveryId === SETTLED) return;
    this.session.counters.confirm++;
    this.session.outcomes.add(deliveryId, outcome, this.settlesFirst);
  }

  private onUnroutable(deliveryId: number): void {
    const { queue } = this.target;
    this.session.counters[deliveryId === SETTLED ? 'dropped' : 'returned']++;
    this.answer(deliveryId, Descriptor.released);
    if (queue === null || this.client.broker.findAgain(queue) !== null) return;
    const { name, vhost } = queue.definition;
    this.fail(new Amqp10Error('resource-deleted', `${resourceText('queue', name, vhost)} was deleted`));
  }

  private reject(deliveryId: number, cause: Amqp10Error): void {
    const { session, target } = this;
    const error = session.connection.report(`message on link '${this.name}' rejected`, cause);
    if (deliveryId !== SETTLED) {
      const state = composite('rejected', { error });
      session.send(
        composite('disposition', { isReceiver: true, first: deliveryId, settled: this.settlesFirst, state }),
      );
      const isAddress = cause.condition === 'not-found' || cause.condition === 'precondition-failed';
      if (target.exchange === null && isAddress && !this.publisher.refusal) return;
    }
    this.detach(true, error);
  }
}
