/**
 * One link to another node. It consists of a control and a bulk stream whose handshakes are complete.
 *
 *   candidate --adopt()--> up --end()--> over
 *
 * In: the messages of both streams. Out: frames and link messages for the host (`PeerLinks`), which decides which
 * candidate becomes the link. The bulk stream is not read before the link is up, so no frame arrives before the
 * adoption. When the link is over, the host receives nothing more from it (rule repeat-in-order).
 *
 * Frames are packed and written at the end of the turn. An idle link sends `alive` messages. The host ends a
 * link that receives nothing.
 *
 * A candidate must first show that full packets arrive on both connections, in both directions (`delivery.ts`).
 */

import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/time/turn-queue.ts';
import { FRAME_KIND_FIRST, FrameKind } from '../../../proto/peer/frame-kinds.ts';
import { type OutgoingFrame, SplitFrame } from '../../../proto/peer/split-frame.ts';
import { PeerChannel, type PeerIdentity } from '../../peer-network.ts';
import { Delivery } from './delivery.ts';
import type { PassedHandshake } from './handshake.ts';
import { PeerInbox } from './inbox.ts';
import type { KeyRenewal } from './key-renewal.ts';
import type { LinkCodec, LinkMessage, PeerCard } from './link-codec.ts';
import { LinkPieces, PIECES_VERSION } from './link-pieces.ts';
import { MOVED, PeerOutbox, type SentCounts } from './outbox.ts';
import type { PieceCache } from './piece-cache.ts';
import { farewellOf, malformed, protocolVersionOf, type Refusal } from './refusals.ts';
import { ignoreMessages, type PeerStream, type StreamSink } from './stream.ts';

/** Limit for the frames that wait on one channel. A peer that exceeds it loses its link. */
export const LINK_QUEUE_BYTES_MAX = 64 * 1024 * 1024;
/** Time to wait for the control connection to close after the bulk connection. Both close if the process has died. */
const BOTH_CLOSED_MS = 50;

export interface LinkHost {
  readonly codec: LinkCodec;
  readonly turn: TurnQueue;
  readonly sent: { readonly control: SentCounts; readonly bulk: SentCounts };
  readonly pieces: PieceCache;
  monotonicMs(): number;
  /** See `LinkHealth.causeOfLoss`. */
  causeOfLoss(name: string, ms: number, networkCause: string): string;
  /** Called for the link messages `ready`, `holds`, `held` and `adopt`. */
  onStep(link: PeerLink, message: LinkMessage): void;
  /** Called when full packets arrive on both connections, in both directions. */
  onProved(link: PeerLink): void;
  /**
   * Called for each frame.
   * @throws RangeError if the frame is malformed
   */
  onFrame(link: PeerLink, frame: Buffer, rest?: Buffer): void;
  /** Called when `queuedBytes` has decreased. */
  onTaken(link: PeerLink): void;
  onEnded(link: PeerLink, end: LinkEnd): void;
}

export interface LinkEnd extends Refusal {
  /** Whether the link was up before. */
  readonly wasUp: boolean;
  /** See `PeerListener.onLinkDown`. */
  readonly isRefused: boolean;
  readonly isByUs: boolean;
}

export class PeerLink implements Flushable {
  readonly turnStage = TurnStage.sockets;
  isDirty = false;
  readonly card: PeerCard;
  readonly identity: PeerIdentity;
  readonly token: string;
  readonly isDialed: boolean;
  /** 0 until the link is up. */
  number = 0;
  lastHeardMs: number;
  /** The token in the last `holds` question that was sent on this candidate, or '' if none was sent. */
  askedToken = '';
  /** Number of listeners that know that the link is up. Used by the host. */
  listenersTold = 0;
  /** Only the dialer of an encrypted link has one. */
  renewal: KeyRenewal | null = null;
  private state: 'candidate' | 'up' | 'over' = 'candidate';
  private readonly host: LinkHost;
  private readonly ownName: string;
  /** By channel: the streams that are read. During a renewal, an outbox may write to the next one already. */
  private readonly streams: [control: PeerStream, bulk: PeerStream];
  /** By channel: the next stream until the other end has moved to it, and then the former one. */
  private readonly spares: PeerStream[] = [];
  private readonly sinks: readonly [control: StreamSink, bulk: StreamSink];
  private readonly outboxes: readonly [control: PeerOutbox, bulk: PeerOutbox];
  /** Null if the other node is too old. */
  private readonly pieces: LinkPieces | null;
  /** Whether anything was sent on the control channel since the last `keepAlive`. */
  private hasSpoken = false;
  private quietChecks = 0;
  /** Whether the next write on the control channel may include a report. True at most once per check. */
  private mayReport = false;
  /** Whether a message has grown since the last check, and is incomplete. Reports may wait behind it in the network. */
  private isReceiving = false;
  private isOverfull = false;
  private readonly delivery = new Delivery();
  private candidateTimer: NodeJS.Timeout | null = null;
  private provingTimer: NodeJS.Timeout | null = null;
  private brokenTimer: NodeJS.Timeout | null = null;

  constructor(
    host: LinkHost,
    streams: { readonly control: PassedHandshake; readonly bulk: PassedHandshake; readonly isDialed: boolean },
  ) {
    const { control, bulk } = streams;
    this.host = host;
    this.card = control.card;
    this.ownName = control.own.name;
    this.identity = identityOf(control.own, control.card);
    this.token = control.linkToken;
    this.isDialed = streams.isDialed;
    this.streams = [control.stream, bulk.stream];
    const version = this.identity.protocolVersion;
    const queue = (frame: OutgoingFrame): void => this.queue(PeerChannel.bulk, frame);
    this.pieces = version >= PIECES_VERSION ? new LinkPieces(host.pieces, queue, version) : null;
    this.sinks = [
      this.sinkOf(PeerChannel.control, (reason) => this.closed(reason)),
      this.sinkOf(PeerChannel.bulk, (reason) => this.bulkClosed(reason)),
    ];
    this.lastHeardMs = host.monotonicMs();
    this.outboxes = [
      new PeerOutbox(this.control, () => {}, host.sent.control),
      new PeerOutbox(this.bulk, () => host.onTaken(this), host.sent.bulk),
    ];
  }

  /**
   * Starts to read. From here on, the host receives events.
   *
   * @param settleWithinMs how long the link may stay a candidate
   * @param proveWithinMs how long the probes may take
   */
  open(settleWithinMs: number, proveWithinMs: number): void {
    const tooLate = `the link with ${this.card.name} was not established within ${settleWithinMs} ms`;
    this.candidateTimer = setTimeout(() => this.end('timeout', tooLate), settleWithinMs);
    for (const [channel, stream] of this.streams.entries()) stream.listen(this.sinks[channel]!);
    this.control.resume();
    this.probe(proveWithinMs);
  }

  private probe(withinMs: number): void {
    const judge = (): void => {
      if (this.isProved) return;
      const cause = this.host.causeOfLoss(this.card.name, withinMs, 'check the MTU');
      this.end('lossy', `large test messages did not arrive on both connections within ${withinMs} ms: ${cause}`);
    };
    // Judge later, so that data that arrived during a pause of this process is read first.
    this.provingTimer = setTimeout(() => setImmediate(judge), withinMs);
    this.bulk.resume(); // paused again when the probe has arrived
    this.sendStep({ step: 'probe' });
    this.sendStep({ step: 'probe' }, PeerChannel.bulk);
  }

  private get control(): PeerStream {
    return this.streams[PeerChannel.control];
  }

  private get bulk(): PeerStream {
    return this.streams[PeerChannel.bulk];
  }

  get isProved(): boolean {
    return this.delivery.isProved;
  }

  /** Number of checks since the bulk connection last delivered something, while data was outstanding. */
  get stalledChecks(): number {
    return this.delivery.stalledChecks;
  }

  /** Number of checks for which bulk messages have been on their way. */
  get transitChecks(): number {
    return this.delivery.transitChecks;
  }

  get isOpen(): boolean {
    return this.state !== 'over';
  }

  get isUp(): boolean {
    return this.state === 'up';
  }

  get isEncrypted(): boolean {
    return this.bulk.isEncrypted;
  }

  /** HOST:PORT of the other end's socket, for messages. */
  get address(): string {
    return this.control.address;
  }

  /** Bytes that wait on the bulk channel. */
  get queuedBytes(): number {
    return this.isOpen ? this.outboxes[PeerChannel.bulk].queuedBytes : 0;
  }

  /** Bytes that were ever queued on the bulk channel. */
  get pushedBytes(): number {
    return this.outboxes[PeerChannel.bulk].pushedBytes;
  }

  /** The bytes that the present connections have carried. 0 while the link moves to new ones. */
  get keyedBytes(): number {
    const isMoving = this.outboxes.some(({ stream }, channel) => stream !== this.streams[channel]);
    return isMoving ? 0 : this.control.carriedBytes + this.bulk.carriedBytes;
  }

  /**
   * Continues on two new, paused streams. The dialer writes to them at once. The listener follows when `MOVED` arrives,
   * because the dialer may still give up until then. Each end reads a new stream after `MOVED`, which keeps the order.
   */
  renew(control: PeerStream, bulk: PeerStream): void {
    for (const spare of this.spares.splice(0, 2, control, bulk)) spare.destroy();
    if (!this.isDialed) return;
    for (const [channel, next] of this.spares.entries()) {
      this.outboxes[channel]!.moveTo(next);
      next.listen(this.sinks[channel]!);
    }
  }

  private onMoved(channel: PeerChannel): void {
    const [former, next] = [this.streams[channel], this.spares[channel]];
    if (next === undefined) throw new RangeError('a stream has ended without a new one');
    [this.streams[channel], this.spares[channel]] = [next, former];
    former.listen(ignoreMessages);
    // The listener's answer shows that both ends have read everything.
    if (this.isDialed) former.destroy();
    else this.outboxes[channel].moveTo(next);
    next.listen(this.sinks[channel]);
    next.resume();
  }

  /**
   * Makes this candidate the link. The host calls it for one candidate per peer, after the previous link has
   * ended.
   */
  adopt(number: number): void {
    this.state = 'up';
    this.number = number;
    this.clearTimers();
    this.lastHeardMs = this.host.monotonicMs();
    this.bulk.resume();
  }

  /** Queues a frame. Returns false if the link is over, or will end with this turn because too much is waiting. */
  send(channel: PeerChannel, frame: OutgoingFrame<Uint8Array>): boolean {
    if (!this.isOpen || this.isOverfull) return false;
    const hasPiece = frame instanceof SplitFrame && frame.pieceBytes > 0 && channel === PeerChannel.bulk;
    if (hasPiece && this.pieces !== null) this.pieces.send(frame);
    else this.queue(channel, frame);
    return !this.isOverfull;
  }

  private queue(channel: PeerChannel, frame: OutgoingFrame<Uint8Array>): void {
    const outbox = this.outboxes[channel];
    this.isOverfull ||= outbox.queuedBytes + frame.length > LINK_QUEUE_BYTES_MAX;
    if (!this.isOverfull) outbox.push(frame);
    if (channel === PeerChannel.control) this.hasSpoken = true;
    this.host.turn.markDirty(this);
  }

  sendStep(message: LinkMessage, channel: PeerChannel = PeerChannel.control): void {
    this.send(channel, this.host.codec.encode(message));
  }

  flush(): void {
    if (!this.isOpen) return;
    if (this.isOverfull) {
      this.end(
        'overflow',
        `${this.card.name} does not read fast enough: ${LINK_QUEUE_BYTES_MAX} bytes are waiting to be sent`,
      );
      return;
    }
    const control = this.outboxes[PeerChannel.control];
    const report = control.queuedBytes > 0 ? this.takeReport() : null;
    if (report !== null) control.push(this.host.codec.encode(report));
    const bulk = this.outboxes[PeerChannel.bulk];
    if (control.queuedBytes > 0 && bulk.queuedBytes === 0 && this.delivery.takeEarlyProbe(bulk.sentMessages)) {
      bulk.push(this.host.codec.encode({ step: 'probe' }));
    }
    control.flush();
    bulk.flush();
  }

  private takeReport(): LinkMessage | null {
    const messages = this.mayReport ? this.delivery.takeReport() : null;
    this.mayReport = false;
    return messages === null ? null : { step: 'received', messages };
  }

  /** Sends `alive` if nothing was sent during the last `checks - 1` checks. Call it regularly. */
  keepAlive(checks: number, passedChecks: number): void {
    this.quietChecks = this.hasSpoken ? 0 : this.quietChecks + passedChecks;
    if (this.quietChecks >= checks - 1) this.sendStep({ step: 'alive' });
    this.hasSpoken = false;
    if (this.quietChecks >= checks - 1) this.quietChecks = 0;
  }

  /**
   * Probes the bulk connection. Reports received messages, unless a write since the last call could include the report.
   * Call it regularly, after `keepAlive`.
   * @param isHeard whether the control connection works
   */
  checkDelivery(isHeard: boolean, passedChecks: number): void {
    this.renewal?.check();
    this.host.pieces.expire(this.host.monotonicMs());
    this.control.checkProgress();
    this.bulk.checkProgress();
    const report = this.takeReport();
    if (report !== null) this.sendStep(report);
    this.mayReport = true;
    const { sentMessages } = this.outboxes[PeerChannel.bulk];
    const canReport = isHeard && !this.isReceiving;
    this.isReceiving = false;
    if (this.delivery.check(sentMessages, canReport, passedChecks)) this.sendStep({ step: 'probe' }, PeerChannel.bulk);
  }

  /**
   * Ends the link, and tells the other end the reason.
   *
   * @param options.isRefused as in `LinkEnd`; default false
   * @param options.onTold called when the farewell was sent, or can't be
   */
  end(reason: Refusal['reason'], text: string, options: { isRefused?: boolean; onTold?: () => void } = {}): void {
    const { isRefused = false, onTold } = options;
    if (!this.isOpen) {
      onTold?.();
      return;
    }
    const control = this.outboxes[PeerChannel.control];
    control.flush();
    control.stream.finish(this.host.codec.encode(farewellOf({ reason, text })), onTold);
    this.over({ reason, text, isRefused, isByUs: true });
  }

  onFrame(frame: Buffer, channel: PeerChannel): void {
    const kind = frame[0]!;
    if (kind === FrameKind.link) {
      const message = this.host.codec.decode(frame);
      if (message.step === 'probe') this.onProbe(channel);
      else if (channel === PeerChannel.control || message.step === 'farewell') this.onLinkMessage(message);
      else throw new RangeError(`unexpected handshake step '${message.step}' on the connection for messages`);
      return;
    }
    if (!this.isUp) throw new RangeError(`a frame of kind ${kind} before the link is up`);
    if (kind >= FRAME_KIND_FIRST) this.host.onFrame(this, frame);
    else if (kind <= FrameKind.forget && channel === PeerChannel.bulk && this.pieces !== null) {
      const parts = this.pieces.read(frame);
      if (parts !== null) this.host.onFrame(this, ...parts);
    } else throw new RangeError(`a message of kind ${kind}, which is not known here`);
  }

  private onProbe(channel: PeerChannel): void {
    if (this.isUp) return; // on a link that is up, a probe only tests delivery and was already counted
    if (channel === PeerChannel.bulk) this.bulk.pause(); // nothing else may be read before the adoption
    if (this.delivery.onProbe(channel)) this.sendStep({ step: 'proved' });
    this.checkProved();
  }

  private checkProved(): void {
    if (!this.delivery.prove()) return;
    if (this.provingTimer !== null) clearTimeout(this.provingTimer);
    this.provingTimer = null;
    this.host.onProved(this);
  }

  private onLinkMessage(message: LinkMessage): void {
    switch (message.step) {
      case 'alive':
        return;
      case 'proved':
        this.delivery.onProved();
        this.checkProved();
        return;
      case 'received':
        this.delivery.onReceived(message.messages);
        return;
      case 'farewell':
        this.over({
          reason: message.reason,
          text: message.text,
          isRefused: message.reason === 'stopping',
          isByUs: false,
        });
        return;
      case 'ready':
      case 'holds':
      case 'held':
      case 'adopt':
        this.host.onStep(this, message);
        return;
      default:
        throw new RangeError(`unexpected step '${message.step}' after the handshake`);
    }
  }

  private sinkOf(channel: PeerChannel, onClosed: (reason: string) => void): StreamSink {
    const inbox = new PeerInbox(this, channel, this.streams[channel].hasChecksums);
    return {
      onMessage: (bytes) => {
        if (!this.isOpen) return;
        this.lastHeardMs = this.host.monotonicMs();
        this.isReceiving = false;
        try {
          if (bytes.length === MOVED.length && bytes.equals(MOVED)) return this.onMoved(channel);
          if (channel === PeerChannel.bulk) this.delivery.onBulkMessage();
          inbox.push(bytes);
        } catch (error) {
          if (!(error instanceof RangeError)) throw error; // a fault of the other end; any other exception is a bug
          this.end('malformed', malformed(this.ownName, error).text);
        }
      },
      onProgress: () => {
        this.lastHeardMs = this.host.monotonicMs();
        if (channel === PeerChannel.bulk) this.delivery.onBulkBytes();
        this.isReceiving = true;
      },
      onClosed,
    };
  }

  private closed(reason: string): void {
    const text = reason === '' ? 'the other end closed the link' : reason;
    this.over({ reason: 'closed', text, isRefused: !isOfTheNetwork(reason), isByUs: false });
  }

  private bulkClosed(reason: string): void {
    if (!this.isOpen || this.brokenTimer !== null) return;
    const text = `the connection for messages broke: ${reason === '' ? 'the other end closed it' : reason}`;
    this.brokenTimer = setTimeout(() => this.end('dropped', text), BOTH_CLOSED_MS);
  }

  private over(end: Omit<LinkEnd, 'wasUp'>): void {
    if (!this.isOpen) return;
    const wasUp = this.isUp;
    this.state = 'over';
    this.clearTimers();
    this.renewal?.stop();
    this.pieces?.end();
    const finishing = end.isByUs ? this.outboxes[PeerChannel.control].stream : null;
    for (const stream of [this.bulk, this.control, ...this.spares]) if (stream !== finishing) stream.destroy();
    this.host.onEnded(this, { ...end, wasUp });
  }

  private clearTimers(): void {
    for (const timer of [this.candidateTimer, this.provingTimer, this.brokenTimer])
      if (timer !== null) clearTimeout(timer);
    this.candidateTimer = null;
    this.provingTimer = null;
    this.brokenTimer = null;
  }
}

/** Returns whether the network broke the connection. This says nothing about the process at the other end. */
function isOfTheNetwork(reason: string): boolean {
  return /ETIMEDOUT|EHOSTUNREACH|EHOSTDOWN|ENETUNREACH|ENETDOWN|EADDRNOTAVAIL/.test(reason);
}

function identityOf(own: PeerCard, card: PeerCard): PeerIdentity {
  return {
    nodeId: card.nodeId,
    name: card.name,
    incarnation: card.incarnation,
    version: card.version,
    protocolVersion: protocolVersionOf(own, card),
    clusterId: card.clusterId,
    kind: card.kind,
    ...(card.enablesFeatures === true && { enablesFeatures: true }),
  };
}
