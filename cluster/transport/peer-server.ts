/**
 * Listens for other nodes. It limits connections that have not proved that they know the cookie, and passes
 * each stream to its owner.
 *
 *   guarded listener (count, time) -> stream gate (one stream, few bytes) -> grpc-js -> onStream
 *                                  -> socket (few bytes) -----------------------------> onStream
 */
import type { Http2Session, IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { Server, type ServerDuplexStream } from '@grpc/grpc-js';
import { keepaliveOptions, listenerOptions } from './peer/grpc-options.ts';
import { GrpcStream } from './peer/grpc-stream.ts';
import { GuardedListener } from './peer/guarded-listener.ts';
import { clusterService, UNPROVED_BYTES_MAX } from './peer/link-codec.ts';
import { keepGrpcQuiet } from './peer/quiet-grpc.ts';
import { isLinkSocket, SocketStream } from './peer/socket/socket-stream.ts';
import { type PeerStream, WINDOW_BYTES } from './peer/stream.ts';
import { addressOf, cut, gateStreams, http2ServersOf, isCompressed } from './peer/stream-gate.ts';
import { ListenerCredentials, type PeerTls } from './peer/tls.ts';
import { detectTunnel } from './peer/tool-tunnel.ts';

/** The first byte of a TLS connection (RFC 8446, 5.1). */
const TLS_HANDSHAKE = 22;

export interface PeerServerOptions {
  /** Null: all interfaces, IPv6 and IPv4. */
  readonly host: string | null;
  /** 0: any free port. */
  readonly port: number;
  readonly tls: PeerTls | null;
  /** If true, connections without TLS are accepted although there is `tls`. */
  readonly allowsPlain: boolean;
  /** Maximum number of connections that have not proved that they know the cookie. */
  readonly pendingMax: number;
  /** How long a connection may take to prove itself. */
  readonly pendingMs: number;
  /** Called when `pendingMax` is exceeded. Not called again until the number has fallen to half of it. */
  onCrowd(max: number): void;
  /** @param isBulk null for a socket, whose hello names its kind */
  onStream(stream: PeerStream, isBulk: boolean | null): void;
  /** Takes over connections of warrenctl. Not used if TLS is required, which admits only nodes with a certificate. */
  readonly onTool: ((socket: Socket) => void) | null;
  /** Called when the listener has failed. Existing connections continue. */
  onFault(error: Error): void;
}

export class PeerServer {
  private readonly listener: GuardedListener;
  private readonly options: PeerServerOptions;
  private readonly credentials: ListenerCredentials;
  private readonly grpc: Server;
  private readonly sessions = new WeakMap<Socket, Http2Session>();

  private constructor(options: PeerServerOptions, listener: GuardedListener) {
    this.grpc = new Server({ ...listenerOptions, ...keepaliveOptions(options.pendingMs) });
    this.options = options;
    this.listener = listener;
    this.grpc.addService(clusterService, {
      Control: (call: ServerDuplexStream<Buffer, Buffer>) => this.begin(call, false),
      Bulk: (call: ServerDuplexStream<Buffer, Buffer>) => this.begin(call, true),
    });
    const { onTool, tls, allowsPlain } = options;
    this.credentials = new ListenerCredentials(tls);
    const injector = this.grpc.createConnectionInjector(this.credentials);
    const isMixed = tls !== null && allowsPlain;
    const plainInjector = isMixed ? this.grpc.createConnectionInjector(new ListenerCredentials(null)) : injector;
    gateStreams(this.grpc, (stream, headers, serve) => {
      if (!this.isAllowed(stream, headers)) return cut(stream);
      const socket = listener.socketAt(addressOf(stream));
      if (socket !== null && stream.session !== undefined) this.sessions.set(socket, stream.session);
      serve();
    });
    // TLS connections without ALPN. The server has already checked their certificates.
    for (const server of http2ServersOf(this.grpc)) server.on('unknownProtocol', (socket) => this.beginSocket(socket));
    listener.serve((socket) => {
      if (tls !== null && !isMixed) return injector.injectConnection(socket);
      detectTunnel(socket, (isTunnel, rest) => {
        if (isTunnel && onTool !== null) onTool(listener.release(socket));
        else if (isMixed && !isTunnel && rest[0] === TLS_HANDSHAKE) injector.injectConnection(socket);
        // HTTP/2 would parse all of `rest`, even after the gate has ended the connection.
        else if (isTunnel || rest.length > UNPROVED_BYTES_MAX) socket.destroy();
        else if (isLinkSocket(rest)) this.beginSocket(socket);
        else plainInjector.injectConnection(socket);
      });
    });
  }

  /**
   * Starts to listen.
   * @throws Error with the port number if the port is in use or not permitted
   */
  static async listen(options: PeerServerOptions): Promise<PeerServer> {
    keepGrpcQuiet();
    const { host, port, pendingMax, pendingMs } = options;
    const bounds = {
      connectionsMax: pendingMax,
      provingMs: pendingMs,
      streamsMax: 1,
      bytesMax: UNPROVED_BYTES_MAX,
    };
    const listener = await GuardedListener.listen({
      host,
      port,
      bounds,
      onCrowd: (max) => options.onCrowd(max),
      onFault: (error) => options.onFault(error),
    });
    return new PeerServer(options, listener);
  }

  get port(): number {
    return this.listener.port;
  }

  renewTls(tls: PeerTls): void {
    this.credentials.renew(tls);
  }

  /**
   * Call it when the other end of `stream` has proved that it knows the cookie. Raises the window of gRPC from the
   * 64 KiB of HTTP/2 to that of a dialer, so that both directions are equally fast.
   */
  admit(stream: PeerStream): void {
    this.listener.admit(stream.address);
    const socket = this.listener.socketAt(stream.address);
    const session = socket === null ? undefined : this.sessions.get(socket);
    if (session === undefined || session.destroyed) return;
    session.settings({ initialWindowSize: WINDOW_BYTES }); // the window of the stream
    session.setLocalWindowSize(WINDOW_BYTES); // the window of the connection
  }

  /** Closes the listener and all connections. */
  async stop(): Promise<void> {
    const stopped = this.listener.stop();
    this.grpc.forceShutdown();
    await stopped;
  }

  /**
   * Returns whether a stream is allowed. Before its proof, a connection may open one stream and send a few bytes. A
   * connection that has sent its proof already has its stream.
   */
  private isAllowed(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): boolean {
    const stranger = this.listener.strangerAt(addressOf(stream));
    if (stranger === null || !stranger.countStream() || isCompressed(headers)) return false;
    stranger.countBytes(stream);
    return true;
  }

  private beginSocket(socket: Socket): void {
    this.options.onStream(new SocketStream(socket, `${socket.remoteAddress}:${socket.remotePort}`), null);
  }

  private begin(call: ServerDuplexStream<Buffer, Buffer>, isBulk: boolean): void {
    const address = call.getPeer();
    const socket = this.listener.socketAt(address);
    const stream = new GrpcStream(call, address, () => socket?.destroy());
    if (socket === null) stream.destroy();
    else this.options.onStream(stream, isBulk);
  }
}
