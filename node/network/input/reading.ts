/**
 * Chooses the buffer for the next read of a socket.
 *
 *   shared  [..n..|            ]   one for all sockets; the receiver borrows the bytes or gets a copy
 *   own     [........n........ ]   used after a read that filled its buffer; the receiver keeps it
 *
 * By default, Node.js allocates 64 KiB for each read, and every 64 MiB of such buffers trigger a garbage collection.
 * Most reads are small, so copying them from a shared buffer is cheaper. Large bodies are copied in any case.
 *
 * Node.js offers its `onread` option only for outgoing sockets. `withOwnReads` therefore sets the same internal fields
 * on an accepted socket. If this version of Node.js lacks those fields, it falls back to 'data' events.
 */
import { Socket } from 'node:net';

export interface ReadTaker {
  onData(chunk: Buffer): void;
  /** See SocketListener. */
  borrow(chunk: Buffer): boolean;
}

/** The default read size of Node.js. */
const READ_BYTES = 64 * 1024;
/** Read size for large bodies. It needs few system calls and still fits into the CPU cache. */
const LENT_READ_BYTES = 256 * 1024;

/** All sockets can share this buffer, because each read is processed synchronously. */
const shared = Buffer.allocUnsafeSlow(LENT_READ_BYTES);
const sharedForAll = shared.subarray(0, READ_BYTES);

class Reading {
  private readonly taker: ReadTaker;
  private next: Buffer = sharedForAll;

  constructor(taker: ReadTaker) {
    this.taker = taker;
  }

  readonly nextBuffer = (): Buffer => this.next;

  readonly onRead = (bytes: number, buffer: Uint8Array): boolean => {
    const read = buffer as Buffer; // the buffer that `nextBuffer` returned
    const chunk = read.subarray(0, bytes);
    if (this.taker.borrow(chunk)) {
      this.next = shared;
      return true;
    }
    this.next = bytes === read.length ? Buffer.allocUnsafeSlow(READ_BYTES) : sharedForAll;
    const isHandedOver = read.buffer !== shared.buffer && bytes * 2 >= read.length;
    this.taker.onData(isHandedOver ? chunk : copyOf(chunk));
    return true;
  };
}

/** The symbols under which a Socket keeps its `onread`. */
interface Places {
  readonly buffer: symbol;
  readonly callback: symbol;
  readonly nextBuffer: symbol;
}

const places = findPlaces();

/** Returns null if this version of Node.js does not use these symbols. */
function findPlaces(): Places | null {
  const symbols = Object.getOwnPropertySymbols(new Socket());
  const [buffer, callback, nextBuffer] = ['kBuffer', 'kBufferCb', 'kBufferGen'].map((name) =>
    symbols.find(({ description }) => description === name),
  );
  const isFound = buffer !== undefined && callback !== undefined && nextBuffer !== undefined;
  return isFound ? { buffer, callback, nextBuffer } : null;
}

interface ReadingHandle {
  useUserBuffer(buffer: Uint8Array): void;
}

/**
 * Starts reading from a socket and passes its bytes to `taker`.
 * @param accepted a socket from a server with `pauseOnConnect`
 */
export function withOwnReads(accepted: Socket, taker: ReadTaker): void {
  const { _handle: handle } = accepted as Socket & { _handle?: Partial<ReadingHandle> | null };
  if (places === null || typeof handle?.useUserBuffer !== 'function') {
    accepted.on('data', (chunk: Buffer) => taker.onData(chunk));
  } else {
    const reading = new Reading(taker);
    const fields = accepted as Socket & Record<symbol, unknown>;
    fields[places.buffer] = sharedForAll;
    fields[places.callback] = reading.onRead;
    fields[places.nextBuffer] = reading.nextBuffer;
    handle.useUserBuffer(sharedForAll);
  }
  accepted.resume();
}

function copyOf(chunk: Buffer): Buffer {
  const copy = Buffer.allocUnsafeSlow(chunk.length);
  chunk.copy(copy);
  return copy;
}
