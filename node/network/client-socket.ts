/**
 * The byte stream of one client, independent of the protocol. `TcpClientSocket` implements it for TCP and TLS,
 * `WebSocketClient` for WebSocket, and test/amqp091/support has an implementation in memory.
 *
 * Rules for an implementation:
 * - A chunk passed to `onData` belongs to the listener. Messages refer to it, so it must never be overwritten.
 * - Each `write` gets one call of `onWritten`, in the order of the writes. `Outbox` then reuses the buffers.
 * - `onClosed` is called once, whichever side closed the stream. Network errors are reported there, not thrown.
 */

import type { Socket } from 'node:net';
import type { Stranger } from '../../cluster/transport/stranger.ts';
import { writeSocket } from '../../cluster/transport/write-socket.ts';
import type { CertificateNames } from '../../proto/x509/certificate-names.ts';
import { accessHostOf } from '../access/loopback.ts';
import type { Share } from '../broker/base/shares.ts';
import type { TlsStatus } from '../broker/front-end/front-end.ts';
import { Reading, type ReadTaker } from './input/reading.ts';
import { type TlsSession, tlsSessionOf } from './tls/tls-session.ts';

export interface SocketListener {
  /** False while the listener only keeps its input. */
  readonly isReading?: boolean;
  onData(chunk: Buffer): void;
  /**
   * Offers a chunk that the socket overwrites after this call. Returns true if the listener has processed it and keeps
   * no reference to it. After false, the socket passes the same bytes to `onData`.
   */
  borrow(chunk: Buffer): boolean;
  /** Reports how many bytes the socket keeps until it can pass them on, such as an incomplete WebSocket message. */
  onBuffered?(bytes: number): void;
  /** Called when the client has closed its sending side. */
  onEnd(): void;
  /** Called once when the stream has closed. No other call follows. */
  onClosed(cause: string): void;
}

export interface ClientSocket extends Transport {
  readonly isWebSocket?: true;
  /** See reading.ts. */
  readonly reading?: { readonly isLarge: boolean };
  /** The header `Authorization` of the request that opened a WebSocket. */
  readonly authorization?: string | undefined;
  /**
   * Ends a WebSocket message after `offset` bytes of all output. A protocol that calls this must end every write with a
   * message. Otherwise, all messages are binary and end anywhere.
   */
  endMessage?(offset: number, isText: boolean): void;
  /** Returns the host name that the client has sent in its TLS handshake (SNI), or null. */
  serverName?(): string | null;
  /** Removes the limit on the input of a WebSocket. */
  onLoggedIn?(): void;
  /** Replaces the listener. */
  listen(listener: SocketListener): void;
  /**
   * Writes `pieces` (at least one) in order, with one system call if possible. The caller must not change them until
   * `onWritten`, which is called when the kernel has accepted them or the write has failed, possibly inside this call.
   */
  write(pieces: readonly Buffer[], onWritten: () => void): void;
  pause(): void;
  resume(): void;
  /** Sends the pending output, then closes the socket. */
  end(): void;
  /** Closes the socket immediately and discards the pending output. */
  destroy(): void;
  /** Like `destroy`, but the next write of the client fails. */
  reset?(): void;
  /** Lets a WebSocket pass on its input after `end`, as TCP does. */
  keepReading?(): void;
}

/** The two ends of a connection. */
export interface ConnectionEnds {
  readonly peerHost: string;
  readonly peerPort: number;
  readonly host: string;
  readonly port: number;
  /** The address that access checks use. Behind a proxy, it can differ from `peerHost`: see `accessHostOf` and `proxiedEnds`. */
  readonly accessHost: string;
  /** Absent unless a listener has accepted the connection. */
  readonly stranger?: Stranger | undefined;
}

/** What logins and lists need to know about the way in which a client is connected. */
export interface Transport extends ConnectionEnds {
  readonly isTls: boolean;
  /** Returns the negotiated parameters and the client's certificate. Null without TLS or after the socket closed. */
  tlsStatus(): TlsStatus | null;
  /** Returns the names in the client's verified certificate, or null if there is none. */
  peerNames(): CertificateNames | null;
}

export class SocketTransport implements Transport {
  readonly peerHost: string;
  readonly peerPort: number;
  readonly host: string;
  readonly port: number;
  readonly accessHost: string;
  readonly stranger: Stranger | undefined;
  private readonly tls: TlsSession | null;

  constructor(ends: ConnectionEnds, tls: TlsSession | null) {
    this.peerHost = ends.peerHost;
    this.peerPort = ends.peerPort;
    this.host = ends.host;
    this.port = ends.port;
    this.accessHost = ends.accessHost;
    this.stranger = ends.stranger;
    this.tls = tls;
  }

  get isTls(): boolean {
    return this.tls !== null;
  }

  tlsStatus(): TlsStatus | null {
    return this.tls?.status() ?? null;
  }

  peerNames(): CertificateNames | null {
    return this.tls?.peerNames() ?? null;
  }

  serverName(): string | null {
    return this.tls?.serverName() ?? null;
  }
}

export class TcpClientSocket extends SocketTransport implements ClientSocket, ReadTaker {
  readonly reading: Reading;
  private readonly socket: Socket;
  /** Null after it was called. */
  private onGone: (() => void) | null;
  private listener: SocketListener | null = null;

  /**
   * @param accepted a paused socket, of which this object takes ownership
   * @param onGone called once, as soon as the file descriptor is closed
   */
  constructor(accepted: Socket, ends: ConnectionEnds, onGone: () => void, largeReads?: Share) {
    super(ends, tlsSessionOf(accepted));
    this.socket = accepted;
    this.onGone = onGone;
    this.attach();
    this.reading = new Reading(accepted, this, largeReads);
  }

  get isKeeping(): boolean {
    return this.listener?.isReading === false;
  }

  listen(listener: SocketListener): void {
    this.listener = listener;
  }

  write(pieces: readonly Buffer[], onWritten: () => void): void {
    const last = pieces.length - 1;
    if (last > 0) this.socket.cork();
    for (let i = 0; i < last; i++) this.socket.write(pieces[i]!);
    writeSocket(this.socket, pieces[last]!, onWritten);
    if (last > 0) this.socket.uncork();
  }

  pause(): void {
    this.socket.pause();
  }

  resume(): void {
    this.socket.resume();
  }

  end(): void {
    if (this.socket.writable) this.socket.end(); // ending a closed socket would create a costly error
  }

  destroy(): void {
    this.socket.destroy();
    this.tellGone();
  }

  reset(): void {
    resetSocket(this.socket);
    this.destroy();
  }

  onData(chunk: Buffer): void {
    this.listener?.onData(chunk);
  }

  borrow(chunk: Buffer): boolean {
    return this.listener !== null && this.listener.borrow(chunk);
  }

  private tellGone(): void {
    const { onGone } = this;
    this.onGone = null;
    onGone?.();
  }

  private attach(): void {
    let cause = 'closed by the client';
    this.socket.on('end', () => this.listener?.onEnd());
    this.socket.on('error', (error) => {
      cause = error.message; // a fault of the network: 'close' follows
    });
    this.socket.on('close', () => {
      this.tellGone();
      this.reading.end();
      this.listener?.onClosed(cause);
    });
  }
}

/** Sends a TCP reset, unless the socket is closed or is still sending its end. */
export function resetSocket(socket: Socket): void {
  const tcp = (socket as Socket & { _parent?: Socket | null })._parent ?? socket; // the socket below TLS
  if (socket.destroyed || socket.writableEnded !== socket.writableFinished) return;
  try {
    tcp.resetAndDestroy();
  } catch {
    // Expected: the stream is not a TCP socket.
  }
}

/** Returns the name of a connection in RabbitMQ's format. */
export function connectionName({ peerHost, peerPort, host, port }: ConnectionEnds): string {
  return `${peerHost}:${peerPort} -> ${host}:${port}`;
}

/** Returns the addresses of an accepted socket. */
export function endsOf(accepted: Partial<Pick<Socket, `${'remote' | 'local'}${'Address' | 'Port'}`>>): ConnectionEnds {
  const peerHost = withoutMappedPrefix(accepted.remoteAddress ?? '');
  const host = withoutMappedPrefix(accepted.localAddress ?? '');
  return {
    peerHost,
    peerPort: accepted.remotePort ?? 0,
    host,
    port: accepted.localPort ?? 0,
    accessHost: accessHostOf({ peerHost, host }),
  };
}

/** Turns `::ffff:10.0.0.1`, the address of an IPv4 client on a dual-stack listener, into `10.0.0.1`. */
function withoutMappedPrefix(address: string): string {
  return address.startsWith('::ffff:') ? address.slice(7) : address;
}
