/**
 * Types and limits for a waiting channel. A channel waits for one answer at a time, either from the metadata (a
 * promise) or from a queue's leader (`LeaderAsker`). Meanwhile, it buffers a limited amount of incoming
 * frames.
 */
import { ownBytes } from '../../proto/base/bytes/copy-bytes.ts';
import { type Flushable, TurnStage } from '../../proto/base/time/turn-queue.ts';

/** Bytes of frames that one waiting channel keeps. Above this, the whole connection is paused, until `LONG_WAIT_MS`. */
export const KEPT_BYTES_MAX = 256 * 1024;
/** The same limit for the sum of all channels of one connection. */
export const KEPT_BYTES_OF_CONNECTION_MAX = 1024 * 1024;

/** Shared by the channels of a connection. */
export interface KeptBudget {
  bytes: number;
  /** What channels keep beyond `bytes` during a long wait. */
  surplusBytes: number;
}

/** Work that continues in the next turn, so that other clients are served in between. */
export class NextTurn implements Flushable {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  readonly flush: () => void;

  constructor(run: () => void) {
    this.flush = run;
  }
}

export type KeptKind = 'method' | 'header' | 'body' | 'publish';

/** A buffered frame or whole publish. Offsets refer to `bytes`. */
export class KeptFrame {
  readonly kind: KeptKind;
  /** Class id * 65536 + method id. Set only for methods. */
  readonly methodId: number;
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
  /** The ranges of header and body. Set only for publishes. */
  readonly headerStart: number;
  readonly headerEnd: number;
  readonly bodyStart: number;
  readonly bodyEnd: number;

  constructor(
    kind: KeptKind,
    methodId: number,
    bytes: Buffer,
    start: number,
    end: number,
    headerStart = 0,
    headerEnd = 0,
    bodyStart = 0,
    bodyEnd = 0,
  ) {
    this.kind = kind;
    this.methodId = methodId;
    this.bytes = bytes;
    this.start = start;
    this.end = end;
    this.headerStart = headerStart;
    this.headerEnd = headerEnd;
    this.bodyStart = bodyStart;
    this.bodyEnd = bodyEnd;
  }

  /**
   * Approximate memory of this object, its Buffer and its bytes. Including the overhead limits a channel to about 600
   * buffered small methods, so that resuming the channel takes only about 5 ms.
   */
  get keptBytes(): number {
    return 400 + (this.kind === 'publish' ? this.bodyEnd + 1 : this.end) - this.start;
  }
}

/** Keeps a frame. It is copied if it would otherwise keep a much larger chunk alive. */
export function keptRange(kind: KeptKind, methodId: number, bytes: Buffer, start: number, end: number): KeptFrame {
  if (end - start >= bytes.length / 4) return new KeptFrame(kind, methodId, bytes, start, end);
  return new KeptFrame(kind, methodId, ownBytes(bytes, start, end), 0, end - start);
}

/** Keeps a whole publish, whose bytes are [argsStart, bodyEnd + 1). It is copied by the same rule as a frame. */
export function keptPublish(
  bytes: Buffer,
  argsStart: number,
  argsEnd: number,
  headerStart: number,
  headerEnd: number,
  bodyStart: number,
  bodyEnd: number,
): KeptFrame {
  const end = bodyEnd + 1;
  const isCopied = end - argsStart < bytes.length / 4;
  const kept = isCopied ? ownBytes(bytes, argsStart, end) : bytes;
  const from = isCopied ? argsStart : 0;
  return new KeptFrame(
    'publish',
    0,
    kept,
    argsStart - from,
    argsEnd - from,
    headerStart - from,
    headerEnd - from,
    bodyStart - from,
    bodyEnd - from,
  );
}
