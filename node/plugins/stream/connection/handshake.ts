/**
 * The login of a client: PeerProperties, SaslHandshake, SaslAuthenticate, Tune and Open. A later SaslAuthenticate
 * replaces the password or token. A refusal is answered with its code, and ends the connection.
 */
import { Code, type FrameReader, FrameWriter, Key, malformed, RESPONSE } from '../../../../proto/stream/frames.ts';
import { whenDecided } from '../../../access/access.ts';
import { amqPlainCredentials, plainCredentials } from '../../../amqp091/connection/sasl.ts';
import { RABBITMQ_VERSION } from '../../../amqp091/server-properties.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import {
  type AcceptedLogin,
  type Credentials,
  certificateCredentials,
  identityOf,
  LoginRefused,
  logIn,
  renewLogin,
} from '../../../network/login.ts';
import { PROTOCOL } from '../context.ts';
import { Client } from './client.ts';
import type { Connection } from './connection.ts';

const HEARTBEAT_SECONDS_MAX = 86_400;

export class Handshake {
  clientProperties: Readonly<Record<string, string>> = {};
  /** The negotiated values; 0 for none. */
  frameMax: number;
  heartbeatSeconds: number;
  mechanism = '';
  private readonly connection: Connection;
  /** The name that the client gave. With a token, the user can have another one. */
  private givenName = '';
  private login: AcceptedLogin | null = null;

  constructor(connection: Connection) {
    this.connection = connection;
    this.frameMax = connection.context.settings.frameMax;
    this.heartbeatSeconds = connection.context.settings.heartbeatSeconds;
  }

  /**
   * The address for further connections. Every node serves every stream, so the address that the client has used is
   * the best default. Behind a proxy with the PROXY protocol, the socket has the address of the proxy.
   */
  get advertised(): { readonly host: string; readonly port: number } {
    const { context, socket } = this.connection;
    const { advertisedHost, advertisedPort, advertisedTlsHost, advertisedTlsPort } = context.settings;
    if (!socket.isTls) return { host: advertisedHost ?? socket.host, port: advertisedPort ?? socket.port };
    const host = advertisedTlsHost ?? advertisedHost ?? socket.serverName?.() ?? socket.host;
    return { host, port: advertisedTlsPort ?? socket.port };
  }

  /** Executes a frame before Open. Returns null if it is complete, and otherwise a promise. */
  execute(key: number, frame: FrameReader): Promise<void> | null {
    const { connection, login } = this;
    if (login !== null) {
      if (key === Key.open) return this.open(login, frame.u32(), frame.string());
      if ((key & ~RESPONSE) !== Key.tune) throw unexpected(key, 'Tune or Open');
      this.frameMax = frame.u32();
      this.heartbeatSeconds = Math.min(frame.u32(), HEARTBEAT_SECONDS_MAX);
    } else if (key === Key.peerProperties) {
      const correlationId = frame.u32();
      this.clientProperties = Object.fromEntries(frame.properties());
      connection.respond(key, correlationId, Code.ok, (response) => response.properties(this.serverProperties()));
    } else if (key === Key.saslHandshake) {
      connection.respond(key, frame.u32(), Code.ok, (response) => response.strings(this.mechanisms()));
    } else if (key === Key.saslAuthenticate) {
      return this.authenticate(frame.u32(), frame.string(), frame.binary());
    } else {
      throw unexpected(key, 'PeerProperties, SaslHandshake or SaslAuthenticate');
    }
    return null;
  }

  async renew(client: Client, correlationId: number, mechanism: string, response: Buffer): Promise<void> {
    const refuse = (code: Code, text: string): void => this.refuse(Key.saslAuthenticate, correlationId, code, text);
    if (mechanism !== this.mechanism) {
      return refuse(Code.saslCannotChangeMechanism, `new login by ${mechanism}, expected ${this.mechanism}`);
    }
    const credentials = this.credentials(mechanism, response);
    if ('problem' in credentials) return refuse(Code.saslError, credentials.problem);
    if (credentials.user !== this.givenName) {
      return refuse(Code.saslCannotChangeUsername, `new login as '${credentials.user}', expected '${this.givenName}'`);
    }
    const reason = 'password' in credentials ? await this.refusalOfSecret(client, credentials.password) : null;
    if (reason !== null) return refuse(Code.authenticationFailure, `new secret refused: ${reason}`);
    client.publishing.forgetPermissions();
    this.connection.respond(Key.saslAuthenticate, correlationId, Code.ok);
  }

  /** A new token replaces the permissions. A password is only checked. Returns null if the secret is accepted. */
  private async refusalOfSecret({ identity, subscriptions }: Client, secret: string): Promise<string | null> {
    if (identity.rights.expiresAtMs !== Number.POSITIVE_INFINITY) {
      return renewLogin(identity, secret, () =>
        [...subscriptions.values()].map(({ stream }) => stream.definition.name),
      );
    }
    const { context, socket } = this.connection;
    const result = await context.node.access.authenticate(this.givenName, secret, socket.accessHost);
    return result.type === 'refused' ? result.reason : identity.rights.renew(secret);
  }

  private serverProperties(): Record<string, string> {
    const { product } = this.connection.context.node;
    return {
      cluster_name: product.clusterName(),
      platform: product.platform,
      // Clients enable filters and super streams by these two.
      product: 'RabbitMQ',
      version: RABBITMQ_VERSION,
      broker_name: product.name,
      broker_version: product.version,
      broker_cluster_id: product.clusterId(),
    };
  }

  private mechanisms(): readonly string[] {
    const { context, socket } = this.connection;
    return context.node.settings.mechanisms.filter((name) =>
      name === 'EXTERNAL' ? socket.peerNames() !== null : name === 'PLAIN' || name === 'AMQPLAIN',
    );
  }

  private credentials(mechanism: string, response: Buffer): Credentials {
    const { context, socket } = this.connection;
    if (mechanism === 'EXTERNAL') {
      return certificateCredentials(context.node, socket) ?? { mechanism, user: '', problem: 'no certificate' };
    }
    const read = mechanism === 'PLAIN' ? plainCredentials(response) : amqPlainCredentials(response);
    return { mechanism, ...(typeof read === 'string' ? { user: '', problem: `${read} ${mechanism} response` } : read) };
  }

  private async authenticate(correlationId: number, mechanism: string, response: Buffer): Promise<void> {
    const { connection } = this;
    const key = Key.saslAuthenticate;
    if (!this.mechanisms().includes(mechanism)) {
      const text = `mechanism '${mechanism}', expected one of ${this.mechanisms().join(', ')}`;
      return this.refuse(key, correlationId, Code.saslMechanismNotSupported, text);
    }
    const credentials = this.credentials(mechanism, response);
    try {
      this.login = await logIn(connection.context.node, connection.socket, credentials, {
        hasLeft: () => connection.hasLeft,
      });
    } catch (error) {
      if (error instanceof Refusal) return this.refuse(key, correlationId, Code.internalError, error.message);
      if (!(error instanceof LoginRefused)) throw error;
      const isMalformed = 'problem' in credentials && mechanism !== 'EXTERNAL';
      return this.refuse(key, correlationId, isMalformed ? Code.saslError : Code.authenticationFailure, error.message);
    }
    this.mechanism = mechanism;
    this.givenName = credentials.user;
    connection.respond(key, correlationId, Code.ok);
    const tune = new FrameWriter(Key.tune);
    tune.u32(this.frameMax);
    tune.u32(this.heartbeatSeconds);
    connection.send(tune.finish());
  }

  private async open(login: AcceptedLogin, correlationId: number, vhost: string): Promise<void> {
    const { connection } = this;
    const { node, parts, settings } = connection.context;
    const identity = identityOf(node, connection.socket, login, { vhost, protocol: PROTOCOL });
    try {
      // The vhost may just have been added through another node.
      if (parts.metadata.view.get('vhosts', vhost) === null) await parts.metadata.catchUp();
      // The limits are checked and the client is registered in one step, so that concurrent logins cannot exceed them.
      await whenDecided(() => {
        if (connection.isEnded) return;
        if (node.broker.connections.countOfProtocol(PROTOCOL) >= settings.connectionsMax) {
          throw new Refusal('limit-reached', `stream.max_connections (${settings.connectionsMax}) is reached`);
        }
        connection.run(new Client(connection, node.broker.openSession(identity)));
      });
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      const code = error.kind === 'unavailable' ? Code.internalError : Code.vhostAccessFailure;
      return this.refuse(Key.open, correlationId, code, error.message);
    }
    if (connection.isEnded) return;
    node.log.info(
      `${identity.connectionName}: user '${identity.user}' connected to vhost '${vhost}' with the stream protocol`,
    );
    const { host, port } = this.advertised;
    connection.respond(Key.open, correlationId, Code.ok, (response) =>
      response.properties({ advertised_host: host, advertised_port: String(port) }),
    );
  }

  private refuse(key: number, correlationId: number, code: Code, text: string): void {
    this.connection.respond(key, correlationId, code);
    this.connection.endBecause(text);
  }
}

function unexpected(key: number, expected: string): Error {
  return malformed(`frame with key 0x${key.toString(16)} before Open, expected ${expected}`);
}
