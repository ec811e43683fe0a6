/**
 * Decodes the complete packets of one client and calls the sink. PUBLISH and its acknowledgements allocate
 * nothing unless they have properties other than a topic alias. The only state is what CONNECT determines: it
 * comes first and only once, and it sets the version and the size of answers.
 *
 * Source: MQTT 5.0 §2.1, §3.3 to §3.7.
 */
import {
  readConnect,
  readConnectHeader,
  readProtocol,
  readReason,
  readReasonPacket,
  readSubscribe,
  readUnsubscribe,
  twoBits,
} from './control-packets.ts';
import { hexByte, MqttError, malformed, protocolError } from './errors.ts';
import { FieldReader } from './fields.ts';
import {
  type AckType,
  type ControlPacket,
  NO_BYTES,
  PACKET_BYTES_MAX,
  PacketType,
  type ProtocolVersion,
  PublishView,
  packetName,
} from './packets.ts';
import { NO_MQTT_PROPERTIES, readProperties, TOPIC_ALIAS_ID } from './properties.ts';

export interface PacketSink {
  /** The sink may keep `view.bytes`, and may overwrite the bytes of this packet. */
  onPublish(view: PublishView): void;
  onAck(type: AckType, packetId: number, reasonCode: number): void;
  onPacket(packet: ControlPacket): void;
}

const PINGREQ: ControlPacket = { type: 'pingreq' };
const SERVER_TYPES: readonly number[] = [
  PacketType.connack,
  PacketType.suback,
  PacketType.unsuback,
  PacketType.pingresp,
];
/** The reason codes of PUBACK and PUBREC (§3.4.2.1), and of PUBREL and PUBCOMP (§3.6.2.1). */
const RECEIPT_REASONS = [0x00, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99];
const RELEASE_REASONS = [0x00, 0x92];

export class PacketDecoder {
  version: ProtocolVersion = 4;
  answerBytesMax: number | null = null;
  private hasConnect = false;
  private readonly sink: PacketSink;
  private readonly reader: FieldReader;
  private readonly view = new PublishView();

  constructor(sink: PacketSink, isStrict: boolean) {
    this.sink = sink;
    this.reader = new FieldReader(NO_BYTES, 0, 0, isStrict);
  }

  /** Checks type and flags, so that an invalid packet is refused before the rest of it arrives. @throws MqttError */
  checkFirstByte(first: number): void {
    const type = first >> 4;
    if (!this.hasConnect && type !== PacketType.connect) {
      throw protocolError(`expected CONNECT, but the first byte is ${hexByte(first)} (${packetName(type)})`);
    }
    if (type === PacketType.publish || first === PacketType.puback << 4) return;
    if (type === PacketType.connect && this.hasConnect) throw protocolError('CONNECT must be sent only once');
    if (type === 0 || (type === PacketType.auth && this.version < 5))
      throw malformed(`packet type ${type} is reserved`);
    if (SERVER_TYPES.includes(type)) throw protocolError(`a client must not send ${packetName(type)}`);
    const flags =
      type === PacketType.pubrel || type === PacketType.subscribe || type === PacketType.unsubscribe ? 2 : 0;
    if ((first & 0x0f) !== flags && (this.hasReservedFlags || !this.hasConnect)) {
      throw malformed(`the flags of ${packetName(type)} are ${first & 0x0f}, expected ${flags}`);
    }
  }

  /** Decodes the packet whose fixed header ends at `start`. @throws MqttError, and whatever the sink throws. */
  decode(first: number, bytes: Buffer, start: number, end: number): void {
    const { reader } = this;
    reader.bytes = bytes;
    reader.at = start;
    reader.end = end;
    const type = first >> 4;
    switch (type) {
      case PacketType.publish:
        this.sink.onPublish(this.readPublish(first));
        break;
      case PacketType.puback:
      case PacketType.pubrec:
        this.decodeAck(type, RECEIPT_REASONS);
        break;
      case PacketType.pubrel:
      case PacketType.pubcomp:
        this.decodeAck(type, RELEASE_REASONS);
        break;
      default:
        this.sink.onPacket(this.readControlPacket(type));
    }
  }

  /** Reads a PUBLISH up to its payload, without a call of the sink. Null for other packets. @throws MqttError */
  peekPublish(head: Buffer): PublishView | null {
    const { reader } = this;
    if (head.length === 0 || head[0]! >> 4 !== PacketType.publish) return null;
    reader.bytes = head;
    reader.at = head.findIndex((byte, at) => at > 0 && byte < 0x80) + 1; // after the remaining length
    reader.end = head.length;
    return this.readPublish(head[0]!);
  }

  /** Drops the references to the last packet, so that an idle connection does not keep its chunk in memory. */
  release(): void {
    this.reader.bytes = NO_BYTES;
    this.view.bytes = NO_BYTES;
    this.view.properties = NO_MQTT_PROPERTIES;
  }

  /** MQTT 3.1 does not reserve the flags; its clients set DUP when they repeat a packet. */
  private get hasReservedFlags(): boolean {
    return this.version > 3 && this.reader.isStrict;
  }

  private readPublish(first: number): PublishView {
    const { reader, view } = this;
    view.bytes = reader.bytes;
    view.qos = twoBits(first >> 1, 'QoS of PUBLISH', malformed);
    view.isRetain = (first & 1) !== 0;
    view.isDup = (first & 8) !== 0;
    if (view.isDup && view.qos === 0 && this.hasReservedFlags) throw malformed('PUBLISH with QoS 0 must not set DUP');
    view.topicStart = reader.take(reader.u16('topic'), 'topic');
    view.topicEnd = reader.at;
    view.packetId = view.qos === 0 ? 0 : reader.packetId();
    if (view.qos === 2 && view.packetId === 0) throw protocolError('PUBLISH with QoS 2 has the packet identifier 0');
    if (this.version === 5) this.readPublishProperties();
    if (view.topicStart === view.topicEnd && view.topicAlias === 0 && (reader.isStrict || this.version === 5)) {
      throw protocolError('PUBLISH has neither a topic nor a topic alias');
    }
    view.payloadStart = reader.at;
    view.payloadEnd = reader.end;
    return view;
  }

  private readPublishProperties(): void {
    const { reader, view } = this;
    const { bytes, at } = reader;
    const isOnlyAlias = at + 4 <= reader.end && bytes[at] === 3 && bytes[at + 1] === TOPIC_ALIAS_ID;
    view.topicAlias = isOnlyAlias ? (bytes[at + 2]! << 8) | bytes[at + 3]! : 0;
    if (view.topicAlias > 0) {
      view.properties = NO_MQTT_PROPERTIES;
      reader.at += 4;
    } else {
      view.properties = readProperties(reader, 'publish');
      view.topicAlias = view.properties.topicAlias ?? 0;
    }
  }

  private decodeAck(type: AckType, reasons: readonly number[]): void {
    const { reader } = this;
    const packetId = reader.packetId();
    const reasonCode = readReason(reader, this.version, reasons);
    if (this.version === 5 && reader.hasMore) readProperties(reader, 'ack');
    reader.expectEnd();
    this.sink.onAck(type, packetId, reasonCode);
  }

  private readControlPacket(type: number): ControlPacket {
    try {
      const packet = this.readFields(type);
      this.reader.expectEnd();
      return packet;
    } catch (error) {
      // Add the name of the packet to the text of a refusal.
      throw error instanceof MqttError
        ? new MqttError(error.reasonCode, `${packetName(type)}: ${error.message}`)
        : error;
    }
  }

  private readFields(type: number): ControlPacket {
    const { reader, version } = this;
    switch (type) {
      case PacketType.connect: {
        const protocol = readProtocol(reader);
        this.version = protocol.version;
        this.hasConnect = true;
        const header = readConnectHeader(reader, protocol.version);
        this.answerBytesMax = header.properties.maximumPacketSize ?? PACKET_BYTES_MAX;
        return readConnect(reader, protocol, header);
      }
      case PacketType.subscribe:
        return readSubscribe(reader, version);
      case PacketType.unsubscribe:
        return readUnsubscribe(reader, version);
      case PacketType.pingreq:
        return PINGREQ;
      default:
        return readReasonPacket(reader, version, type === PacketType.auth ? 'auth' : 'disconnect');
    }
  }
}
