/**
 * One AMQP 1.0 connection: its frames, heartbeats and end. `Handshake` executes the frames until the connection is open,
 * and `Amqp10Client` the later ones.
 *
 * Frames are executed one after the other. While one has to wait, such as for a declaration, the parser is stopped.
 * `WaitingSessions` limits this time.
 */
import { type Composite, composite } from '../../../../proto/amqp10/composites.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import {
  encodeFrame,
  FrameParser,
  type FrameSink,
  FrameType,
  framingError,
} from '../../../../proto/amqp10/frame-parser.ts';
import type { ValueReader } from '../../../../proto/amqp10/value-reader.ts';
import type { Value } from '../../../../proto/amqp10/values.ts';
import type { TimerHandle } from '../../../base/timers.ts';
import { type ClientSocket, connectionName } from '../../../network/client-socket.ts';
import { ProtocolInput } from '../../../network/input/protocol-input.ts';
import { ProtocolConnection, printable } from '../../../network/protocol-connection.ts';
import { expectedError } from '../conditions.ts';
import type { Amqp10Context } from '../context.ts';
import { loginFrameBytesMax } from '../settings.ts';
import type { Amqp10Client } from './client.ts';
import { Handshake } from './handshake.ts';

/** Maximum number of errors of links and sessions that are logged for one connection. */
const LOGGED_ERRORS_MAX = 10;
/** Room in a frame for everything around the description of an error. */
const ERROR_FRAMING_BYTES = 128;
/** Silence before a refused connection is closed, as in RabbitMQ. It slows clients that have a limited number of attempts. */
const REFUSAL_DELAY_MS = 3000;

/** A connection, session or link. */
export interface Endpoint {
  fail(cause: unknown): void;
}

export class Amqp10Connection extends ProtocolConnection implements FrameSink {
  readonly context: Amqp10Context;
  readonly input: ProtocolInput<FrameParser>;
  /** The largest frame that is sent to the client. */
  frameBytesMax = 512;
  private handshake: Handshake | null = new Handshake(this);
  private client: Amqp10Client | null = null;
  private heartbeatTimer: TimerHandle | null = null;
  private refusalTimer: TimerHandle | null = null;
  private errorCount = 0;
  private waitCount = 0;

  constructor(context: Amqp10Context, socket: ClientSocket) {
    super(context.node, socket);
    this.context = context;
    this.input = new ProtocolInput(
      context.node,
      new FrameParser(this, loginFrameBytesMax(context.node.settings)),
      this,
    );
  }

  /** True if the client has logged in, but will get no `open`. */
  get isRefused(): boolean {
    return this.refusalTimer !== null;
  }

  mustWait(bytes: number): boolean | null {
    return this.client?.mustWait(bytes) ?? null;
  }

  onHeader(header: Buffer): void {
    this.handshake?.onHeader(header);
  }

  /** Hot path. */
  onFrame(type: number, channel: number, body: ValueReader): void {
    this.counters.receivedFrames++;
    this.input.gate.countFrame();
    if (this.handshake !== null) this.waitFor(this.handshake.onFrame(type, body.value()), this);
    else if (type === FrameType.amqp) this.client?.onFrame(channel, body);
    else throw framingError(`frame of type ${type}, expected ${FrameType.amqp}`);
  }

  /** Executes no further frame until `work` is complete. A refusal ends `endpoint`. */
  waitFor(work: Promise<void>, endpoint: Endpoint): void {
    this.input.pause('frame', 'an earlier frame');
    this.waitCount++;
    void work
      .catch((error: unknown) => endpoint.fail(error))
      .then(() => {
        if (--this.waitCount === 0) this.input.resume('frame');
      });
  }

  /** Ends the handshake. */
  run(client: Amqp10Client, { maxFrameSize, idleTimeOut }: Composite<'open'>): void {
    const { node, frameBytesMax } = this.context;
    this.handshake = null;
    this.client = client;
    this.input.parser.frameBytesMax = frameBytesMax;
    this.frameBytesMax = Math.min(maxFrameSize ?? frameBytesMax, frameBytesMax);
    this.beginRunning(client.identity.vhost, node.settings.heartbeatSeconds * 1000);
    // Some clients announce their real limit instead of half of it.
    if (idleTimeOut) this.heartbeatTimer = this.whenQuiet(idleTimeOut * 0.75, () => this.sendFrame(0, null));
    node.broker.connections.add(client);
    node.broker.alarms.subscribe(client);
  }

  sendFrame(channel: number, performative: Value): void {
    this.send(encodeFrame(channel, performative));
  }

  onOutputFlow(): void {
    this.client?.updateFlow();
  }

  /** Logs an error of a link or session, and returns it for a frame. Rethrows a bug. */
  report(what: string, cause: unknown): Value {
    const error = expectedError(cause);
    if (++this.errorCount <= LOGGED_ERRORS_MAX) this.warn(`${what}: ${error.message}`);
    return this.errorValue(error);
  }

  fail(cause: unknown): void {
    const error = expectedError(cause);
    if (this.isEnded || this.isRefused) return;
    if (this.handshake?.awaitsOpen === true) {
      this.refuse(error.message);
      return;
    }
    void this.client?.release(); // sends the pending dispositions
    this.sayClose(error);
    this.end();
  }

  sayClose(error: Amqp10Error): void {
    this.warn(`closed: ${error.message}`);
    if (this.handshake !== null) this.handshake.refuseLogin();
    else this.sendFrame(0, composite('close', { error: this.errorValue(error) }));
  }

  /** The connection remains a pending handshake, so a new one can take its place. */
  private refuse(reason: string): void {
    this.warn(`refused: ${reason}`);
    this.input.discard();
    this.refusalTimer = this.context.node.timers.after(REFUSAL_DELAY_MS, () => this.end());
    if (this.input.endCause !== null) this.end();
  }

  warn(text: string): void {
    this.context.node.log.warning(`${connectionName(this.socket)}: AMQP 1.0 client: ${printable(text)}`);
  }

  /** Stops the deliveries immediately, and ends the connection after the last complete frame. */
  onInputEnd(): void {
    if (this.isEnded) {
      this.socket.destroy();
      return;
    }
    this.client?.updateFlow();
    this.client?.surplus.relieve();
    if ((!this.input.isReading && !this.isRefused) || this.client?.waiting.replayed) return;
    if (this.state === 'running') this.warn('connection lost without a close frame');
    this.end(true);
  }

  onMemoryRefused(text: string): void {
    this.fail(new Amqp10Error('resource-limit-exceeded', text));
  }

  protected onLoginTimeout(): void {
    const text = `no open within ${this.context.node.settings.handshakeTimeoutMs} ms (handshake_timeout)`;
    this.fail(new Amqp10Error('resource-limit-exceeded', text));
  }

  protected onSilence(): void {
    const text = `no frame for ${this.context.node.settings.heartbeatSeconds} s (heartbeat)`;
    this.fail(new Amqp10Error('resource-limit-exceeded', text));
  }

  protected release(): void {
    this.heartbeatTimer?.cancel();
    this.refusalTimer?.cancel();
    void this.client?.release();
  }

  private errorValue({ condition, message }: Amqp10Error): Value {
    const description = Buffer.from(printable(message)).toString('utf8', 0, this.frameBytesMax - ERROR_FRAMING_BYTES);
    return composite('error', { condition: `amqp:${condition}`, description });
  }
}
