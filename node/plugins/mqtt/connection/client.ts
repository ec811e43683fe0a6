/**
 * A client that has logged in. It holds the parts that serve the client, connects them with the session and the QoS 2
 * state, and releases all of them when the connection ends.
 *
 *   MqttConnection -> Requests -> Publishing -> exchange -> queues -> Deliveries -> Outbox
 */

import { MqttError, ReasonCode } from '../../../../proto/mqtt/errors.ts';
import { type AckType, type Connect, type Disconnect, PacketType } from '../../../../proto/mqtt/packets.ts';
import { whenDecided } from '../../../access/access.ts';
import { type ChannelStatus, SHUTDOWN_TEXT } from '../../../broker/front-end/front-end.ts';
import type { Session } from '../../../broker/front-end/session.ts';
import { type OwnStatus, runningState, SingleChannelClient } from '../../../network/connection-status.ts';
import type { MqttContext } from '../context.ts';
import { Deliveries } from '../delivery/deliveries.ts';
import type { ExactlyOnceState } from '../exactly-once/states.ts';
import type { ExactlyOnceClient } from '../interfaces/exactly-once.ts';
import type { MessageSource, SessionClient } from '../interfaces/sessions.ts';
import { Publishing } from '../publishing/publishing.ts';
import type { ConnectedSession } from '../session/connected-session.ts';
import type { Subscription } from '../session/subscription.ts';
import type { MqttConnection } from './connection.ts';
import { Requests } from './requests.ts';
import { grantedExpiry, type Terms } from './terms.ts';

const VERSION_NAMES = { 3: '3-1', 4: '3-1-1', 5: '5-0' } as const;

export class MqttClient extends SingleChannelClient implements SessionClient, ExactlyOnceClient {
  readonly context: MqttContext;
  readonly connection: MqttConnection;
  readonly broker: Session;
  readonly terms: Terms;
  readonly requests: Requests;
  readonly publishing: Publishing;
  readonly deliveries: Deliveries;
  private readonly mechanism: string;
  private openSession: ConnectedSession | null = null;
  private openExactlyOnce: ExactlyOnceState | null = null;
  private isOpening = true;
  private isWillDue = false;
  private expirySeconds: number;

  constructor(connection: MqttConnection, broker: Session, terms: Terms, mechanism: string) {
    super(connection.context.node.broker.clock, broker.identity, connection.socket, connection.counters);
    this.context = connection.context;
    this.connection = connection;
    this.broker = broker;
    this.terms = terms;
    this.mechanism = mechanism;
    this.expirySeconds = terms.expirySeconds;
    this.requests = new Requests(this);
    this.publishing = new Publishing(this);
    this.deliveries = new Deliveries(this);
  }

  get vhost(): string {
    return this.identity.vhost;
  }

  get clientId(): string {
    return this.terms.clientId;
  }

  /** Exists while the connection is running. */
  get session(): ConnectedSession {
    return this.openSession!;
  }

  /** Exists while the connection is running. */
  get exactlyOnce(): ExactlyOnceState {
    return this.openExactlyOnce!;
  }

  /** Returns no subscriptions before the session is open. */
  subscriptions(): Iterable<Subscription> {
    return this.openSession?.subscriptions() ?? [];
  }

  /** Opens the session. The connection may end meanwhile. @throws MqttError, Refusal */
  async open(connect: Connect): Promise<void> {
    const { broker, expirySeconds, publishing, connection } = this;
    const { clientId, isCleanStart } = this.terms;
    const { sessions, exactlyOnce, exchangeCheck } = this.context;
    try {
      await exchangeCheck.check(broker, publishing.publisher);
      const { will } = connect;
      if (will !== null) await whenDecided(() => publishing.checkWill(will));
      if (connection.isEnded) return;
      const isIdAssigned = connect.clientId === '';
      this.openSession = await sessions.open(
        { broker, clientId, isIdAssigned, isCleanStart, expirySeconds, will },
        this,
      );
      const isSessionPresent = this.openSession.isPresent;
      const request = { broker, clientId, isSessionPresent, expirySeconds, hasReasonCodes: connect.version === 5 };
      this.openExactlyOnce = await exactlyOnce.open(request, this);
    } finally {
      this.isOpening = false;
      if (connection.isEnded) this.closeSession();
    }
  }

  /** Called after CONNACK. */
  start(): void {
    this.isWillDue = true;
    this.exactlyOnce.start();
    this.deliveries.updateFlow();
  }

  onAck(type: AckType, packetId: number, reasonCode: number): void {
    if (type === PacketType.puback) this.deliveries.onPuback(packetId, reasonCode);
    else if (type === PacketType.pubrec) this.deliveries.onPubrec(packetId, reasonCode);
    else if (type === PacketType.pubcomp) this.deliveries.onPubcomp(packetId);
    else this.requests.onRequest({ type: 'pubrel', packetId });
  }

  /** @throws MqttError */
  onDisconnect({ reasonCode, properties: { sessionExpirySeconds } }: Disconnect): void {
    if (sessionExpirySeconds !== undefined) {
      const seconds = grantedExpiry(sessionExpirySeconds, this.context.settings);
      if (seconds > 0 && this.expirySeconds === 0) {
        const text = `session expiry of ${sessionExpirySeconds} s in DISCONNECT, expected 0 as in CONNECT`;
        throw new MqttError(ReasonCode.protocolError, text);
      }
      this.expirySeconds = seconds;
    }
    this.isWillDue = reasonCode !== ReasonCode.success;
    this.context.node.log.info(`${this.identity.connectionName}: closed by the client`);
    this.noteEnd('the client sent DISCONNECT');
    this.connection.end(true);
  }

  /** Remembers for operators why the connection is about to end. */
  noteEnd(reason: string, reasonCode: number | null = null): void {
    const { state } = this.connection;
    if (state !== 'running' && state !== 'connecting') return;
    const kind =
      state === 'connecting' ? 'refused-connect' : reasonCode === ReasonCode.sessionTakenOver ? 'taken-over' : 'left';
    const { connectionName, user } = this.identity;
    this.context.history.add(this.vhost, this.clientId, kind, reason, connectionName, user);
  }

  /** Disconnects the client, and ends its session without its will. Resolves when the session has ended. */
  discard(): Promise<void> {
    const { vhost, clientId, context } = this;
    this.isWillDue = false;
    this.expirySeconds = 0;
    this.close('an operator deleted the session');
    context.history.add(vhost, clientId, 'session-ended', 'an operator deleted it');
    return context.sessions.whenClosed(vhost, clientId);
  }

  /** Called once, when the connection ends. */
  release(): void {
    this.context.node.broker.connections.remove(this);
    this.requests.close();
    this.publishing.close();
    this.deliveries.updateFlow();
    if (!this.isOpening) this.closeSession();
  }

  private closeSession(): void {
    const { isWillDue, expirySeconds } = this;
    this.openExactlyOnce?.close();
    this.deliveries.releaseAll(() => {
      void (this.openSession?.close({ isWillDue, expirySeconds }) ?? this.broker.close());
    });
  }

  // SessionClient.

  get hasLeft(): boolean {
    return this.connection.hasLeft;
  }

  consume(source: MessageSource): Promise<void> {
    return this.deliveries.consume(source);
  }

  stopConsuming(source: MessageSource): void {
    this.deliveries.stopConsuming(source);
  }

  onTakenOver(): void {
    this.connection.fail(
      this.errorOf(ReasonCode.sessionTakenOver, 'another client has connected with the same client id'),
    );
  }

  // ExactlyOnceClient.

  fail(text: string): void {
    this.connection.fail(this.errorOf(ReasonCode.implementationSpecificError, text));
  }

  // ClientConnection.

  close(text: string): void {
    this.connection.fail(this.errorOf(forcedCode(text), text));
  }

  leave(text: string): void {
    this.connection.leave(() => this.connection.sayWhy(this.errorOf(forcedCode(text), text)));
  }

  protected describe(): OwnStatus {
    const { connection, terms } = this;
    const block = this.publishing.peerBlock ?? connection.input.bodyHeldBy;
    const heldBy = block ?? this.requests.publishWait.heldBy;
    const isRunning = connection.state === 'running';
    const hasAlarm = this.context.node.broker.alarms.reason !== null || block !== null;
    const subscriptions = () => (connection.state === 'running' ? [...this.session.subscriptions()] : []);
    return {
      protocol: `${connection.socket.isWebSocket === true ? 'Web MQTT' : 'MQTT'} ${VERSION_NAMES[terms.version]}`,
      authMechanism: this.mechanism,
      state: isRunning
        ? runningState(hasAlarm, heldBy !== null)
        : connection.state === 'connecting'
          ? 'starting'
          : 'closing',
      heldBy: isRunning ? (heldBy ?? connection.input.gate.heldBy) : null,
      heartbeatSeconds: terms.keepAliveSeconds,
      sendPendingBytes: connection.outbox.unsentBytes,
      clientProperties: { ...Object.fromEntries(terms.userProperties ?? []), client_id: terms.clientId },
      // The columns of list_mqtt_connections that other protocols do not have.
      details: () => ({
        client_id: terms.clientId,
        clean_sess: terms.isCleanStart,
        will_msg: terms.hasWill,
        exchange: this.context.settings.exchange,
        prefetch: terms.inFlightMax,
        messages_unconfirmed: this.publishing.unconfirmedCount,
        messages_unacknowledged: this.deliveries.inFlightCount,
        user_property: terms.userProperties ?? [],
        ssl_login_name: this.mechanism === 'EXTERNAL' ? this.identity.user : null,
        subscription_count: subscriptions().length,
      }),
      subscriptions: (countMax) =>
        subscriptions()
          .slice(0, countMax)
          .map(({ filter, qos }) => ({ topic_filter: filter, qos })),
    };
  }

  protected describeChannel(): Partial<ChannelStatus> {
    return {
      prefetch: this.terms.inFlightMax,
      consumers: this.deliveries.consumerCount,
      unsettled: this.deliveries.inFlightCount,
      unconfirmed: this.publishing.unconfirmedCount,
      state: this.requests.publishWait.heldBy === null ? 'running' : 'flow',
    };
  }

  /** @param reasonCode for DISCONNECT; CONNACK does not have these codes */
  private errorOf(reasonCode: ReasonCode, text: string): MqttError {
    const isRunning = this.connection.state === 'running';
    return new MqttError(isRunning ? reasonCode : ReasonCode.serverUnavailable, text);
  }
}

function forcedCode(text: string): ReasonCode {
  return text === SHUTDOWN_TEXT ? ReasonCode.serverShuttingDown : ReasonCode.administrativeAction;
}
