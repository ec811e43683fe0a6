/**
 * The parts of a connection that protocol plugins have in common: input, output, the time limits, and the ways to close the
 * socket. A subclass handles the packets or frames.
 *
 *   new --> connecting --> running --> ended        (an error ends it in any state)
 *                             \--> leaving --> ended  (the node stops)
 */

import { runFor } from '../../cluster/transport/stranger.ts';
import { dueMs } from '../../proto/base/time/clock.ts';
import type { Message } from '../../proto/entry/message.ts';
import { every, type TimerHandle } from '../base/timers.ts';
import { ConnectionCounters } from '../broker/front-end/front-end.ts';
import type { PendingHandshake } from './accept/handshakes.ts';
import { type ClientSocket, connectionName } from './client-socket.ts';
import type { FrontEndContext } from './front-end-context.ts';
import type { InputOwner, ProtocolInput, ProtocolParser } from './input/protocol-input.ts';
import { resetAfterLastInput } from './last-input.ts';
import { Outbox, type OutboxOwner } from './output/outbox.ts';
import type { LeftInput } from './relay.ts';

/** Time for the client to read the last output and close its side. */
const CLOSE_TIMEOUT_MS = 5000;
/** Error texts can quote the client's input, so they are cut to this length. */
const TEXT_LENGTH_MAX = 1000;

export abstract class ProtocolConnection implements InputOwner, OutboxOwner, PendingHandshake {
  abstract readonly input: ProtocolInput<ProtocolParser>;
  readonly socket: ClientSocket;
  readonly counters = new ConnectionCounters();
  readonly outbox: Outbox;
  state: 'new' | 'connecting' | 'running' | 'leaving' | 'ended' = 'new';
  private readonly node: FrontEndContext;
  /** The time limit of the current state. */
  private timer: TimerHandle | null = null;
  private isSocketClosed = false;
  private vhost = '';

  constructor(node: FrontEndContext, socket: ClientSocket) {
    this.node = node;
    this.socket = socket;
    this.outbox = new Outbox(socket, node.buffers, node.broker.turn, this);
  }

  /** See `BodyReader`. */
  abstract mustWait(bytes: number): boolean | null;
  /** Tells the client the reason and ends the connection. Rethrows the error if it is a bug. */
  abstract fail(cause: unknown): void;
  abstract warn(text: string): void;
  abstract onInputEnd(): void;
  abstract onOutputFlow(isOpen: boolean): void;
  abstract onMemoryRefused(text: string): void;
  /** Called once, when the connection ends. */
  protected abstract release(): void;
  /** Called if the login takes too long. */
  protected abstract onLoginTimeout(): void;
  /** Called if the client has exceeded the limit of `beginRunning`. */
  protected abstract onSilence(): void;

  /** Begins to read. @param loginMs the time limit until `beginRunning` */
  start(loginMs: number): void {
    this.timeLogin(loginMs);
    this.input.gate.isLoggingIn = true;
    this.socket.listen(this.input);
  }

  protected timeLogin(loginMs: number): void {
    this.node.handshakes.begin(this);
    this.setTimer(loginMs, () => this.onLoginTimeout());
  }

  /** Lets the client wait for the node like a new socket, without a time limit. `timeLogin` ends that. */
  protected postponeLogin(): void {
    this.timer?.cancel();
    this.node.handshakes.queue(this);
  }

  get isEnded(): boolean {
    return this.state === 'ended';
  }

  /** True if nothing remains to be done for the client. One that has closed its socket may have sent messages before. */
  get hasLeft(): boolean {
    return this.isEnded || (this.input.endCause !== null && this.input.parser.bufferedBytes === 0);
  }

  /** Sends a packet or frame that is not a message. */
  send(bytes: Buffer): void {
    if (this.isEnded) return;
    this.counters.sentFrames++;
    this.outbox.append(bytes);
  }

  onAnswerFlow(isOpen: boolean): void {
    if (isOpen) this.input.resume('answers');
    else this.input.pause('answers', 'the client does not read its acknowledgements');
  }

  onOutputOverflow(controlBytes: number): void {
    this.drop(`the client does not read: ${controlBytes} bytes of acknowledgements wait for it`);
  }

  onSent(bytes: number): void {
    this.counters.sentBytes += bytes;
  }

  keepOutput(message: Message): () => void {
    return this.node.broker.output.keep({ vhost: this.vhost, connectionName: connectionName(this.socket) }, message);
  }

  onSocketClosed(): void {
    this.isSocketClosed = true;
    this.outbox.close();
    this.input.resume('answers');
    if (this.isEnded) this.timer?.cancel();
  }

  giveUp(reason: string): void {
    this.drop(reason);
  }

  /**
   * Releases the client, sends the remaining output, and closes the socket.
   * @param isClientDone true if no input can follow, so that a plain socket needs no lingering close
   */
  end(isClientDone = false): void {
    if (this.isEnded) return;
    const { socket, outbox } = this;
    this.state = 'ended';
    this.node.handshakes.end(this);
    this.timer?.cancel();
    this.input.discard();
    this.release();
    if (this.isSocketClosed) return;
    if (isClientDone && outbox.unsentBytes === 0 && socket.isWebSocket !== true && !socket.isTls) {
      socket.destroy();
      return;
    }
    this.setTimer(CLOSE_TIMEOUT_MS, () => socket.destroy());
    outbox.end();
  }

  /**
   * Ends the output and the deliveries, because the node stops. Until the socket closes, the protocol takes the messages
   * that need no confirm, and nothing else. See last-input.ts.
   * @param sayWhy sends the last packet or frame
   */
  leave(sayWhy: () => void): void {
    if (this.state === 'leaving' || this.isEnded) return;
    sayWhy();
    if (this.state !== 'running' || this.isSocketClosed) {
      this.end();
      return;
    }
    this.state = 'leaving';
    this.socket.keepReading?.();
    this.outbox.end();
    this.outbox.close();
    this.outbox.isFlowOpen = false;
    this.onOutputFlow(false);
    this.input.resume('answers');
    this.timer?.cancel();
    this.timer = resetAfterLastInput(this.node, this);
  }

  get hasWaitingInput(): boolean {
    return !this.input.isReading;
  }

  /** Ends the connection before its login, without closing the socket. See `Newcomer.handOver`. */
  protected leaveSocket(unparsed: readonly Buffer[]): LeftInput {
    this.isSocketClosed = true;
    this.end();
    return { unparsed, isLast: this.input.endCause !== null };
  }

  /** Completes the login. @param silentMsMax the longest time without input; 0 for no limit */
  protected beginRunning(vhost: string, silentMsMax: number): void {
    this.state = 'running';
    this.vhost = vhost;
    this.input.enterVhost(vhost);
    this.socket.onLoggedIn?.();
    this.node.handshakes.end(this);
    this.timer?.cancel();
    this.timer = null;
    if (silentMsMax > 0) this.watchSilence(silentMsMax, silentMsMax);
  }

  /** Sends heartbeats while there is no other output, so that no silence lasts longer than `intervalMs`. */
  protected whenQuiet(intervalMs: number, sendHeartbeat: () => void): TimerHandle {
    const { outbox } = this;
    let { writtenBytes } = outbox;
    return every(this.node.timers, Math.floor(intervalMs / 2), () => {
      if (outbox.writtenBytes === writtenBytes && outbox.unsentBytes === 0) sendHeartbeat();
      writtenBytes = outbox.writtenBytes;
    });
  }

  /** Closes the socket without an answer. */
  protected drop(reason: string): void {
    this.warn(`dropped: ${reason}`);
    this.outbox.close();
    this.end();
    this.socket.destroy();
  }

  /** Checks that the client sends input in time. The time does not count while the broker has paused the socket. */
  private watchSilence(silentMsMax: number, leftMs: number): void {
    if (leftMs <= 0) {
      this.onSilence();
      return;
    }
    this.setTimer(Math.ceil(leftMs), () => {
      const { clock } = this.node.broker;
      const isHeldBack = this.input.isSocketPaused && this.outbox.isAnswerFlowOpen;
      const nowMs = clock.monotonicMs();
      const sinceMs = isHeldBack ? nowMs : this.input.receivedAtMs;
      this.watchSilence(silentMsMax, dueMs(clock, sinceMs, silentMsMax) - nowMs);
    });
  }

  private setTimer(delayMs: number, run: () => void): void {
    this.timer = this.node.timers.after(delayMs, () => runFor(this.socket.stranger, run));
  }
}

/** Returns a text that may quote the client's input, in a form for logs and error messages. */
export function printable(text: string): string {
  return text.slice(0, TEXT_LENGTH_MAX).replace(/\p{Cc}/gu, '?');
}
