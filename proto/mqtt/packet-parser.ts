/**
 * Splits the byte stream of one MQTT client into packets. Knows neither sockets nor sessions.
 *
 * Source: MQTT 5.0 §2.1.
 */
import { ChunkParser } from '../base/bytes/chunk-parser.ts';
import { MqttError, malformed, ReasonCode } from './errors.ts';
import { PacketDecoder, type PacketSink } from './packet-decoder.ts';
import { type ProtocolVersion, type PublishView, packetName } from './packets.ts';

export type { PacketSink };

export class PacketParser extends ChunkParser {
  /** Largest packet, including its fixed header. A change applies from the next packet on. */
  packetBytesMax: number;
  private readonly decoder: PacketDecoder;

  /** @param isStrict see `FieldReader` */
  constructor(sink: PacketSink, packetBytesMax: number, isStrict = true) {
    super();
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

  /** Returns what has arrived of the incomplete packet, if that is a PUBLISH. @throws MqttError */
  peekPublish(): PublishView | null {
    return this.decoder.peekPublish(this.head);
  }

  protected release(): void {
    this.decoder.release();
  }

  /** @throws MqttError */
  protected parsePacket(): void {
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

  private tooLarge(first: number, packetBytes: number): MqttError {
    const message = `${packetName(first >> 4)} has ${packetBytes} bytes, the limit is ${this.packetBytesMax}`;
    return new MqttError(ReasonCode.packetTooLarge, message);
  }
}
