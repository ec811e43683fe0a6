/**
 * One client's AMQP 0-9-1 connection. It creates the parts of the connection and passes calls between them:
 *
 *   socket -> Input -> parser -> ConnectionFrames -> Handshake, Channels -> Outbox -> socket
 *
 * ReadingGate and AlarmBlocker pause the input. ConnectionLifecycle has the state, and closes the connection.
 */
import { AmqpError, ReplyCode } from '../../proto/amqp091/errors.ts';
import { FrameParser } from '../../proto/amqp091/frame-parser.ts';
import { HEARTBEAT_FRAME_BYTES, methodFrame, writeHeartbeatFrame } from '../../proto/amqp091/frame-writer.ts';
import type { Method } from '../../proto/amqp091/methods.generated.ts';
import type { Timers } from '../base/timers.ts';
import { type ClientConnection, ConnectionCounters, type ConnectionStatus } from '../broker/front-end.ts';
import { Refusal } from '../broker/refusal.ts';
import type { Identity, Session } from '../broker/session.ts';
import { type ClientSocket, connectionName, type SocketListener } from '../network/client-socket.ts';
import type { PendingHandshake } from '../network/handshakes.ts';
import { ReadingGate } from '../network/input/reading-gate.ts';
import { Outbox } from '../network/outbox.ts';
import { UnfinishedShare } from '../network/unfinished-contents.ts';
import { AlarmBlocker } from './alarm-blocker.ts';
import type { Channel } from './channel.ts';
import { Channels } from './channels.ts';
import { ConnectionFrames } from './connection-frames.ts';
import { ConnectionLifecycle, type ConnectionState } from './connection-lifecycle.ts';
import type { ConnectionRoles } from './connection-roles.ts';
import { connectionStatus } from './connection-status.ts';
import { Handshake } from './handshake.ts';
import { Heartbeat } from './heartbeat.ts';
import { Input } from './input.ts';
import { DropConnection } from './method-errors.ts';
import type { AmqpContext, ProtocolVersion } from './protocol.ts';
import { openRefusedError, refusalError } from './reply-codes.ts';

/** Limit for frames that are held in one buffer, even if frame_max is higher or 0. */
const BUFFERED_FRAME_BYTES_MAX = 16 * 1024 * 1024;
/** Limit for body frames if frame_max is 0. It is above every max_message_size. */
const BODY_FRAME_BYTES_MAX = 2 ** 30 - 1;

export class Connection implements ConnectionRoles, SocketListener, ClientConnection, PendingHandshake {
  readonly context: AmqpContext;
  readonly socket: ClientSocket;
  readonly handshake: Handshake;
  readonly gate: ReadingGate;
  readonly alarmBlocker: AlarmBlocker;
  readonly outbox: Outbox;
  readonly channelSet: Channels;
  readonly counters = new ConnectionCounters();
  readonly routeBudget = { routes: 0 };
  readonly keptBudget = { bytes: 0 };
  readonly unfinished: UnfinishedShare;
  readonly connectedAtMs: number;
  readonly lifecycle: ConnectionLifecycle = new ConnectionLifecycle(this);
  channelMax = 0;
  /** Largest frame that the node sends. */
  frameMax: number;
  /** The limit that the client has chosen; 0 means none. */
  tunedFrameMax = 0;
  heartbeatSeconds = 0;

  private readonly version: ProtocolVersion;
  readonly parser: FrameParser;
  private readonly input: Input;
  private heartbeat: Heartbeat | null = null;
  private openSession: Session | null = null;
  private isReading = true;
  private isReleased = false;

  constructor(socket: ClientSocket, version: ProtocolVersion, context: AmqpContext) {
    const { broker, settings, access, product, buffers } = context;
    this.unfinished = new UnfinishedShare(context.unfinished, this);
    this.context = context;
    this.socket = socket;
    this.version = version;
    this.connectedAtMs = broker.clock.wallMs();
    this.frameMax = settings.initialFrameMax;
    this.parser = new FrameParser(new ConnectionFrames(this), settings.initialFrameMax);
    this.outbox = new Outbox(socket, buffers, broker.turn, this);
    this.gate = new ReadingGate(this, broker.turn, broker.clock, context.inputTurn);
    this.alarmBlocker = new AlarmBlocker(this, broker.alarms);
    this.handshake = new Handshake(this, access, settings, product);
    this.channelSet = new Channels(this, context.channelPace);
    this.input = new Input(this.parser, this.gate, this.channelSet, this);
    context.handshakes.begin(this);
  }

  start(handshakeMs: number): void {
    this.lifecycle.start(handshakeMs);
    this.socket.listen(this);
    this.handshake.start(this.version);
  }

  // State and services for the parts.

  get state(): ConnectionState {
    return this.lifecycle.state;
  }

  get session(): Session {
    if (this.openSession === null) throw new Error('a session exists once connection.open was accepted');
    return this.openSession;
  }

  get identity(): Identity {
    return this.session.identity;
  }

  get turn() {
    return this.context.broker.turn;
  }

  get timers(): Timers {
    return this.context.timers;
  }

  get capabilities() {
    return this.handshake.capabilities;
  }

  get maxMessageBytes(): number {
    return this.context.settings.maxMessageBytes;
  }

  get settings() {
    return this.context.settings;
  }

  get receivedBytes(): number {
    return this.counters.receivedBytes;
  }

  get writtenBytes(): number {
    return this.outbox.writtenBytes;
  }

  get isReadingHeld(): boolean {
    return !this.isReading;
  }

  nextHolderId(): number {
    return this.context.broker.nextHolderId();
  }

  send(channelNumber: number, method: Method): void {
    this.sendFrame(methodFrame(channelNumber, method));
  }

  sendFrame(frame: Buffer): void {
    this.counters.sentFrames++;
    this.outbox.append(frame);
  }

  sendMethod(method: Method): void {
    this.send(0, method);
  }

  sendHeartbeat(): void {
    this.counters.sentFrames++;
    this.outbox.reserve(HEARTBEAT_FRAME_BYTES);
    writeHeartbeatFrame(this.outbox.buffer, this.outbox.at);
    this.outbox.wrote(HEARTBEAT_FRAME_BYTES);
  }

  // Input.

  onData(chunk: Buffer): void {
    this.counters.receivedBytes += chunk.length;
    if (this.alarmBlocker.isBlocked) this.alarmBlocker.onUnparsed(chunk);
    if (!this.lifecycle.isIgnoringInput) this.input.take(chunk);
  }

  borrow(chunk: Buffer): boolean {
    if (this.state !== 'running' || !this.input.borrow(chunk)) return false;
    this.counters.receivedBytes += chunk.length;
    return true;
  }

  onEnd(): void {
    this.socket.destroy();
  }

  onClosed(cause: string): void {
    this.lifecycle.onSocketClosed(cause);
  }

  // Handshake.

  onTuned(channelMax: number, frameMax: number, heartbeatSeconds: number): void {
    this.channelMax = channelMax;
    this.tunedFrameMax = frameMax;
    this.frameMax = Math.min(frameMax || BUFFERED_FRAME_BYTES_MAX, BUFFERED_FRAME_BYTES_MAX);
    this.heartbeatSeconds = heartbeatSeconds;
    this.parser.frameMax = this.frameMax;
    this.parser.bodyFrameMax = frameMax || BODY_FRAME_BYTES_MAX;
    this.heartbeat = new Heartbeat(this, this.timers, heartbeatSeconds);
    this.heartbeat.start();
  }

  /** @throws AmqpError 530; Undecided */
  onOpen(vhost: string): void {
    const { broker, log } = this.context;
    const { user, tags, rights } = this.handshake;
    const connectionId = broker.nextConnectionId();
    try {
      this.openSession = broker.openSession({ user, tags, rights, vhost, connectionId, connectionName: this.name });
    } catch (error) {
      // Expected: no such vhost, no permission, a limit.
      if (error instanceof Refusal) throw openRefusedError(error);
      throw error;
    }
    this.lifecycle.onOpen();
    broker.connections.add(this);
    this.alarmBlocker.start();
    log.info(`${this.name}: user '${user}' connected to vhost '${vhost}'`);
  }

  get name(): string {
    return connectionName(this.socket);
  }

  // Alarms and back-pressure.

  get isBlocked(): boolean {
    return this.alarmBlocker.isBlocked;
  }

  get isMemoryCritical(): boolean {
    return this.alarmBlocker.isMemoryCritical;
  }

  onMemory(): void {
    this.channelSet.onMemory();
  }

  pauseReading(reason: string, what: string): void {
    this.gate.pauseReading(reason, what, this.context.broker.clock.wallMs());
  }

  resumeReading(reason: string): void {
    this.gate.resumeReading(reason);
  }

  stopReading(): void {
    this.isReading = false;
    this.parser.stop();
    this.socket.pause();
  }

  goOnReading(): void {
    if (this.lifecycle.isIgnoringInput) return;
    this.isReading = true;
    this.input.goOn();
    if (this.isReading) this.socket.resume();
  }

  onOutputFlow(isOpen: boolean): void {
    if (isOpen) this.resumeReading('output');
    this.channelSet.onOutputFlow(isOpen);
  }

  onAnswerFlow(isOpen: boolean): void {
    if (!isOpen) {
      this.pauseReading('answers', 'the client does not read the answers to what it asks');
      return;
    }
    this.resumeReading('answers');
    this.channelSet.onAnswerRoom();
  }

  onOutputOverflow(controlBytes: number): void {
    this.drop(`the client does not read: ${controlBytes} bytes of answers wait for it`);
  }

  onSent(bytes: number): void {
    this.counters.sentBytes += bytes;
  }

  onSilence(intervalSeconds: number): void {
    this.drop(`missed heartbeats from client, timeout: ${intervalSeconds} s`);
  }

  // Ending.

  onUnfinishedOverflow(text: string): void {
    this.fail(new AmqpError('connection', ReplyCode.resourceError, text));
  }

  close(text: string): void {
    this.lifecycle.close(text);
  }

  fail(error: AmqpError): void {
    this.lifecycle.fail(error);
  }

  refuseLogin(text: string, reason: string): void {
    this.lifecycle.refuseLogin(text, reason);
  }

  closeSilently(reason: string): void {
    this.lifecycle.closeSilently(reason);
  }

  drop(reason: string): void {
    this.lifecycle.drop(reason);
  }

  onChannelIdle(): void {
    this.lifecycle.onChannelIdle();
  }

  giveUp(): void {
    this.drop('its place was needed while it had not logged in');
  }

  /** Releases everything that the connection holds in the broker. Further calls do nothing. */
  releaseAll(): Promise<void> {
    this.heartbeat?.stop();
    if (this.openSession === null || this.isReleased) return Promise.resolve();
    this.isReleased = true;
    const { broker, endings } = this.context;
    this.alarmBlocker.stop();
    broker.connections.remove(this);
    this.channelSet.end();
    return new Promise((resolve) => endings.begin(this.channelSet, () => resolve(this.session.close())));
  }

  /** Handles an error from parsing. Errors that the client did not cause are bugs, and end the process. */
  onInputError(error: unknown): void {
    if (error instanceof AmqpError) this.fail(error);
    else if (error instanceof Refusal) this.fail(refusalError(error, 0, 0));
    else if (error instanceof DropConnection) this.drop(error.message);
    else throw error;
  }

  // Log and statistics.

  onChannelClosing(channel: Channel, error: AmqpError): void {
    this.context.log.warning(
      `${this.name}: channel ${channel.number} closed: ${error.replyCode} ${error.replyText}`,
      'channel',
    );
  }

  onChannelReleased(channel: Channel): void {
    this.context.broker.connections.removeChannel(this, channel);
  }

  onChannelClosed(channel: Channel): void {
    this.channelSet.remove(channel);
  }

  status(): ConnectionStatus {
    return connectionStatus(this);
  }

  channels(): IterableIterator<Channel> {
    return this.channelSet.listed();
  }
}
