/**
 * A client that has logged in. It passes each frame to the part that executes it, and releases these parts when the
 * connection ends.
 *
 *   StompConnection -> Publishing -> exchange -> queues -> Subscriptions -> MessageWriter -> Outbox
 *                      Transactions      Receipts
 */
import { quoted, StompError } from '../../../../proto/stomp/errors.ts';
import type { FrameHead } from '../../../../proto/stomp/frame-head.ts';
import type { ChannelStatus } from '../../../broker/front-end/front-end.ts';
import type { Session } from '../../../broker/front-end/session.ts';
import { type OwnStatus, runningState, SingleChannelClient } from '../../../network/connection-status.ts';
import type { StompContext } from '../context.ts';
import { subscribe, unsubscribe } from '../delivery/subscribing.ts';
import { Subscriptions } from '../delivery/subscriptions.ts';
import type { Headers } from '../mapping/header-values.ts';
import { Publishing } from '../publishing/publishing.ts';
import { Transactions } from '../publishing/transactions.ts';
import type { StompConnection } from './connection.ts';
import type { Terms } from './login.ts';
import { Receipts } from './receipts.ts';

const COMMANDS = 'SEND, SUBSCRIBE, UNSUBSCRIBE, ACK, NACK, BEGIN, COMMIT, ABORT or DISCONNECT';

export class StompClient extends SingleChannelClient {
  readonly context: StompContext;
  readonly connection: StompConnection;
  readonly session: Session;
  readonly terms: Terms;
  readonly receipts: Receipts;
  readonly publishing: Publishing;
  readonly transactions: Transactions;
  readonly subscriptions: Subscriptions;
  private readonly mechanism: string;
  private isInputEnded = false;
  private isLeaving = false;
  private released: Promise<void> | null = null;

  constructor(connection: StompConnection, session: Session, terms: Terms, mechanism: string) {
    super(connection.context.node.broker.clock, session.identity, connection.socket, connection.counters);
    this.context = connection.context;
    this.connection = connection;
    this.session = session;
    this.terms = terms;
    this.mechanism = mechanism;
    this.receipts = new Receipts(connection, this.channel.counters);
    this.publishing = new Publishing(this);
    this.transactions = new Transactions(this);
    this.subscriptions = new Subscriptions(this);
  }

  /**
   * Executes a frame. Returns null if it is complete, and otherwise a promise. Hot path.
   * @throws StompError, Refusal; Undecided, after which the call can be repeated
   */
  execute(head: FrameHead, bytes: Buffer, start: number, end: number): Promise<void> | null {
    const { command, headers } = head;
    if (this.connection.state === 'leaving' && (command !== 'SEND' || headers.has('receipt'))) return null;
    if (command === 'SEND') return this.publishing.send(head, bytes, start, end);
    if (command === 'DISCONNECT') {
      this.session.releaseCause = 'closed';
      return this.disconnect(headers.get('receipt') ?? null);
    }
    const held = command === 'ACK' ? this.publishing.holdAck(head, bytes, start, end) : null;
    if (held !== null) return held;
    const work = this.request(command, headers);
    const receipt = headers.get('receipt');
    if (receipt === undefined) return work;
    if (work !== null) return work.then(() => this.receipts.add(receipt, command === 'COMMIT'));
    this.receipts.add(receipt, false);
    return null;
  }

  private request(command: string, headers: Headers): Promise<void> | null {
    switch (command) {
      case 'ACK':
      case 'NACK':
        return this.subscriptions.acknowledge(headers, command === 'ACK');
      case 'SUBSCRIBE':
        return subscribe(this, headers);
      case 'UNSUBSCRIBE':
        return unsubscribe(this, headers);
      case 'BEGIN':
        return this.transactions.begin(headers);
      case 'COMMIT':
        return this.transactions.commit(headers);
      case 'ABORT':
        return this.transactions.abort(headers);
      case 'CONNECT':
      case 'STOMP':
        throw new StompError('Illegal command', `the client is connected, expected ${COMMANDS}`, true);
      default:
        throw new StompError('Bad command', `Could not interpret command ${quoted(command)}\n`);
    }
  }

  /** Ends the connection after the last complete frame. Many clients send and then close without waiting. */
  onInputEnd(): void {
    const { input } = this.connection;
    if (!this.isInputEnded) {
      // Stop the deliveries now: the client no longer reads, even if its last frames still have to wait.
      this.isInputEnded = true;
      this.subscriptions.updateFlow();
      this.publishing.publishWait.end();
      this.receipts.onInputEnd();
    }
    if (this.isLeaving || !input.isReading) return;
    const rest = input.parser.bufferedBytes === 0 ? '' : `; a frame of ${input.parser.bufferedBytes} bytes had no end`;
    if (this.connection.state !== 'leaving') this.connection.warn(`connection lost: ${input.endCause}${rest}`);
    void this.disconnect(null);
  }

  /**
   * Ends the connection in an orderly way. The receipt of DISCONNECT means that all messages are confirmed, and that
   * exclusive queues are deleted.
   */
  private async disconnect(receipt: string | null): Promise<void> {
    const { connection } = this;
    this.isLeaving = true;
    this.subscriptions.stop();
    if (connection.input.endCause === null) {
      this.context.node.log.info(`${this.identity.connectionName}: closed by the client`);
    }
    await this.receipts.whenSent();
    await this.release();
    if (receipt !== null && this.receipts.unconfirmedCount === 0) this.receipts.add(receipt, true);
    connection.end();
  }

  /**
   * Releases the client. Resolves when its unacknowledged messages are requeued. Later calls have no further effect.
   */
  release(): Promise<void> {
    this.released ??= new Promise((resolve) => {
      this.context.node.broker.connections.remove(this);
      this.publishing.close();
      this.receipts.close();
      this.transactions.close();
      this.subscriptions.releaseAll(() => resolve(this.session.close()));
    });
    return this.released;
  }

  // ClientConnection.

  close(text: string): void {
    this.connection.fail(new StompError('connection_forced', text, true));
  }

  leave(text: string): void {
    this.connection.leave(() => this.connection.sayError(new StompError('connection_forced', text, true)));
  }

  protected describe(): OwnStatus {
    const { connection, terms } = this;
    const { node, settings } = this.context;
    const block = this.publishing.peerBlock ?? connection.input.bodyHeldBy;
    const heldBy = block ?? this.publishing.publishWait.heldBy;
    return {
      protocol: `${connection.socket.isWebSocket === true ? 'Web STOMP' : 'STOMP'} ${terms.version}`,
      authMechanism: this.mechanism,
      state: runningState(node.broker.alarms.reason !== null || block !== null, heldBy !== null),
      heldBy,
      heartbeatSeconds: Math.ceil(Math.max(terms.sendMs, terms.receiveMs) / 1000),
      frameMax: settings.frameBytesMax,
      sendPendingBytes: connection.outbox.unsentBytes,
      clientProperties: { product: 'STOMP client' },
      details: () => ({
        session_id: terms.sessionId,
        version: terms.version,
        implicit_connect: settings.isConnectImplicit,
        auth_login: this.identity.user,
      }),
    };
  }

  protected describeChannel(): Partial<ChannelStatus> {
    const { subscriptions, transactions } = this;
    return {
      isTransactional: transactions.count > 0,
      consumers: subscriptions.count,
      unsettled: subscriptions.unsettledCount,
      unconfirmed: this.receipts.unconfirmedCount,
      uncommitted: transactions.publishCount,
      acksUncommitted: transactions.settleCount,
      state: this.publishing.publishWait.heldBy === null ? 'running' : 'flow',
    };
  }
}
