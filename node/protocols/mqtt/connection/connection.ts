/**
 * One MQTT connection: its socket, its state and its time limits. After the login, MqttClient handles the packets.
 *
 *   new --CONNECT--> connecting --CONNACK--> running --> ended        (an error ends it in any state)
 *
 * Packets that follow CONNECT are parsed after CONNACK. An error is reported in CONNACK if that is still due, and later
 * in DISCONNECT, which only MQTT 5 allows a server to send.
 */
import { connectReturnCode, MqttError, ReasonCode } from '../../../../proto/mqtt/errors.ts';
import {
  ACK_BYTES_MAX,
  connackPacket,
  disconnectPacket,
  PINGRESP_PACKET,
  writeAck,
} from '../../../../proto/mqtt/packet-writer.ts';
import type { AckType, Connect, ControlPacket, PublishView } from '../../../../proto/mqtt/packets.ts';
import { whenDecided } from '../../../access/access.ts';
import { ConnectionCounters } from '../../../broker/front-end.ts';
import { Refusal } from '../../../broker/refusal.ts';
import { type ClientSocket, connectionName } from '../../client-socket.ts';
import type { PendingHandshake } from '../../handshakes.ts';
import { Outbox, type OutboxOwner } from '../../outbox.ts';
import type { TimerHandle } from '../../timers.ts';
import type { MqttContext } from '../context.ts';
import { expectedError } from '../reason-codes.ts';
import { MqttClient } from './client.ts';
import { MissingExchange } from './exchange-check.ts';
import { type InputOwner, MqttInput } from './input.ts';
import { type Login, LoginRefused, logIn } from './login.ts';
import { connackProperties, type Terms, termsOf } from './terms.ts';

/** Time for the client to read the last packets and close its side. */
const CLOSE_TIMEOUT_MS = 5000;
/** A client is considered dead after this many keep-alive intervals without input (MQTT 5, section 3.1.2.10). */
const SILENT_INTERVALS_MAX = 1.5;
/** Error texts can quote the client's input, so they are cut to this length. */
const TEXT_LENGTH_MAX = 1000;

export class MqttConnection implements InputOwner, OutboxOwner, PendingHandshake {
  readonly context: MqttContext;
  readonly socket: ClientSocket;
  readonly isWebSocket: boolean;
  readonly counters = new ConnectionCounters();
  readonly input: MqttInput;
  readonly outbox: Outbox;
  state: 'new' | 'connecting' | 'running' | 'ended' = 'new';
  private terms: Terms | null = null;
  private client: MqttClient | null = null;
  /** The time limit of the current state. */
  private timer: TimerHandle | null = null;
  private isSocketClosed = false;

  constructor(context: MqttContext, socket: ClientSocket, isWebSocket: boolean) {
    this.context = context;
    this.socket = socket;
    this.isWebSocket = isWebSocket;
    this.input = new MqttInput(context, this);
    this.outbox = new Outbox(socket, context.node.buffers, context.node.broker.turn, this);
  }

  start(handshakeMs: number): void {
    this.context.node.handshakes.begin(this);
    this.setTimer(handshakeMs, () => {
      if (this.state === 'new') this.drop('handshake timed out');
      else this.fail(new MqttError(ReasonCode.serverUnavailable, 'handshake timed out'));
    });
    this.socket.listen(this.input);
  }

  get isEnded(): boolean {
    return this.state === 'ended';
  }

  // Input. The parser accepts only CONNECT as the first packet, so the client exists for all others.

  onPublish(view: PublishView): void {
    this.countPacket();
    this.client!.requests.onPublish(view);
  }

  onAck(type: AckType, packetId: number, reasonCode: number): void {
    this.countPacket();
    this.client!.onAck(type, packetId, reasonCode);
  }

  onPacket(packet: ControlPacket): void {
    this.countPacket();
    if (packet.type === 'connect') this.connect(packet).catch((error: unknown) => this.fail(error));
    else if (packet.type === 'pingreq') this.send(PINGRESP_PACKET);
    else if (packet.type !== 'auth') this.client!.requests.onRequest(packet);
    else throw new MqttError(ReasonCode.protocolError, 'AUTH is not allowed: CONNECT had no authentication method');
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
    const login = await logIn(this.context, this.socket, connect, terms.clientId);
    const client = await whenDecided(() => (this.isEnded ? null : this.enterVhost(login, terms)));
    await client?.open(connect);
    if (client === null || this.isEnded) return;

    this.state = 'running';
    node.handshakes.end(this);
    const properties = connackProperties(connect, terms, settings);
    this.send(
      connackPacket(terms.version, ReasonCode.success, client.session.isPresent, properties, terms.packetBytesMax),
    );
    const { connectionName: name, user, vhost } = login.identity;
    node.log.info(
      `${name}: user '${user}' connected to vhost '${vhost}' as MQTT client ${JSON.stringify(terms.clientId)}`,
    );
    this.timer?.cancel();
    this.timer = null;
    if (terms.keepAliveSeconds > 0) this.watchSilence(terms.keepAliveSeconds, 0);
    this.input.parser.packetBytesMax = settings.packetBytesMax;
    this.input.resume('login');
    client.start();
  }

  /** Checks the connection limits and registers the client in one step, so that concurrent logins cannot exceed them. */
  private enterVhost(login: Login, terms: Terms): MqttClient {
    const { broker } = this.context.node;
    try {
      this.client = new MqttClient(this, broker.openSession(login.identity), terms, login.mechanism);
    } catch (error) {
      // As in RabbitMQ, a missing vhost counts as a wrong user name.
      const isMissing = error instanceof Refusal && error.kind === 'not-found';
      throw isMissing ? new MqttError(ReasonCode.badUsernameOrPassword, error.message) : error;
    }
    broker.connections.add(this.client);
    return this.client;
  }

  /** Enforces the keep-alive. Silence does not count while the broker holds back the client's input. */
  private watchSilence(keepAliveSeconds: number, silentMs: number): void {
    const remainingMs = keepAliveSeconds * 1000 * SILENT_INTERVALS_MAX - silentMs;
    if (remainingMs <= 0) {
      this.fail(new MqttError(ReasonCode.keepAliveTimeout, `no packet within the keep-alive of ${keepAliveSeconds} s`));
      return;
    }
    this.setTimer(Math.ceil(remainingMs), () => {
      const isHeldBack = this.input.isSocketPaused && this.outbox.isAnswerFlowOpen;
      const nowMs = this.context.node.broker.clock.monotonicMs();
      this.watchSilence(keepAliveSeconds, isHeldBack ? 0 : nowMs - this.input.receivedAtMs);
    });
  }

  // Output.

  send(packet: Buffer): void {
    if (this.isEnded) return;
    this.counters.sentFrames++;
    this.outbox.append(packet);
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

  onAnswerFlow(isOpen: boolean): void {
    if (isOpen) this.input.resume('answers');
    else this.input.pause('answers', 'the client does not read its acknowledgements');
  }

  onOutputOverflow(controlBytes: number): void {
    this.drop(`the client does not read: ${controlBytes} bytes of acknowledgements wait for it`);
  }

  onSent(bytes: number): void {
    this.counters.sentBytes += bytes;
  }

  // Ending.

  onInputEnd(): void {
    if (this.state === 'running') this.client!.requests.proceed();
    else if (this.state === 'new') this.end();
    else if (this.isEnded) this.socket.destroy();
  }

  onSocketClosed(): void {
    this.isSocketClosed = true;
    this.outbox.close();
    this.input.resume('answers');
    if (this.isEnded) this.timer?.cancel();
  }

  giveUp(): void {
    this.drop('its place was needed while it had not logged in');
  }

  /** Tells the client the reason and ends the connection. Throws anything but an MqttError or a Refusal again. */
  fail(cause: unknown): void {
    const isRunning = this.state === 'running';
    const error = isRunning ? expectedError(cause) : expectedError(cause, ReasonCode.serverUnavailable);
    if (this.isEnded) return;
    const { reasonCode } = error;
    if (error instanceof LoginRefused) this.warn(error.detail);
    else if (!(error instanceof MissingExchange))
      this.warn(`closed with 0x${reasonCode.toString(16)}: ${error.message}`);
    const { version } = this.input.parser;
    const properties = { reasonString: printable(error.message) };
    const bytesMax = this.terms?.packetBytesMax;
    if (isRunning) {
      if (version === 5) this.send(disconnectPacket(reasonCode, properties, bytesMax));
    } else if (version === 5 || connectReturnCode(reasonCode) !== null) {
      this.send(connackPacket(version, reasonCode, false, properties, bytesMax));
    }
    this.end();
  }

  /**
   * Releases the client, sends the remaining output, and closes the socket.
   * @param isClientDone true if no input can follow, so that a plain socket needs no lingering close
   */
  end(isClientDone = false): void {
    if (this.isEnded) return;
    this.state = 'ended';
    this.context.node.handshakes.end(this);
    this.timer?.cancel();
    this.input.discard();
    this.client?.release();
    if (this.isSocketClosed) return;
    if (isClientDone && this.outbox.unsentBytes === 0 && !this.isWebSocket && !this.socket.isTls) {
      this.socket.destroy();
      return;
    }
    this.setTimer(CLOSE_TIMEOUT_MS, () => this.socket.destroy());
    this.outbox.end();
  }

  warn(text: string): void {
    const client = this.terms === null ? 'MQTT client' : `MQTT client '${printable(this.terms.clientId)}'`;
    this.context.node.log.warning(`${connectionName(this.socket)}: ${client}: ${printable(text)}`);
  }

  private drop(reason: string): void {
    this.warn(`dropped: ${reason}`);
    this.outbox.close();
    this.end();
    this.socket.destroy();
  }

  private setTimer(delayMs: number, run: () => void): void {
    this.timer = this.context.node.timers.after(delayMs, run);
  }
}

function printable(text: string): string {
  return text.slice(0, TEXT_LENGTH_MAX).replace(/\p{Cc}/gu, '?');
}
