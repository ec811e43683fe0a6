/**
 * One connection of the stream protocol. It passes frames to its Handshake, and after Open to its Client.
 *
 * Frames are executed one after the other. While one has to wait, the parser is stopped, but see `SlowRequests`.
 * A refused request gets a response with a code. An invalid frame gets Close, and ends the connection.
 */

import { EndOfBytes, NotUtf8 } from '../../../../proto/base/bytes/byte-reader.ts';
import { FrameParser, type FrameSink, tooLarge } from '../../../../proto/stream/frame-parser.ts';
import { Code, FrameReader, FrameWriter, Key, RESPONSE, StreamError } from '../../../../proto/stream/frames.ts';
import { Undecided } from '../../../access/access.ts';
import type { TimerHandle } from '../../../base/timers.ts';
import { Refusal, type RefusalKind } from '../../../broker/base/refusal.ts';
import { type ClientSocket, connectionName } from '../../../network/client-socket.ts';
import { ProtocolInput } from '../../../network/input/protocol-input.ts';
import { ProtocolConnection, printable } from '../../../network/protocol-connection.ts';
import type { StreamContext } from '../context.ts';
import type { Client } from './client.ts';
import { Handshake } from './handshake.ts';
import { SlowRequests, subscriptionIdOf } from './slow-requests.ts';

/** The largest frame other than Publish. */
const REQUEST_BYTES_MAX = 1024 * 1024;
/** Room for the other fields of a Publish with the largest message. */
const PUBLISH_FIELDS_BYTES = 64 * 1024;
/** Offsets in a frame: size, key, version, and in Publish the id of the publisher. */
const [KEY_AT, PUBLISHER_ID_AT] = [4, 8];
/** A client is considered dead after this many heartbeat intervals without input. */
const SILENT_INTERVALS_MAX = 3;
/** Maximum number of refusals that are logged for one connection. */
const LOGGED_REFUSALS_MAX = 10;
const HEARTBEAT = new FrameWriter(Key.heartbeat).finish();
/** Clients get these codes in normal operation. */
const UNLOGGED_CODES: readonly Code[] = [Code.streamAlreadyExists, Code.noOffset];
const CODES_OF_REFUSALS: Partial<Record<RefusalKind, Code>> = {
  'not-found': Code.streamDoesNotExist,
  'access-refused': Code.accessRefused,
  unavailable: Code.streamNotAvailable,
  'internal-error': Code.internalError,
};

/** Writes the fields of a response that follow its code. */
export type Fields = (response: FrameWriter) => void;

export class Connection extends ProtocolConnection implements FrameSink {
  readonly context: StreamContext;
  readonly input: ProtocolInput<FrameParser>;
  readonly handshake: Handshake;
  private client: Client | null = null;
  private heartbeatTimer: TimerHandle | null = null;
  private refusalCount = 0;
  private lastCorrelationId = 0;
  private readonly slow = new SlowRequests();

  constructor(context: StreamContext, socket: ClientSocket) {
    super(context.node, socket);
    this.context = context;
    this.input = new ProtocolInput(context.node, new FrameParser(this, context.settings.loginBytesMax), this);
    this.handshake = new Handshake(this);
  }

  /** Completes the login. */
  run(client: Client): void {
    const { node, settings } = this.context;
    const heartbeatMs = this.handshake.heartbeatSeconds * 1000;
    this.client = client;
    node.broker.connections.add(client);
    // RabbitMQ accepts frames above the negotiated size, and some clients rely on that.
    this.input.parser.frameBytesMax = Math.max(settings.frameMax, node.settings.maxMessageBytes + PUBLISH_FIELDS_BYTES);
    this.input.isBorrowing = true;
    this.beginRunning(client.identity.vhost, heartbeatMs * SILENT_INTERVALS_MAX);
    if (heartbeatMs > 0) this.heartbeatTimer = this.whenQuiet(heartbeatMs, () => this.sendHeartbeat());
  }

  // Input.

  mustWait(): boolean | null {
    const { head } = this.input.parser;
    if (head.length <= PUBLISHER_ID_AT || head.readUInt16BE(KEY_AT) !== Key.publish) return null;
    return this.client?.publishing.mustWait(head[PUBLISHER_ID_AT]!) ?? null;
  }

  /** Hot path. */
  onFrame(key: number, version: number, bytes: Buffer, start: number, end: number): void {
    this.counters.receivedFrames++;
    this.input.gate.countFrame();
    const work = this.execute(key, version, bytes, start, end);
    if (work !== null) void this.waitFor(work);
  }

  /** Executes a frame. Returns null if it is complete, and otherwise a promise. */
  private execute(key: number, version: number, bytes: Buffer, start: number, end: number): Promise<void> | null {
    if (key === Key.heartbeat) return null;
    const { client } = this;
    try {
      if (key === Key.publish && client !== null) {
        const obstacle = client.publishing.publish(version, bytes, start, end);
        return obstacle === null ? null : this.executeAfter(obstacle, key, version, bytes, start, end);
      }
      if (end - start + 4 > REQUEST_BYTES_MAX) throw tooLarge(end - start + 4, REQUEST_BYTES_MAX);
      const id = subscriptionIdOf(key, bytes, start);
      const subscribing = id === null ? undefined : this.slow.subscribing.get(id);
      if (subscribing !== undefined) return this.executeAfter(subscribing, key, version, bytes, start, end);
      const frame = new FrameReader(this.input.parser.kept(bytes, start, end), 0, end - start);
      if (key === Key.close) return this.closeOnRequest(frame.u32());
      if (client === null) return this.handshake.execute(key, frame);
      const work = client.execute(key, frame)?.catch((error: unknown) => this.fail(error));
      return work === undefined ? null : this.slow.add(this.context.node.timers, key, id, work);
    } catch (error) {
      if (!(error instanceof Undecided)) throw error;
      return this.executeAfter(error.decided, key, version, bytes, start, end);
    }
  }

  private async executeAfter(obstacle: Promise<void>, ...frame: Parameters<FrameSink['onFrame']>): Promise<void> {
    const [key, version, bytes, start, end] = frame;
    const content = this.input.parser.kept(bytes, start, end);
    this.input.setWaitingBytes(content.length);
    await obstacle;
    this.input.setWaitingBytes(0);
    if (!this.isEnded) await this.execute(key, version, content, 0, content.length);
  }

  private async waitFor(work: Promise<void>): Promise<void> {
    this.input.pause('frame', 'an earlier frame');
    try {
      await work;
    } catch (error) {
      this.fail(error);
    }
    this.input.resume('frame');
  }

  private closeOnRequest(correlationId: number): null {
    this.respond(Key.close, correlationId, Code.ok);
    this.context.node.log.info(`${connectionName(this.socket)}: closed by the client`);
    this.end();
    return null;
  }

  // Output.

  respond(key: number, correlationId: number, code: Code, fields: Fields | null = null): void {
    const response = new FrameWriter(key | RESPONSE);
    response.u32(correlationId);
    response.u16(this.counted(code));
    fields?.(response);
    this.send(response.finish());
  }

  /** Sends a request of the server, and returns its correlation id. */
  request(key: number, fields: Fields): number {
    const request = new FrameWriter(key);
    this.lastCorrelationId = (this.lastCorrelationId + 1) & 0x7fff_ffff;
    request.u32(this.lastCorrelationId);
    fields(request);
    this.send(request.finish());
    return this.lastCorrelationId;
  }

  sendHeartbeat(): void {
    this.send(HEARTBEAT);
  }

  /** Counts a code for the metrics, and returns it. */
  counted(code: Code): Code {
    this.context.codeCounts[code]!++;
    return code;
  }

  onOutputFlow(isOpen: boolean): void {
    if (isOpen) this.client?.onOutputRoom();
  }

  // Errors and ending.

  /** Logs a refusal and returns its code. Rethrows an invalid frame or a bug. */
  codeOf(error: unknown): Code {
    if (!isRefusal(error)) throw error;
    const code = codeOfRefusal(error);
    if (!UNLOGGED_CODES.includes(code) && ++this.refusalCount <= LOGGED_REFUSALS_MAX) {
      this.warn(`refused with code ${code}: ${error.message}`);
    }
    return code;
  }

  fail(cause: unknown): void {
    const isMalformed = cause instanceof EndOfBytes || cause instanceof NotUtf8;
    if (!isMalformed && !(cause instanceof StreamError || cause instanceof Refusal)) throw cause;
    if (this.isEnded) return;
    const text = printable(isMalformed ? `malformed frame: ${cause.message}` : cause.message);
    this.request(Key.close, (close) => {
      close.u16(this.counted(isMalformed ? Code.unknownFrame : codeOfRefusal(cause)));
      close.string(text);
    });
    this.endBecause(text);
  }

  /** Closes the socket without Close. Clients reconnect after that, but not all of them do after Close. */
  endBecause(text: string): void {
    if (!this.isEnded) this.warn(`closed: ${text}`);
    this.end();
  }

  warn(text: string): void {
    this.context.node.log.warning(`${connectionName(this.socket)}: stream client: ${printable(text)}`);
  }

  /** Ends the connection after its last frame, unless that frame waits for the end of an alarm. */
  onInputEnd(): void {
    if (this.isEnded) {
      this.socket.destroy();
      return;
    }
    const { client, input } = this;
    if (!input.isReading && client?.publishing.isBlocked !== true) return;
    if (client !== null) this.warn(`connection lost: ${input.endCause?.replace('DISCONNECT', 'Close')}`);
    this.end();
  }

  onMemoryRefused(text: string): void {
    this.fail(new StreamError(Code.frameTooLarge, text));
  }

  protected onLoginTimeout(): void {
    this.endBecause(`no Open within ${this.context.node.settings.handshakeTimeoutMs} ms (handshake_timeout)`);
  }

  protected onSilence(): void {
    this.endBecause(`no input for ${SILENT_INTERVALS_MAX} heartbeat intervals of ${this.handshake.heartbeatSeconds} s`);
  }

  protected release(): void {
    this.heartbeatTimer?.cancel();
    this.client?.release();
  }
}

function isRefusal(error: unknown): error is StreamError | Refusal {
  return error instanceof Refusal || (error instanceof StreamError && error.code !== Code.unknownFrame);
}

function codeOfRefusal(error: StreamError | Refusal): Code {
  return error instanceof StreamError ? error.code : (CODES_OF_REFUSALS[error.kind] ?? Code.preconditionFailed);
}
