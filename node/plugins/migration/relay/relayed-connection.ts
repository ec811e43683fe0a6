/**
 * Forwards the bytes of one client to the old broker and back. A side is not read while the other one is behind.
 *
 *   open --close(), DRAIN_MS--> cutting --the client's frame ends--> ending --the old broker has finished--> ended
 *     \---------------------------the client ends---------------------^
 *
 * `close` ends the side of the old broker first. That broker thus gets the acknowledgements that the client has sent, and
 * the client gets the confirms and deliveries that the broker has sent, which it may not repeat. The goodbye follows.
 */
import { isUtf8 } from 'node:buffer';
import { RingQueue } from '../../../../proto/base/collections/ring-queue.ts';
import { HEAD_BYTES_MAX } from '../../../../proto/stomp/frame-parser.ts';
import type { TimerHandle } from '../../../base/timers.ts';
import { type ClientConnection, ConnectionCounters, type OpenChannel } from '../../../broker/front-end/front-end.ts';
import type { Identity } from '../../../broker/front-end/session.ts';
import type { ClientSocket, SocketListener } from '../../../network/client-socket.ts';
import { connectionStatus } from '../../../network/connection-status.ts';
import type { FrontEndContext } from '../../../network/front-end-context.ts';
import { HIGH_WATER_BYTES } from '../../../network/output/outbox.ts';
import type { LeftInput } from '../../../network/relay.ts';
import type { Dialect } from './dialect.ts';
import type { FrameEnds } from './frame-ends.ts';

/** How long input is forwarded after `close`. A quorum queue of RabbitMQ drops acknowledgements just before a close. */
const DRAIN_MS = 50;
/** The time after which the client gets its goodbye, although the old broker has not finished. */
const GOODBYE_MS = 150;
/** How long the old broker has to finish after that. */
const FORCED_END_MS = 500;
/** The time between the goodbye and the end of the stream, in which the client can answer. */
const ANSWER_MS = 50;
/** How long one side has to read the rest when the other one has ended. */
const LINGER_MS = 5000;

export interface RelayedParts {
  readonly node: FrontEndContext;
  readonly identity: Identity;
  readonly mechanism: string;
  readonly dialect: Dialect;
  readonly client: ClientSocket;
  readonly upstream: ClientSocket;
  /** Called once, when the socket to the old broker is closed. */
  onEnded(): void;
}

/** One of the two sockets. */
class Side implements SocketListener {
  readonly socket: ClientSocket;
  /** Follows the input. */
  readonly frames: FrameEnds;
  readonly onData: (chunk: Buffer) => void;
  readonly onEnd: () => void;
  /** The socket whose input is written to this one. Null once that input is read without back pressure. */
  source: ClientSocket | null;
  unsentBytes = 0;
  private readonly unsent = new RingQueue<Buffer>();
  private isFull = false;

  constructor(socket: ClientSocket, source: ClientSocket, frames: FrameEnds, input: Pick<Side, 'onData' | 'onEnd'>) {
    this.socket = socket;
    this.source = source;
    this.frames = frames;
    this.onData = input.onData;
    this.onEnd = input.onEnd;
  }

  write(bytes: Buffer): void {
    this.unsentBytes += bytes.length;
    this.unsent.push(bytes);
    this.socket.write([bytes], this.onWritten);
    if (this.unsentBytes <= HIGH_WATER_BYTES) return;
    this.isFull = true;
    this.source?.pause();
  }

  releaseSource(): void {
    this.source?.resume();
    this.source = null;
  }

  borrow(): boolean {
    return false;
  }

  onClosed(): void {
    this.onEnd();
  }

  private readonly onWritten = (): void => {
    this.unsentBytes -= this.unsent.shift()!.length;
    if (!this.isFull || this.unsentBytes > HIGH_WATER_BYTES / 2) return;
    this.isFull = false;
    this.source?.resume();
  };
}

export class RelayedConnection implements ClientConnection {
  readonly identity: Identity;
  readonly counters = new ConnectionCounters();
  readonly connectedAtMs: number;
  private readonly parts: RelayedParts;
  private readonly client: Side;
  private readonly upstream: Side;
  /** True if the client gets one frame in each write. */
  private readonly isFrameWise: boolean;
  private state: 'open' | 'cutting' | 'ending' | 'ended' = 'open';
  /** The reason of `close`. */
  private closeText: string | null = null;
  /** True if the client gets no further output. */
  private isSilent = false;
  /** True if the client has got only a part of a frame. */
  private isMidFrame = false;
  /** The beginning of a frame, while the output is sent frame by frame. */
  private gathered: Buffer[] = [];
  private gatheredBytes = 0;
  private timer: TimerHandle | null = null;

  constructor(parts: RelayedParts) {
    const { node, identity, dialect, client, upstream } = parts;
    this.parts = parts;
    this.identity = identity;
    this.connectedAtMs = node.broker.clock.wallMs();
    this.isFrameWise = client.isWebSocket === true && dialect.webSocketMessages !== undefined;
    this.client = new Side(client, upstream, dialect.frameEnds(), {
      onData: (chunk) => this.onClientData(chunk),
      onEnd: () => this.onClientEnd(),
    });
    this.upstream = new Side(upstream, client, dialect.frameEnds(), {
      onData: (chunk) => this.onUpstreamData(chunk),
      onEnd: () => this.end(),
    });
  }

  /** Takes over both sockets, with the input that their handshakes have left. */
  start(ofClient: LeftInput, ofUpstream: LeftInput): void {
    const sides = [[this.upstream, ofUpstream] as const, [this.client, ofClient] as const];
    this.client.socket.onLoggedIn?.();
    for (const [side] of sides) {
      side.socket.listen(side);
      side.socket.resume();
    }
    for (const [side, { unparsed }] of sides) for (const chunk of unparsed) if (chunk.length > 0) side.onData(chunk);
    for (const [side, { isLast }] of sides) if (isLast) side.onEnd();
  }

  status() {
    const { dialect, mechanism, client, upstream } = this.parts;
    return connectionStatus(this, client, {
      ...dialect.status,
      protocol: `${client.isWebSocket === true ? 'Web ' : ''}${dialect.status.protocol}`,
      authMechanism: mechanism,
      state: this.state === 'open' && this.closeText === null ? 'running' : 'closing',
      channels: 0,
      sendPendingBytes: this.client.unsentBytes,
      details: () => ({ relayed_to: `${upstream.peerHost}:${upstream.peerPort}` }),
    });
  }

  /** Only the old broker knows the channels. */
  *channels(): IterableIterator<OpenChannel> {}

  close(text: string): void {
    if (this.closeText !== null || this.state === 'ended') return;
    this.closeText = text;
    this.parts.node.log.warning(`${this.identity.connectionName}: closing the relayed connection: ${text}`);
    this.setTimer(DRAIN_MS, () => {
      if (this.state === 'open') this.state = 'cutting';
      this.cutAtFrameEnd();
      if (this.isMidFrame) this.upstream.socket.resume(); // also if the client is behind, to complete its frame
      this.setTimer(GOODBYE_MS, () => {
        this.stopInput(null);
        this.stopOutput();
        this.setTimer(FORCED_END_MS, () => this.end());
      });
    });
  }

  // Input. Hot path.

  private onClientData(chunk: Buffer): void {
    const { frames } = this.client;
    if (this.state === 'open') {
      const { dialect } = this.parts;
      if (dialect.closing !== undefined) frames.skip(chunk);
      const loginAt = dialect.findLogin?.(chunk) ?? -1;
      if (loginAt < 0) this.forward(chunk);
      else this.endAtLogin(chunk.subarray(0, loginAt));
    } else if (this.state === 'cutting') {
      const end = frames.next(chunk, 0);
      this.forward(end < 0 ? chunk : chunk.subarray(0, end));
      this.cutAtFrameEnd();
    }
  }

  private forward(bytes: Buffer): void {
    this.counters.receivedBytes += bytes.length;
    this.upstream.write(bytes);
  }

  private onUpstreamData(chunk: Buffer): void {
    const { frames } = this.upstream;
    if (this.state === 'open' && !this.isFrameWise) {
      frames.skip(chunk);
      this.isMidFrame = !frames.isBetweenFrames;
      this.send(chunk);
      return;
    }
    for (let at = 0; at < chunk.length;) {
      const end = frames.next(chunk, at);
      const part = chunk.subarray(at, end < 0 ? chunk.length : end);
      at += part.length;
      this.gathered.push(part);
      this.gatheredBytes += part.length;
      if (end >= 0) this.onGathered();
    }
    const bytesMax = this.parts.node.settings.maxMessageBytes + HEAD_BYTES_MAX;
    if (this.gatheredBytes <= bytesMax || this.state === 'ended') return;
    this.close('a message of the old broker is larger than max_message_size');
    this.end();
  }

  /** Handles a frame, or the rest of the one that the client has begun to get. */
  private onGathered(): void {
    const frame = this.gathered.length === 1 ? this.gathered[0]! : Buffer.concat(this.gathered);
    const isAnswer = this.state === 'ending' && !this.isMidFrame && this.parts.dialect.closing?.answer.equals(frame);
    this.gathered = [];
    this.gatheredBytes = 0;
    this.isMidFrame = false;
    if (isAnswer && this.closeText !== null) this.end();
    else if (!this.isSilent) this.send(frame);
  }

  private send(bytes: Buffer): void {
    this.counters.sentBytes += bytes.length;
    if (this.isFrameWise) {
      const isText = this.parts.dialect.webSocketMessages === 'text' && isUtf8(bytes);
      this.client.socket.endMessage?.(this.counters.sentBytes, isText);
    }
    this.client.write(bytes);
  }

  // Ending.

  /** @param before the input before a login that Warren has not checked */
  private endAtLogin(before: Buffer): void {
    this.parts.node.log.warning(`${this.identity.connectionName}: the relayed client has sent a second login`);
    if (before.length > 0) this.forward(before);
    this.onClientEnd();
  }

  private cutAtFrameEnd(): void {
    if (this.client.frames.isBetweenFrames) this.stopInput(this.parts.dialect.closing?.request ?? null);
  }

  /** Tells the old broker that no input follows: with a frame, or else by the end of the stream. */
  private stopInput(request: Buffer | null): void {
    if (this.state === 'ending' || this.state === 'ended') return;
    this.state = 'ending';
    // Unread input would make the kernel reset the connection before the client has read the rest.
    this.upstream.releaseSource();
    if (request === null) this.upstream.socket.end();
    else this.upstream.write(request);
  }

  /** Says goodbye after `close`, unless a frame is incomplete. */
  private stopOutput(): void {
    if (this.isSilent) return;
    const { node, dialect, client } = this.parts;
    const goodbye = this.closeText === null || this.isMidFrame ? null : dialect.goodbye(this.closeText);
    this.isSilent = true;
    this.client.releaseSource();
    if (goodbye !== null) this.send(goodbye);
    node.timers.after(goodbye === null ? 0 : ANSWER_MS, () => client.end());
    node.timers.after(LINGER_MS, () => client.destroy());
  }

  private onClientEnd(): void {
    if (this.closeText === null && this.state === 'open') this.setTimer(LINGER_MS, () => this.end());
    this.stopInput(null);
    this.stopOutput();
  }

  private end(): void {
    if (this.state === 'ended') return;
    const { node, upstream, onEnded } = this.parts;
    const by = this.state === 'open' ? 'the old broker' : 'the client';
    if (this.closeText === null) node.log.info(`${this.identity.connectionName}: the relay was closed by ${by}`);
    this.state = 'ended';
    this.timer?.cancel();
    this.timer = null;
    upstream.destroy();
    this.upstream.releaseSource();
    this.stopOutput();
    onEnded();
  }

  private setTimer(delayMs: number, run: () => void): void {
    this.timer?.cancel();
    this.timer = this.parts.node.timers.after(delayMs, run);
  }
}
