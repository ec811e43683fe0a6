/**
 * Splits the byte stream of one MQTT client into packets. Knows neither sockets nor sessions.
 *
 * In: chunks, split anywhere. The parser and its sink take them over, so their buffers must not be reused.
 * Out: calls on the sink, in order. Bytes are copied only if a packet continues in the next chunk.
 *
 *   segment    [......|at ..........)   the bytes being parsed: a chunk, or a completed `gathered`
 *   gathered   [head of a packet|...)   grows with the bytes that arrive, not with the length that was announced
 *   backlog    chunks pushed while the parser is stopped; the front end limits them by `bufferedBytes`
 *
 * Source: MQTT 5.0 §2.1.
 */
import { MqttError, malformed, ReasonCode } from './errors.ts';
import { PacketDecoder, type PacketSink } from './packet-decoder.ts';
import { NO_BYTES, type ProtocolVersion, packetName } from './packets.ts';

export type { PacketSink };

/** An incomplete packet gets a buffer of at most this many times the bytes that have arrived. */
const GROWTH_FACTOR = 4;

export class PacketParser {
  /** Largest packet, including its fixed header. A change applies from the next packet on. */
  packetBytesMax: number;
  private readonly decoder: PacketDecoder;
  private segment = NO_BYTES;
  private at = 0;
  private gathered = NO_BYTES;
  private gatheredBytes = 0;
  /** Size that `gathered` must reach before parsing can continue. */
  private neededBytes = 0;
  private readonly backlog: Buffer[] = [];
  private backlogBytes = 0;
  private isStopped = false;
  private isParsing = false;
  private isBroken = false;

  /** @param isStrict see `FieldReader` */
  constructor(sink: PacketSink, packetBytesMax: number, isStrict = true) {
    this.decoder = new PacketDecoder(sink, isStrict);
    this.packetBytesMax = packetBytesMax;
  }

  /** The version in CONNECT, even if the rest of that packet was invalid. Before CONNECT, it is 4. */
  get version(): ProtocolVersion {
    return this.decoder.version;
  }

  /** The client's Maximum Packet Size, even if the rest of CONNECT was invalid. Null if it could not be read. */
  get answerBytesMax(): number | null {
    return this.decoder.answerBytesMax;
  }

  /** Number of bytes that were pushed and not yet passed to the sink. */
  get bufferedBytes(): number {
    return this.segment.length - this.at + this.gatheredBytes + this.backlogBytes;
  }

  /**
   * Parses a chunk, or keeps it if the parser is stopped.
   * @throws MqttError, and whatever the sink throws. After that, all input is ignored.
   */
  push(chunk: Buffer): void {
    if (this.isBroken || chunk.length === 0) return;
    this.backlog.push(chunk);
    this.backlogBytes += chunk.length;
    this.run();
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
        else if (this.backlog.length > 0) this.takeChunk();
        else break;
      }
    } catch (error) {
      // Every error ends an MQTT connection, whether it is a refusal or a bug.
      this.discard();
      throw error;
    } finally {
      this.isParsing = false;
      if (this.at === this.segment.length) this.setSegment(NO_BYTES);
      this.decoder.release();
    }
  }

  /** Passes on the packet at `at`, or begins to gather it. */
  private parsePacket(): void {
    const { segment, at } = this;
    const first = segment[at]!;
    this.decoder.checkFirstByte(first);
    let start = at + 1;
    let length = 0;
    for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7) {
      if (shift === 28) throw malformed('the remaining length has more than 4 bytes');
      if (start === segment.length) {
        this.gatherRest(start + 1 - at);
        return;
      }
      byte = segment[start++]!;
      if (byte === 0 && shift > 0 && this.version === 5) {
        throw malformed('the remaining length must be encoded in as few bytes as possible');
      }
      length |= (byte & 0x7f) << shift;
    }
    const end = start + length;
    if (end - at > this.packetBytesMax) throw this.tooLarge(first, end - at);
    if (end > segment.length) {
      this.gatherRest(end - at);
      return;
    }
    this.at = end;
    this.decoder.decode(first, segment, start, end);
  }

  /** Makes the oldest chunk the segment, or continues the incomplete packet with it. */
  private takeChunk(): void {
    const chunk = this.backlog[0]!;
    const isGathering = this.gatheredBytes > 0;
    const count = isGathering ? Math.min(chunk.length, this.neededBytes - this.gatheredBytes) : chunk.length;
    if (count < chunk.length) this.backlog[0] = chunk.subarray(count);
    else this.backlog.shift();
    this.backlogBytes -= count;
    if (isGathering) this.gather(chunk, 0, count);
    else this.setSegment(chunk);
  }

  private gatherRest(neededBytes: number): void {
    this.neededBytes = neededBytes;
    this.gather(this.segment, this.at, this.segment.length);
    this.setSegment(NO_BYTES);
  }

  private gather(bytes: Buffer, start: number, end: number): void {
    const totalBytes = this.gatheredBytes + end - start;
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
    this.gatheredBytes = 0;
    this.backlog.length = 0;
    this.backlogBytes = 0;
  }

  private tooLarge(first: number, packetBytes: number): MqttError {
    const message = `${packetName(first >> 4)} has ${packetBytes} bytes, the limit is ${this.packetBytesMax}`;
    return new MqttError(ReasonCode.packetTooLarge, message);
  }
}
