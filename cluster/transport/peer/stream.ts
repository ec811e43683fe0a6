/**
 * One stream of a link: it sends and receives messages, and reports its end once. `GrpcStream` and
 * `SocketStream` add the transport.
 *
 * It does not know the meaning of messages. Each stream has its own connection. `destroy` ends that
 * connection, so that nothing waits for a silent peer.
 */

/**
 * The bytes that may be in transit on one connection. At least half of them arrive per round trip, which is 1 GB/s at
 * 1 ms. With less, small messages wait several round trips behind large ones. With more, they wait at a busy receiver.
 */
export const WINDOW_BYTES = 2 * 1024 * 1024;

export interface StreamSink {
  /** Called for each message. The bytes never change. */
  onMessage(bytes: Buffer): void;
  /** Called when bytes of a message have arrived, and more are missing. A stream on gRPC can't tell. */
  onProgress?(): void;
  /**
   * Called once. Nothing follows. Not called after `destroy`.
   *
   * @param reason a text for people, or '' if the other end closed the stream normally
   */
  onClosed(reason: string): void;
}

/** How long the last message of a stream may take to be sent before the connection is destroyed. */
const LAST_MESSAGE_MS = 500;

export abstract class PeerStream {
  /** HOST:PORT of the other end, for messages. */
  readonly address: string;
  /** Bytes of reserved messages that the connection has not accepted yet. */
  unsentBytes = 0;
  /** Called when `unsentBytes` has decreased, or `reserve` may succeed again. */
  onRoom: () => void = () => {};
  private sink: StreamSink | null = null;
  private closedReason: string | null = null;
  private isDestroyed = false;
  private isFinishing = false;
  private lastTimer: NodeJS.Timeout | null = null;

  constructor(address: string) {
    this.address = address;
  }

  /** Lifts the limits of the handshake. Call it when the other end has proved that it knows the cookie. */
  abstract admit(): void;
  /** Buffers further messages. Flow control then soon stops the other end from sending. */
  abstract pause(): void;
  /** Ends a pause. No message is passed on inside this call. */
  abstract resume(): void;
  /** Returns the memory for the next message, or null until `onRoom`. Fill it, and then call `sendReserved`. */
  abstract reserve(bytes: number): Buffer | null;
  abstract sendReserved(): void;

  protected abstract startReading(): void;
  protected abstract send(message: Buffer, onTaken?: () => void): void;
  /** Closes the sending direction after the last message. */
  protected abstract end(): void;
  /** Ends the connection immediately. */
  protected abstract cut(): void;

  protected get isWritable(): boolean {
    return !this.isOver && !this.isFinishing;
  }

  get isOver(): boolean {
    return this.isDestroyed || this.closedReason !== null;
  }

  /** Passes all further messages to `sink`. The first call starts the flow. */
  listen(sink: StreamSink): void {
    const isFirst = this.sink === null;
    this.sink = sink;
    if (this.closedReason !== null) sink.onClosed(this.closedReason);
    else if (isFirst) this.startReading();
  }

  /**
   * Sends one message without waiting for room.
   * @param onTaken called when the connection has accepted the message, or never will
   */
  write(bytes: Buffer, onTaken?: () => void): void {
    if (this.isWritable) this.send(bytes, onTaken);
    else onTaken?.();
  }

  /**
   * Writes a last message, waits a moment for it to be sent, and ends the connection.
   *
   * @param onTaken as in `write`
   */
  finish(bytes: Buffer, onTaken: () => void = () => {}): void {
    if (!this.isWritable) {
      this.destroy();
      onTaken();
      return;
    }
    this.lastTimer = setTimeout(() => this.destroy(), LAST_MESSAGE_MS);
    this.write(bytes, onTaken);
    this.isFinishing = true;
    this.sink = ignoreMessages;
    this.end();
    this.resume();
  }

  /** Ends the connection immediately. The sink is not called any more. */
  destroy(): void {
    if (this.isDestroyed) return;
    this.isDestroyed = true;
    this.sink = ignoreMessages;
    if (this.lastTimer !== null) clearTimeout(this.lastTimer);
    this.cut();
  }

  protected deliver(message: Buffer): void {
    if (!this.isDestroyed) this.sink?.onMessage(message);
  }

  protected progressed(): void {
    this.sink?.onProgress?.();
  }

  protected closed(reason: string): void {
    if (this.closedReason !== null) return;
    this.closedReason = reason;
    if (this.isDestroyed) return;
    const { sink } = this;
    this.destroy();
    sink?.onClosed(reason);
  }
}

const ignoreMessages: StreamSink = { onMessage() {}, onClosed() {} };
