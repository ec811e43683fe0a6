/**
 * Splits a byte stream into packets that begin with their size. A subclass knows the format.
 *
 * In: chunks, split anywhere. The parser and its sink take them over, so their buffers must not be reused (but
 * see `pushLent`).
 * Out: calls on the sink, in order. Bytes are copied only if a packet continues in the next chunk.
 *
 *   segment    [......|at ..........)   the bytes being parsed: a chunk, or a completed `gathered`
 *   gathered   [head of a packet|...)   grows with the bytes that arrive, not with the length that was announced
 *   backlog    chunks pushed while the parser is stopped; the front end limits them by `bufferedBytes`
 */
import { BodyParts } from './body-parts.ts';
import { ownBytes } from './copy-bytes.ts';

const NO_BYTES: Buffer = Buffer.alloc(0);
/** An incomplete packet gets a buffer of at most this many times the bytes that have arrived. */
const GROWTH_FACTOR = 4;
/** This much of a packet stays after `takeParts`, because it names the destination. */
const HEAD_BYTES = 1024;

export abstract class ChunkParser {
  protected segment = NO_BYTES;
  protected at = 0;
  private gathered = NO_BYTES;
  private lent: ArrayBufferLike | null = null;
  /** The bytes of the incomplete packet that `takeParts` would return. */
  gatheredBytes = 0;
  /** The bytes that it has returned. */
  private takenBytes = 0;
  private takenHead = NO_BYTES;
  /** Replaces `gathered` after that, because a growing buffer would need several times the memory. */
  private rest: BodyParts | null = null;
  /** Size that both must reach before parsing can continue. */
  private neededBytes = 0;
  private readonly backlog: Buffer[] = [];
  private backlogBytes = 0;
  private isStopped = false;
  private isParsing = false;
  private isBroken = false;

  /** Moves `at` past the next packet of `segment` and passes it on, or calls `gatherRest` if it is incomplete. */
  protected abstract parsePacket(): void;

  /** Drops the references to parsed input. */
  protected abstract release(): void;

  /** Number of bytes that were pushed and not yet passed to the sink. */
  get bufferedBytes(): number {
    return this.segment.length - this.at + this.takenBytes + this.gatheredBytes + this.backlogBytes;
  }

  /** True if a packet is complete, but its beginning was taken. Parsing continues after `restore`. */
  get awaitsRestore(): boolean {
    return this.takenBytes > 0 && this.takenBytes + this.gatheredBytes === this.neededBytes;
  }

  /** The beginning of the incomplete packet. */
  get head(): Buffer {
    return this.takenBytes > 0 ? this.takenHead : this.gathered.subarray(0, this.gatheredBytes);
  }

  /** Gives away what has arrived of the incomplete packet. */
  takeParts(): Buffer[] {
    this.takenHead = ownBytes(this.head.subarray(0, HEAD_BYTES));
    const parts = this.rest?.takeParts() ?? [this.gathered.subarray(0, this.gatheredBytes)];
    this.rest ??= new BodyParts();
    this.takenBytes += this.gatheredBytes;
    this.gathered = NO_BYTES;
    this.gatheredBytes = 0;
    return parts;
  }

  /** @param packet all that was taken */
  restore(packet: Buffer): void {
    this.takenBytes = 0;
    this.takenHead = NO_BYTES;
    this.rest = null;
    this.setSegment(packet);
  }

  /** The input after the last packet. Use it only if the sink has stopped the parser. */
  get unparsed(): readonly Buffer[] {
    return [this.segment.subarray(this.at), ...this.backlog];
  }

  /**
   * Parses a chunk, or keeps it if the parser is stopped.
   * @throws whatever `parsePacket` throws. After that, all input is ignored.
   */
  push(chunk: Buffer): void {
    if (this.isBroken || chunk.length === 0) return;
    this.backlog.push(chunk);
    this.backlogBytes += chunk.length;
    this.run();
  }

  /** Like `push`, for a chunk that is overwritten after the call. The sink must call `kept` for the bytes that it keeps. */
  pushLent(chunk: Buffer): void {
    this.lent = chunk.buffer;
    try {
      this.push(chunk);
      const { segment, at, backlog } = this;
      if (at < segment.length) this.setSegment(this.kept(segment, at, segment.length));
      if (backlog.length > 0) backlog.push(this.kept(backlog.pop()!));
    } finally {
      this.lent = null;
    }
  }

  /** Returns a range of the input that stays valid. It is a copy if the bytes are lent. */
  kept(bytes: Buffer, start = 0, end = bytes.length): Buffer {
    const range = bytes.subarray(start, end);
    return bytes.buffer === this.lent ? Buffer.from(range) : range;
  }

  /** Passes on no further packet until `resume`. */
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
      while (!this.isStopped) {
        if (this.at < this.segment.length) this.parsePacket();
        else if (this.backlog.length > 0 && !this.awaitsRestore) this.takeChunk();
        else break;
      }
    } catch (error) {
      // Every error ends the connection, whether it is a refusal or a bug.
      this.discard();
      throw error;
    } finally {
      this.isParsing = false;
      if (this.at === this.segment.length) this.setSegment(NO_BYTES);
      this.release();
    }
  }

  /** Makes the oldest chunk the segment, or continues the incomplete packet with it. */
  private takeChunk(): void {
    const chunk = this.backlog[0]!;
    const arrivedBytes = this.takenBytes + this.gatheredBytes;
    const isGathering = arrivedBytes > 0;
    const count = isGathering ? Math.min(chunk.length, this.neededBytes - arrivedBytes) : chunk.length;
    if (count < chunk.length) this.backlog[0] = chunk.subarray(count);
    else this.backlog.shift();
    this.backlogBytes -= count;
    if (isGathering) this.gather(chunk, 0, count);
    else this.setSegment(chunk);
  }

  protected gatherRest(neededBytes: number): void {
    this.neededBytes = neededBytes;
    this.gather(this.segment, this.at, this.segment.length);
    this.setSegment(NO_BYTES);
  }

  private gather(bytes: Buffer, start: number, end: number): void {
    const totalBytes = this.gatheredBytes + end - start;
    if (this.rest !== null) {
      this.rest.add(this.kept(bytes, start, end));
      this.gatheredBytes = totalBytes;
      return;
    }
    if (totalBytes > this.gathered.length) {
      const larger = Buffer.allocUnsafe(Math.min(this.neededBytes, totalBytes * GROWTH_FACTOR));
      this.gathered.copy(larger, 0, 0, this.gatheredBytes);
      this.gathered = larger;
    }
    this.gatheredBytes += bytes.copy(this.gathered, this.gatheredBytes, start, end);
    if (totalBytes < this.neededBytes) return;
    this.setSegment(this.gathered);
    this.gathered = NO_BYTES;
    this.gatheredBytes = 0;
  }

  private setSegment(bytes: Buffer): void {
    this.segment = bytes;
    this.at = 0;
  }

  private discard(): void {
    this.isBroken = true;
    this.setSegment(NO_BYTES);
    this.gathered = NO_BYTES;
    this.gatheredBytes = this.takenBytes = 0;
    this.backlog.length = 0;
    this.backlogBytes = 0;
  }
}
