/**
 * One client's byte stream inside a WebSocket. The boundaries of incoming messages have no meaning for the protocol.
 *
 * `ws` passes on a message only when it is complete, so the protocol cannot apply its size limit for clients that have
 * not logged in. Reading therefore pauses at that limit until the protocol has written its first answer.
 */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import type { TimerHandle, Timers } from '../../base/timers.ts';
import type { Accepted } from '../accept/acceptor.ts';
import { type ClientSocket, resetSocket, type SocketListener, SocketTransport } from '../client-socket.ts';
import type { TlsSession } from '../tls/tls-session.ts';
import type { WebSocketEndpoint } from './endpoint.ts';
import { Unmasker } from './unmasker.ts';

/** RFC 6455, 7.4.1. */
const CloseCode = { normal: 1000, unsupportedData: 1003 } as const;
/** Room for the frame headers around a login. */
const FRAMING_BYTES_MAX = 4096;
/** Header and mask of a client's ping or pong. */
const CONTROL_HEADER_BYTES = 6;
/** Maximum input that is read while waiting for the client's close frame. */
const CLOSING_BYTES_MAX = 64 * 1024;
/** Checks for traffic within one idle time-out. The timer of the socket would count the pauses of this process. */
const IDLE_CHECKS = 8;

export class WebSocketClient extends SocketTransport implements ClientSocket {
  readonly isWebSocket = true;
  readonly authorization: string | undefined;
  private readonly webSocket: WebSocket;
  private readonly socket: Socket;
  private readonly leave: () => void;
  private readonly acceptsText: boolean;
  /** The calls of `endMessage` whose bytes are not written yet. */
  private readonly messageEnds = new RingQueue<{ readonly offset: number; readonly isText: boolean }>();
  private writtenBytes = 0;
  private listener: SocketListener | null = null;
  private cause = 'closed by the client';
  private isPaused = false;
  private isEnded = false;
  private isReadAfterEnd = false;
  /** Bytes that may still be read. Unlimited from the login until the WebSocket begins to close. */
  private allowedBytes: number;
  /** Bytes that `ws` keeps for an incomplete message, not counting the chunk in which the previous one ended. */
  private bufferedBytes = 0;
  /** The latest ping whose pong is not written yet. */
  private ping: Buffer | null = null;

  constructor(
    webSocket: WebSocket,
    { socket, ends, leave }: Accepted,
    tls: TlsSession | null,
    endpoint: WebSocketEndpoint,
    authorization: string | undefined,
    timers: Timers,
  ) {
    super(ends, tls);
    this.webSocket = webSocket;
    this.socket = socket;
    this.leave = leave;
    this.authorization = authorization;
    this.acceptsText = endpoint.acceptsText;
    this.allowedBytes = endpoint.loginBytesMax + FRAMING_BYTES_MAX;
    this.attach();
    this.closeWhenIdle(endpoint, timers);
  }

  listen(listener: SocketListener): void {
    this.listener = listener;
  }

  write(pieces: readonly Buffer[], onWritten: () => void): void {
    const { socket } = this;
    if (!this.isOpen) {
      this.messageEnds.clear();
      // `ws` would call back at once, before the callbacks of earlier writes.
      if (socket.closed) setImmediate(onWritten);
      else socket.setMaxListeners(0).once('close', onWritten);
      return;
    }
    socket.cork();
    for (let i = 0; i < pieces.length; i++) this.send(pieces[i]!, i === pieces.length - 1 ? onWritten : undefined);
    socket.uncork();
  }

  endMessage(offset: number, isText: boolean): void {
    this.messageEnds.push({ offset, isText });
  }

  onLoggedIn(): void {
    if (this.allowedBytes !== Infinity && this.isOpen) this.allow(Infinity);
  }

  /** Pauses reading. The remaining messages of the current read are still passed on. */
  pause(): void {
    this.isPaused = true;
    this.webSocket.pause();
  }

  resume(): void {
    this.isPaused = false;
    this.allow(this.allowedBytes);
  }

  keepReading(): void {
    this.isReadAfterEnd = true;
  }

  end(): void {
    if (this.isReadAfterEnd) this.webSocket.close(CloseCode.normal);
    else this.close(CloseCode.normal, '');
  }

  reset(): void {
    resetSocket(this.socket);
    this.destroy();
  }

  destroy(): void {
    this.webSocket.terminate();
    this.leave();
  }

  private get isOpen(): boolean {
    return this.webSocket.readyState === this.webSocket.OPEN;
  }

  /** Cuts a piece at the ends of messages. A message that continues in the next piece is sent in fragments. */
  private send(piece: Buffer, onWritten: (() => void) | undefined): void {
    const { webSocket, messageEnds } = this;
    const offset = this.writtenBytes;
    this.writtenBytes += piece.length;
    for (let start = 0; start < piece.length;) {
      const message = messageEnds.peek();
      const messageEnd = message === null ? piece.length : message.offset - offset;
      const end = Math.min(messageEnd, piece.length);
      if (end === messageEnd) messageEnds.shift();
      const options = { binary: message?.isText !== true, fin: end === messageEnd };
      webSocket.send(piece.subarray(start, end), options, end === piece.length ? onWritten : undefined);
      start = end;
    }
  }

  private attach(): void {
    const { webSocket, socket } = this;
    const unmasker = new Unmasker();
    // These two listeners run before and after `ws` has parsed the chunk.
    const onChunk = (chunk: Buffer): void => {
      this.bufferedBytes += chunk.length;
      unmasker.push(chunk);
    };
    socket.prependListener('data', onChunk);
    socket.on('data', (chunk: Buffer) => {
      if (this.allowedBytes !== Infinity) this.allow(this.allowedBytes - chunk.length);
      this.listener?.onBuffered?.(this.bufferedBytes);
    });
    // After the close, `ws` would take the unread input without the event 'data', and so past the unmasker.
    socket.prependListener('close', () => {
      const listeners = socket.listeners('data');
      const unread = socket.removeAllListeners('data').read(socket.readableLength);
      if (unread !== null) for (const listener of listeners) listener.call(socket, unread);
    });
    const onControl = (data: Buffer): void => {
      this.bufferedBytes = Math.max(0, this.bufferedBytes - CONTROL_HEADER_BYTES - data.length);
    };
    webSocket.on('ping', onControl).on('pong', onControl);
    webSocket.on('message', (data: Buffer, isBinary) => this.onMessage(data, isBinary));
    webSocket.on('ping', (data) => this.onPing(data));
    webSocket.on('error', (error) => {
      // After an invalid frame, `ws` discards the input until 'close'.
      this.cause = error.message;
      socket.off('data', onChunk);
    });
    webSocket.on('close', () => {
      this.leave();
      this.listener?.onClosed(this.cause);
    });
  }

  /** Closes the WebSocket when it has had no traffic for the idle time-out of its endpoint. */
  private closeWhenIdle({ idleMs, prefix }: WebSocketEndpoint, timers: Timers): void {
    if (idleMs === null) return;
    const { socket } = this;
    let timer: TimerHandle;
    const watch = (idleChecks: number): void => {
      const bytes = socket.bytesRead + socket.bytesWritten;
      timer = timers.after(Math.ceil(idleMs / IDLE_CHECKS), () => {
        if (this.isPaused || socket.bytesRead + socket.bytesWritten !== bytes) watch(0);
        else if (idleChecks + 1 < IDLE_CHECKS) watch(idleChecks + 1);
        else {
          this.cause = `no traffic for ${idleMs} ms (${prefix}.ws_opts.idle_timeout)`;
          this.destroy();
        }
      });
    };
    watch(0);
    this.webSocket.once('close', () => timer.cancel());
  }

  private onMessage(data: Buffer, isBinary: boolean): void {
    if (this.bufferedBytes > 0) this.listener?.onBuffered?.(0);
    this.bufferedBytes = 0;
    if (this.isEnded) return;
    if (isBinary || this.acceptsText) {
      if (data.length > 0) this.listener?.onData(data);
      return;
    }
    this.cause = 'expected binary WebSocket messages, but got text';
    this.close(CloseCode.unsupportedData, this.cause);
  }

  /**
   * Answers a ping. At most one pong waits to be written, so a client that does not read cannot fill the memory (RFC
   * 6455, 5.5.3).
   */
  private onPing(data: Buffer): void {
    const isWriting = this.ping !== null;
    this.ping = data;
    if (isWriting) return;
    this.webSocket.pong(data, false, () => {
      const latest = this.ping;
      this.ping = null;
      if (latest !== null && latest !== data) this.onPing(latest);
    });
  }

  private close(code: number, reason: string): void {
    this.isEnded = true;
    this.webSocket.close(code, reason);
    this.socket.end();
    this.isPaused = false;
    this.allow(CLOSING_BYTES_MAX);
  }

  private allow(bytes: number): void {
    this.allowedBytes = bytes;
    if (bytes <= 0) this.webSocket.pause();
    else if (!this.isPaused && this.webSocket.isPaused) this.webSocket.resume();
  }
}
