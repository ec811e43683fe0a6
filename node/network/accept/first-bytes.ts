/**
 * Detects the protocol of a new connection: waits for eight bytes, then passes the socket to that protocol.
 *
 * A client with an unknown protocol receives `AMQP 0 0 9 1` and is disconnected (behaviours 5, 7). A silent client is
 * disconnected after the handshake time-out (behaviour 8).
 */

import { dueMs } from '../../../proto/base/time/clock.ts';
import type { TimerHandle } from '../../base/timers.ts';
import type { ClientSocket, SocketListener } from '../client-socket.ts';
import type { FrontEndContext } from '../front-end-context.ts';
import type { Acceptor } from './acceptor.ts';
import type { PendingHandshake } from './handshakes.ts';
import { PROTOCOL_HEADER_BYTES, type Protocol } from './protocol.ts';
import { streamAcceptor } from './stream-acceptor.ts';

const PREFERRED_HEADER = Buffer.from('AMQP\x00\x00\x09\x01', 'latin1');

/** Time for a refused client to read our protocol header and close the connection. */
const REFUSAL_LINGER_MS = 1000;

/** Returns an acceptor that serves each connection with the protocol that its first bytes name. */
export function protocolAcceptor(protocols: readonly Protocol[], context: FrontEndContext): Acceptor {
  return streamAcceptor(context.buffers.largeReads, (socket) => FirstBytes.take(socket, protocols, context));
}

export class FirstBytes implements SocketListener, PendingHandshake {
  private readonly socket: ClientSocket;
  private readonly protocols: readonly Protocol[];
  private readonly context: FrontEndContext;
  private readonly timer: TimerHandle;
  private readonly startedAtMs: number;
  private bytes: Buffer = Buffer.alloc(0);
  private isDone = false;

  private constructor(socket: ClientSocket, protocols: readonly Protocol[], context: FrontEndContext) {
    this.socket = socket;
    this.protocols = protocols;
    this.context = context;
    this.startedAtMs = context.broker.clock.monotonicMs();
    this.timer = context.timers.after(context.settings.handshakeTimeoutMs, () => socket.destroy());
    context.handshakes.begin(this);
  }

  static take(socket: ClientSocket, protocols: readonly Protocol[], context: FrontEndContext): void {
    socket.listen(new FirstBytes(socket, protocols, context));
  }

  onData(chunk: Buffer): void {
    if (this.isDone) return;
    this.bytes = this.bytes.length === 0 ? chunk : Buffer.concat([this.bytes, chunk]);
    if (this.bytes.length < PROTOCOL_HEADER_BYTES) return;
    const header = this.bytes.subarray(0, PROTOCOL_HEADER_BYTES);
    const protocol = this.protocols.find((known) => known.matches(header));
    const loading = protocol?.load?.() ?? null;
    if (loading !== null) {
      void this.continueAfter(loading);
      return;
    }
    this.finish();
    if (protocol === undefined) this.refuse();
    else this.handOver(protocol, header);
  }

  borrow(): boolean {
    return false;
  }

  onEnd(): void {
    this.socket.destroy();
  }

  onClosed(): void {
    this.finish();
  }

  giveUp(): void {
    this.finish();
    this.socket.destroy();
  }

  private async continueAfter(loading: Promise<unknown>): Promise<void> {
    this.socket.pause();
    try {
      await loading;
    } catch (error) {
      // A fault such as a lack of file descriptors. The next client tries again.
      this.context.log.warning(`the protocol of a client could not be started: ${error}`);
      this.giveUp();
    }
    if (this.isDone) return;
    this.socket.resume();
    this.onData(Buffer.alloc(0));
  }

  private handOver(protocol: Protocol, header: Buffer): void {
    const { broker, settings } = this.context;
    const untilMs = dueMs(broker.clock, this.startedAtMs, settings.handshakeTimeoutMs);
    const leftMs = Math.max(0, untilMs - broker.clock.monotonicMs());
    protocol.serve(this.socket, header, this.bytes.subarray(PROTOCOL_HEADER_BYTES), leftMs);
  }

  private refuse(): void {
    this.socket.write([PREFERRED_HEADER], () => {});
    this.socket.end();
    this.context.timers.after(REFUSAL_LINGER_MS, () => this.socket.destroy());
  }

  private finish(): void {
    if (this.isDone) return;
    this.isDone = true;
    this.timer.cancel();
    this.context.handshakes.end(this);
  }
}
