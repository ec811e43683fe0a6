/**
 * The broker as a protocol front-end sees it, and a front-end's connection as
 * the broker and its operators see it.
 */
import type { Clock } from '../../proto/base/clock.ts';
import type { TurnQueue } from '../../proto/base/turn-queue.ts';
import type { ClientEvents } from './client-events.ts';
import type { HolderId } from './queue/queue.ts';
import type { Identity, Session } from './session.ts';

export interface BrokerForFrontEnds {
  readonly clock: Clock;
  readonly turn: TurnQueue;
  readonly alarms: AlarmBoard;
  readonly events: ClientEvents;
  readonly connections: ConnectionRegistry;
  /** @throws Refusal not-found (no such vhost), access-refused, limit-reached: texts as in behaviours 13, 14, 146, 147. */
  openSession(identity: Identity): Session;
  nextHolderId(): HolderId;
  /** (node id, incarnation, counter) as text. */
  nextConnectionId(): string;
}

/** Why publishers are held: RabbitMQ's words in connection.blocked are `low on memory`, `low on disk`, `low on memory & disk`. */
export interface AlarmBoard {
  /** Null when nothing is wrong. */
  readonly reason: string | null;
  /** Hardly any memory is left: what is not made yet (queues, consumers, channels, connections) is refused. */
  readonly isMemoryCritical: boolean;
  subscribe(listener: AlarmListener): void;
  unsubscribe(listener: AlarmListener): void;
}

export interface AlarmListener {
  /** Something has changed; the reason need not have. */
  onAlarm(reason: string | null): void;
}

/** Plain number fields, raised in place. */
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

/** TLS of a connection, in RabbitMQ's words. */
export interface TlsStatus {
  /** `tlsv1.3` */
  readonly protocol: string;
  /** `ecdhe_rsa`; `any` with TLS 1.3. */
  readonly keyExchange: string;
  /** `aes_256_gcm` */
  readonly cipher: string;
  /** `aead`, or the hash of the message authentication code. */
  readonly hash: string;
  /** Null if the client sent none. */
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
  /** Read when it is asked for; null without TLS. */
  readonly tls: () => TlsStatus | null;
  readonly authMechanism: string;
  readonly state: 'starting' | 'running' | 'flow' | 'blocking' | 'blocked' | 'closing';
  /** Which queue or alarm holds the publishers and since when (wall ms); null when nothing does. */
  readonly heldBy: { readonly what: string; readonly sinceMs: number } | null;
  readonly heartbeatSeconds: number;
  readonly frameMax: number;
  readonly channelMax: number;
  readonly channels: number;
  readonly connectedAtMs: number;
  readonly sendPendingBytes: number;
  readonly counters: ConnectionCounters;
  /** As sent, converted to plain JSON. */
  readonly clientProperties: Readonly<Record<string, unknown>>;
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

export interface ClientConnection {
  readonly identity: Identity;
  readonly counters: ConnectionCounters;
  status(): ConnectionStatus;
  /** The live ones: read them before the next turn. */
  channels(): IterableIterator<OpenChannel>;
  /** Ends it with the protocol's "connection forced" (320) and this text, in good order. */
  close(text: string): void;
}

/** Told of counters that nobody can read from now on. Statistics add them to their totals. */
export interface EndedCounters {
  onChannelEnd(vhost: string, counters: ChannelCounters): void;
  onConnectionEnd(vhost: string, counters: ConnectionCounters): void;
}

export interface ConnectionRegistry {
  add(connection: ClientConnection): void;
  remove(connection: ClientConnection): void;
  /** A channel has closed. Of no effect after `remove`, which ends all channels of the connection. */
  removeChannel(connection: ClientConnection, channel: OpenChannel): void;
  all(): IterableIterator<ClientConnection>;
  readonly count: number;
  /** Connections of a vhost / of a user: for limits. */
  countOfVhost(vhost: string): number;
  countOfUser(user: string): number;
}
