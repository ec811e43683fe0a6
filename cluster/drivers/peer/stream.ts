/**
 * One stream of a link: it sends and receives messages, and reports its end once. The interface is the same
 * for the client and the server side of grpc-js.
 *
 * It does not know the meaning of messages. Each stream has its own connection. `destroy` ends that
 * connection, so that nothing waits for a silent peer.
 */
import type { ClientDuplexStream, ServerDuplexStream } from '@grpc/grpc-js';

export interface StreamSink {
  /** Called for each message. The bytes belong to the sink. */
  onMessage(bytes: Buffer): void;
  /**
   * Called once. Nothing follows. Not called after `destroy`.
   *
   * @param reason a text for people from grpc-js, or '' if the other end closed the stream normally
   */
  onClosed(reason: string): void;
}

/** How long the last message of a stream may take to be sent before the connection is destroyed. */
const LAST_MESSAGE_MS = 500;

export class PeerStream {
  /** HOST:PORT of the other end, for messages. */
  readonly address: string;
  private readonly call: ClientDuplexStream<Buffer, Buffer> | ServerDuplexStream<Buffer, Buffer>;
  private readonly cut: () => void;
  private sink: StreamSink | null = null;
  private closedReason: string | null = null;
  private isDestroyed = false;
  private isFinishing = false;
  private lastTimer: NodeJS.Timeout | null = null;

  /** @param cut ends the underlying connection immediately */
  constructor(
    call: ClientDuplexStream<Buffer, Buffer> | ServerDuplexStream<Buffer, Buffer>,
    address: string,
    cut: () => void,
  ) {
    this.call = call;
    this.address = address;
    this.cut = cut;
    call.on('error', (error: Error) => this.closed(reasonOf(error)));
    call.on('cancelled', () => this.closed('closed by the other end'));
    call.on('end', () => this.closed(''));
    call.on('close', () => this.closed('closed'));
  }

  get isOver(): boolean {
    return this.isDestroyed || this.closedReason !== null;
  }

  /** Passes all further messages to `sink`. The first call starts the flow. */
  listen(sink: StreamSink): void {
    const isFirst = this.sink === null;
    this.sink = sink;
    if (isFirst) this.call.on('data', this.onData);
    if (this.closedReason !== null) sink.onClosed(this.closedReason);
  }

  /** Buffers further messages. Flow control then soon stops the other end from sending. */
  pause(): void {
    this.call.pause();
  }

  resume(): void {
    this.call.resume();
  }

  /**
   * Sends a message.
   * @param onTaken called when the other end's flow control has accepted the message, or never will
   */
  write(bytes: Buffer, onTaken?: () => void): void {
    if (this.isOver || this.isFinishing) onTaken?.();
    else this.call.write(bytes, onTaken);
  }

  /**
   * Writes a last message, waits a moment for it to be sent, and ends the connection.
   *
   * @param onTaken as in `write`
   */
  finish(bytes: Buffer, onTaken: () => void = () => {}): void {
    if (this.isFinishing || this.isOver) {
      this.destroy();
      onTaken();
      return;
    }
    this.lastTimer = setTimeout(() => this.destroy(), LAST_MESSAGE_MS);
    this.write(bytes, onTaken);
    this.isFinishing = true;
    this.sink = ignoreMessages;
    this.call.end();
    this.call.resume();
  }

  /** Ends the connection immediately. The sink is not called any more. */
  destroy(): void {
    if (this.isDestroyed) return;
    this.isDestroyed = true;
    this.sink = ignoreMessages;
    if (this.lastTimer !== null) clearTimeout(this.lastTimer);
    if ('cancel' in this.call) this.call.cancel();
    this.cut();
  }

  private readonly onData = (bytes: Buffer): void => {
    if (!this.isDestroyed) this.sink?.onMessage(bytes);
  };

  private closed(reason: string): void {
    if (this.closedReason !== null) return;
    this.closedReason = reason;
    if (this.isDestroyed) return;
    const { sink } = this;
    this.destroy();
    sink?.onClosed(reason);
  }
}

const ignoreMessages: StreamSink = { onMessage() {}, onClosed() {} };

function reasonOf(error: Error): string {
  return 'details' in error && typeof error.details === 'string' ? error.details : error.message;
}
