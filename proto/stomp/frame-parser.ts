/**
 * Splits the byte stream of one STOMP client into frames. Knows neither sockets nor destinations.
 *
 * In: chunks, split anywhere. The parser and its sink take them over, so their buffers must not be reused.
 * Out: one `onFrame` per frame, in order. Line ends between frames are heart-beats and are skipped.
 *
 *   bytes  [ parsed | head \n | body \0 | next frames ... | free ]
 *                   ^at       ^at + headBytes             ^end
 *
 * `bytes` is a chunk, or a buffer of the parser if a frame continues in the next chunk. That buffer grows with the bytes
 * that arrive, not with the announced length. Bytes before `end` never change.
 *
 * Source: STOMP 1.2, "Augmented BNF".
 */
import { renewOwnBytes } from '../base/bytes/copy-bytes.ts';
import { equalsRange } from '../base/bytes/equals-range.ts';
import { malformed, StompError } from './errors.ts';
import { decodeHead, type FrameHead, type StompVersion } from './frame-head.ts';

/**
 * Maximum size of the command and headers together. As AMQP properties, they must fit into a frame of the default size.
 */
export const HEAD_BYTES_MAX = 64 * 1024;
/** A longer head is not remembered for the next frame. */
const REPEATED_HEAD_BYTES_MAX = 1024;
/** An incomplete frame gets a buffer of at most this many times the bytes that have arrived. */
const GROWTH_FACTOR = 2;

const NUL = 0x00;
const LF = 0x0a;
const CR = 0x0d;
const NO_BYTES = Buffer.alloc(0);

export interface FrameSink {
  /** `bytes[start, end)` is the body. It stays valid, but keeps a larger buffer in memory. */
  onFrame(head: FrameHead, bytes: Buffer, start: number, end: number): void;
}

export class FrameParser {
  private readonly sink: FrameSink;
  private frameBytesMax: number;
  private version: StompVersion | null = null;
  private bytes: Buffer = NO_BYTES;
  private at = 0;
  private end = 0;
  /** The head of the current frame, once it is complete. */
  head: FrameHead | null = null;
  private headBytes = 0;
  /** Bytes of the current frame that were searched for the end of its head or body. */
  private searchedBytes = 0;
  /** Bytes of the current frame that `takeParts` has returned. They precede `at`. */
  private takenBytes = 0;
  /** True if that frame is complete. Parsing continues after `restore`. */
  awaitsRestore = false;
  private restored: Buffer | null = null;
  private lastHead: FrameHead | null = null;
  private lastHeadBytes: Buffer = NO_BYTES;
  private isStopped = false;
  private isParsing = false;
  private isBroken = false;

  /** @param frameBytesMax the largest frame until `agree` is called */
  constructor(sink: FrameSink, frameBytesMax: number) {
    this.sink = sink;
    this.frameBytesMax = frameBytesMax;
  }

  /** Number of bytes that were pushed and not yet passed to the sink. */
  get bufferedBytes(): number {
    return (this.restored?.length ?? this.takenBytes) + this.end - this.at;
  }

  /** The bytes of the incomplete frame that `takeParts` would return. */
  get gatheredBytes(): number {
    return this.head === null ? 0 : this.searchedBytes;
  }

  /** Gives away what has arrived of the incomplete frame. */
  takeParts(): Buffer[] {
    const { bytes, at, end, gatheredBytes } = this;
    const rest = Buffer.from(bytes.subarray(at + gatheredBytes, end));
    this.setBytes(rest, rest.length);
    this.takenBytes += gatheredBytes;
    this.searchedBytes = 0;
    return [bytes.subarray(at, at + gatheredBytes)];
  }

  /** @param frame all that was taken */
  restore(frame: Buffer): void {
    this.restored = frame;
    this.awaitsRestore = false;
    this.takenBytes = 0;
  }

  /** The input after the last frame. */
  get unparsed(): readonly Buffer[] {
    return [this.bytes.subarray(this.at, this.end)];
  }

  /** Sets the version and the size limit for the frames after the login. */
  agree(version: StompVersion, frameBytesMax: number): void {
    this.version = version;
    this.frameBytesMax = frameBytesMax;
    this.lastHead = null;
  }

  /**
   * Parses a chunk, or keeps it if the parser is stopped.
   * @throws StompError, and whatever the sink throws. After that, all input is ignored.
   */
  push(chunk: Buffer): void {
    if (this.isBroken) return;
    if (this.at < this.end) this.append(chunk);
    else this.setBytes(chunk, chunk.length);
    this.run();
  }

  /** Passes on no further frame until `resume`. */
  stop(): void {
    this.isStopped = true;
  }

  /** @throws as `push` */
  resume(): void {
    this.isStopped = false;
    this.run();
  }

  private run(): void {
    if (this.isParsing) return;
    this.isParsing = true;
    try {
      while (!this.isStopped && this.parseFrame()) {
        // Each round passes on one frame.
      }
    } catch (error) {
      // Any error here is fatal, because the sink itself handles the errors that leave the connection open.
      this.isBroken = true;
      this.head = null;
      this.takenBytes = 0;
      this.at = this.end;
      throw error;
    } finally {
      this.isParsing = false;
      if (this.at === this.end) this.setBytes(NO_BYTES, 0);
    }
  }

  /** Parses one frame. Returns false if the frame is incomplete. */
  private parseFrame(): boolean {
    this.head ??= this.parseHead();
    const { head, bytes, restored } = this;
    if (head === null || this.awaitsRestore) return false;
    if (restored !== null) {
      this.head = this.restored = null;
      this.sink.onFrame(head, restored, this.headBytes, restored.length - 1);
      return true;
    }
    const frameStart = this.at - this.takenBytes;
    const bodyStart = frameStart + this.headBytes;
    const bodyEnd = head.contentLength < 0 ? this.findNul(bodyStart) : bodyStart + head.contentLength;
    if (bodyEnd - frameStart >= this.frameBytesMax) throw this.tooLarge();
    this.searchedBytes = Math.min(this.end, bodyEnd + 1) - this.at;
    if (bodyEnd >= this.end) return false;
    if (bytes[bodyEnd] !== NUL) throw malformed(`expected NUL after the ${head.contentLength} bytes of content-length`);
    this.awaitsRestore = this.takenBytes > 0;
    if (this.awaitsRestore) return false;
    this.at = bodyEnd + 1;
    this.head = null;
    this.searchedBytes = 0;
    this.sink.onFrame(head, bytes, bodyStart, bodyEnd);
    return true;
  }

  private parseHead(): FrameHead | null {
    const { bytes, end, lastHeadBytes } = this;
    while (this.at < end && (bytes[this.at] === LF || bytes[this.at] === CR || bytes[this.at] === NUL)) this.at++;
    const { at } = this;
    const repeatedEnd = at + lastHeadBytes.length;
    if (this.lastHead !== null && repeatedEnd <= end && equalsRange(lastHeadBytes, bytes, at, repeatedEnd)) {
      this.headBytes = lastHeadBytes.length;
      return this.lastHead;
    }
    const headEnd = this.findHeadEnd();
    if (headEnd < 0) return null;
    const head = decodeHead(bytes, at, headEnd - (bytes[headEnd - 2] === CR ? 2 : 1), this.version);
    this.headBytes = headEnd - at;
    this.remember(head);
    return head;
  }

  /** Returns the offset after the empty line, or -1. */
  private findHeadEnd(): number {
    const { bytes, at } = this;
    const bytesMax = Math.min(HEAD_BYTES_MAX, this.frameBytesMax);
    const end = Math.min(this.end, at + bytesMax);
    for (let i = at + this.searchedBytes; i < end; i++) {
      const byte = bytes[i]!;
      if (byte > LF) continue;
      if (byte === NUL) throw malformed('NUL in the headers, expected an empty line before the end of the frame');
      if (byte === LF && (bytes[i - 1] === LF || (bytes[i - 1] === CR && bytes[i - 2] === LF))) return i + 1;
    }
    this.searchedBytes = end - at;
    if (end - at < bytesMax) return -1;
    throw malformed(`the headers of a frame are too long, expected an empty line within ${bytesMax} bytes`);
  }

  /** Returns the offset of the NUL after the body, or `end`. */
  private findNul(bodyStart: number): number {
    const { bytes, at, end } = this;
    const filled = end === bytes.length ? bytes : bytes.subarray(0, end);
    const found = filled.indexOf(NUL, Math.max(bodyStart, at + this.searchedBytes));
    return found < 0 ? end : found;
  }

  /**
   * Keeps a head that the next frame may repeat. Only the head of a SEND without a receipt is likely to be repeated.
   */
  private remember(head: FrameHead): void {
    const { at, headBytes } = this;
    if (head.command !== 'SEND' || head.headers.has('receipt') || headBytes > REPEATED_HEAD_BYTES_MAX) return;
    this.lastHead = head;
    this.lastHeadBytes = renewOwnBytes(this.lastHeadBytes, this.bytes, at, at + headBytes);
  }

  private append(chunk: Buffer): void {
    if (this.end + chunk.length > this.bytes.length) {
      const restBytes = this.end - this.at;
      const larger = Buffer.allocUnsafe(Math.max(restBytes + chunk.length, restBytes * GROWTH_FACTOR));
      this.bytes.copy(larger, 0, this.at, this.end);
      this.setBytes(larger, restBytes);
    }
    this.end += chunk.copy(this.bytes, this.end);
  }

  private setBytes(bytes: Buffer, end: number): void {
    this.bytes = bytes;
    this.at = 0;
    this.end = end;
  }

  private tooLarge(): StompError {
    const setting = this.version === null ? 'before the login' : '(stomp.max_frame_size)';
    return new StompError('Frame too big', `expected a frame of at most ${this.frameBytesMax} bytes ${setting}`, true);
  }
}
