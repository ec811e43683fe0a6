/**
 * One client's byte stream as the front-ends use it: a TCP socket in
 * production, a pair of arrays in tests.
 *
 * In: chunks that belong to the receiver (the socket never writes into them
 * again). Out: buffers that stay the caller's until `onWritten`. Knows no
 * protocol.
 */
import type { Socket } from 'node:net';
import type { CertificateNames } from '../../proto/x509/certificate-names.ts';
import type { TlsStatus } from '../broker/front-end.ts';
import { type ReadTaker, withOwnReads } from './reading.ts';

export interface SocketListener {
  onData(chunk: Buffer): void;
  /** Takes `chunk`, which is used again when this returns. False: did nothing, an own copy has to come with `onData`. */
  borrow(chunk: Buffer): boolean;
  /** The client will send no more. */
  onEnd(): void;
  /** The stream is gone, for whatever reason; nothing follows. Called once. */
  onClosed(cause: string): void;
}

export interface ClientSocket {
  readonly peerHost: string;
  readonly peerPort: number;
  readonly host: string;
  readonly port: number;
  /** The address that access checks use. Behind a proxy, it can differ from `peerHost`: see `proxiedEnds`. */
  readonly accessHost: string;
  readonly isTls: boolean;
  /** What was agreed on, and the client's certificate; null without TLS, or when the socket is closed. */
  tlsStatus(): TlsStatus | null;
  /** The names in the client's verified certificate; null if there is none. */
  peerNames(): CertificateNames | null;
  /** Replaces the listener. */
  listen(listener: SocketListener): void;
  /** Writes all `pieces` in order as one system call where possible; `onWritten` is called when they are with the kernel or lost. */
  write(pieces: readonly Buffer[], onWritten: () => void): void;
  pause(): void;
  resume(): void;
  /** Sends what is written, then closes. */
  end(): void;
  /** Closes at once. */
  destroy(): void;
}

/** The two ends of a connection. */
export interface ConnectionEnds {
  readonly peerHost: string;
  readonly peerPort: number;
  readonly host: string;
  readonly port: number;
  readonly accessHost: string;
}

export class TcpClientSocket implements ClientSocket, ReadTaker {
  readonly peerHost: string;
  readonly peerPort: number;
  readonly host: string;
  readonly port: number;
  readonly accessHost: string;
  readonly isTls: boolean = false;
  private readonly socket: Socket;
  /** Null after it was called. */
  private onGone: (() => void) | null;
  private listener: SocketListener | null = null;

  /**
   * @param accepted paused; this object takes ownership
   * @param onGone called once, as soon as the system has its descriptor back
   */
  constructor(accepted: Socket, ends: ConnectionEnds, onGone: () => void) {
    this.socket = accepted;
    this.onGone = onGone;
    this.peerHost = ends.peerHost;
    this.peerPort = ends.peerPort;
    this.host = ends.host;
    this.port = ends.port;
    this.accessHost = ends.accessHost;
    this.attach();
    withOwnReads(accepted, this);
  }

  tlsStatus(): TlsStatus | null {
    return null;
  }

  peerNames(): CertificateNames | null {
    return null;
  }

  listen(listener: SocketListener): void {
    this.listener = listener;
  }

  write(pieces: readonly Buffer[], onWritten: () => void): void {
    const last = pieces.length - 1;
    if (last > 0) this.socket.cork();
    for (let i = 0; i < last; i++) this.socket.write(pieces[i]!);
    this.socket.write(pieces[last]!, onWritten);
    if (last > 0) this.socket.uncork();
  }

  pause(): void {
    this.socket.pause();
  }

  resume(): void {
    this.socket.resume();
  }

  end(): void {
    this.socket.end();
  }

  destroy(): void {
    this.socket.destroy();
    this.tellGone();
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
      this.listener?.onClosed(cause);
    });
  }
}

/** Returns the addresses of an accepted socket. */
export function endsOf(accepted: Socket): ConnectionEnds {
  const peerHost = withoutMappedPrefix(accepted.remoteAddress ?? '');
  return {
    peerHost,
    peerPort: accepted.remotePort ?? 0,
    host: withoutMappedPrefix(accepted.localAddress ?? ''),
    port: accepted.localPort ?? 0,
    accessHost: peerHost,
  };
}

/** IPv4 clients of a dual-stack listener: `::ffff:10.0.0.1` is shown, and checked for loopback, as `10.0.0.1`. */
function withoutMappedPrefix(address: string): string {
  return address.startsWith('::ffff:') ? address.slice(7) : address;
}
