/** A socket to the old broker, during the login there. Every fault is an `Unreachable`. */
import { descriptorOf } from '../../../../cluster/transport/peer/descriptors.ts';
import { errorText } from '../../../../proto/base/text/error-text.ts';
import type { NodeParts } from '../../../admin/node-parts.ts';
import { type ClientSocket, endsOf, type SocketListener, TcpClientSocket } from '../../../network/client-socket.ts';
import type { ProductInfo } from '../../../network/front-end-context.ts';
import type { Greeting, LeftInput } from '../../../network/relay.ts';
import { secured } from '../../../plugin-host/links/tls.ts';
import { parseUri } from '../../../plugin-host/links/uri.ts';
import { OutboundRules } from '../../../plugin-host/outbound-rules.ts';
import { networkOf, Outbound } from '../../../plugin-host/tasks/outbound.ts';
import { addressesOf, type Failover } from '../failover.ts';
import type { Targets } from '../relays.ts';
import type { FrameEnds } from './frame-ends.ts';

/** The largest answer in a handshake. */
const ANSWER_BYTES_MAX = 128 * 1024;

/** The message is for the log. */
export class Unreachable extends Error {}

/** Opens the sockets of one node. */
export class Dialler {
  private readonly node: NodeParts;
  private readonly outbound: Outbound;
  private readonly failover: Failover;

  constructor(node: NodeParts, failover: Failover) {
    this.node = node;
    this.failover = failover;
    // Each socket belongs to a client, so the limits for clients apply.
    const rules = new OutboundRules(node.config.values.outboundAllow);
    this.outbound = new Outbound(rules, networkOf(node), node.frontEnds.context.timers, Infinity);
  }

  /** Connects to a node, and runs `logIn`. The socket is closed if that fails or takes longer than `withinMs`. */
  dial<T>(
    targets: Targets,
    protocol: Greeting['protocol'],
    withinMs: number,
    logIn: (upstream: Upstream) => Promise<T>,
  ): Promise<T> {
    const { timers } = this.node.frontEnds.context;
    const life = new AbortController();
    return new Promise<T>((resolve, reject) => {
      const timer = timers.after(withinMs, () => reject(new Unreachable(`no answer within ${withinMs} ms`)));
      void this.failover
        .first(addressesOf(targets[protocol]!, protocol, targets.nodes), {
          run: (url, signal) => this.open(url.replace(protocol, 'amqp'), targets, signal).then(logIn),
          isNodeFault: (error) => error instanceof Unreachable,
          signal: life.signal,
        })
        .then(resolve, reject)
        .then(() => timer.cancel());
    }).catch((error: unknown) => {
      life.abort();
      throw error;
    });
  }

  private async open(url: string, targets: Targets, signal: AbortSignal): Promise<Upstream> {
    try {
      const { host: name, port, isTls } = parseUri(url);
      const host = name ?? 'localhost';
      const plain = await this.outbound.connect({ host, port, isFromClient: false }, signal);
      if (descriptorOf(plain) >= this.node.frontEnds.context.room.limits.descriptors) {
        throw new Error('this node has no file descriptor left for clients');
      }
      const ends = endsOf(plain);
      const stream = isTls
        ? await secured(plain, host, parseUri(targets.amqp).query, this.node.config.values.linkTls)
        : plain;
      return new Upstream(new TcpClientSocket(stream, ends, () => {}), this.node.frontEnds.context.product);
    } catch (fault) {
      throw new Unreachable(errorText(fault));
    }
  }
}

export class Upstream implements SocketListener {
  readonly socket: ClientSocket;
  /** Describes this cluster, which may be at the other end. */
  readonly own: ProductInfo;
  private readonly unparsed: Buffer[] = [];
  private endCause: string | null = null;
  private onInput = (): void => {};

  constructor(socket: ClientSocket, own: ProductInfo) {
    this.socket = socket;
    this.own = own;
    socket.listen(this);
  }

  send(bytes: Buffer): void {
    this.socket.write([bytes], () => {});
  }

  /** Returns the next frame. */
  async read(ends: FrameEnds): Promise<Buffer> {
    const parts: Buffer[] = [];
    for (let bytes = 0; bytes <= ANSWER_BYTES_MAX;) {
      const chunk = this.unparsed.shift();
      if (chunk === undefined) {
        await this.nextInput();
        continue;
      }
      const end = ends.next(chunk, 0);
      if (end >= 0 && end < chunk.length) this.unparsed.unshift(chunk.subarray(end));
      if (end >= 0) return Buffer.concat([...parts, chunk.subarray(0, end)]);
      parts.push(chunk);
      bytes += chunk.length;
    }
    throw new Unreachable(`its answer is longer than ${ANSWER_BYTES_MAX} bytes`);
  }

  /** Returns the input that follows the last frame. The caller must replace the listener at once. */
  handOver(): LeftInput {
    return { unparsed: this.unparsed, isLast: this.endCause !== null };
  }

  onData(chunk: Buffer): void {
    this.unparsed.push(chunk);
    this.socket.pause();
    this.onInput();
  }

  borrow(): boolean {
    return false;
  }

  onEnd(): void {
    this.onClosed('');
  }

  onClosed(cause: string): void {
    this.endCause ??= cause;
    this.onInput();
  }

  private nextInput(): Promise<void> {
    if (this.endCause !== null) throw new Unreachable('it has closed the connection during the login');
    this.socket.resume();
    return new Promise((resolve) => {
      this.onInput = resolve;
    });
  }
}
