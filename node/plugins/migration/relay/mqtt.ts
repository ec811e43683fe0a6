/** Repeats the CONNECT of an MQTT client on the old broker. Source: MQTT 5.0 §3.1 and §3.2. */
import { ByteWriter } from '../../../../proto/base/byte-writer.ts';
import { MqttError, ReasonCode } from '../../../../proto/mqtt/errors.ts';
import { FIELD_BYTES_MAX, varintBytes, writeVarint } from '../../../../proto/mqtt/fields.ts';
import { disconnectPacket } from '../../../../proto/mqtt/packet-writer.ts';
import { type Connect, PacketType } from '../../../../proto/mqtt/packets.ts';
import { encodeMqttProperties, type MqttProperties } from '../../../../proto/mqtt/properties.ts';
import { SHUTDOWN_TEXT } from '../../../broker/front-end.ts';
import type { MqttGreeting } from '../../../network/relay.ts';
import type { PasswordCredentials } from './amqp.ts';
import type { Dialect } from './dialect.ts';
import { MqttFrameEnds } from './frame-ends.ts';
import { Unreachable, type Upstream } from './upstream.ts';

const VERSIONS = { 3: ['3-1', 'mqtt310'], 4: ['3-1-1', 'mqtt311'], 5: ['5-0', 'mqtt50'] } as const;
/** By the return code of CONNACK before MQTT 5. */
const REASON_CODES = [
  ReasonCode.success,
  ReasonCode.unsupportedProtocolVersion,
  ReasonCode.clientIdNotValid,
  ReasonCode.serverUnavailable,
  ReasonCode.badUsernameOrPassword,
  ReasonCode.notAuthorized,
];

export class MqttDialect implements Dialect {
  readonly label: string;
  readonly clientName: string | null;
  readonly status: Dialect['status'];
  private readonly greeting: MqttGreeting;
  private readonly credentials: PasswordCredentials;

  constructor(greeting: MqttGreeting, credentials: PasswordCredentials) {
    const { version, clientId, keepAliveSeconds } = greeting.connect;
    const [name, label] = VERSIONS[version];
    this.greeting = greeting;
    this.credentials = credentials;
    this.label = label;
    this.clientName = clientId || null;
    const clientProperties = { client_id: clientId };
    this.status = { protocol: `MQTT ${name}`, clientProperties, heartbeatSeconds: keepAliveSeconds };
  }

  frameEnds(): MqttFrameEnds {
    return new MqttFrameEnds();
  }

  async greet(upstream: Upstream): Promise<readonly Buffer[]> {
    const connect = this.connectFor(upstream.socket.peerPort);
    if (Buffer.byteLength(connect.username ?? '') > FIELD_BYTES_MAX) {
      throw new MqttError(ReasonCode.badUsernameOrPassword, 'the user name is too long');
    }
    upstream.send(connectPacket(connect));
    const connack = await upstream.read(this.frameEnds());
    const lengthEnd = connack.findIndex((byte, index) => index > 0 && byte < 0x80);
    const code = connack[lengthEnd + 2];
    if (connack[0] !== PacketType.connack << 4 || code === undefined) throw new Unreachable('expected CONNACK');
    if (code === ReasonCode.success) return [connack];
    const text = 'the old broker of the migration has refused the connection';
    throw new MqttError(REASON_CODES[code] ?? code, text);
  }

  goodbye(reasonString: string): Buffer | null {
    const { version, properties } = this.greeting.connect;
    const code = reasonString === SHUTDOWN_TEXT ? ReasonCode.serverShuttingDown : ReasonCode.administrativeAction;
    return version === 5 ? disconnectPacket(code, { reasonString }, properties.maximumPacketSize) : null;
  }

  /** Adds the vhost to the user name if the port of the old broker stands for another one. */
  private connectFor(port: number): Connect {
    const { connect, vhost, vhostOfPort } = this.greeting;
    if (vhostOfPort(port) === vhost) return connect;
    const { user, password } = this.credentials;
    return { ...connect, username: `${vhost}:${user}`, password: connect.password ?? Buffer.from(password) };
  }
}

function connectPacket(connect: Connect): Buffer {
  const { version, will, username, password } = connect;
  const writer = new ByteWriter(256);
  const field = (value: string | Buffer): void => {
    writer.u16(Buffer.byteLength(value));
    writer.raw(Buffer.from(value));
  };
  const properties = (values: MqttProperties): void => {
    if (version === 5) writer.raw(withLength(encodeMqttProperties(values)));
  };
  const willFlags = will === null ? 0 : 0x04 | (will.qos << 3) | (will.isRetain ? 0x20 : 0);
  const loginFlags = (username === null ? 0 : 0x80) | (password === null ? 0 : 0x40);
  field(version === 3 ? 'MQIsdp' : 'MQTT');
  writer.u8(version | (connect.isBridge ? 0x80 : 0));
  writer.u8(loginFlags | willFlags | (connect.isCleanStart ? 0x02 : 0));
  writer.u16(connect.keepAliveSeconds);
  properties(connect.properties);
  field(connect.clientId);
  if (will !== null) {
    properties(will.properties);
    field(will.topic);
    field(will.payload);
  }
  if (username !== null) field(username);
  if (password !== null) field(password);
  return Buffer.concat([Buffer.of(PacketType.connect << 4), withLength(writer.finish())]);
}

function withLength(bytes: Buffer): Buffer {
  const length = Buffer.alloc(varintBytes(bytes.length));
  writeVarint(length, 0, bytes.length);
  return Buffer.concat([length, bytes]);
}
