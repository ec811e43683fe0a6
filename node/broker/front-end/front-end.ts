/**
 * The interfaces between the broker and the protocols (front-ends). `Broker` implements `BrokerForFrontEnds`. Each
 * protocol implements `ClientConnection`, through which operators list and close its connections.
 */
import type { Clock } from '../../../proto/base/time/clock.ts';
import type { TurnQueue } from '../../../proto/base/time/turn-queue.ts';
import type { AlarmBoard } from '../alarms/alarm-board.ts';
import type { PeerAlarms } from '../alarms/peer-alarms.ts';
import type { Loans } from '../base/loans.ts';
import type { HolderId } from '../queue/queue.ts';
import type { ClientMemory } from './client-memory.ts';
import type { Identity, Session, SessionEventListener } from './session.ts';

/** See `VhostWaiting`. */
interface WaitingRoom {
  readonly isFull: boolean;
  readonly isHalfFull: boolean;
  readonly blockedCount: number;
}

export interface BrokerForFrontEnds {
  readonly clock: Clock;
  readonly turn: TurnQueue;
  readonly alarms: AlarmBoard;
  readonly peerAlarms: PeerAlarms;
  /** The publishes that wait on this node. */
  readonly waitingMemory: {
    readonly bytesMax: number;
    of(vhost: string): WaitingRoom;
  };
  readonly clientMemory: ClientMemory;
  /** The large messages that are being sent. */
  readonly output: Loans;
  readonly events: ClientEvents;
  readonly connections: ConnectionRegistry;
  /**
   * Opens the session of a client that has logged in.
   * @throws Refusal not-found (no such vhost), access-refused, limit-reached: texts as in behaviours 13, 14, 146, 147.
   *   Unavailable during a migration, and on a node that is cut off.
   */
  openSession(identity: Identity): Session;
  nextHolderId(): HolderId;
  /** Returns a new `Identity.connectionId`. */
  nextConnectionId(): string;
}

/** The counters of one connection. The protocol increments these fields directly. */
export class ConnectionCounters {
  receivedBytes = 0;
  receivedFrames = 0;
  sentBytes = 0;
  sentFrames = 0;
}

export class ChannelCounters {
  publish = 0;
  /** Published in confirm mode. */
  publishToConfirm = 0;
  confirm = 0;
  /** Published with `mandatory`, and no queue took it. */
  returned = 0;
  /** Published without `mandatory`, and no queue took it. */
  dropped = 0;
  deliver = 0;
  deliverNoAck = 0;
  get = 0;
  getNoAck = 0;
  getEmpty = 0;
  ack = 0;
  redeliver = 0;
}

/** The TLS details of a connection, with the names that RabbitMQ uses. */
export interface TlsStatus {
  /** `tlsv1.3` */
  readonly protocol: string;
  /** `ecdhe_rsa`; `any` with TLS 1.3. */
  readonly keyExchange: string;
  /** `aes_256_gcm` */
  readonly cipher: string;
  /** `aead`, or the hash of the message authentication code. */
  readonly hash: string;
  /** The client's certificate, or null if it sent none. */
  readonly peerCertificate: { readonly subject: string; readonly issuer: string; readonly validity: string } | null;
}

export interface ConnectionStatus {
  readonly id: string;
  readonly name: string;
  readonly protocol: string;
  readonly user: string;
  readonly vhost: string;
  readonly host: string;
  readonly port: number;
  readonly peerHost: string;
  readonly peerPort: number;
  readonly isTls: boolean;
  /** Returns the TLS details, or null without TLS. */
  readonly tls: () => TlsStatus | null;
  readonly authMechanism: string;
  readonly state: 'starting' | 'running' | 'flow' | 'blocking' | 'blocked' | 'closing';
  /** The queue or alarm that blocks publishing, and since when (wall clock). Null if publishing is not blocked. */
  readonly heldBy: { readonly what: string; readonly sinceMs: number } | null;
  readonly heartbeatSeconds: number;
  readonly frameMax: number;
  readonly channelMax: number;
  readonly channels: number;
  readonly connectedAtMs: number;
  readonly sendPendingBytes: number;
  readonly counters: ConnectionCounters;
  /** The properties that the client sent, converted to plain JSON. */
  readonly clientProperties: Readonly<Record<string, unknown>>;
  /** Returns the list columns that only this protocol has, as plain JSON. */
  readonly details?: () => Readonly<Record<string, unknown>>;
  /** Returns the first topic subscriptions, as plain JSON. */
  readonly subscriptions?: (countMax: number) => readonly unknown[];
  /** Returns the sessions of an AMQP 1.0 connection. */
  readonly sessions?: () => readonly SessionStatus[];
}

/** An AMQP 1.0 session as plain JSON, with the field names of RabbitMQ's HTTP API. */
export interface SessionStatus {
  /** The number of the session's `OpenChannel`. */
  readonly channel_number: number;
  readonly handle_max: number;
  readonly next_incoming_id: number;
  readonly incoming_window: number;
  readonly next_outgoing_id: number;
  readonly remote_incoming_window: number;
  readonly remote_outgoing_window: number;
  readonly outgoing_unsettled_deliveries: number;
  /** Since when `remote_incoming_window` is 0 (wall clock, ms). Null while it is open. */
  readonly window_closed_since: number | null;
  readonly incoming_links: readonly IncomingLinkStatus[];
  readonly outgoing_links: readonly OutgoingLinkStatus[];
}

interface LinkStatus {
  readonly handle: number;
  readonly link_name: string;
  readonly max_message_size: number | 'unlimited';
  readonly delivery_count: number;
  readonly credit: number;
}

/** A link on which the client publishes. */
export interface IncomingLinkStatus extends LinkStatus {
  /** Null if each message has its own address. */
  readonly target_address: string | null;
  readonly snd_settle_mode: 'unsettled' | 'settled' | 'mixed';
  readonly unconfirmed_messages: number;
}

/** A link on which the client consumes. */
export interface OutgoingLinkStatus extends LinkStatus {
  readonly source_address: string;
  readonly queue_name: string;
  readonly send_settled: boolean;
  /** Since when `credit` is 0 (wall clock, ms). Null while there is credit. */
  readonly no_credit_since: number | null;
}

export interface ChannelStatus {
  readonly connectionName: string;
  readonly number: number;
  readonly user: string;
  readonly vhost: string;
  readonly isConfirm: boolean;
  readonly isTransactional: boolean;
  readonly prefetch: number;
  readonly globalPrefetch: number;
  readonly consumers: number;
  readonly unsettled: number;
  readonly unconfirmed: number;
  readonly uncommitted: number;
  readonly acksUncommitted: number;
  readonly state: 'running' | 'flow' | 'closing';
  readonly counters: ChannelCounters;
}

/** An open channel, or what corresponds to it in other protocols. */
export interface OpenChannel {
  readonly number: number;
  readonly counters: ChannelCounters;
  status(): ChannelStatus;
}

/** RabbitMQ's text for closing connections when the node stops (behaviour 149). */
export const SHUTDOWN_TEXT = "broker forced connection closure with reason 'shutdown'";

export interface ClientConnection {
  readonly identity: Identity;
  readonly counters: ConnectionCounters;
  status(): ConnectionStatus;
  /** Returns the open channels. The iterator is valid in the current turn only. */
  channels(): IterableIterator<OpenChannel>;
  /** Closes the connection gracefully, with this text and the protocol's code for "connection forced" (320). */
  close(text: string): void;
  /** Replaces `close` if the node stops. It still takes the messages that the client sends without expecting a confirm. */
  leave?(text: string): void;
}

/** Receives the final counters of closed channels and connections, so that totals still include them. */
export interface EndedCounters {
  onChannelEnd(vhost: string, counters: ChannelCounters): void;
  onConnectionEnd(vhost: string, counters: ConnectionCounters): void;
}

export interface ConnectionRegistry {
  add(connection: ClientConnection): void;
  remove(connection: ClientConnection): void;
  /** Reports a closed channel. Has no effect after `remove`, which covers all channels of the connection. */
  removeChannel(connection: ClientConnection, channel: OpenChannel): void;
  all(): IterableIterator<ClientConnection>;
  /** Closes a connection for an operator. The return of its messages does not count towards a delivery limit. */
  close(connection: ClientConnection, text: string): void;
  /** Calls `ClientConnection.leave` of all connections, over as many turns as that needs, and then `done`. */
  leaveAll(text: string, done: () => void): void;
  readonly count: number;
  /** Returns the number of connections on this node, for limits. */
  countOfVhost(vhost: string): number;
  countOfUser(user: string): number;
  /** @param protocol as in `Identity.protocol` */
  countOfProtocol(protocol: string): number;
  /** Names a queue that does not answer the publishes of this connection. */
  stuckQueueOf(connection: ClientConnection): string | null;
}

export interface LoginEvent {
  readonly user: string;
  readonly connectionName: string;
  readonly mechanism: string;
  readonly peerHost: string;
  readonly peerPort: number;
  readonly host: string;
  readonly isTls: boolean;
  /** Why the login failed, or null if it succeeded. */
  readonly error: string | null;
}

export interface ClientEventListener extends SessionEventListener {
  onLogin(login: LoginEvent): void;
  onConnection(connection: ClientConnection, isOpen: boolean): void;
}

/**
 * Reports logins, connections, channels and consumers of this node to the event exchange. While that exchange is
 * unused, `listener` is null and an event costs one comparison. There are no events per message.
 */
export class ClientEvents {
  listener: ClientEventListener | null = null;
}
