/**
 * What an MQTT connection provides to the `ExactlyOnceState` of its QoS 2 exchanges (MQTT 5, section 4.3.3). The
 * connection parses, checks permissions, routes and chooses packet ids. The state decides when each packet may be sent.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import type { Session } from '../../../broker/front-end/session.ts';
import type { HolderId, Queue } from '../../../broker/queue/queue.ts';

export interface ExactlyOnceRequest {
  readonly broker: Session;
  readonly clientId: string;
  readonly isSessionPresent: boolean;
  /** False before MQTT 5. A PUBREC that reports a failure then disconnects the client. */
  readonly hasReasonCodes: boolean;
  /** 0: the session ends with the connection. Infinity: it never expires. */
  readonly expirySeconds: number;
}

/** The connection, as its QoS 2 state sees it. Reason codes are those of MQTT 5. */
export interface ExactlyOnceClient {
  readonly publishing: ExactlyOncePublishing;
  readonly deliveries: ExactlyOnceDeliveries;
  /** Disconnects the client because the state cannot be stored. */
  fail(text: string): void;
}

export interface ExactlyOncePublishing {
  /** Routes a message from `onPublish` and retains it. `onForwarded` follows, possibly before this call returns. */
  forward(packetId: number, message: Message, isRetained: boolean): void;
  /** Call it once for each `onPublish`, in their order. */
  sendPubrec(packetId: number, reasonCode: number): void;
  sendPubcomp(packetId: number, reasonCode: number): void;
  /** Applies back-pressure. After a call with false, `onPublish` is not called until a call with true. */
  onExactlyOnceFlow(isOpen: boolean): void;
}

export interface ExactlyOnceDeliveries {
  /** Sends a PUBLISH that `maySend` has deferred. */
  sendDeferred(packetId: number): void;
  /** The packet id stays in use until `freePacketId`, even if this connection has not sent its PUBLISH. */
  sendPubrel(packetId: number): void;
  /** Ends an outgoing exchange. */
  freePacketId(packetId: number): void;
}

/**
 * The time during which a consumer uses one link to one leader. After its end, the queue may have requeued the
 * consumer's messages, and then ignores their settles.
 */
export interface Term {
  isOver: boolean;
}

/** The place of a delivered message in its queue. */
export interface QueuedDelivery {
  readonly queue: Queue;
  readonly holder: HolderId;
  readonly epoch: number;
  readonly position: number;
  readonly isShared: boolean;
  /** The term in which the queue has delivered it. */
  readonly term: Readonly<Term>;
}
