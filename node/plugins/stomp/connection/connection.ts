/**
 * One STOMP connection: its login, its heart-beats, and the frames that it sends. After the login, StompClient executes
 * the frames.
 *
 * Frames are executed one after the other. While one has to wait, for a declaration or for the end of an alarm, the
 * parser is stopped. An error before CONNECTED always closes the connection.
 */
import { StompError } from '../../../../proto/stomp/errors.ts';
import { type FrameHead, STOMP_VERSIONS, type StompVersion } from '../../../../proto/stomp/frame-head.ts';
import { FrameParser, type FrameSink } from '../../../../proto/stomp/frame-parser.ts';
import { frameText, type Header } from '../../../../proto/stomp/frame-writer.ts';
import { Undecided, whenDecided } from '../../../access/access.ts';
import { RABBITMQ_VERSION } from '../../../amqp091/server-properties.ts';
import type { TimerHandle } from '../../../base/timers.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { Identity } from '../../../broker/front-end/session.ts';
import { type ClientSocket, connectionName } from '../../../network/client-socket.ts';
import { ProtocolInput } from '../../../network/input/protocol-input.ts';
import { identityOf, LoginRefused, logIn } from '../../../network/login.ts';
import { ProtocolConnection, printable } from '../../../network/protocol-connection.ts';
import type { LeftInput, Newcomer } from '../../../network/relay.ts';
import type { StompContext } from '../context.ts';
import type { Headers } from '../mapping/header-values.ts';
import { StompClient } from './client.ts';
import { credentialsOf, type Terms, termsOf, vhostOf } from './login.ts';

const NO_VHOST_HINT = ': it does not exist. If that is a name of the broker, add it to stomp.host_names';
/** A client is considered dead after this many heart-beat intervals without input. RabbitMQ waits for two to three. */
const SILENT_INTERVALS_MAX = 3;
/** Maximum number of non-fatal errors that are logged for one connection. */
const LOGGED_ERRORS_MAX = 10;
const HEARTBEAT = Buffer.from('\n');

export class StompConnection extends ProtocolConnection implements FrameSink, Newcomer {
  readonly context: StompContext;
  readonly input: ProtocolInput<FrameParser>;
  version: StompVersion = '1.0';
  private client: StompClient | null = null;
  private heartbeatTimer: TimerHandle | null = null;
  private errorCount = 0;

  constructor(context: StompContext, socket: ClientSocket) {
    super(context.node, socket);
    this.context = context;
    this.input = new ProtocolInput(context.node, new FrameParser(this, context.settings.loginBytesMax), this);
  }

  // Input.

  mustWait(bytes: number): boolean | null {
    return this.client?.publishing.mustWait(this.input.parser.head, bytes) ?? null;
  }

  /** Hot path. */
  onFrame(head: FrameHead, bytes: Buffer, start: number, end: number): void {
    this.counters.receivedFrames++;
    this.input.gate.countFrame();
    try {
      const work = this.execute(head, bytes, start, end);
      if (work !== null) void this.waitFor(work, head);
    } catch (error) {
      this.refuse(error, head);
    }
  }

  /**
   * Executes a frame. Returns null if it is complete, and otherwise a promise.
   * @throws StompError, Refusal
   */
  private execute(head: FrameHead, bytes: Buffer, start: number, end: number): Promise<void> | null {
    let obstacle: Promise<void>;
    if (this.client !== null) {
      try {
        return this.client.execute(head, bytes, start, end);
      } catch (error) {
        if (!(error instanceof Undecided)) throw error;
        obstacle = error.decided;
      }
    } else if (head.command === 'CONNECT' || head.command === 'STOMP') {
      return this.connect(head.headers, null);
    } else if (this.context.settings.isConnectImplicit) {
      obstacle = this.connect(new Map(), encoded(head, bytes.subarray(start, end)));
    } else {
      throw new StompError('Illegal command', 'You must log in using CONNECT first');
    }
    return this.executeAfter(obstacle, head, bytes, start, end);
  }

  /** Executes a frame after `obstacle` has resolved. */
  async executeAfter(obstacle: Promise<void>, head: FrameHead, bytes: Buffer, start: number, end: number) {
    await obstacle;
    if (!this.isEnded) await this.execute(head, bytes, start, end);
  }

  private async waitFor(work: Promise<void>, head: FrameHead): Promise<void> {
    this.input.pause('frame', 'an earlier frame');
    try {
      await work;
    } catch (error) {
      this.refuse(error, head);
    }
    this.input.resume('frame');
  }

  /** @param firstFrame null, unless the client has sent that frame instead of CONNECT */
  private async connect(headers: Headers, firstFrame: Buffer | null): Promise<void> {
    const { node, settings } = this.context;
    this.state = 'connecting';
    const terms = termsOf(headers);
    const vhost = await vhostOf(this.context, this.socket, headers);
    const credentials = credentialsOf(this.context, this.socket, headers);
    const relay = node.relay.current;
    if (relay !== null) {
      const said = { vhost, credentials, headers, firstFrame, version: terms.version, heartbeat: terms.heartbeat };
      const prefersText = settings.webSocketFrame === 'text';
      if (await relay.take(node, this, { protocol: 'stomp', ...said, prefersText })) return;
    }
    const accepted = await logIn(node, this.socket, credentials, { vhost, hasLeft: () => this.hasLeft });
    const identity = identityOf(node, this.socket, accepted, { vhost, protocol: 'stomp' });
    await whenDecided(() => this.isEnded || this.enterVhost(identity, terms, credentials.mechanism));
    if (this.isEnded) return;
    const { user, connectionName: name } = identity;
    node.log.info(`${name}: user '${user}' connected to vhost '${vhost}' with STOMP ${terms.version}`);
    const connected: Header[] = [
      ['session', terms.sessionId],
      ['heart-beat', `${terms.sendMs},${terms.receiveMs}`],
      ['version', terms.version],
    ];
    if (!settings.isServerHidden) connected.unshift(['server', `RabbitMQ/${RABBITMQ_VERSION}`]);
    if (firstFrame === null) this.sendFrame('CONNECTED', connected);
    if (terms.sendMs > 0) this.heartbeatTimer = this.whenQuiet(terms.sendMs, () => this.sendHeartbeat());
  }

  handOver(): LeftInput {
    return this.leaveSocket(this.input.parser.unparsed);
  }

  /** Checks the connection limits and registers the client in one step, so that concurrent logins cannot exceed them. */
  private enterVhost(identity: Identity, terms: Terms, mechanism: string): void {
    const { node, settings } = this.context;
    if (node.broker.connections.countOfProtocol('stomp') >= settings.connectionsMax) {
      throw new StompError('Bad CONNECT', `stomp.max_connections (${settings.connectionsMax}) is reached`);
    }
    try {
      this.client = new StompClient(this, node.broker.openSession(identity), terms, mechanism);
    } catch (error) {
      if (!(error instanceof Refusal) || error.kind === 'unavailable') throw error;
      if (error.kind === 'limit-reached') throw new StompError('Bad CONNECT', error.message);
      this.warn(error.message);
      const hint = error.kind === 'not-found' ? NO_VHOST_HINT : '';
      throw new StompError('Bad CONNECT', `Virtual host '${identity.vhost}' access denied${hint}`);
    }
    node.broker.connections.add(this.client);
    this.version = terms.version;
    this.input.parser.agree(terms.version, settings.frameBytesMax);
    this.beginRunning(identity.vhost, terms.receiveMs * SILENT_INTERVALS_MAX);
  }

  // Output.

  sendFrame(command: string, headers: readonly Header[], body = ''): void {
    const text = frameText(command, headers, body, this.version);
    this.send(Buffer.from(this.context.settings.hasTrailingLineFeed ? `${text}\n` : text));
    this.endFrame(true);
  }

  /**
   * Ends the WebSocket message after a frame, because many clients expect one frame in each WebSocket message. Hot
   * path.
   */
  endFrame(isUtf8: boolean): void {
    this.socket.endMessage?.(this.outbox.writtenBytes, isUtf8 && this.context.settings.webSocketFrame === 'text');
  }

  sendHeartbeat(): void {
    this.send(HEARTBEAT);
    this.endFrame(true);
  }

  onOutputFlow(): void {
    this.client?.subscriptions.updateFlow();
  }

  // Errors and ending.

  /** Sends ERROR. Only a non-fatal StompError leaves the connection open. Rethrows a bug. */
  sendError(cause: unknown, headers: readonly Header[] = []): void {
    if (this.sayError(cause, headers)) this.end();
  }

  /** Logs and sends an error. Returns true if it is fatal. */
  sayError(cause: unknown, headers: readonly Header[] = []): boolean {
    const error = expectedError(cause);
    if (this.isEnded) return true;
    const isFatal = error.isFatal || this.state !== 'running';
    const text = cause instanceof LoginRefused ? cause.message : `${error.summary}: ${error.message.trimEnd()}`;
    if (isFatal || ++this.errorCount <= LOGGED_ERRORS_MAX) this.warn(isFatal ? `closed: ${text}` : text);
    const common: Header[] = [
      ['message', error.summary],
      ['content-type', 'text/plain'],
      ['version', STOMP_VERSIONS.join()],
    ];
    this.sendFrame('ERROR', [...common, ...headers], error.message.replace(/[^\n]+/g, printable));
    return isFatal;
  }

  private refuse(cause: unknown, { headers }: FrameHead): void {
    const receipt = headers.get('receipt');
    this.sendError(cause, receipt === undefined ? [] : [['receipt-id', receipt]]);
  }

  fail(cause: unknown): void {
    this.sendError(cause);
    this.end();
  }

  warn(text: string): void {
    this.context.node.log.warning(`${connectionName(this.socket)}: STOMP client: ${printable(text)}`);
  }

  onInputEnd(): void {
    if (this.isEnded) this.socket.destroy();
    else if (this.client !== null) this.client.onInputEnd();
    else if (this.state === 'new' && this.input.isReading) this.end();
  }

  onMemoryRefused(text: string): void {
    this.fail(new Refusal('unavailable', text));
  }

  protected onLoginTimeout(): void {
    const text = `no login within ${this.context.settings.loginTimeoutMs} ms (stomp.login_timeout)`;
    this.fail(new StompError('Bad CONNECT', text));
  }

  protected onSilence(): void {
    const text = `no input for ${SILENT_INTERVALS_MAX} heart-beat intervals of ${this.client?.terms.receiveMs} ms`;
    this.fail(new StompError('Heart-beat missed', text, true));
  }

  protected release(): void {
    this.heartbeatTimer?.cancel();
    void this.client?.release();
  }
}

function encoded({ command, headers }: FrameHead, body: Buffer): Buffer {
  const head = frameText(command, [...headers], '', '1.0').slice(0, -1); // without the NUL
  return Buffer.concat([Buffer.from(head), body, Buffer.of(0)]);
}

/** Returns an expected error as a StompError. Any other error is a bug and is thrown again. */
function expectedError(error: unknown): StompError {
  if (error instanceof StompError) return error;
  if (error instanceof LoginRefused) return new StompError('Bad CONNECT', `Access refused for user '${error.user}'`);
  if (!(error instanceof Refusal)) throw error;
  // As in RabbitMQ, the summary is the name of the reply code in AMQP, such as `not_found`. The body is the reply text.
  const { kind, message } = error;
  const summary = kind === 'limit-reached' ? 'precondition-failed' : kind === 'unavailable' ? 'resource-error' : kind;
  const name = summary.replace('-', '_');
  return new StompError(name, `${name.toUpperCase()} - ${message}`, true);
}
