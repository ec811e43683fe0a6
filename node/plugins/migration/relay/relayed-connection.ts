/**
 * Forwards the bytes of one client to the old broker and back. A side is not read while the other one is behind.
 *
 *   open --close()--> closing --the client ends, or GRACE_MS--> ending --the old broker ends, or a time-out--> ended
 *     \------------------------either side ends-----------------^
 *
 * `closing` completes the frame that the client is getting, adds the goodbye of its protocol, and still forwards its
 * input, such as acknowledgements. `ending` waits until the old broker has read that input.
 */
import { isUtf8 } from 'node:buffer';
import { RingQueue } from '../../../../proto/base/ring-queue.ts';
import { HEAD_BYTES_MAX } from '../../../../proto/stomp/frame-parser.ts';
import type { TimerHandle } from '../../../base/timers.ts';
import { type ClientConnection, ConnectionCounters, type OpenChannel } from '../../../broker/front-end.ts';
import type { Identity } from '../../../broker/session.ts';
import type { ClientSocket, SocketListener } from '../../../network/client-socket.ts';
import { connectionStatus } from '../../../network/connection-status.ts';
import type { FrontEndContext } from '../../../network/front-end-context.ts';
import { HIGH_WATER_BYTES } from '../../../network/output/outbox.ts';
import type { LeftInput } from '../../../network/relay.ts';
import type { Dialect } from './dialect.ts';
import type { FrameEnds } from './frame-ends.ts';

/** How long a client has to finish after `close`. Its socket is shut down after half of that. */
const GRACE_MS = 200;
/** How long the old broker has to finish after that. */
const FORCED_END_MS = 500;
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
    if (this.isFull || this.unsentBytes <= HIGH_WATER_BYTES) return;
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
  private state: 'open' | 'closing' | 'ending' | 'ended' = 'open';
  /** The reason of `close`, until the client has got the goodbye. */
  private closeText: string | null = null;
  /** The beginning of a frame, if `isFrameWise`. */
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
      onEnd: () => this.end('closed by the old broker'),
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
      state: this.state === 'open' ? 'running' : 'closing',
      channels: 0,
      sendPendingBytes: this.client.unsentBytes,
      details: () => ({ relayed_to: `${upstream.peerHost}:${upstream.peerPort}` }),
    });
  }

  /** Only the old broker knows the channels. */
  *channels(): IterableIterator<OpenChannel> {}

  close(text: string): void {
    if (this.state === 'ending') this.endWithin(FORCED_END_MS);
    if (this.state !== 'open') return;
    this.state = 'closing';
    this.closeText = text;
    this.parts.node.log.warning(`${this.identity.connectionName}: closing the relayed connection: ${text}`);
    this.client.releaseSource();
    if (this.isFrameWise || this.upstream.frames.isBetweenFrames) this.sayGoodbye();
    this.setTimer(GRACE_MS / 2, () => {
      this.closeText = null;
      this.client.socket.end();
      this.setTimer(GRACE_MS / 2, () => this.onClientEnd());
    });
  }

  // Input. Hot path.

  private onClientData(chunk: Buffer): void {
    if (this.state !== 'open' && this.state !== 'closing') return;
    const { closing } = this.parts.dialect;
    const { frames } = this.client;
    this.counters.receivedBytes += chunk.length;
    if (closing !== undefined) frames.skip(chunk);
    if (
      this.state === 'closing' &&
      closing !== undefined &&
      frames.isBetweenFrames &&
      endsWith(chunk, closing.answer)
    ) {
      // This answers the goodbye, which the old broker has not sent.
      if (chunk.length > closing.answer.length) this.upstream.write(chunk.subarray(0, -closing.answer.length));
      this.onClientEnd();
    } else {
      this.upstream.write(chunk);
    }
  }

  private onUpstreamData(chunk: Buffer): void {
    const { frames } = this.upstream;
    if (this.state === 'open' && this.isFrameWise) {
      this.sendFrames(chunk);
    } else if (this.state === 'open') {
      frames.skip(chunk);
      this.send(chunk);
    } else if (this.state === 'ending') {
      const { closing } = this.parts.dialect;
      if (closing !== undefined && endsWith(chunk, closing.answer)) this.upstream.socket.end();
    } else if (this.state === 'closing' && this.closeText !== null) {
      const end = frames.next(chunk, 0);
      this.send(end < 0 ? chunk : chunk.subarray(0, end));
      if (end >= 0) this.sayGoodbye();
    }
  }

  private sendFrames(chunk: Buffer): void {
    for (let at = 0; at < chunk.length; ) {
      const end = this.upstream.frames.next(chunk, at);
      const part = chunk.subarray(at, end < 0 ? chunk.length : end);
      at += part.length;
      if (end < 0) {
        this.gathered.push(part);
        this.gatheredBytes += part.length;
      } else if (this.gatheredBytes === 0) {
        this.send(part);
      } else {
        this.send(Buffer.concat([...this.gathered, part]));
        this.gathered = [];
        this.gatheredBytes = 0;
      }
    }
    const bytesMax = this.parts.node.settings.maxMessageBytes + HEAD_BYTES_MAX;
    if (this.gatheredBytes > bytesMax) this.close('a message of the old broker is larger than max_message_size');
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

  private sayGoodbye(): void {
    const goodbye = this.parts.dialect.goodbye(this.closeText!);
    this.closeText = null;
    if (goodbye !== null) this.send(goodbye);
  }

  private onClientEnd(): void {
    if (this.state !== 'open' && this.state !== 'closing') return;
    const { closing } = this.parts.dialect;
    const isForced = this.state === 'closing';
    this.state = 'ending';
    this.client.releaseSource();
    if (isForced && closing !== undefined && this.client.frames.isBetweenFrames) this.upstream.write(closing.request);
    else this.upstream.socket.end();
    this.endWithin(isForced ? FORCED_END_MS : LINGER_MS);
  }

  private endWithin(delayMs: number): void {
    this.setTimer(delayMs, () => this.end('the old broker has not finished in time'));
  }

  private end(reason: string): void {
    if (this.state === 'ended') return;
    const { node, client, upstream, onEnded } = this.parts;
    node.log.info(`${this.identity.connectionName}: the relayed connection has ended: ${reason}`);
    this.state = 'ended';
    upstream.destroy();
    // Unread input would make the kernel reset the connection before the client has read the rest.
    this.upstream.releaseSource();
    client.end();
    this.setTimer(LINGER_MS, () => client.destroy());
    onEnded();
  }

  private setTimer(delayMs: number, run: () => void): void {
    this.timer?.cancel();
    this.timer = this.parts.node.timers.after(delayMs, run);
  }
}

function endsWith(chunk: Buffer, frame: Buffer): boolean {
  return frame.equals(chunk.subarray(-frame.length));
}
