/**
 * A frame for another node that consists of two buffers. The link copies both into its message, so large content that
 * goes to several nodes needs no frame of its own for each one. The receiver gets an ordinary frame, unless it ends with a piece.
 */

/** A shorter part of a body is no piece. Remembering it would cost more than sending it again. */
export const PIECE_BYTES_MIN = 16 * 1024;

export class SplitFrame {
  /** Begins with the kind and the version. */
  readonly head: Buffer;
  /** It may be shared, and must never change. */
  readonly rest: Buffer;
  readonly length: number;
  /** The size of the piece at the end of `rest`, or 0. A link may remember a piece, and send its id instead. */
  readonly pieceBytes: number;

  /** @param partBytes the size of a body's part at the end of `rest`. The head and the bytes before it must be short */
  constructor(head: Buffer, rest: Buffer, partBytes = 0) {
    this.pieceBytes = partBytes < PIECE_BYTES_MIN ? 0 : partBytes;
    this.head = head;
    this.rest = rest;
    this.length = head.length + rest.length;
  }
}

export type OutgoingFrame<Whole extends Uint8Array = Buffer> = Whole | SplitFrame;

/** Returns a buffer that begins with the head of the frame. */
export function headOf<Whole extends Uint8Array>(frame: OutgoingFrame<Whole>): Whole | Buffer {
  return frame instanceof SplitFrame ? frame.head : frame;
}

/** Returns the frame in one buffer, which is a copy only if it was split. */
export function joinFrame<Whole extends Uint8Array>(frame: OutgoingFrame<Whole>): Whole | Buffer {
  return frame instanceof SplitFrame ? Buffer.concat([frame.head, frame.rest]) : frame;
}

/** Copies the bytes of a frame from `start` to `end` into `target`. Hot path. */
export function copyFrame(
  target: Buffer,
  at: number,
  frame: OutgoingFrame<Uint8Array>,
  start: number,
  end: number,
): void {
  if (frame instanceof SplitFrame) {
    const { head, rest } = frame;
    const fromHead = start < head.length ? head.copy(target, at, start, end) : 0;
    if (end > head.length) rest.copy(target, at + fromHead, start + fromHead - head.length, end - head.length);
  } else target.set(end - start === frame.length ? frame : frame.subarray(start, end), at);
}
