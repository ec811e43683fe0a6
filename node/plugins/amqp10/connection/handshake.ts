/**
 * The steps of a connection until it is open. A client may send all of them without waiting for the answers.
 *
 *   SASL header -> sasl-init [-> sasl-response] -> AMQP header -> open
 *
 * A client learns no reason for a refusal. The specification answers with `open` and `close`, but RabbitMQ's clients take
 * `open` for success, and then stop reconnecting.
 *
 * Source: AMQP 1.0, 2.4.1 and 5.3; RabbitMQ 4.2.5 for refusals.
 */
import { type Composite, composite, fieldsOf } from '../../../../proto/amqp10/composites.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import {
  AMQP_HEADER,
  encodeFrame,
  FrameType,
  framingError,
  SASL_HEADER,
} from '../../../../proto/amqp10/frame-parser.ts';
import { pairsOf, typed, type Value } from '../../../../proto/amqp10/values.ts';
import { whenDecided } from '../../../access/access.ts';
import { amqPlainCredentials, plainCredentials } from '../../../amqp091/connection/sasl.ts';
import {
  type AcceptedLogin,
  type Credentials,
  certificateCredentials,
  identityOf,
  LoginRefused,
  logIn,
} from '../../../network/login.ts';
import { Amqp10Client } from './client.ts';
import type { Amqp10Connection } from './connection.ts';

const FRAME_BYTES_MIN = 512;
const IDLE_MS_MIN = 100;
const VHOST_PREFIX = 'vhost:';
const SaslCode = { ok: 0, refused: 1 } as const;

export class Handshake {
  private readonly connection: Amqp10Connection;
  private mechanism: string | null = null;
  private login: AcceptedLogin | null = null;
  private layer: 'none' | 'sasl' | 'amqp' = 'none';

  constructor(connection: Amqp10Connection) {
    this.connection = connection;
  }

  onHeader(header: Buffer): void {
    const expected = this.login === null ? SASL_HEADER : AMQP_HEADER;
    this.connection.send(expected);
    if (!header.equals(expected)) {
      const hint = this.login === null ? '; the client must log in with SASL' : '';
      throw framingError(`protocol header ${header.toString('hex')}, expected ${expected.toString('hex')}${hint}`);
    }
    this.layer = this.login === null ? 'sasl' : 'amqp';
    if (this.login === null) this.sendSasl(composite('sasl-mechanisms', { mechanisms: this.mechanisms() }));
  }

  async onFrame(type: number, frame: Value): Promise<void> {
    const expected = this.login === null ? FrameType.sasl : FrameType.amqp;
    if (type !== expected) throw framingError(`frame of type ${type}, expected ${expected}`);
    if (this.login !== null) return this.open(this.login, fieldsOf('open', frame));
    if (this.mechanism !== null) return this.logIn(this.mechanism, fieldsOf('sasl-response', frame).response);
    const { mechanism, initialResponse } = fieldsOf('sasl-init', frame);
    if (!this.mechanisms().includes(mechanism)) {
      throw new Amqp10Error('not-allowed', `mechanism '${mechanism}', expected one of ${this.mechanisms().join(', ')}`);
    }
    this.mechanism = mechanism;
    const empty = Buffer.alloc(0);
    if (initialResponse !== null || mechanism !== 'PLAIN') return this.logIn(mechanism, initialResponse ?? empty);
    this.sendSasl(composite('sasl-challenge', { challenge: empty }));
  }

  /** True from the AMQP header on. */
  get awaitsOpen(): boolean {
    return this.layer === 'amqp';
  }

  /** Sends the outcome, if the client is waiting for that of its login. */
  refuseLogin(): void {
    if (this.layer === 'sasl') this.sendSasl(composite('sasl-outcome', { code: SaslCode.refused }));
  }

  private mechanisms(): readonly string[] {
    const { context, socket } = this.connection;
    return context.node.settings.mechanisms.filter((name) => {
      if (name === 'ANONYMOUS') return context.settings.anonymousUser !== 'none';
      return name === 'EXTERNAL' ? socket.peerNames() !== null : name === 'PLAIN' || name === 'AMQPLAIN';
    });
  }

  private credentials(mechanism: string, response: Buffer): Credentials {
    const { context, socket } = this.connection;
    const { anonymousUser, anonymousPass } = context.settings;
    if (mechanism === 'ANONYMOUS') return { mechanism, user: anonymousUser, password: anonymousPass.expose() };
    if (mechanism === 'EXTERNAL') return certificateCredentials(context.node, socket)!; // offered only with a certificate
    const read = mechanism === 'PLAIN' ? plainCredentials(response) : amqPlainCredentials(response);
    return { mechanism, ...(typeof read === 'string' ? { user: '', problem: `${read} ${mechanism} response` } : read) };
  }

  private async logIn(mechanism: string, response: Buffer): Promise<void> {
    const { context, socket, input } = this.connection;
    const hasLeft = (): boolean => this.connection.hasLeft;
    // A login that is not checked in time gets no outcome. Libraries give up after any, but reconnect after a lost socket.
    this.layer = 'none';
    try {
      this.login = await logIn(context.node, socket, this.credentials(mechanism, response), { hasLeft });
    } catch (error) {
      if (!(error instanceof LoginRefused)) throw error;
      this.layer = 'sasl';
      throw new Amqp10Error('unauthorized-access', error.message);
    }
    input.parser.expectsHeader = true;
    this.sendSasl(composite('sasl-outcome', { code: SaslCode.ok }));
  }

  private async open(login: AcceptedLogin, open: Composite<'open'>): Promise<void> {
    const { connection } = this;
    const { node, parts } = connection.context;
    const { hostname, maxFrameSize, idleTimeOut } = open;
    if (maxFrameSize !== null && maxFrameSize < FRAME_BYTES_MIN) {
      throw new Amqp10Error(
        'frame-size-too-small',
        `max-frame-size ${maxFrameSize}, expected at least ${FRAME_BYTES_MIN}`,
      );
    }
    if (idleTimeOut && idleTimeOut < IDLE_MS_MIN) {
      throw new Amqp10Error('not-allowed', `idle-time-out of ${idleTimeOut} ms, expected 0 or at least ${IDLE_MS_MIN}`);
    }
    const vhost = hostname?.startsWith(VHOST_PREFIX)
      ? hostname.slice(VHOST_PREFIX.length)
      : parts.config.values.defaultVhost;
    const identity = identityOf(node, connection.socket, login, { vhost, protocol: 'amqp10' });
    // The limits are checked and the client is registered in one step, so that concurrent logins cannot exceed them.
    await whenDecided(() => {
      if (connection.isEnded || connection.isRefused) return;
      const client = new Amqp10Client(connection, node.broker.openSession(identity), open, this.mechanism!);
      this.sendOpen();
      connection.run(client, open);
      node.log.info(`${identity.connectionName}: user '${identity.user}' connected to vhost '${vhost}' with AMQP 1.0`);
    });
  }

  private sendOpen(): void {
    const { node, parts, settings, frameBytesMax } = this.connection.context;
    const open = composite('open', {
      containerId: parts.name,
      maxFrameSize: frameBytesMax,
      channelMax: settings.sessionsMax - 1,
      idleTimeOut: node.settings.heartbeatSeconds * 500, // half of the real limit, as 2.4.5 recommends
      offeredCapabilities: ['LINK_PAIR_V1_0', 'ANONYMOUS-RELAY', 'DELAYED_DELIVERY'],
      properties: pairsOf('symbol', {
        // RabbitMQ's clients refuse a broker without the first three.
        product: typed('string', 'RabbitMQ'),
        version: typed('string', settings.announcedVersion),
        node: typed('string', parts.name),
        cluster_name: typed('string', node.product.clusterName()),
        platform: typed('string', node.product.platform),
        broker_name: typed('string', node.product.name),
        broker_version: typed('string', node.product.version),
      }),
    });
    this.connection.sendFrame(0, open);
  }

  private sendSasl(frame: Value): void {
    this.connection.send(encodeFrame(0, frame, FrameType.sasl));
  }
}
