/**
 * One attempt to link with the node at an address. It opens two connections and runs two handshakes. The
 * result is one candidate, or one reason for the failure.
 *
 * A control stream of gRPC is first, because every release accepts it, and its handshake shows which transports the other
 * node has. If that node has a socket for control too, the stream is closed again.
 */
import { connect } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { Client } from '@grpc/grpc-js';
import { addressText, hostOf, type PeerAddress } from './address.ts';
import { dialerOptions, keepaliveOptions } from './grpc-options.ts';
import { grpcTarget } from './grpc-resolver.ts';
import { GrpcStream } from './grpc-stream.ts';
import {
  DialerHandshake,
  type HandshakeContext,
  type HandshakeListener,
  LINK_TOKEN_BYTES,
  type PassedHandshake,
} from './handshake.ts';
import { BULK_PATH, CONTROL_PATH, type PeerCard, passThrough } from './link-codec.ts';
import { keepGrpcQuiet } from './quiet-grpc.ts';
import { protocolVersionOf, type Refusal } from './refusals.ts';
import { SocketStream } from './socket/socket-stream.ts';
import type { PeerStream } from './stream.ts';
import { dialerCredentials, type PeerTls, socketOptions } from './tls.ts';

/** The first protocol versions with each stream on a socket (features `bulk_sockets` and `control_sockets`). */
const BULK_SOCKET_VERSION = 6;
const CONTROL_SOCKET_VERSION = 10;

export interface DialListener {
  /** Called when both handshakes have succeeded. Both streams are paused. */
  onBothPassed(control: PassedHandshake, bulk: PassedHandshake): void;
  /** Called when the handshakes have identified the node at `ip`. Returns whether a link is still needed. */
  isWanted(card: PeerCard, ip: string): boolean;
  onRefused(refusal: Refusal, card: PeerCard | null, isByUs: boolean): void;
}

export class PeerDial implements HandshakeListener {
  private readonly listener: DialListener;
  private readonly withinMs: number;
  private readonly address: PeerAddress;
  private readonly tls: PeerTls | null;
  private readonly context: HandshakeContext;
  private readonly firstStream: GrpcStream;
  private readonly timer: NodeJS.Timeout;
  private readonly handshakes: DialerHandshake[] = [];
  private readonly streams: PeerStream[] = [];
  /** The first of the link's two handshakes that has succeeded. */
  private half: PassedHandshake | null = null;
  /** The address that has answered the first handshake. All further connections use it. */
  private ip = '';
  private isOver = false;

  /**
   * The listener is never called before the constructor returns, because a connection takes at least a turn.
   * @param ips the addresses of the host, the most likely one first
   */
  constructor(
    { address, ips }: { readonly address: PeerAddress; readonly ips: readonly string[] },
    tls: PeerTls | null,
    withinMs: number,
    context: HandshakeContext,
    listener: DialListener,
  ) {
    this.listener = listener;
    this.withinMs = withinMs;
    this.address = address;
    this.tls = tls;
    this.context = { ...context, judge: (own, other) => this.judge(context, own, other) };
    this.firstStream = openGrpc(address, ips, tls, CONTROL_PATH, withinMs);
    this.greet(this.firstStream, this.newToken(), false);
    this.timer = setTimeout(() => this.tooLate(), withinMs);
  }

  /** Ends the attempt without calling the listener. */
  abandon(): void {
    this.over();
    for (const stream of this.streams) stream.destroy();
  }

  onPassed(passed: PassedHandshake): void {
    if (this.isOver) {
      passed.stream.destroy();
      return;
    }
    const { half } = this;
    if (half === null) {
      this.half = passed;
      if (passed.stream === this.firstStream) this.openOthers(passed);
      return;
    }
    if (!this.listener.isWanted(passed.card, this.ip)) {
      this.refuse({ reason: 'duplicate', text: `there is a link with ${passed.card.name} already` });
      return;
    }
    if (half.card.nodeId !== passed.card.nodeId) {
      const text = `${half.card.name} and ${passed.card.name} answer at the same address ${passed.stream.address}`;
      this.refuse({ reason: 'malformed', text });
      return;
    }
    this.over();
    if (passed.isBulk) this.listener.onBothPassed(half, passed);
    else this.listener.onBothPassed(passed, half);
  }

  onRefused(refusal: Refusal, card: PeerCard | null, isByUs: boolean): void {
    if (this.isOver) return;
    this.over();
    if (isByUs) for (const handshake of this.handshakes) handshake.refuse(refusal);
    else for (const stream of this.streams) stream.destroy();
    this.listener.onRefused(refusal, card, isByUs);
  }

  /** Judges both handshakes at the end of the second. The other node reads a refusal only when it has both streams. */
  private judge(context: HandshakeContext, own: PeerCard, other: PeerCard): Refusal | null {
    if (this.half === null) return null;
    return context.judge(this.half.own, this.half.card) ?? context.judge(own, other);
  }

  private greet(stream: PeerStream, linkToken: string, isBulk: boolean): void {
    this.streams.push(stream);
    this.handshakes.push(new DialerHandshake(stream, { linkToken, isBulk }, this.context, this));
  }

  private newToken(): string {
    return this.context.random(LINK_TOKEN_BYTES).toString('hex');
  }

  private openOthers({ own, card, linkToken }: PassedHandshake): void {
    this.ip = hostOf(this.firstStream.resolvedAddress);
    const version = protocolVersionOf(own, card);
    if (version < BULK_SOCKET_VERSION) {
      this.greet(openGrpc(this.address, [this.ip], this.tls, BULK_PATH, this.withinMs), linkToken, true);
    } else if (version < CONTROL_SOCKET_VERSION) {
      this.greet(this.openSocket(), linkToken, true);
    } else {
      const token = this.newToken(); // the listener must not pair a socket with the first stream
      for (const isBulk of [false, true]) this.greet(this.openSocket(), token, isBulk);
      this.half = null;
      this.firstStream.destroy();
    }
  }

  private openSocket(): PeerStream {
    const { address, tls } = this;
    const target = { host: this.ip, port: address.port };
    const socket = tls === null ? connect(target) : connectTls({ ...target, ...socketOptions(tls, address.host) });
    return new SocketStream(socket, addressText(address));
  }

  private refuse(refusal: Refusal): void {
    this.onRefused(refusal, this.half?.card ?? null, true);
  }

  private tooLate(): void {
    this.onRefused({ reason: 'timeout', text: `no link within ${this.withinMs} ms` }, null, true);
  }

  private over(): void {
    this.isOver = true;
    clearTimeout(this.timer);
  }
}

function openGrpc(
  address: PeerAddress,
  ips: readonly string[],
  tls: PeerTls | null,
  path: string,
  handshakeMs: number,
): GrpcStream {
  keepGrpcQuiet();
  const { uri, options } = grpcTarget(address, ips);
  const client = new Client(uri, dialerCredentials(tls), {
    ...options,
    ...dialerOptions,
    ...keepaliveOptions(handshakeMs),
  });
  const call = client.makeBidiStreamRequest(path, passThrough, passThrough);
  return new GrpcStream(call, addressText(address), () => client.close());
}
