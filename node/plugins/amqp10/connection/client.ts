/**
 * An open connection, as the broker and operators see it. It passes each frame to its session, and releases the sessions
 * when the connection ends. A session has the same channel number in both directions.
 */

import { type Composite, composite, fieldsOf } from '../../../../proto/amqp10/composites.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import { framingError } from '../../../../proto/amqp10/frame-parser.ts';
import type { ValueReader } from '../../../../proto/amqp10/value-reader.ts';
import { Descriptor, descriptorName, type Pair, stringOrSymbol } from '../../../../proto/amqp10/values.ts';
import { LazySet } from '../../../../proto/base/collections/lazy-map.ts';
import type { AlarmListener } from '../../../broker/alarms/alarm-board.ts';
import type { ClientConnection, ConnectionCounters, ConnectionStatus } from '../../../broker/front-end/front-end.ts';
import type { Identity, Session } from '../../../broker/front-end/session.ts';
import { MessageValidator } from '../../../broker/publishing/message-validator.ts';
import { connectionStatus, runningState } from '../../../network/connection-status.ts';
import { endingOf } from '../../../network/consuming/endings.ts';
import { renewLogin } from '../../../network/login.ts';
import type { Amqp10Context } from '../context.ts';
import { ConsumingLink } from '../links/consuming-link.ts';
import { IncomingMessage } from '../links/incoming-message.ts';
import type { Link } from '../links/link.ts';
import { PublishingLink } from '../links/publishing-link.ts';
import { Amqp10Session } from '../session/session.ts';
import type { Amqp10Connection } from './connection.ts';
import { Surplus } from './surplus.ts';
import { WaitingSessions } from './waiting-sessions.ts';

export class Amqp10Client implements ClientConnection, AlarmListener {
  readonly context: Amqp10Context;
  readonly connection: Amqp10Connection;
  /** The broker's session, which all sessions of the connection share. */
  readonly broker: Session;
  readonly identity: Identity;
  readonly counters: ConnectionCounters;
  readonly connectedAtMs: number;
  readonly containerId: string;
  readonly validator: MessageValidator;
  readonly incoming = new IncomingMessage();
  readonly surplus: Surplus;
  readonly waiting: WaitingSessions = new WaitingSessions(this);
  /** The links of all sessions that are not released yet. */
  readonly links = new LazySet<Link>();
  private readonly sessions = new Map<number, Amqp10Session>();
  private readonly mechanism: string;
  private readonly properties: Readonly<Record<string, unknown>>;
  private released: Promise<void> | null = null;

  constructor(connection: Amqp10Connection, broker: Session, open: Composite<'open'>, mechanism: string) {
    const { node } = connection.context;
    this.context = connection.context;
    this.connection = connection;
    this.broker = broker;
    this.identity = broker.identity;
    this.counters = connection.counters;
    this.connectedAtMs = node.broker.clock.wallMs();
    this.containerId = open.containerId ?? '';
    this.validator = new MessageValidator(this.identity.user, this.identity.tags, broker.stamp);
    this.surplus = new Surplus(this);
    this.mechanism = mechanism;
    this.properties = plainProperties(open.properties ?? []);
  }

  /** Hot path. @throws Amqp10Error, which ends the connection */
  onFrame(channel: number, body: ValueReader): void {
    if (this.waiting.replayed === null || !this.waiting.keep(channel, body)) this.execute(channel, body);
    else this.onWaitingFrame(channel, body);
  }

  private onWaitingFrame(channel: number, body: ValueReader): void {
    try {
      if (body.descriptor() !== Descriptor.disposition) return;
      this.sessions.get(channel)?.unsettled.announce(this.context.disposition.read(body));
    } catch (error) {
      if (!(error instanceof Amqp10Error)) throw error; // an invalid frame fails in its turn, after the earlier ones
    }
  }

  execute(channel: number, body: ValueReader): void {
    const { at } = body;
    const { transfer, disposition, flow } = this.context;
    const code = body.descriptor();
    if (code === Descriptor.transfer) this.sessionOf(channel).onTransfer(transfer.read(body), body);
    else if (this.connection.state === 'leaving') return;
    else if (code === Descriptor.disposition) this.sessionOf(channel).onDisposition(disposition.read(body));
    else if (code === Descriptor.flow) this.sessionOf(channel).onFlow(flow.read(body));
    else this.onControlFrame(channel, code, body.reset(body.bytes, at, body.end));
  }

  private onControlFrame(channel: number, code: number, body: ValueReader): void {
    const frame = body.value();
    if (code === Descriptor.attach) this.sessionOf(channel).onAttach(fieldsOf('attach', frame));
    else if (code === Descriptor.detach) this.sessionOf(channel).onDetach(fieldsOf('detach', frame));
    else if (code === Descriptor.begin) this.begin(channel, fieldsOf('begin', frame));
    else if (code === Descriptor.close)
      this.connection.waitFor(this.onClose(fieldsOf('close', frame)), this.connection);
    else if (code === Descriptor.end) {
      this.sessionOf(channel).onEnd(fieldsOf('end', frame));
      this.sessions.delete(channel);
    } else
      throw new Amqp10Error('illegal-state', `got ${descriptorName(code)}, expected a frame of a session, or close`);
  }

  private sessionOf(channel: number): Amqp10Session {
    const session = this.sessions.get(channel);
    if (session === undefined)
      throw new Amqp10Error('illegal-state', `channel ${channel} has no session, expected begin`);
    return session;
  }

  private begin(channel: number, begin: Composite<'begin'>): void {
    const { sessionsMax } = this.context.settings;
    if (channel >= sessionsMax) {
      throw framingError(`channel ${channel}, expected at most ${sessionsMax - 1} (session_max_per_connection)`);
    }
    if (this.sessions.has(channel)) throw new Amqp10Error('illegal-state', `channel ${channel} already has a session`);
    this.broker.openChannel();
    const session = new Amqp10Session(this, channel, begin);
    this.sessions.set(channel, session);
    session.begin();
  }

  /** Answers `close` when the unsettled messages are requeued and the exclusive queues are deleted. */
  private async onClose({ error }: Composite<'close'>): Promise<void> {
    const { connection } = this;
    const reason = error === null ? null : fieldsOf('error', error);
    if (reason === null) this.context.node.log.info(`${this.identity.connectionName}: closed by the client`);
    else connection.warn(`closed by the client: ${reason.condition} ${reason.description ?? ''}`);
    if (reason === null) this.broker.releaseCause = 'closed';
    if (this.waiting.replayed !== null) await this.waiting.replayed;
    await this.release();
    connection.sendFrame(0, composite('close', {}));
    connection.end();
  }

  /** Later calls have no further effect. */
  release(): Promise<void> {
    this.released ??= new Promise((resolve) => {
      const { broker, endings } = this.context.node;
      for (const session of this.channels()) session.stop();
      broker.connections.remove(this);
      broker.alarms.unsubscribe(this);
      this.waiting.clear();
      this.surplus.publishWait.end();
      endings.begin(
        endingOf(this.links, (link) => link.release()),
        () => resolve(this.broker.close()),
      );
    });
    return this.released;
  }

  /** As in RabbitMQ, a refused token ends the connection after the response, and a login without a token ignores it. */
  async renewToken(token: Buffer): Promise<void> {
    if (this.identity.rights.expiresAtMs === Number.POSITIVE_INFINITY) return;
    const reason = await renewLogin(this.identity, token.toString(), () =>
      [...this.links.values()].flatMap((link) => (link instanceof ConsumingLink ? link.queueName : [])),
    );
    if (reason === null) {
      for (const link of [...this.links.values()]) if (link instanceof PublishingLink) await link.checkPermission();
      return;
    }
    const { connection } = this;
    connection.warn(`new token refused: ${reason}`);
    connection.input.pause('token', 'its new token was refused');
    const error = new Amqp10Error(
      'unauthorized-access',
      'the new token was refused; for details see the log of the broker',
    );
    this.context.node.timers.after(0, () => connection.fail(error));
  }

  updateFlow(): void {
    for (const session of this.channels()) session.sending.updateFlow();
  }

  onAlarm(): void {
    for (const session of this.channels()) session.onAlarm();
    this.surplus.relieve();
  }

  // ClientConnection.

  close(text: string): void {
    const isExpired = this.identity.rights.expiresAtMs <= this.context.node.broker.clock.wallMs();
    this.connection.fail(new Amqp10Error(isExpired ? 'unauthorized-access' : 'connection:forced', text));
  }

  leave(text: string): void {
    this.connection.leave(() => {
      for (const session of this.channels()) session.outcomes.flush();
      this.connection.sayClose(new Amqp10Error('connection:forced', text));
    });
  }

  *channels(): IterableIterator<Amqp10Session> {
    for (const session of this.sessions.values()) if (!session.isEnded) yield session;
  }

  /** See `BodyReader`. The link of unparsed input is not known, so all links must agree. */
  mustWait(bytes: number): boolean | null {
    const answers = new Set<boolean | null>();
    for (const link of this.links.values()) if (link instanceof PublishingLink) answers.add(link.mustWait(bytes));
    const [first = null] = answers;
    if (answers.size === 1 && first !== null) return first;
    return bytes <= this.context.frameBytesMax ? false : null; // one frame names its link
  }

  status(): ConnectionStatus {
    const { socket, outbox, frameBytesMax } = this.connection;
    const { node, settings } = this.context;
    const { bodyHeldBy } = this.connection.input;
    let heldBy = bodyHeldBy;
    let peerBlock: ConnectionStatus['heldBy'] = null;
    for (const link of this.links.values()) {
      if (!(link instanceof PublishingLink)) continue;
      heldBy ??= link.heldBy;
      peerBlock ??= link.peerBlock;
    }
    return connectionStatus(this, socket, {
      protocol: socket.isWebSocket === true ? 'Web AMQP 1-0' : 'AMQP 1-0',
      authMechanism: this.mechanism,
      state: runningState((node.broker.alarms.reason ?? peerBlock ?? bodyHeldBy) !== null, heldBy !== null),
      heldBy: peerBlock ?? heldBy,
      heartbeatSeconds: node.settings.heartbeatSeconds,
      frameMax: frameBytesMax,
      channelMax: settings.sessionsMax - 1,
      channels: [...this.channels()].length,
      sendPendingBytes: outbox.unsentBytes,
      clientProperties: this.properties,
      details: () => ({ container_id: this.containerId }),
      sessions: () => [...this.channels()].map((session) => session.details()),
    });
  }
}

/** Returns the texts, numbers and booleans among the properties of a client. */
function plainProperties(pairs: readonly Pair[]): Record<string, unknown> {
  return Object.fromEntries(
    pairs.flatMap(([key, item]) => {
      if (item === null || typeof item.value === 'object') return [];
      return [[stringOrSymbol(key), typeof item.value === 'bigint' ? Number(item.value) : item.value]];
    }),
  );
}
