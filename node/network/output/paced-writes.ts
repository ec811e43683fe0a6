/**
 * Gives large output to a TLS socket in slices. The socket encrypts all that it gets at once, so each client of a large
 * message would otherwise take a copy of it until it has read it.
 */
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import type { ClientSocket } from '../client-socket.ts';

/** Maximum size of one write. */
export const SLICE_BYTES = 1024 * 1024;

export type SocketOutput = Pick<ClientSocket, 'write' | 'end'>;

export class PacedWrites implements SocketOutput {
  private readonly socket: SocketOutput;
  /** The first one is being written. Only the last slice of a write has its callback. */
  private readonly slices = new RingQueue<{ readonly pieces: Buffer[]; onWritten: (() => void) | null }>();
  private isEnding = false;

  constructor(socket: SocketOutput) {
    this.socket = socket;
  }

  write(pieces: readonly Buffer[], onWritten: () => void): void {
    const { slices } = this;
    const isIdle = slices.length === 0;
    let bytes = 0;
    for (const piece of pieces) bytes += piece.length;
    if (isIdle && bytes <= SLICE_BYTES) {
      this.socket.write(pieces, onWritten);
      return;
    }
    let room = 0;
    for (const piece of pieces) {
      for (let at = 0; at < piece.length;) {
        if (room === 0) {
          slices.push({ pieces: [], onWritten: null });
          room = SLICE_BYTES;
        }
        const part = piece.subarray(at, at + room);
        slices.peekLast()!.pieces.push(part);
        at += part.length;
        room -= part.length;
      }
    }
    slices.peekLast()!.onWritten = onWritten;
    if (isIdle) this.next();
  }

  end(): void {
    this.isEnding = true;
    if (this.slices.length === 0) this.socket.end();
  }

  private next(): void {
    const slice = this.slices.peek();
    if (slice !== null) this.socket.write(slice.pieces, this.onSliceWritten);
    else if (this.isEnding) this.socket.end();
  }

  private readonly onSliceWritten = (): void => {
    const { onWritten } = this.slices.shift()!;
    this.next();
    onWritten?.();
  };
}
