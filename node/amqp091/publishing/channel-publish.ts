/**
 * The publishing half of a channel. It builds a Message from the frames, finds its Route, and publishes it or adds it
 * to the transaction. It reports the result with a return or a confirm.
 *
 *   publish unit (hot) ----------------------\
 *   method, header, bodies -> assembler ------> route cache -> validator -> publisher -> return / confirm
 *
 * Hot path: a publish with the same exchange and routing key as the previous one allocates only the Message.
 */

import { membersOf } from '../../../cluster/metadata/members.ts';
import { AmqpError, NO_BINDING_TEXT, ReplyCode } from '../../../proto/amqp091/errors.ts';
import { decodeMethod } from '../../../proto/amqp091/method-codec.ts';
import { MethodId } from '../../../proto/amqp091/methods.generated.ts';
import { ownBytes } from '../../../proto/base/bytes/copy-bytes.ts';
import type { Address } from '../../../proto/entry/address.ts';
import { IfDuplicate, type Message, NO_PARTS } from '../../../proto/entry/message.ts';
import { Undecided } from '../../access/access.ts';
import type { PeerBlock } from '../../broker/alarms/peer-alarms.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import { type HolderOwner, MemoryHolder } from '../../broker/front-end/client-memory.ts';
import { type Publisher, type PublisherSink, PublishResult } from '../../broker/front-end/session.ts';
import { MessageValidator } from '../../broker/publishing/message-validator.ts';
import type { Queue } from '../../broker/queue/queue.ts';
import { TRANSACTION_OPERATIONS_MAX } from '../../network/input/input-limits.ts';
import { CachedRoute, RouteCache } from '../../network/input/route-cache.ts';
import { REASONS, UnfinishedBody, unlessRefused } from '../../network/input/unfinished-body.ts';
import type { Channel } from '../channel/channel.ts';
import { writeMessage } from '../delivery/content-writer.ts';
import { connectionError, preconditionFailed } from '../method-errors.ts';
import { refusalError } from '../reply-codes.ts';
import { NextTurn } from '../waiting.ts';
import type { Commit } from './commit.ts';
import { Confirms, type ConfirmsOwner, UNCONFIRMED_SPAN_MAX } from './confirms.ts';
import { type Content, ContentAssembler } from './content-assembler.ts';
import { Transaction, type TransactionPublish } from './transaction.ts';

/** Maximum number of a transaction's publishes that are applied per turn, so that they do not block the event loop. */
export const COMMITTED_PER_TURN_MAX = 4096;
/** The same for the bytes of their copies, which take about a millisecond for each MiB. */
export const COMMITTED_BYTES_PER_TURN_MAX = 16 * 1024 * 1024;
/** Size of the reserved ticket field before exchange and routing key. */
const TICKET_BYTES = 2;
/** Size of the fields class, weight and body size, which come before the property flags. */
const CONTENT_HEADER_BYTES = 12;
const NO_BYTES = Buffer.alloc(0);

export class ChannelPublish implements PublisherSink, ConfirmsOwner, HolderOwner {
  mode: 'plain' | 'confirm' | 'tx' = 'plain';
  isFlowOpen = true;
  /** Null before tx.select. */
  transaction: Transaction | null = null;
  /** Validates the properties, such as the user id, and rewrites reply_to. */
  readonly validator: MessageValidator;
  private readonly channel: Channel;
  private readonly publisher: Publisher;
  private readonly routes: RouteCache;
  /** Created for the first message whose frames do not arrive in one chunk. */
  private content: ContentAssembler | null = null;
  private body: UnfinishedBody | null = null;
  private confirms: Confirms | null = null;
  /** Null unless a tx.commit is unanswered. */
  commit: Commit | null = null;
  private isClosed = false;
  /** Counts the publishes of this channel. The count is the token that identifies a publish to the Publisher. */
  private lastToken = 0;
  /** Only publishes after this token are answered to the client. Set by confirm.select and by each tx.commit. */
  private tokenBase = 0;
  private isConfirmHeld = false;
  /** Outside transactions. */
  private ifDuplicate: number = IfDuplicate.drop;

  constructor(channel: Channel) {
    const { session, settings, capabilities } = channel.host;
    const { user, tags } = session.identity;
    this.channel = channel;
    const isLink = settings.isForMovers === true || capabilities.confirmedDuplicates;
    this.validator = new MessageValidator(user, tags, session.stamp, isLink ? 'forwarded' : 'client');
    this.publisher = session.createPublisher(this, channel.number);
    this.publisher.setKind('unconfirmed');
    this.routes = new RouteCache(session.caches);
  }

  get unconfirmedCount(): number {
    return this.confirms === null ? 0 : this.confirms.unconfirmed;
  }

  /** See `Publisher`. */
  whenGiven(): Promise<void> | null {
    return this.publisher.whenGiven?.() ?? null;
  }

  // Content in frames.

  /** @throws AmqpError 505 if a content frame was expected. */
  expectMethod(): void {
    if (this.content !== null) this.content.expectMethod();
  }

  /** Handles a basic.publish whose content follows in separate frames. */
  onPublishMethod(bytes: Buffer, start: number, end: number): void {
    this.channel.host.alarmBlocker.onPublishing();
    this.assembler().begin(Buffer.from(bytes.subarray(start, end)));
  }

  onHeader(bytes: Buffer, start: number, end: number): void {
    const content = this.assembler();
    if (content.onHeader(bytes, start, end)) this.publishGathered(content);
    else this.body!.setBytes(content.gatheredBytes);
  }

  get isCopying(): boolean {
    return this.content?.state === 'body';
  }

  onBody(bytes: Buffer, start: number, end: number): void {
    this.channel.host.alarmBlocker.onBody(); // an alarm also blocks within a body, because many large bodies may be arriving
    const content = this.assembler();
    if (content.onBody(bytes, start, end)) this.publishGathered(content);
    else if (content.isGathering) this.body!.setBytes(content.gatheredBytes);
    else this.body!.release();
  }

  private assembler(): ContentAssembler {
    if (this.content !== null) return this.content;
    const { host, number } = this.channel;
    const reader = {
      pause: host.pauseReading.bind(host),
      resume: host.resumeReading.bind(host),
      mustWait: () => unlessRefused(AmqpError, () => this.wouldBlock(this.content!)),
      onHeld: (isHeld: boolean) => this.onHeld(isHeld),
    };
    this.content = new ContentAssembler(host.maxMessageBytes);
    this.body = new UnfinishedBody(host.context.spool, host.memory, reader, `body:${number}`, this.content);
    return this.content;
  }

  private wouldBlock({ args, properties, bodyBytes }: ContentAssembler): boolean | null {
    if (properties === null) return null;
    const { route } = this.findRoute(args, 0, args.length);
    const head = this.validator.admitParts(route.address, properties, NO_BYTES);
    return this.publisher.wouldBlock?.(route, bodyBytes, head) ?? null;
  }

  private onHeld(isHeld: boolean): void {
    const { alarmBlocker, context } = this.channel.host;
    const { peerAlarms, clock } = context.broker;
    const block = isHeld ? { what: peerAlarms.firstAlarm ?? REASONS.held, sinceMs: clock.wallMs() } : null;
    alarmBlocker.onPeerBlock(this.body!, block, this.mode);
  }

  private publishGathered(content: ContentAssembler): void {
    const { args, bodyBytes } = content;
    if (content.isTooLarge) throw this.tooLarge(bodyBytes);
    if (this.body!.file !== null) this.publishFromFile(content);
    else {
      this.body!.release();
      this.publishTaken(content.take(), args, bodyBytes);
    }
  }

  private publishFromFile(content: ContentAssembler): void {
    this.channel.waitFor(this.body!.readBack(), MethodId.basicPublish, (whole) => {
      if (whole !== null) this.publishTaken(content.restore(whole), content.args, content.bodyBytes);
    });
  }

  private publishTaken(taken: Content, args: Buffer, bodyBytes: number): void {
    try {
      this.publishContent(taken, args, bodyBytes);
    } catch (error) {
      // A backend has to decide whether the client may publish. No state has changed yet.
      if (!(error instanceof Undecided)) throw error;
      this.channel.waitFor(error.decided, MethodId.basicPublish, () => this.publishTaken(taken, args, bodyBytes));
    }
  }

  private publishContent({ head, propertiesEnd, tail }: Content, args: Buffer, bodyBytes: number): void {
    const cached = this.findRoute(args, 0, args.length);
    const { address } = cached.route;
    const message = this.validator.admit(
      address,
      head,
      0,
      propertiesEnd,
      propertiesEnd,
      head.length,
      tail,
      bodyBytes,
      false,
    );
    if (message instanceof Refusal) throw refusalError(message, MethodId.basicPublish);
    this.publish(cached, message);
  }

  /** Hot path: a publish whose method, header and at most one body frame are in one chunk. */
  publishUnit(
    bytes: Buffer,
    argsStart: number,
    argsEnd: number,
    headerStart: number,
    headerEnd: number,
    bodyStart: number,
    bodyEnd: number,
  ): void {
    if (this.content !== null) this.content.expectMethod();
    this.channel.host.alarmBlocker.onPublishing();
    const bodyBytes = bodyEnd - bodyStart;
    if (bodyBytes > this.channel.host.maxMessageBytes) throw this.tooLarge(bodyBytes);
    const cached = this.findRoute(bytes, argsStart, argsEnd);
    const message = this.validator.admit(
      cached.route.address,
      bytes,
      headerStart + CONTENT_HEADER_BYTES,
      headerEnd,
      bodyStart,
      bodyEnd,
      NO_PARTS,
      bodyBytes,
      true,
    );
    if (message instanceof Refusal) throw refusalError(message, MethodId.basicPublish);
    this.publish(cached, message);
  }

  // Routes.

  private findRoute(bytes: Buffer, argsStart: number, argsEnd: number): CachedRoute {
    const cached = this.routes.find(bytes, argsStart + TICKET_BYTES, argsEnd);
    if (cached !== null && this.publisher.isCurrent(cached.route)) return cached;
    return this.resolveRoute(cached, bytes, argsStart, argsEnd);
  }

  /** Cold path: finds the route if the exchange or key is new, or if the topology has changed. */
  private resolveRoute(cached: CachedRoute | null, bytes: Buffer, argsStart: number, argsEnd: number): CachedRoute {
    const method = decodeMethod(60, 40, bytes, argsStart, argsEnd);
    if (method === null || method.name !== 'basic.publish') throw new Error('basic.publish is decoded as such');
    if (method.immediate) throw connectionError(ReplyCode.notImplemented, 'immediate=true', MethodId.basicPublish);
    const route = this.publisher.route(method.exchange, method.routingKey);
    if (route instanceof Refusal) throw refusalError(route, MethodId.basicPublish);
    const key = cached?.key ?? ownBytes(bytes, argsStart + TICKET_BYTES, argsEnd);
    const added = new CachedRoute(key, route, method.mandatory);
    this.routes.add(added);
    return added;
  }

  // Outcomes.

  /** @throws Undecided, before any state has changed */
  private publish(cached: CachedRoute, message: Message): void {
    const refusal = this.publisher.extraKeysRefusal(cached.route, message.extraRoutingKeys);
    if (refusal !== null) throw refusalError(refusal, MethodId.basicPublish);
    this.channel.counters.publish++;
    const { transaction } = this;
    if (transaction !== null) {
      transaction.addPublish(cached.route, message, cached.isMandatory);
      transaction.copyBytes = this.publisher.awaitRoom?.(cached.route, message, transaction.copyBytes) ?? 0;
      return;
    }
    message.ifDuplicate = this.ifDuplicate;
    const result = this.publisher.publish(cached.route, message, ++this.lastToken, cached.isMandatory);
    if (cached.isMandatory && this.publisher.isOnlyKept) this.onUnroutable(message, true);
    if (result === PublishResult.unroutable) this.onUnroutable(message, cached.isMandatory, cached.route);
    else if (result === PublishResult.rejected && this.publisher.refusal) {
      throw refusalError(this.publisher.refusal, MethodId.basicPublish);
    }
    if (this.confirms !== null) this.noteForConfirm(this.confirms, result);
  }

  private noteForConfirm(confirms: Confirms, result: PublishResult): void {
    this.channel.counters.publishToConfirm++;
    if (result === PublishResult.pending) confirms.expect();
    else if (result === PublishResult.rejected) confirms.reject();
    else if (result === PublishResult.unroutable) confirms.acceptAlone();
    else confirms.accept();
    if (confirms.span >= UNCONFIRMED_SPAN_MAX && !this.isConfirmHeld) this.holdForConfirms();
  }

  onPublishDone(token: number, isAccepted: boolean): void {
    const tag = token - this.tokenBase;
    if (tag <= 0) return; // published before confirm.select, so it gets no confirm
    if (this.confirms !== null) this.confirms.settle(tag, isAccepted);
    else if (this.commit !== null) this.commit.onPublished(isAccepted);
  }

  onPublisherFlow(isOpen: boolean): void {
    if (this.isClosed) return;
    this.isFlowOpen = isOpen;
    const { host, number } = this.channel;
    if (isOpen) host.resumeReading(`flow:${number}`);
    else host.pauseReading(`flow:${number}`, `${this.publisher.pauseReason} (channel ${number})`);
  }

  probe(): void {
    this.channel.host.sendHeartbeat();
  }

  onBlocked(block: PeerBlock | null): void {
    if (block === null || !this.isClosed) this.channel.host.alarmBlocker.onPeerBlock(this, block, this.mode);
  }

  onConfirmsSent(): void {
    if (!this.isConfirmHeld || this.confirms === null || this.confirms.span > UNCONFIRMED_SPAN_MAX / 2) return;
    this.isConfirmHeld = false;
    this.channel.host.resumeReading(`confirms:${this.channel.number}`);
  }

  /** @param route given if the message was routed in this call, as those of links are */
  private onUnroutable(message: Message, isMandatory: boolean, route: CachedRoute['route'] | null = null): void {
    if (!isMandatory) this.channel.counters.dropped++;
    else if (this.channel.state === 'open') this.sendReturn(message, route);
  }

  /** Sends basic.return with the whole message. It precedes the confirm (behaviours 100, 107). */
  private sendReturn(message: Message, route: CachedRoute['route'] | null): void {
    const { channel } = this;
    const { host } = channel;
    channel.counters.returned++;
    const { exchange, routingKey } = message.address;
    const isUnbound = route !== null && host.capabilities.unboundReturns && this.publisher.endsUnbound(route, message);
    const replyText = isUnbound ? NO_BINDING_TEXT : 'NO_ROUTE';
    channel.send({ name: 'basic.return', replyCode: ReplyCode.noRoute, replyText, exchange, routingKey });
    writeMessage(host.outbox, channel.number, host.frameMax, message);
    if (!host.outbox.isFlowOpen) host.pauseReading('output', 'the client does not read what is returned to it');
  }

  // Modes.

  selectConfirm(): void {
    if (this.mode === 'tx') throw preconditionFailed('cannot switch from tx to confirm mode', MethodId.confirmSelect);
    if (this.mode === 'confirm') return;
    const { host, number, counters } = this.channel;
    this.mode = 'confirm';
    this.publisher.setKind(host.settings.isForMovers === true ? 'link' : 'confirmed');
    if (!host.capabilities.confirmedDuplicates) this.ifDuplicate = IfDuplicate.refuse;
    this.tokenBase = this.lastToken;
    this.confirms = new Confirms(number, host.outbox, host.turn, counters, this);
  }

  selectTransaction(): void {
    if (this.mode === 'confirm') throw preconditionFailed('cannot switch from confirm to tx mode', MethodId.txSelect);
    this.mode = 'tx';
    this.publisher.setKind('transaction');
    const { context, session } = this.channel.host;
    this.transaction ??= new Transaction(new MemoryHolder(context.broker.clientMemory, session.identity.vhost, this));
  }

  onMemoryRefused(text: string): void {
    this.channel.fail(preconditionFailed(text, MethodId.basicPublish));
  }

  /**
   * Applies the publishes in order, and then the settles. If any of them may be stored, the publishes are applied in one
   * turn, so that they can be written atomically. That is impossible for very many copies.
   */
  commitAll(transaction: Transaction, commit: Commit): void {
    this.commit = commit;
    this.tokenBase = this.lastToken;
    const { publishes, settles } = transaction.take();
    commit.setSettles(settles);
    const isStored =
      settles.length > 0 || publishes.some(({ route, message }) => this.publisher.mayStore(route, message));
    const copyCount = publishes.reduce((sum, { route }) => sum + route.queueCount, 0);
    if (!isStored || copyCount > TRANSACTION_OPERATIONS_MAX) {
      this.commitSome(commit, publishes, 0);
      return;
    }
    const firstEnd = sliceEnd(publishes, 0, Infinity);
    let queues = this.publisher.queuesOf(() => this.commitRange(commit, publishes, 0, firstEnd));
    if (firstEnd < publishes.length) {
      if (queues?.some(isElsewhere) === true) {
        this.continueCommit(commit, publishes, firstEnd);
        return;
      }
      const further = this.publisher.queuesOf(() => this.commitRange(commit, publishes, firstEnd, publishes.length));
      queues = queues && further && [...queues, ...further];
    }
    const isSingleChange = publishes.length + settles.length <= 1 && (queues?.length ?? 0) <= 1;
    commit.seal(isSingleChange ? null : queues);
  }

  /** Continues even if the channel closes meanwhile. */
  private commitSome(commit: Commit, publishes: readonly TransactionPublish[], from: number): void {
    const end = sliceEnd(publishes, from, COMMITTED_PER_TURN_MAX);
    this.commitRange(commit, publishes, from, end);
    if (end === publishes.length) commit.seal(null);
    else this.continueCommit(commit, publishes, end);
  }

  private continueCommit(commit: Commit, publishes: readonly TransactionPublish[], from: number): void {
    this.channel.host.turn.markDirty(new NextTurn(() => this.commitSome(commit, publishes, from)));
  }

  private commitRange(commit: Commit, publishes: readonly TransactionPublish[], from: number, end: number): void {
    for (let i = from; i < end; i++) this.commitOne(commit, publishes[i]!);
  }

  private commitOne(commit: Commit, { route, message, isMandatory }: TransactionPublish): void {
    const result = this.publishCommitted(route.address, route, message, isMandatory);
    if (result === PublishResult.pending) commit.expectPublish();
    else if (result === PublishResult.rejected) commit.onRejected();
    else if (result === PublishResult.unroutable) this.onUnroutable(message, isMandatory);
  }

  /** Calls `release` when no transaction needs the publisher and the deliveries of the channel, usually at once. */
  afterSettles(release: () => void): void {
    if (this.commit === null) release();
    else this.commit.afterSettles(release);
  }

  endCommit(): void {
    this.commit = null;
  }

  /**
   * Publishes one message of a transaction. The topology may have changed meanwhile. If the exchange is gone, the
   * message is unroutable.
   */
  private publishCommitted(
    address: Address,
    kept: CachedRoute['route'],
    message: Message,
    isMandatory: boolean,
  ): PublishResult {
    const route = this.publisher.isCurrent(kept)
      ? kept
      : this.publisher.routeAgain(address.exchange, address.routingKey);
    if (route instanceof Refusal) return PublishResult.unroutable;
    const result = this.publisher.publish(route, message, ++this.lastToken, isMandatory);
    if (isMandatory && this.publisher.isOnlyKept) this.onUnroutable(message, true);
    return result;
  }

  /** Sends the confirms that are due. Called before the channel closes. */
  flushConfirms(): void {
    this.confirms?.flush();
  }

  /** Stops sending confirms. */
  end(): void {
    this.confirms?.close();
  }

  close(): void {
    const { host, number } = this.channel;
    this.end();
    this.isClosed = true;
    this.afterSettles(() => this.publisher.close());
    this.routes.clear();
    this.content?.release();
    this.transaction?.take();
    this.body?.release();
    if (!this.isFlowOpen) host.resumeReading(`flow:${number}`);
    if (this.isConfirmHeld) host.resumeReading(`confirms:${number}`);
  }

  private holdForConfirms(): void {
    this.isConfirmHeld = true;
    const { host, number } = this.channel;
    host.pauseReading(`confirms:${number}`, `${UNCONFIRMED_SPAN_MAX} unconfirmed publishes on channel ${number}`);
  }

  private tooLarge(bodyBytes: number) {
    const { maxMessageBytes } = this.channel.host;
    const text = `message size ${bodyBytes} is larger than configured max size ${maxMessageBytes}`;
    return preconditionFailed(text, MethodId.basicPublish);
  }
}

/** Returns the end of the publishes that fit into a turn. */
function sliceEnd(publishes: readonly TransactionPublish[], from: number, copyCountMax: number): number {
  let end = from;
  for (let count = 0, bytes = 0; count < copyCountMax && bytes < COMMITTED_BYTES_PER_TURN_MAX; end++) {
    const publish = publishes[end];
    if (publish === undefined) break;
    const copyCount = Math.max(1, publish.route.queueCount);
    count += copyCount;
    bytes += copyCount * publish.message.memoryBytes;
  }
  return end;
}

/** A transaction with a queue on another node, or with a replica there, cannot be stored in one piece. */
function isElsewhere({ isLed, definition }: Queue): boolean {
  return isLed === false || membersOf(definition).length > 1;
}
