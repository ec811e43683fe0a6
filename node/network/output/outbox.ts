/**
 * Collects the output of one socket in pooled buffers, and writes it once at the end of the turn.
 *
 *   pieces: [view of pool buffer][large body, not copied][view of pool buffer]...
 *   buffer: [ ..already in pieces.. | pieceStart ... at ) free ]
 *
 * Three limits apply to the bytes that the kernel has not accepted yet. "Control bytes" are all output other than
 * messages, such as replies and confirms.
 * - Above HIGH_WATER_BYTES in total, the owner pauses its consumers until half of that is left.
 * - Above CONTROL_HIGH_WATER_BYTES of control bytes, the owner stops reading until half of that is left.
 * - Above CONTROL_BYTES_MAX of control bytes, the owner closes the connection.
 *
 * While all sockets together have too much unsent output, the first two limits are much lower. That costs only speed.
 */

import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { pushed } from '../../../proto/base/collections/short-lists.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../../proto/base/time/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { LARGE_BYTES } from '../../broker/base/loans.ts';
import type { ClientSocket } from '../client-socket.ts';
import { type BufferPool, LARGE_BUFFER_BYTES } from './buffer-pool.ts';
import { PacedWrites, type SocketOutput } from './paced-writes.ts';

/** Unsent bytes above which consumers are paused. A fast client reads this much in two to four turns. */
export const HIGH_WATER_BYTES = 512 * 1024;
/** Unsent control bytes above which the client's requests are not read. */
export const CONTROL_HIGH_WATER_BYTES = 1024 * 1024;
/** Both marks are divided by this number while the node has no room for output. */
export const SHORT_DIVISOR = 32;
/** Unsent control bytes above which the connection is closed. */
export const CONTROL_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum number of incomplete writes. Further output is merged, so that small writes do not keep a buffer each. */
const FLIGHTS_MAX = 4;
/** Pieces of at least this size are sent without a copy. For smaller ones, copying is cheaper. */
export const BORROWED_PIECE_BYTES_MIN = 16 * 1024;

export interface OutboxOwner {
  /** Called with false above HIGH_WATER_BYTES, then with true when half of that is left. */
  onOutputFlow(isOpen: boolean): void;
  /** Called with false above CONTROL_HIGH_WATER_BYTES, then with true when half of that is left. */
  onAnswerFlow(isOpen: boolean): void;
  /** Called once above CONTROL_BYTES_MAX. The owner must close the connection. */
  onOutputOverflow(controlBytes: number): void;
  /** Called with the size of each write to the socket. */
  onSent(bytes: number): void;
  /** Counts a large message for the vhost, until the result is called. */
  keepOutput?(message: Message): () => void;
}

/** One write to the socket, from its first byte until it has completed. */
class Flight {
  bytes = 0;
  controlBytes = 0;
  /** Its whole buffers and its borrowed pieces. */
  memoryBytes = 0;
  /** The part of `bytes` that is not in buffers of the pool. */
  borrowedBytes = 0;
  buffers: Buffer[] = [];
  calls: (() => void)[] | null = null;
}

const NO_BYTES = Buffer.alloc(0);

export class Outbox implements Flushable {
  readonly turnStage = TurnStage.sockets;
  isDirty = false;
  readonly pool: BufferPool;
  /** The current buffer. After `reserve`, callers write into it at offset `at`. */
  buffer: Buffer = NO_BYTES;
  at = 0;
  /** All bytes that the kernel has not accepted yet. */
  unsentBytes = 0;
  controlBytes = 0;
  /** Total bytes written to this outbox, including unsent ones. */
  writtenBytes = 0;
  /** False from the high-water mark until half of it is left. */
  isFlowOpen = true;
  isAnswerFlowOpen = true;

  private readonly socket: SocketOutput;
  private readonly turn: TurnQueue;
  private readonly owner: OutboxOwner;
  private pieceStart = 0;
  private pieces: Buffer[] = [];
  private pending = new Flight();
  private readonly flights = new RingQueue<Flight>();
  private lastCopiedBytes = 0;
  private isFlushDue = false;
  private state: 'open' | 'ending' | 'overflown' | 'closed' = 'open';

  constructor(socket: ClientSocket, pool: BufferPool, turn: TurnQueue, owner: OutboxOwner) {
    this.socket = socket.isTls ? new PacedWrites(socket) : socket;
    this.pool = pool;
    this.turn = turn;
    this.owner = owner;
  }

  /** Reserves `bytes` contiguous bytes at `buffer[at]`. Write them, then call `wrote` or `wroteContent`. */
  reserve(bytes: number): void {
    if (this.at + bytes > this.buffer.length) this.changeBuffer(bytes);
  }

  /** Records that the caller wrote `bytes` bytes of message content at `at`. */
  wroteContent(bytes: number): void {
    this.at += bytes;
    this.count(bytes);
  }

  /** Records that the caller wrote `bytes` control bytes at `at`. */
  wrote(bytes: number): void {
    this.at += bytes;
    this.pending.controlBytes += bytes;
    this.controlBytes += bytes;
    this.count(bytes);
    if (this.isAbove(this.controlBytes, CONTROL_HIGH_WATER_BYTES)) this.checkAnswers();
  }

  /** Copies a small control frame to the output. */
  append(frame: Buffer): void {
    this.reserve(frame.length);
    frame.copy(this.buffer, this.at);
    this.wrote(frame.length);
  }

  /**
   * Appends message content. A large range is not copied, so `bytes` must never change.
   * @param isShared nor is a small one
   */
  appendContent(bytes: Buffer, start: number, end: number, isShared = false): void {
    const length = end - start;
    if (length === 0) return;
    if (length >= BORROWED_PIECE_BYTES_MIN || isShared) {
      this.sealPiece();
      this.pieces.push(bytes.subarray(start, end));
      this.pending.borrowedBytes += length;
      this.charge(length);
      this.count(length);
      return;
    }
    this.reserve(length);
    bytes.copy(this.buffer, this.at, start, end);
    this.wroteContent(length);
  }

  /** Calls `call` when the output up to the content that was just appended is sent, or discarded. */
  whenSent(call: () => void): void {
    this.pending.calls ??= [];
    this.pending.calls.push(call);
  }

  /** Call it after the body of a message was appended. Hot path. */
  endBody(message: Message): void {
    if (message.bodyBytes > LARGE_BYTES && this.owner.keepOutput) this.whenSent(this.owner.keepOutput(message));
  }

  /** Writes the collected output, unless FLIGHTS_MAX writes are still incomplete. */
  flush(): void {
    if (this.flights.length < FLIGHTS_MAX || this.state !== 'open') this.flushAll();
    else this.isFlushDue = true;
  }

  private flushAll(): void {
    this.isFlushDue = false;
    this.sealPiece();
    if (this.pieces.length === 0) return;
    if (this.buffer.length > 0) this.pending.buffers = pushed(this.pending.buffers, this.buffer);
    const { pieces, pending: flight } = this;
    this.lastCopiedBytes = flight.bytes - flight.borrowedBytes;
    this.buffer = NO_BYTES;
    this.at = 0;
    this.pieceStart = 0;
    this.pieces = [];
    this.pending = new Flight();
    if (this.state === 'closed') this.release(flight);
    else {
      this.flights.push(flight);
      this.owner.onSent(flight.bytes);
      this.socket.write(pieces, this.onWritten);
    }
  }

  /** Sends what was written, then closes the socket. */
  end(): void {
    if (this.state === 'closed' || this.state === 'ending') return;
    this.flushAll();
    this.state = 'ending';
    this.socket.end();
  }

  /** Discards all further output. Call it when the socket has closed. */
  close(): void {
    this.state = 'closed';
  }

  private release(flight: Flight): void {
    for (let i = 0; i < flight.buffers.length; i++) this.pool.give(flight.buffers[i]!);
    if (flight.calls !== null) for (const call of flight.calls) call();
    this.unsentBytes -= flight.bytes;
    this.pool.output.add(-flight.memoryBytes);
    this.controlBytes -= flight.controlBytes;
  }

  /** Completes the oldest write. The socket completes writes in order. */
  private readonly onWritten = (): void => {
    const flight = this.flights.shift();
    if (flight === null) return;
    this.release(flight);
    if (this.isFlushDue) this.turn.markDirty(this);
    if (
      !this.isAnswerFlowOpen &&
      !this.isAbove(2 * this.controlBytes, CONTROL_HIGH_WATER_BYTES) &&
      this.state !== 'closed'
    ) {
      this.isAnswerFlowOpen = true;
      this.owner.onAnswerFlow(true);
    }
    if (this.isFlowOpen || this.isAbove(2 * this.unsentBytes, HIGH_WATER_BYTES) || this.state === 'closed') return;
    this.isFlowOpen = true;
    this.owner.onOutputFlow(true);
  };

  private count(bytes: number): void {
    this.pending.bytes += bytes;
    this.unsentBytes += bytes;
    this.writtenBytes += bytes;
    this.turn.markDirty(this);
    if (!this.isFlowOpen || !this.isAbove(this.unsentBytes, HIGH_WATER_BYTES)) return;
    this.isFlowOpen = false;
    this.owner.onOutputFlow(false);
  }

  private charge(bytes: number): void {
    this.pending.memoryBytes += bytes;
    this.pool.output.add(bytes);
  }

  private isAbove(bytes: number, markBytes: number): boolean {
    return bytes > markBytes || (bytes > markBytes / SHORT_DIVISOR && this.pool.output.isBeyondShare);
  }

  private sealPiece(): void {
    if (this.at > this.pieceStart) this.pieces = pushed(this.pieces, this.buffer.subarray(this.pieceStart, this.at));
    this.pieceStart = this.at;
  }

  private changeBuffer(bytes: number): void {
    this.sealPiece();
    if (this.buffer.length > 0) this.pending.buffers.push(this.buffer);
    const copiedBytes = this.pending.bytes - this.pending.borrowedBytes + bytes;
    const expectedBytes = Math.min(Math.max(this.lastCopiedBytes, copiedBytes), LARGE_BUFFER_BYTES);
    this.buffer = this.pool.take(this.pool.output.isBeyondShare ? bytes : Math.max(bytes, expectedBytes));
    this.charge(this.buffer.length);
    this.at = 0;
    this.pieceStart = 0;
  }

  private checkAnswers(): void {
    if (this.isAnswerFlowOpen) {
      this.isAnswerFlowOpen = false;
      this.owner.onAnswerFlow(false);
    }
    if (this.controlBytes <= CONTROL_BYTES_MAX || this.state !== 'open') return;
    this.state = 'overflown';
    this.owner.onOutputOverflow(this.controlBytes);
  }
}
