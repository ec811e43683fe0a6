/**
 * The methods on channel 0 until the connection is open:
 *
 *   connection.start -> start-ok -> (authenticate) -> tune -> tune-ok, open -> open-ok
 *
 * A client that has not logged in gets no explanations: after a wrong step, the socket is closed three seconds later
 * (behaviours 10, 11, 15, 16).
 *
 * Source: AMQP 0-9-1 §2.2.4 and §1.4, behaviours 1 to 18.
 */

import { ReplyCode } from '../../../proto/amqp091/errors.ts';
import { EMPTY_TABLE, type FieldTable, findField } from '../../../proto/amqp091/field-table.ts';
import type { ConnectionStartOk, ConnectionTuneOk, Method } from '../../../proto/amqp091/methods.generated.ts';
import { plainValue } from '../../../proto/amqp091/plain-table.ts';
import type { ProtocolVersion } from '../../../proto/amqp091/versions.ts';
import { UNANSWERED_TEXT, Undecided } from '../../access/access.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import {
  type AcceptedLogin,
  type Credentials,
  certificateCredentials,
  LINK_PROPERTY,
  LoginRefused,
  logIn,
} from '../../network/login.ts';
import type { AmqpGreeting, Relay } from '../../network/relay.ts';
import type { ClientCapabilities } from '../channel/channel-host.ts';
import { connectionError } from '../method-errors.ts';
import type { Connection } from './connection.ts';
import { amqPlainCredentials, plainCredentials } from './sasl.ts';

/** The frame size that every peer must accept (FRAME_MIN_SIZE in RabbitMQ). */
const FRAME_MAX_MIN = 4096;

export class Handshake {
  state: 'starting' | 'authenticating' | 'tuning' | 'opening' | 'entering' | 'done' = 'starting';
  mechanism = '';
  clientProperties: FieldTable = EMPTY_TABLE;
  capabilities: ClientCapabilities = capabilitiesOf(EMPTY_TABLE);
  private readonly connection: Connection;
  /**
   * Exists from the state `tuning` on. A login that could not be checked is refused only after connection.open: client
   * libraries take any earlier close for a wrong password, and some then give up.
   */
  private login: AcceptedLogin | Refusal | null = null;
  /** Exists from the login until connection.open, if vhosts migrate. It has the password. */
  private forRelay: ({ readonly relay: Relay } & Pick<AmqpGreeting, 'startOk' | 'credentials' | 'early'>) | null = null;

  constructor(connection: Connection) {
    this.connection = connection;
  }

  /** Names the client's library and application. Libraries number their connections, so digits are left out. */
  get program(): string {
    const fields = ['product', 'connection_name'].map((name) => findField(this.clientProperties, name));
    return fields
      .map((field) => (field?.t === 'S' ? plainValue(field) : ''))
      .join(' ')
      .replace(/\d/g, '');
  }

  start(version: ProtocolVersion): void {
    const { startFrame, product } = this.connection.context;
    this.connection.sendFrame(startFrame.encode(version, this.offeredMechanisms().join(' '), product));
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
    const { context, socket, lifecycle } = this.connection;
    const { mechanism, response } = method;
    if (!this.offeredMechanisms().includes(mechanism)) lifecycle.closeSilently('unknown authentication mechanism');
    else if (mechanism === 'EXTERNAL') void this.authenticate(method, certificateCredentials(context, socket)!);
    else {
      const credentials = mechanism === 'PLAIN' ? plainCredentials(response) : amqPlainCredentials(response);
      if (credentials === 'malformed') lifecycle.closeSilently(`malformed ${mechanism} response`);
      else if (credentials === 'empty') lifecycle.drop('empty AMQPLAIN response');
      else void this.authenticate(method, { mechanism, ...credentials });
    }
  }

  /** Returns those of `auth_mechanisms` that Warren implements. EXTERNAL needs a verified certificate (RFC 4422). */
  private offeredMechanisms(): readonly string[] {
    const { settings, socket } = this.connection;
    return settings.mechanisms.filter(
      (name) => name === 'PLAIN' || name === 'AMQPLAIN' || (name === 'EXTERNAL' && socket.peerNames() !== null),
    );
  }

  private async authenticate(startOk: ConnectionStartOk, given: Credentials): Promise<void> {
    const { context, socket } = this.connection;
    const credentials = { ...given, isLink: findField(startOk.clientProperties, LINK_PROPERTY) !== null };
    const relay = context.relay.current;
    this.state = 'authenticating';
    try {
      if (relay !== null)
        this.forRelay = { relay, startOk, credentials, early: await relay.logIn(context, socket, credentials) };
      const login = this.forRelay?.early.login ?? (await this.logIn(credentials));
      if (this.state === 'authenticating') this.tune(login);
    } catch (error) {
      if (this.state === 'authenticating') this.refuse(error);
    }
  }

  get isWaitingForBackend(): boolean {
    const isWaiting = this.state === 'authenticating' || this.state === 'entering';
    return isWaiting && this.connection.context.relay.current === null;
  }

  /** Refuses the client as if its login server had failed. The late answer is ignored. */
  giveUpLogin(): void {
    const refusal = new Refusal('unavailable', UNANSWERED_TEXT);
    if (this.state === 'authenticating') this.tune(refusal);
    else this.refuse(refusal);
  }

  private tune(login: AcceptedLogin | Refusal): void {
    this.login = login;
    this.state = 'tuning';
    const { channelMax, frameMax, heartbeatSeconds: heartbeat } = this.connection.settings;
    const limits = this.forRelay?.early.limits ?? { channelMax, frameMax, heartbeat };
    this.connection.sendMethod({ name: 'connection.tune', ...limits });
  }

  private logIn(credentials: Credentials): Promise<AcceptedLogin | Refusal> {
    const { connection } = this;
    const target = { hasLeft: () => connection.isEnded };
    return logIn(connection.context, connection.socket, credentials, target).catch((error: unknown) =>
      error instanceof Refusal ? error : Promise.reject(error),
    );
  }

  /** The client may only lower the offered limits. 0 means no limit (behaviours 15 to 17). */
  private onTuneOk({ channelMax, frameMax, heartbeat }: ConnectionTuneOk): void {
    const { settings, lifecycle } = this.connection;
    if (exceeds(channelMax, settings.channelMax)) {
      lifecycle.closeSilently(`channel_max ${channelMax} in tune-ok, expected 1 to ${settings.channelMax}`);
    } else if (exceeds(FRAME_MAX_MIN, frameMax) || exceeds(frameMax, settings.frameMax)) {
      const range = settings.frameMax === 0 ? 'or more' : `to ${settings.frameMax}`;
      lifecycle.closeSilently(`frame_max ${frameMax} in tune-ok, expected ${FRAME_MAX_MIN} ${range}`);
    } else {
      this.state = 'opening';
      this.connection.onTuned(channelMax, frameMax, heartbeat);
    }
  }

  private onOpen(vhost: string): void {
    if (this.forRelay === null) this.enter(vhost);
    else void this.offerToRelay(vhost, this.forRelay);
  }

  private async offerToRelay(vhost: string, { relay, ...login }: NonNullable<Handshake['forRelay']>): Promise<void> {
    const { connection } = this;
    const { context, version, channelMax, tunedFrameMax: frameMax, heartbeatSeconds: heartbeat } = connection;
    const limits = { channelMax, frameMax, heartbeat };
    this.forRelay = null;
    this.state = 'entering';
    connection.pauseReading('relay', 'a migration');
    try {
      if (await relay.take(context, connection, { protocol: 'amqp', vhost, version, limits, ...login })) return;
      this.enter(vhost);
    } catch (error) {
      this.refuse(error);
    }
    connection.resumeReading('relay');
  }

  private enter(vhost: string): void {
    if (this.connection.state !== 'handshake') return;
    try {
      if (this.login instanceof Refusal) throw this.login;
      this.connection.onOpen(this.login!, vhost);
    } catch (error) {
      this.state = 'entering';
      if (error instanceof Undecided) void error.decided.then(() => this.enter(vhost));
      else this.refuse(error);
      return;
    }
    this.state = 'done';
    this.connection.sendMethod({ name: 'connection.open-ok' });
  }

  /** Closes the connection. Rethrows a bug. */
  private refuse(error: unknown): void {
    const { lifecycle } = this.connection;
    if (!(error instanceof LoginRefused)) {
      this.state = 'opening'; // in which the client is told the reason
      // Clients connect again after 320, which a restart also uses.
      const isTemporary = error instanceof Refusal && error.kind === 'unavailable';
      this.connection.onInputError(isTemporary ? connectionError(ReplyCode.connectionForced, error.message, 0) : error);
    } else if (this.capabilities.authenticationFailureClose) {
      lifecycle.refuseLogin(refusedText(this.mechanism), error.message);
    } else {
      lifecycle.closeSilently(error.message);
    }
  }
}

function refusedText(mechanism: string): string {
  const what = `Login was refused using authentication mechanism ${mechanism}.`;
  return `${what} For details see the broker logfile.`;
}

function capabilitiesOf(properties: FieldTable): ClientCapabilities {
  const value = findField(properties, 'capabilities');
  const table = value !== null && value.t === 'F' ? value.v : EMPTY_TABLE;
  const name = findField(properties, 'connection_name');
  const can = (capability: string): boolean => {
    const flag = findField(table, capability);
    return flag !== null && flag.t === 't' && flag.v;
  };
  return {
    consumerCancelNotify: can('consumer_cancel_notify'),
    connectionBlocked: can('connection.blocked'),
    authenticationFailureClose: can('authentication_failure_close'),
    unboundReturns: can('unbound_returns'),
    // RabbitMQ's shovels are known only by the name of their connection.
    confirmedDuplicates: can('confirmed_duplicates') || (name?.t === 'S' && name.v.startsWith('Shovel ')),
  };
}

/** Returns whether `limit` is higher than `other`. 0 means no limit, so it is the highest value. */
function exceeds(limit: number, other: number): boolean {
  return (limit || Infinity) > (other || Infinity);
}
