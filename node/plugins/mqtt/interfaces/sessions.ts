/**
 * What an MQTT connection and its `ConnectedSession` pass to each other (MQTT 5, section 4.1). The session owns queues,
 * subscriptions and the will. The connection owns the socket, and consumes from the queues that the session gives it.
 */
import type { Qos, Will } from '../../../../proto/mqtt/packets.ts';
import type { Session } from '../../../broker/front-end/session.ts';
import type { Queue } from '../../../broker/queue/queue.ts';

export interface SessionRequest {
  /** The client's access to the broker. After a successful `open`, `ConnectedSession.close` closes it. */
  readonly broker: Session;
  readonly clientId: string;
  /** True if the broker generated the id, so that no other session can have it. */
  readonly isIdAssigned: boolean;
  readonly isCleanStart: boolean;
  /** Within the configured maximum. 0: the session ends with the connection. Infinity: it never expires. */
  readonly expirySeconds: number;
  /** The connection has checked that the client may publish it. */
  readonly will: Will | null;
}

/** The connection, as its session sees it. All methods may be called during `open`. */
export interface SessionClient {
  /** True if the client has closed the connection, and has sent nothing after CONNECT. */
  readonly hasLeft: boolean;
  /**
   * Subscribes to a queue. The client gets the messages after CONNACK.
   * @throws Refusal
   */
  consume(source: MessageSource): Promise<void>;
  /** Takes no more messages from the queue. The client can still acknowledge those that it has. */
  stopConsuming(source: MessageSource): void;
  /** Disconnects the client, releases its consumers, and calls `ConnectedSession.close` as soon as `open` has resolved. */
  onTakenOver(): void;
  /** Like `onTakenOver`, for an error. */
  fail(text: string): void;
}

/** A queue of a session, with the subscriptions that it serves. */
export interface MessageSource {
  readonly queue: Queue;
  /** `qos0` is consumed without acknowledgements. `qos1` also holds the messages for QoS 2. */
  readonly kind: 'qos0' | 'qos1' | 'shared';
  /** Changes whenever `match` may give another result. The connection caches results until then. */
  readonly generation: number;
  /**
   * Combines the subscriptions that match a message of this queue. Returns null to discard the message, for example
   * because another queue of the session delivers it.
   * @param isOwn true if a client with this session's id published the message (No Local)
   */
  match(exchange: string, routingKey: string, topic: string, isOwn: boolean): SubscriptionMatch | null;
}

export interface SubscriptionMatch {
  readonly qos: Qos;
  readonly isRetainAsPublished: boolean;
  readonly identifiers: readonly number[];
}

export interface SubscriptionRequest {
  /** A topic filter as the client sent it, including `$share/NAME/`. */
  readonly filter: string;
  readonly qos: Qos;
  readonly isNoLocal: boolean;
  readonly isRetainAsPublished: boolean;
  /** 0 for none. */
  readonly identifier: number;
}

export interface SessionEnding {
  /** False after a normal DISCONNECT. */
  readonly isWillDue: boolean;
  /** As in `SessionRequest`. DISCONNECT can change it. */
  readonly expirySeconds: number;
}
