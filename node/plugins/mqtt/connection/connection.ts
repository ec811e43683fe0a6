/**
 * One MQTT connection: its socket, its state and its time limits. After the login, MqttClient handles the packets.
 *
 *   new --CONNECT--> connecting --CONNACK--> running --> ended        (an error ends it in any state)
 *
 * Packets that follow CONNECT are parsed after CONNACK. An error before CONNACK is reported in CONNACK. A later error
 * is reported in DISCONNECT, which only MQTT 5 allows a server to send.
 */
import { connectReturnCode, MqttError, ReasonCode } from '../../../../proto/mqtt/errors.ts';
import { PacketParser, type PacketSink } from '../../../../proto/mqtt/packet-parser.ts';
import {
  ACK_BYTES_MAX,
  connackPacket,
  disconnectPacket,
  PINGRESP_PACKET,
  writeAck,
} from '../../../../proto/mqtt/packet-writer.ts';
import {
  type AckType,
  type Connect,
  type ControlPacket,
  type PublishView,
  packetName,
} from '../../../../proto/mqtt/packets.ts';
import { UNANSWERED_TEXT, whenDecided } from '../../../access/access.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { Identity } from '../../../broker/front-end/session.ts';
import { type ClientSocket, connectionName } from '../../../network/client-socket.ts';
import { ProtocolInput } from '../../../network/input/protocol-input.ts';
import { identityOf, LoginRefused, logIn } from '../../../network/login.ts';
import { ProtocolConnection, printable } from '../../../network/protocol-connection.ts';
import type { LeftInput, MqttGreeting, Newcomer } from '../../../network/relay.ts';
import type { MqttContext } from '../context.ts';
import { PROTOCOL_LABELS } from '../interfaces/operators.ts';
import { expectedError } from '../reason-codes.ts';
import type { Opening } from './admission.ts';
import { MqttClient } from './client.ts';
import { MissingExchange } from './exchange-check.ts';
import { checkClientId, loginOf, vhostOfPort } from './login.ts';
import { connackProperties, type Terms, termsOf } from './terms.ts';

/** A client is considered dead after this many keep-alive intervals without input (MQTT 5, section 3.1.2.10). */
const SILENT_INTERVALS_MAX = 1.5;
/** Size of a CONNACK without properties. It is the limit for a client whose own limit could not be read. */
const BARE_CONNACK_BYTES = 5;

export class MqttConnection extends ProtocolConnection implements PacketSink, Newcomer {
  readonly context: MqttContext;
  readonly input: ProtocolInput<PacketParser>;
  private terms: Terms | null = null;
  private client: MqttClient | null = null;
  /** Set while the session waits for its admission. */
  private waiting: Opening | null = null;

  constructor(context: MqttContext, socket: ClientSocket) {
    super(context.node, socket);
    this.context = context;
    this.input = new ProtocolInput(
      context.node,
      new PacketParser(this, context.settings.packetBytesMaxBeforeLogin, context.settings.isStrict),
      this,
    );
  }

  // Input. The parser accepts only CONNECT as the first packet, so the client exists for all others.

  onPublish(view: PublishView): void {
    this.countPacket();
    this.client!.requests.onPublish(view);
  }

  onAck(type: AckType, packetId: number, reasonCode: number): void {
    this.countPacket();
    if (this.state !== 'leaving') this.client!.onAck(type, packetId, reasonCode);
  }

  onPacket(packet: ControlPacket): void {
    this.countPacket();
    if (this.state === 'leaving') return;
    if (packet.type === 'connect') this.connect(packet).catch((error: unknown) => this.fail(error));
    else if (packet.type === 'pingreq') this.send(PINGRESP_PACKET);
    else if (packet.type !== 'auth') this.client!.requests.onRequest(packet);
    else throw new MqttError(ReasonCode.protocolError, 'AUTH is not allowed: CONNECT had no authentication method');
  }

  mustWait(bytes: number): boolean | null {
    return this.client?.publishing.mustWait(bytes) ?? null;
  }

  private countPacket(): void {
    this.counters.receivedFrames++;
    this.input.gate.countFrame();
  }

  private async connect(connect: Connect): Promise<void> {
    const { settings, node } = this.context;
    const terms = termsOf(connect, settings);
    this.terms = terms;
    this.state = 'connecting';
    this.input.pause('login', 'the login');
    const properties = connackProperties(connect, terms, settings);
    const connack = (isPresent: boolean) => connackPacket(terms.version, ReasonCode.success, isPresent, properties);
    // Checked before the session is taken over. A client that accepts CONNACK also accepts every acknowledgement.
    const oversized = this.sizeError(connack(false));
    if (oversized !== null) throw oversized;
    checkClientId(this.context, this.socket, connect.clientId);
    const login = loginOf(this.context, this.socket, connect);
    const relay = node.relay.current;
    if (relay !== null && (await relay.take(node, this, this.greetingOf(connect, login)))) return;
    const target = { vhost: login.vhost, clientId: terms.clientId };
    const accepted = await logIn(node, this.socket, login, { ...target, hasLeft: () => this.hasLeft });
    const identity = identityOf(node, this.socket, accepted, { ...target, protocol: PROTOCOL_LABELS[terms.version] });
    const open = () => this.open(connect, identity, login.mechanism, connack).catch((error) => this.fail(error));
    if (this.isEnded || (terms.expirySeconds === 0 && connect.will === null)) return open();
    this.postponeLogin();
    this.waiting = () => {
      this.waiting = null;
      this.timeLogin(settings.loginTimeoutMs);
      return open();
    };
    this.context.admission.add(this.waiting);
  }

  private async open(
    connect: Connect,
    identity: Identity,
    mechanism: string,
    connack: (isPresent: boolean) => Buffer,
  ): Promise<void> {
    const { settings, node } = this.context;
    const terms = this.terms!;
    const client = await whenDecided(() => (this.isEnded ? null : this.enterVhost(identity, terms, mechanism)));
    await client?.open(connect);
    if (client === null || this.isEnded) return;

    this.beginRunning(identity.vhost, terms.keepAliveSeconds * 1000 * SILENT_INTERVALS_MAX);
    this.send(connack(client.session.isPresent));
    const { connectionName: name, user, vhost } = identity;
    node.log.info(
      `${name}: user '${user}' connected to vhost '${vhost}' as MQTT client ${JSON.stringify(terms.clientId)}`,
    );
    this.input.parser.packetBytesMax = settings.packetBytesMax;
    this.input.resume('login');
    client.start();
  }

  private greetingOf(connect: Connect, credentials: ReturnType<typeof loginOf>): MqttGreeting {
    const { context } = this;
    const { vhost } = credentials;
    const said = { vhost, credentials, connect, isColonIgnored: context.settings.isColonIgnored };
    return { protocol: 'mqtt', ...said, vhostOfPort: (port) => vhostOfPort(context, port) };
  }

  handOver(): LeftInput {
    return this.leaveSocket(this.input.parser.unparsed);
  }

  /** Checks the connection limits and registers the client in one step, so that concurrent logins cannot exceed them. */
  private enterVhost(identity: Identity, terms: Terms, mechanism: string): MqttClient {
    const { broker } = this.context.node;
    const { connectionsMax } = this.context.settings;
    const labels = [...new Set(Object.values(PROTOCOL_LABELS))];
    if (labels.reduce((sum, label) => sum + broker.connections.countOfProtocol(label), 0) >= connectionsMax) {
      throw new MqttError(ReasonCode.quotaExceeded, `mqtt.max_connections (${connectionsMax}) is reached`);
    }
    try {
      this.client = new MqttClient(this, broker.openSession(identity), terms, mechanism);
    } catch (error) {
      // As in RabbitMQ, a missing vhost counts as a wrong user name.
      const isMissing = error instanceof Refusal && error.kind === 'not-found';
      throw isMissing ? new MqttError(ReasonCode.badUsernameOrPassword, error.message) : error;
    }
    broker.connections.add(this.client);
    return this.client;
  }

  // Output.

  /** Ends the connection instead if the packet is too large for the client, which would wait for it forever. */
  override send(packet: Buffer): void {
    const oversized = this.sizeError(packet);
    if (oversized === null) super.send(packet);
    else this.fail(oversized);
  }

  private get packetBytesMax(): number {
    return this.input.parser.answerBytesMax ?? BARE_CONNACK_BYTES;
  }

  private sizeError(packet: Buffer): MqttError | null {
    if (packet.length <= this.packetBytesMax) return null;
    const size = `${packetName(packet[0]! >> 4)} needs ${packet.length} bytes`;
    return new MqttError(ReasonCode.packetTooLarge, `${size}, but the Maximum Packet Size is ${this.packetBytesMax}`);
  }

  /** Hot path. */
  sendAck(type: AckType, packetId: number, reasonCode: number): void {
    if (this.isEnded) return;
    const { outbox } = this;
    const code = this.input.parser.version === 5 ? reasonCode : ReasonCode.success;
    this.counters.sentFrames++;
    outbox.reserve(ACK_BYTES_MAX);
    outbox.wrote(writeAck(outbox.buffer, outbox.at, type, packetId, code) - outbox.at);
  }

  onOutputFlow(): void {
    this.client?.deliveries.updateFlow();
  }

  // Ending.

  onInputEnd(): void {
    if (this.state === 'running' || this.state === 'leaving') this.client!.requests.proceed();
    else if (this.isEnded) this.socket.destroy();
    else if (this.state === 'new') this.end();
    else if (this.client === null && this.hasLeft) this.end(true); // thousands may give up at once, so nothing is logged
  }

  onMemoryRefused(text: string): void {
    this.fail(new MqttError(ReasonCode.quotaExceeded, text));
  }

  fail(cause: unknown): void {
    this.sayWhy(cause);
    this.end();
  }

  /** Logs why the connection ends, and tells the client if its version allows that. */
  sayWhy(cause: unknown): void {
    const isRunning = this.state === 'running';
    const error = isRunning ? expectedError(cause) : expectedError(cause, ReasonCode.serverUnavailable);
    if (this.isEnded || this.state === 'leaving') return;
    // MQTT.js gives up after any refusal in CONNACK, but connects again after a lost socket.
    if (!isRunning && error.message === UNANSWERED_TEXT) {
      this.drop(error.message);
      return;
    }
    const { reasonCode } = error;
    this.client?.noteEnd(error.message, reasonCode);
    if (cause instanceof LoginRefused) this.warn(cause.message);
    else if (!(error instanceof MissingExchange))
      this.warn(`closed with 0x${reasonCode.toString(16)}: ${error.message}`);
    const { version } = this.input.parser;
    const properties = { reasonString: printable(error.message) };
    const bytesMax = this.packetBytesMax;
    if (version === 5 || (!isRunning && connectReturnCode(reasonCode) !== null)) {
      const packet = isRunning
        ? disconnectPacket(reasonCode, properties, bytesMax)
        : connackPacket(version, reasonCode, false, properties, bytesMax);
      if (packet.length <= bytesMax) this.send(packet);
    }
  }

  warn(text: string): void {
    const client = this.terms === null ? 'MQTT client' : `MQTT client '${printable(this.terms.clientId)}'`;
    this.context.node.log.warning(`${connectionName(this.socket)}: ${client}: ${printable(text)}`);
  }

  protected override drop(reason: string): void {
    this.client?.noteEnd(reason);
    super.drop(reason);
  }

  protected onLoginTimeout(): void {
    this.drop('handshake timed out');
  }

  protected onSilence(): void {
    const text = `no packet within the keep-alive of ${this.terms?.keepAliveSeconds} s`;
    this.fail(new MqttError(ReasonCode.keepAliveTimeout, text));
  }

  protected release(): void {
    if (this.waiting !== null) this.context.admission.delete(this.waiting);
    this.client?.release();
  }
}
