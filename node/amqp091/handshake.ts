/**
 * The methods on channel 0 until the connection is open:
 *
 *   connection.start -> start-ok -> (authenticate) -> tune -> tune-ok, open -> open-ok
 *
 * This class makes the decisions. Its host sends the frames and closes the socket. A client that has not logged in gets
 * no explanations: after a wrong step, the socket is closed three seconds later (behaviours 10, 11, 15, 16).
 *
 * Source: AMQP 0-9-1 §2.2.4 and §1.4, behaviours 1 to 18.
 */

import { ReplyCode } from '../../proto/amqp091/errors.ts';
import { EMPTY_TABLE, type FieldTable, findField } from '../../proto/amqp091/field-table.ts';
import type { ConnectionStartOk, ConnectionTuneOk, Method } from '../../proto/amqp091/methods.generated.ts';
import { type Access, type AuthResult, noRights, type Rights, Undecided } from '../access/access.ts';
import type { ClientEvents } from '../broker/client-events.ts';
import { refusedLoginText } from '../logging/refused-login.ts';
import type { ClientSocket, ConnectionEnds } from '../network/client-socket.ts';
import type { FrontEndSettings, ProductInfo } from '../network/front-end-context.ts';
import { reportLogin } from '../network/login-report.ts';
import type { ClientCapabilities } from './channel-host.ts';
import { externalUser, offeredMechanisms } from './mechanisms.ts';
import { connectionError } from './method-errors.ts';
import type { ProtocolVersion } from './protocol.ts';
import { amqPlainCredentials, type Credentials, plainCredentials } from './sasl.ts';
import type { StartFrame } from './start-frame.ts';

/** The frame size that every peer must accept (FRAME_MIN_SIZE in RabbitMQ). */
export const FRAME_MAX_MIN = 4096;

export interface HandshakeHost {
  readonly socket: ConnectionEnds & Pick<ClientSocket, 'isTls' | 'peerNames'>;
  readonly context: { readonly broker: { readonly events: ClientEvents }; readonly startFrame: StartFrame };
  sendFrame(frame: Buffer): void;
  sendMethod(method: Method): void;
  /** Sends nothing, and closes the socket after three seconds. */
  closeSilently(reason: string): void;
  drop(reason: string): void;
  /** Sends connection.close before the connection is open (behaviour 9). The reason is for the log. */
  refuseLogin(text: string, reason: string): void;
  onTuned(channelMax: number, frameMax: number, heartbeatSeconds: number): void;
  /** @throws AmqpError if the vhost is refused; Undecided if a backend has to decide first */
  onOpen(vhost: string): void;
  /** `handshake` until `onOpen` has returned or the connection ends. */
  readonly state: string;
  onInputError(error: unknown): void;
}

export class Handshake {
  state: 'starting' | 'authenticating' | 'tuning' | 'opening' | 'entering' | 'done' = 'starting';
  user = '';
  tags: readonly string[] = [];
  rights: Rights = noRights;
  mechanism = '';
  clientProperties: FieldTable = EMPTY_TABLE;
  capabilities: ClientCapabilities = capabilitiesOf(EMPTY_TABLE);
  private readonly host: HandshakeHost;
  private readonly access: Access;
  private readonly settings: FrontEndSettings;
  private readonly product: ProductInfo;

  constructor(host: HandshakeHost, access: Access, settings: FrontEndSettings, product: ProductInfo) {
    this.host = host;
    this.access = access;
    this.settings = settings;
    this.product = product;
  }

  start(version: ProtocolVersion): void {
    const mechanisms = offeredMechanisms(this.settings, this.host.socket).join(' ');
    this.host.sendFrame(this.host.context.startFrame.encode(version, mechanisms, this.product));
  }

  /**
   * @throws AmqpError 504 for an unexpected method. Before the login, the connection does not send the error to the
   *   client.
   */
  onMethod(method: Method, methodId: number): void {
    if (this.state === 'starting' && method.name === 'connection.start-ok') this.onStartOk(method);
    else if (this.state === 'tuning' && method.name === 'connection.tune-ok') this.onTuneOk(method);
    else if (this.state === 'opening' && method.name === 'connection.open') this.onOpen(method.virtualHost);
    else {
      const text = `unexpected method in connection state ${this.state}`;
      throw connectionError(ReplyCode.channelError, text, methodId);
    }
  }

  private onStartOk(method: ConnectionStartOk): void {
    this.clientProperties = method.clientProperties;
    this.capabilities = capabilitiesOf(method.clientProperties);
    this.mechanism = method.mechanism;
    const isOffered = offeredMechanisms(this.settings, this.host.socket).includes(method.mechanism);
    const credentials = isOffered ? credentialsOf(method) : 'unknown';
    if (isOffered && method.mechanism === 'EXTERNAL') this.authenticateByCertificate();
    else if (credentials === 'malformed') this.host.closeSilently(`malformed ${method.mechanism} response`);
    else if (credentials === 'unknown') this.host.closeSilently('unknown authentication mechanism');
    else if (credentials === 'empty') this.host.drop('empty AMQPLAIN response');
    else this.authenticate(credentials);
  }

  private authenticate({ user, password }: Credentials): void {
    this.awaitLogin(user, this.access.authenticate(user, password, this.host.socket.accessHost));
  }

  private authenticateByCertificate(): void {
    const user = externalUser(this.settings, this.host.socket);
    const reason = `the certificate has no ${this.settings.certificateLogin.from} (ssl_cert_login_from)`;
    if (user === null) this.awaitLogin('', Promise.resolve({ type: 'refused', reason }));
    else this.awaitLogin(user, this.access.authenticateProven(user, this.host.socket.accessHost));
  }

  private awaitLogin(user: string, login: Promise<AuthResult>): void {
    this.state = 'authenticating';
    // The promise is rejected only by a bug. A refused login is a normal result.
    void login.then((result) => {
      reportLogin(this.host.context.broker.events, this.host.socket, { user, mechanism: this.mechanism }, result);
      if (this.state === 'authenticating') this.onAuthenticated(user, result);
    });
  }

  private onAuthenticated(user: string, result: AuthResult): void {
    if (result.type === 'refused') {
      const reason = refusedLoginText(user, result.reason);
      if (this.capabilities.authenticationFailureClose) this.host.refuseLogin(refusedText(this.mechanism), reason);
      else this.host.closeSilently(reason);
      return;
    }
    this.user = result.user;
    this.tags = result.tags;
    this.rights = result.rights;
    this.state = 'tuning';
    const { channelMax, frameMax, heartbeatSeconds } = this.settings;
    this.host.sendMethod({ name: 'connection.tune', channelMax, frameMax, heartbeat: heartbeatSeconds });
  }

  /** The client may only lower the offered limits. 0 means no limit (behaviours 15 to 17). */
  private onTuneOk({ channelMax, frameMax, heartbeat }: ConnectionTuneOk): void {
    const { settings } = this;
    if (exceeds(channelMax, settings.channelMax)) {
      this.host.closeSilently(`channel_max ${channelMax} in tune-ok, expected 1 to ${settings.channelMax}`);
    } else if (exceeds(FRAME_MAX_MIN, frameMax) || exceeds(frameMax, settings.frameMax)) {
      const range = settings.frameMax === 0 ? 'or more' : `to ${settings.frameMax}`;
      this.host.closeSilently(`frame_max ${frameMax} in tune-ok, expected ${FRAME_MAX_MIN} ${range}`);
    } else {
      this.state = 'opening';
      this.host.onTuned(channelMax, frameMax, heartbeat);
    }
  }

  private onOpen(vhost: string): void {
    try {
      this.host.onOpen(vhost);
    } catch (error) {
      if (!(error instanceof Undecided)) throw error;
      this.state = 'entering';
      void error.decided.then(() => this.onDecided(vhost));
      return;
    }
    this.state = 'done';
    this.host.sendMethod({ name: 'connection.open-ok' });
  }

  private onDecided(vhost: string): void {
    if (this.host.state !== 'handshake') return;
    this.state = 'opening';
    try {
      this.onOpen(vhost);
    } catch (error) {
      // Handled like an error of the first attempt: a refusal closes the connection, and a bug is rethrown.
      this.host.onInputError(error);
    }
  }
}

function credentialsOf({ mechanism, response }: ConnectionStartOk): Credentials | 'malformed' | 'empty' | 'unknown' {
  if (mechanism === 'PLAIN') return plainCredentials(response);
  if (mechanism === 'AMQPLAIN') return amqPlainCredentials(response);
  return 'unknown';
}

function refusedText(mechanism: string): string {
  const what = `Login was refused using authentication mechanism ${mechanism}.`;
  return `${what} For details see the broker logfile.`;
}

function capabilitiesOf(properties: FieldTable): ClientCapabilities {
  const value = findField(properties, 'capabilities');
  const table = value !== null && value.t === 'F' ? value.v : EMPTY_TABLE;
  const can = (name: string): boolean => {
    const flag = findField(table, name);
    return flag !== null && flag.t === 't' && flag.v;
  };
  return {
    consumerCancelNotify: can('consumer_cancel_notify'),
    connectionBlocked: can('connection.blocked'),
    authenticationFailureClose: can('authentication_failure_close'),
  };
}

/** Returns whether `limit` is higher than `other`. 0 means no limit, so it is the highest value. */
function exceeds(limit: number, other: number): boolean {
  return (limit || Infinity) > (other || Infinity);
}
