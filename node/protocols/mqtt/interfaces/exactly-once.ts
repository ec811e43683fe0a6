/**
 * The interface between an MQTT connection and the state of its QoS 2 exchanges (MQTT 5, section 4.3.3). The connection
 * parses, checks permissions, routes and chooses packet ids. The state decides when each packet may be sent.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import type { HolderId, Queue } from '../../../broker/queue/queue.ts';
import type { Session } from '../../../broker/session.ts';

export interface ExactlyOnce {
  /**
   * Called for every connection, after its session was opened and before CONNACK.
   * @throws Refusal
   */
  open(request: ExactlyOnceRequest, client: ExactlyOnceClient): Promise<ExactlyOnceState>;
}

export interface ExactlyOnceRequest {
  readonly broker: Session;
  readonly clientId: string;
  readonly isSessionPresent: boolean;
  /** 0: the session ends with the connection. Infinity: it never expires. */
  readonly expirySeconds: number;
}

/** The connection, as its QoS 2 state sees it. Reason codes are those of MQTT 5. */
export interface ExactlyOnceClient {
  /** Routes a message from `onPublish` and retains it. `onForwarded` follows, possibly before this call returns. */
  forward(packetId: number, message: Message, isRetained: boolean): void;
  /** Call it once for each `onPublish`, in their order. */
  sendPubrec(packetId: number, reasonCode: number): void;
  sendPubcomp(packetId: number, reasonCode: number): void;
  /** The packet id stays in use until `freePacketId`, even if this connection has not sent its PUBLISH. */
  sendPubrel(packetId: number): void;
  /** Ends an outgoing exchange. */
  freePacketId(packetId: number): void;
  /** Disconnects the client because the state cannot be stored. */
  fail(text: string): void;
}

/** The place of a delivered message in its queue. */
export interface QueuedDelivery {
  readonly queue: Queue;
  readonly holder: HolderId;
  readonly epoch: number;
  readonly position: number;
}

export interface ExactlyOnceState {
  /** Called after CONNACK and before any delivery. Repeats the PUBREL packets of a resumed session. */
  start(): void;

  onPublish(packetId: number, message: Message, isRetained: boolean, isDuplicate: boolean): void;
  /** Called in the order of the `forward` calls, when all queues have answered. */
  onForwarded(packetId: number, reasonCode: number): void;
  onPubrel(packetId: number): void;

  /**
   * Called before a message of a queue is sent with QoS 2. Returns true if the client has already answered it with
   * PUBREC. The connection then does not send it, and the state settles it.
   */
  wasReceived(delivery: QueuedDelivery): boolean;
  /**
   * The client has accepted a PUBLISH. The state settles the delivery, and sends PUBREL when that is safe.
   * @param delivery null for a retained message
   */
  onPubrec(packetId: number, delivery: QueuedDelivery | null): void;
  /** Called only after `sendPubrel`. */
  onPubcomp(packetId: number): void;

  /** Called before the consumers are released and the session is closed. No call of the client may follow. */
  close(expirySeconds: number): void;
}
