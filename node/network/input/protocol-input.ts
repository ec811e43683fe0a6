/**
 * Passes the bytes of one socket to the parser of a protocol plugin, within the connection's share of a turn.
 *
 * While parsing is stopped, the socket is paused only if more data arrives. Most stops, such as for the login, thus
 * need no system call. The end of the stream is reported after the last packet, because many clients publish and then
 * close without waiting.
 */
import { asNode } from '../../../cluster/transport/stranger.ts';
import { type HolderOwner, MemoryHolder } from '../../broker/front-end/client-memory.ts';
import type { ConnectionCounters } from '../../broker/front-end/front-end.ts';
import type { ClientSocket, SocketListener } from '../client-socket.ts';
import type { FrontEndContext } from '../front-end-context.ts';
import { INPUT_BYTES_PER_TURN, ReadingGate, type ReadingGateOwner, type WaitReason } from './reading-gate.ts';
import { type BodyReader, type BodySource, REASONS, UnfinishedBody } from './unfinished-body.ts';

/** A parser that keeps its input while it is stopped. `push` and `resume` throw if the input is invalid or refused. */
export interface ProtocolParser extends BodySource {
  readonly bufferedBytes: number;
  /** These three are described in `ChunkParser`. */
  readonly gatheredBytes: number;
  readonly awaitsRestore: boolean;
  restore(packet: Buffer): void;
  push(chunk: Buffer): void;
  /** See `ChunkParser`. */
  pushLent?(chunk: Buffer): void;
  stop(): void;
  resume(): void;
}

export interface InputOwner extends HolderOwner, Pick<BodyReader, 'mustWait'> {
  readonly socket: ClientSocket;
  readonly counters: ConnectionCounters;
  fail(error: unknown): void;
  /** Called when the stream has ended, and again whenever parsing has continued after that. */
  onInputEnd(): void;
  onSocketClosed(): void;
}

export class ProtocolInput<Parser extends ProtocolParser> implements SocketListener, ReadingGateOwner {
  readonly parser: Parser;
  readonly gate: ReadingGate;
  /** Why the stream has ended; null while it is open. */
  endCause: string | null = null;
  isReading = true;
  isSocketPaused = false;
  /** Set it if the parser and its sink accept lent chunks. */
  isBorrowing = false;
  /** Monotonic time of the last input. */
  receivedAtMs = 0;
  private readonly context: FrontEndContext;
  private readonly owner: InputOwner;
  /** Replaced at the login. */
  memory: MemoryHolder;
  /** The incomplete packet, and the incomplete message of a WebSocket. Null until they are needed. */
  private packet: UnfinishedBody | null = null;
  private socketMessage: UnfinishedBody | null = null;
  /** The other input: before the parser, and in packets that wait. */
  private unparsedBytes = 0;
  private waitingBytes = 0;
  private isDiscarding = false;
  private readonly addInput = (bytes: number): void => this.memory.add('input', bytes);

  constructor(context: FrontEndContext, parser: Parser, owner: InputOwner) {
    const { broker, inputTurn } = context;
    this.context = context;
    this.owner = owner;
    this.parser = parser;
    this.gate = new ReadingGate(this, broker.turn, broker.clock, inputTurn, owner.socket.stranger);
    this.memory = asNode(() => new MemoryHolder(broker.clientMemory, '', owner));
  }

  /** Null unless the spool holds a body of this connection. Its other pauses are short. */
  get bodyHeldBy(): WaitReason | null {
    const { heldBy } = this.gate;
    return heldBy?.what === REASONS.held ? heldBy : null;
  }

  /** Counts the input for this vhost from now on. */
  enterVhost(vhost: string): void {
    this.releaseMemory();
    this.memory = new MemoryHolder(this.context.broker.clientMemory, vhost, this.owner);
    this.gate.isLoggingIn = false;
  }

  /** Stops after the current packet. @param what shown to operators */
  pause(reason: string, what: string): void {
    this.gate.pauseReading(reason, what, this.context.broker.clock.wallMs());
  }

  resume(reason: string): void {
    this.gate.resumeReading(reason);
  }

  /** Sets the bytes of parsed packets that wait. This may end the connection. */
  setWaitingBytes(bytes: number): void {
    const addedBytes = bytes - this.waitingBytes;
    this.waitingBytes = bytes;
    this.count(addedBytes);
  }

  /** Ignores all further input. It is still read, because unread input makes the kernel reset the connection. */
  discard(): void {
    this.isDiscarding = true;
    this.parser.stop();
    this.releaseMemory();
    this.setSocketPaused(false);
  }

  onData(chunk: Buffer): void {
    if (this.isDiscarding) return;
    this.owner.counters.receivedBytes += chunk.length;
    this.gate.count(chunk.length);
    if (!this.isReading) this.setSocketPaused(true);
    this.parse(chunk);
  }

  onBuffered(bytes: number): void {
    if (this.gate.isLoggingIn || this.isDiscarding) this.setWaitingBytes(bytes);
    else (this.socketMessage ??= this.newBody('socket', null)).setBytes(bytes);
  }

  borrow(chunk: Buffer): boolean {
    if (this.isDiscarding || !this.isBorrowing || !this.isReading) return this.isDiscarding;
    if (this.packet?.file) return false; // a lent chunk is larger, and would wait for the disk
    this.owner.counters.receivedBytes += chunk.length;
    // The first byte begins the turn. The others count afterwards, because a stopped parser would have to copy them.
    this.gate.count(1);
    this.parse(chunk, true);
    if (this.isDiscarding) return true;
    this.gate.count(chunk.length - 1);
    if (chunk.length >= INPUT_BYTES_PER_TURN) this.setSocketPaused(true);
    return true;
  }

  onEnd(): void {
    this.endCause ??= 'closed by the client without DISCONNECT';
    this.gate.hurry();
    this.owner.onInputEnd();
  }

  onClosed(cause: string): void {
    this.endCause ??= cause;
    this.gate.hurry();
    this.owner.onSocketClosed();
    this.owner.onInputEnd();
  }

  stopReading(): void {
    this.isReading = false;
    this.parser.stop();
  }

  goOnReading(): void {
    if (this.isDiscarding) return;
    this.isReading = true;
    this.parse(null);
    if (this.endCause !== null) this.owner.onInputEnd();
    // A paused socket does not report its end, so it is also read while the last packet waits.
    else if (this.isReading || this.parser.bufferedBytes === 0) this.setSocketPaused(false);
  }

  /** @param chunk null to continue with the buffered input */
  private parse(chunk: Buffer | null, isLent = false): void {
    this.receivedAtMs = this.context.broker.clock.monotonicMs();
    try {
      if (chunk === null) this.parser.resume();
      else if (isLent) this.parser.pushLent!(chunk);
      else this.parser.push(chunk);
    } catch (error) {
      // Expected: an invalid packet or a refusal. `fail` rethrows any other error, because that is a bug.
      this.owner.fail(error);
    }
    if (!this.isDiscarding) this.countInput();
  }

  private countInput(): void {
    const { parser } = this;
    if (parser.gatheredBytes > 0 && !this.gate.isLoggingIn) this.packet ??= this.newBody('packet', parser);
    const { packet } = this;
    if (!parser.awaitsRestore) packet?.setBytes(parser.gatheredBytes);
    else if (packet!.onRead === null) void packet!.readBack().then((whole) => whole && parser.restore(whole));
    const addedBytes = parser.bufferedBytes - (packet?.bytes ?? 0) - this.unparsedBytes;
    this.unparsedBytes += addedBytes;
    this.count(addedBytes);
  }

  /** This may refuse another connection. */
  private count(bytes: number): void {
    if (bytes !== 0) asNode(this.addInput, bytes);
  }

  /** The socket pauses at once, because each further read would take memory. */
  newBody(name: string, source: BodySource | null, asked: Pick<BodyReader, 'mustWait'> = this.owner): UnfinishedBody {
    const pause = (reason: string, what: string): void => {
      this.pause(reason, what);
      this.setSocketPaused(true);
    };
    return new UnfinishedBody(
      this.context.spool,
      this.memory,
      { pause, resume: (it) => this.resume(it), mustWait: (bytes) => asked.mustWait(bytes) },
      name,
      source,
    );
  }

  private releaseMemory(): void {
    this.packet?.release();
    this.socketMessage?.release();
    this.packet = this.socketMessage = null;
    this.unparsedBytes = this.waitingBytes = 0;
    asNode(() => this.memory.end());
  }

  private setSocketPaused(isPaused: boolean): void {
    if (isPaused === this.isSocketPaused) return;
    this.isSocketPaused = isPaused;
    if (isPaused) this.owner.socket.pause();
    else this.owner.socket.resume();
  }
}
