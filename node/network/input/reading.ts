/**
 * Chooses the buffer for the next read of a socket.
 *
 *   shared  [..n..|            ]   one for all sockets; the receiver borrows the bytes or gets a copy
 *   own     [........n........ ]   used after a read that filled its buffer, unless the socket pauses; the receiver keeps it
 *
 * By default, Node.js allocates 64 KiB for each read, and every 64 MiB of such buffers trigger a garbage collection.
 * Most reads are small, so copying them from a shared buffer is cheaper. Large bodies are copied in any case.
 *
 * A connection that is paused keeps its last read. So a socket needs room for the largest one, or else it leaves its
 * input in the kernel. Two thirds of that room are reserved for sockets that fill a small read.
 */

import type { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { type ReadTarget, readInto } from '../../../cluster/transport/peer/socket/read-into.ts';
import { poison } from '../../../proto/base/bytes/poison.ts';
import { Share } from '../../broker/base/shares.ts';

export interface ReadTaker {
  onData(chunk: Buffer): void;
  /** See SocketListener. */
  borrow(chunk: Buffer): boolean;
  /** True while the taker does not process its input. */
  readonly isKeeping?: boolean;
}

export const SMALL_READ_BYTES = 4 * 1024;
/** The default read size of Node.js. */
const READ_BYTES = 64 * 1024;
/** Read size for large bodies. It needs few system calls and still fits into the CPU cache. */
const LENT_READ_BYTES = 256 * 1024;
/** The room for one socket with large reads. Half of it stands for the small reads of the sockets that get no room. */
const READER_BYTES = 2 * LENT_READ_BYTES;

/** All sockets can share this buffer, because each read is processed synchronously. */
const shared = Buffer.allocUnsafeSlow(LENT_READ_BYTES);
const sharedForAll = shared.subarray(0, READ_BYTES);
const sharedSmall = shared.subarray(0, SMALL_READ_BYTES);

export class Reading implements ReadTarget {
  private readonly socket: Socket;
  private readonly taker: ReadTaker;
  private readonly large: Share;
  private next: Buffer = sharedSmall;

  /**
   * Starts reading from a socket and passes its bytes to `taker`.
   * @param socket from a server with `pauseOnConnect`
   */
  constructor(socket: Socket, taker: ReadTaker, large = new Share(null)) {
    this.socket = socket;
    this.taker = taker;
    this.large = large;
    if (!readInto(socket, this)) socket.on('data', (chunk: Buffer) => taker.onData(chunk));
    socket.resume();
  }

  get isLarge(): boolean {
    return this.next !== sharedSmall;
  }

  nextBuffer(): Buffer {
    return this.next;
  }

  onRead(bytes: number, read: Buffer): boolean {
    const { taker, large, socket } = this;
    const chunk = read.subarray(0, bytes);
    const isBusy = bytes >= SMALL_READ_BYTES;
    if (!this.isLarge && large.roomBytes > READER_BYTES + (isBusy ? 0 : 2 * large.bytes)) {
      large.add(READER_BYTES);
      this.next = sharedForAll;
    } else if (!isBusy && large.roomBytes < 2 * large.bytes && taker.isKeeping !== true) this.end();
    const isLent = taker.borrow(chunk);
    if (isLent) poison(chunk);
    else taker.onData(read.buffer !== shared.buffer && bytes * 2 >= read.length ? chunk : copyOf(chunk));
    if (!this.isLarge) return true;
    if (isLent) this.next = shared;
    else this.next = bytes === read.length && !socket.isPaused() ? Buffer.allocUnsafeSlow(READ_BYTES) : sharedForAll;
    return true;
  }

  /** Ends the large reads. Call it when the socket has closed. */
  end(): void {
    if (this.isLarge) this.large.add(-READER_BYTES);
    this.next = sharedSmall;
  }
}

/** Lets a paused stream flow as soon as it gets a listener for 'data', as a new stream does. */
export function flowWhenRead(paused: Readable): void {
  // Node.js documents this property only for reading.
  if (Reflect.set(paused, 'readableFlowing', null)) return;
  paused.on('newListener', (event) => event === 'data' && paused.resume());
}

function copyOf(chunk: Buffer): Buffer {
  const copy = Buffer.allocUnsafeSlow(chunk.length);
  chunk.copy(copy);
  return copy;
}
