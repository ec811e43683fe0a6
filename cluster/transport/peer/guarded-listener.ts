/**
 * A TCP listener in front of grpc-js. It limits connections that have not proved who they are ("strangers"):
 * their number, their duration, and how much they may send.
 *
 *   net.Server -> stranger (count, time; streams, bytes) -> admit
 *
 * The sockets are accepted here and injected into grpc-js, which limits neither the number of connections nor how long
 * they may be silent. If there are too many strangers, the host with the most of them loses its oldest connection. A
 * legitimate connection authenticates quickly, and a flood from another host can't displace it.
 *
 * Source: shared limits of the listeners for clients (node/network/accept/handshakes.ts).
 */
import type { ServerHttp2Stream } from 'node:http2';
import { createServer, type Server as NetServer, type Socket } from 'node:net';
import { descriptorOf, ownDescriptorLimits } from './descriptors.ts';

/** Each chunk of received data counts as at least this many bytes, even if it has only one byte. */
export const PIECE_BYTES = 100;

export interface StrangerBounds {
  /** The maximum number of strangers. */
  readonly connectionsMax: number;
  /** How long a connection may take to prove who it is. */
  readonly provingMs: number;
  /** Number of streams on one connection, including completed and reset ones. */
  readonly streamsMax: number;
  /** The maximum bytes of messages on one connection. */
  readonly bytesMax: number;
}

export interface GuardedListenerOptions {
  /** Null: all interfaces, IPv6 and IPv4. */
  readonly host: string | null;
  /** 0: any free port. */
  readonly port: number;
  readonly bounds: StrangerBounds;
  /** Called when there are too many strangers, and again only after half of them have gone. */
  onCrowd(max: number): void;
  /** Called when the listener has failed. Existing connections continue. */
  onFault(error: Error): void;
}

/** A connection that has not proved who it is. */
export class Stranger {
  readonly host: string;
  private readonly bounds: StrangerBounds;
  private streams = 0;
  private bytes = 0;
  private isAdmitted = false;

  constructor(host: string, bounds: StrangerBounds) {
    this.host = host;
    this.bounds = bounds;
  }

  /** Counts a new stream. Returns false if there are too many: the connection must then end. */
  countStream(): boolean {
    return ++this.streams <= this.bounds.streamsMax;
  }

  /**
   * Counts the bytes of `stream`, and ends the connection if there are too many. Call it before grpc-js
   * listens to `stream`.
   */
  countBytes(stream: ServerHttp2Stream): void {
    stream.on('data', (bytes: Buffer) => {
      this.bytes += Math.max(bytes.length, PIECE_BYTES);
      // End the connection immediately. grpc-js gets these bytes after this listener does, and ignores a destroyed
      // stream.
      if (this.bytes > this.bounds.bytesMax && !this.isAdmitted) stream.session?.destroy();
    });
  }

  admit(): void {
    this.isAdmitted = true;
  }
}

export class GuardedListener {
  readonly port: number;
  private readonly listener: NetServer;
  private readonly options: GuardedListenerOptions;
  private readonly sockets = new Set<Socket>();
  /** By HOST:PORT of the other end, in the format of grpc-js. */
  private readonly socketByAddress = new Map<string, Socket>();
  /** Oldest first. */
  private readonly strangers = new Map<Socket, { readonly stranger: Stranger; readonly timer: NodeJS.Timeout }>();
  private isCrowded = false;

  private constructor(options: GuardedListenerOptions, listener: NetServer) {
    this.options = options;
    this.listener = listener;
    const address = listener.address();
    this.port = typeof address === 'object' && address !== null ? address.port : 0;
    listener.on('error', (error) => options.onFault(error));
  }

  /**
   * Starts to listen.
   * @throws Error with the port number if the port is in use or not permitted
   */
  static async listen(options: GuardedListenerOptions): Promise<GuardedListener> {
    const listener = createServer({ noDelay: true });
    const { host, port } = options;
    await new Promise<void>((resolve, reject) => {
      listener.once('error', reject);
      listener.listen({ port, ...(host === null ? {} : { host }) }, () => {
        listener.off('error', reject);
        resolve();
      });
    });
    return new GuardedListener(options, listener);
  }

  /**
   * Passes accepted sockets to `inject`. Call it immediately after `listen`: earlier connections are lost.
   * `onClose` receives the address of the other end.
   */
  serve(inject: (socket: Socket) => void, onClose: (address: string) => void = () => {}): void {
    this.listener.on('connection', (socket) => {
      socket.on('error', () => {}); // a fault of that connection: 'close' follows
      if (socket.remoteAddress === undefined || !this.hasRoom(socket)) {
        socket.destroy(); // closed already, or there are too many
        return;
      }
      const address = `${socket.remoteAddress}:${socket.remotePort}`;
      this.receive(socket, socket.remoteAddress, address);
      socket.on('close', () => {
        this.sockets.delete(socket);
        this.settle(socket);
        if (this.socketByAddress.get(address) !== socket) return;
        this.socketByAddress.delete(address);
        onClose(address);
      });
      inject(socket);
    });
  }

  /** Treats a connection that another listener has released like an accepted one. */
  adopt(socket: Socket): void {
    if (this.listener.listening && !socket.destroyed) this.listener.emit('connection', socket);
    else socket.destroy();
  }

  /**
   * Hands a connection over, so that another listener can `adopt` it. The limits and `stop` of this listener then no
   * longer apply to the connection.
   */
  release(socket: Socket): Socket {
    this.settle(socket);
    this.sockets.delete(socket);
    return socket;
  }

  socketAt(address: string): Socket | null {
    return this.socketByAddress.get(address) ?? null;
  }

  /** Returns the stranger at this address, or null if the other end has proved who it is or has disconnected. */
  strangerAt(address: string): Stranger | null {
    const socket = this.socketByAddress.get(address);
    return socket === undefined ? null : (this.strangers.get(socket)?.stranger ?? null);
  }

  /** Lifts the limits for strangers from a connection. Call it when the other end has proved who it is. */
  admit(address: string): void {
    const socket = this.socketByAddress.get(address);
    if (socket !== undefined) this.settle(socket);
  }

  /** Stops accepting connections. Existing ones continue. */
  close(): void {
    this.listener.close();
  }

  /** Closes the listener and ends all connections. Resolves when the port is free. */
  async stop(): Promise<void> {
    this.listener.close(); // do not wait for its callback, which also waits for released connections
    await Promise.all(
      [...this.sockets].map((socket) => new Promise((resolve) => socket.once('close', resolve).destroy())),
    );
  }

  /** Returns whether enough file descriptors are left, after disconnecting a stranger if necessary. */
  private hasRoom(socket: Socket): boolean {
    return descriptorOf(socket) < ownDescriptorLimits().links || this.giveUpOldest();
  }

  private receive(socket: Socket, host: string, address: string): void {
    const { bounds } = this.options;
    if (this.strangers.size >= bounds.connectionsMax) {
      if (!this.isCrowded) this.options.onCrowd(bounds.connectionsMax);
      this.isCrowded = true;
      this.giveUpOldest();
    }
    this.sockets.add(socket);
    this.socketByAddress.set(address, socket);
    const timer = setTimeout(() => socket.destroy(), bounds.provingMs);
    this.strangers.set(socket, { stranger: new Stranger(host, bounds), timer });
  }

  private settle(socket: Socket): void {
    const entry = this.strangers.get(socket);
    if (entry === undefined) return;
    clearTimeout(entry.timer);
    entry.stranger.admit();
    this.strangers.delete(socket);
    if (this.strangers.size <= this.options.bounds.connectionsMax / 2) this.isCrowded = false;
  }

  /**
   * Disconnects the oldest stranger of the host with the most strangers.
   * @returns false if there is none
   */
  private giveUpOldest(): boolean {
    const counts = new Map<string, number>();
    for (const { stranger } of this.strangers.values()) {
      counts.set(stranger.host, (counts.get(stranger.host) ?? 0) + 1);
    }
    const most = Math.max(...counts.values());
    for (const [socket, { stranger }] of this.strangers) {
      if (counts.get(stranger.host) !== most) continue;
      this.settle(socket);
      socket.destroy();
      return true;
    }
    return false;
  }
}
