/**
 * Frames between the node of a client and the node that leads a queue: publishes, settles and questions in
 * one direction, answers and deliveries in the other.
 *
 *   frame      [kind][version] call call ...
 *   call       [type u8] fields; numbers big endian, ids and positions u64, texts with a u16 length before them
 *   entries    ... [bytes u32] and a record of `proto/entry/entry-codec`: consecutive publishes to one queue, or
 *              consecutive deliveries to one holder. In a publish, the lane is `Message.ifDuplicate`, and the position
 *              is `Message.sourceId`
 *   part       a part of the last entry's body, if that is stored outside (see `hasParts`). Parts follow directly,
 *              in frames of their own, until the body is complete
 *   modify     the fields of a settle, and a Modification: [flags u8][bytes u32] annotations, then those of
 *              [deliveryTimeMs u64][deliveryCount u32] that its flags name
 *   checkpoint a number among the deliveries to a holder, which the other node returns
 *   attachAll  `attach` with `isComplete`
 *   releaseFor `release` with the index of its cause in `RELEASE_CAUSES`, as u8
 *   copy       a publish of the link's last published message to another queue, without the content
 *   forget     no copy follows, so the reader can free that message
 *
 * Requests and answers are two kinds of frames, because on one link a node has clients for some queues and
 * leads others. All state belongs to one link. On the next link, sequence numbers, holders and lists of held
 * messages bring the other node up to date. The path for large messages has two more kinds with the same
 * formats. Each kind has its own reader, so frames of other kinds may come between the parts of a body.
 *
 * Pure. The reader skips a malformed call if it can find its end (see `refused-call.ts`), and otherwise throws a RangeError.
 *
 * Source: docs/internals/replication.md, the client's node; replication rules last-sequence, publisher-id,
 * repeat-in-order, kept-settles, one-leader, paused-subscription and delivery-bound.
 */
import type { Message } from '../entry/message.ts';
import type { QueuedMessage } from '../entry/queued-message.ts';
import type { SplitFrame } from './split-frame.ts';

export const QUEUE_FRAME_VERSION = 1;

/**
 * The maximum number of messages that one holder can hold, or that one call can settle. A channel has the same limit.
 */
export const HELD_MAX = 2_000_000;
/** A new leader leaves this many messages of a queue with their holders. It delivers further ones again. */
export const CLAIMS_MAX = 200_000;
/** Maximum length of a list of held messages that is sent, so that its frame stays below the limit of a link. */
export const LISTED_MAX = 1_000_000;
/** Maximum size of a text with a u16 length. */
export const TEXT_BYTES_MAX = 0xffff;
/**
 * Maximum of ids, positions, sequences and times. Above 2^53, adding one would return the same number, and a loop
 * would never end.
 */
export const NUMBER_MAX = 2 ** 48;

export const RequestType = {
  publishes: 1,
  part: 2,
  subscribe: 3,
  attach: 4,
  cancel: 5,
  flow: 6,
  get: 7,
  settle: 8,
  release: 9,
  question: 10,
  lead: 11,
  copy: 12,
  forget: 13,
  credit: 14,
  modify: 15,
  ask: 16,
  checkpoint: 17,
  attachAll: 18,
  releaseFor: 19,
  announce: 20,
} as const;

export const AnswerType = {
  deliveries: 1,
  part: 2,
  published: 3,
  reply: 4,
  flow: 5,
  cancelled: 6,
  ackTimeout: 7,
  settled: 8,
  credit: 9,
  checkpoint: 10,
  rollCall: 11,
} as const;

/**
 * Questions whose only arguments are flags. The last four have no answer.
 *
 * - `resumed`: everything that may have been lost was sent again, for this queue, or with queue 0 for all
 *   queues without replicas.
 * - `hurry`: a publisher may have stopped until it gets its answer.
 * - `present`: answers `onRollCall`.
 */
export const QueueQuestion = {
  counts: 1,
  purge: 2,
  remove: 3,
  barrier: 4,
  touch: 5,
  resumed: 6,
  hurry: 7,
  present: 8,
} as const;
export type QueueQuestion = (typeof QueueQuestion)[keyof typeof QueueQuestion];

/**
 * Used instead of a queue id for a message to a reply consumer, which the routing key identifies. Real queue ids begin
 * at 1. The answer to such a publish covers all earlier ones.
 */
export const REPLY_QUEUE_ID = 0;

/**
 * The answers to a direct reply. The node of the client follows each `pause` with a `resume` for the same reply. Each answer
 * implies that the reply has arrived, so a node that knows only the first one may take the others for it.
 */
export const ReplyOutcome = { arrived: 1, pause: 6, resume: 7 } as const;
export type ReplyOutcome = (typeof ReplyOutcome)[keyof typeof ReplyOutcome];

/** The identity of a message (rule message-identity). */
export interface HeldMessage {
  readonly epoch: number;
  readonly position: number;
}

/** The byte that follows the token of a `CreditQuestion`. */
export const CreditQuestionKind = { echo: 0, drain: 1, busy: 2, idle: 3 } as const;

/** Asks a queue for an answer after the deliveries that it can make now. */
export interface CreditQuestion {
  /** Returned in the answer. At least 1. */
  readonly token: number;
  /** The queue first delivers all that it has for the consumer, and then withdraws the remaining credit. */
  readonly isDrain: boolean;
  /**
   * Delays the answer, and excludes a drain.
   * - busy: until messages wait that the consumer would get with more credit. The answer is 1
   * - idle: until the consumer has credit, but the queue has nothing for it. The answer is 0
   */
  readonly until?: 'busy' | 'idle';
}

/**
 * Why a holder gives up its messages.
 * - abandoned: its connection is broken, or its channel has failed
 * - closed: its client has ended it in good order
 * - revoked: the ack timeout has passed
 * - spared: the broker is the cause, such as a node that stops. This never counts as a delivery
 */
export const RELEASE_CAUSES = ['abandoned', 'closed', 'revoked', 'spared'] as const;
export type ReleaseCause = (typeof RELEASE_CAUSES)[number];

/** What a consumer changes in a message that it requeues or rejects. */
export interface Modification {
  /** Counts the delivery as failed. */
  readonly isFailed: boolean;
  /** An encoded AMQP 1.0 map, to be merged into the message annotations. The bytes must never change. */
  readonly annotations: Buffer | null;
  /** The annotation `x-opt-delivery-time`, in Unix milliseconds; 0 or absent for none. */
  readonly deliveryTimeMs?: number;
  /** Only in a repeated settle: the count of the delivery that it answers (rule kept-settles). */
  readonly deliveryCount?: number;
}

export const ModificationFlag = { failed: 1, deliveryTime: 2, deliveryCount: 4 } as const;
/** Later delivery times are sent as this one. */
export const DELIVERY_TIME_MS_MAX = 2 ** 48 - 1;

/** The fields of a subscription. The broker defines their meaning. */
export interface SubscribeFields {
  readonly request: number;
  readonly queueId: number;
  readonly holder: number;
  readonly isAutoAck: boolean;
  readonly isExclusive: boolean;
  readonly priority: number;
  readonly prefetch: number;
  readonly ackTimeoutMs: number;
  readonly isFlowOpen: boolean;
  readonly hasCredit: boolean;
  readonly consumerTag: string;
  /** JSON. */
  readonly description: string;
  /**
   * Messages that this holder's client has, but that the leader may consider ready (rules kept-settles,
   * paused-subscription).
   */
  readonly held: readonly HeldMessage[];
  /** The client has seen none of the holder's other messages. */
  readonly isComplete: boolean;
  /** The holder has had a delivery since its last `subscribe`. */
  readonly wasActive: boolean;
  /** Deliveries with `isAutoAck` stay until they are settled. No frame has it, because that always holds on a link. */
  readonly isKept?: boolean;
}

/** Implemented by the leader's node, and by the writer of the frames that carry the calls there. */
export interface QueueRequestHandler {
  /**
   * Handles a publish.
   * `sequence` is counted by the client's node for each queue, without gaps. `isRepeated`: the publish may
   * have been sent before. Consecutive calls can get the same `message`, so `isRedelivered` is the value of its
   * `isRepeated` for this queue.
   */
  onPublish(queueId: number, sequence: number, isRepeated: boolean, message: Message, isRedelivered: boolean): void;
  onSubscribe(fields: SubscribeFields): void;
  /** Reports messages that are held without a subscription (basic.get). The arguments are as in `SubscribeFields`. */
  onAttach(queueId: number, holder: number, held: readonly HeldMessage[], isComplete?: boolean): void;
  onCancel(request: number, queueId: number, holder: number): void;
  onFlow(queueId: number, holder: number, isOpen: boolean): void;
  /** `limit` counts the deliveries since the holder's last call `subscribe`. */
  onCredit(holder: number, limit: number, question: CreditQuestion | null): void;
  /** Returns a checkpoint: the holder's client has taken the deliveries before it. */
  onCheckpoint(holder: number, checkpoint: number): void;
  onGet(request: number, queueId: number, holder: number, isAutoAck: boolean): void;
  /**
   * Handles settles.
   * `number` counts the settles of this client node for this queue; `onSettled` answers it. One call stands
   * for `count` settles, whose numbers and positions increase by one.
   */
  onSettle(
    queueId: number,
    number: number,
    holder: number,
    epoch: number,
    position: number,
    outcome: number,
    count: number,
    change?: Modification,
  ): void;
  /** Announces the acknowledgements of `count` messages, which follow later. */
  onAnnounce(queueId: number, epoch: number, position: number, count: number): void;
  onRelease(queueId: number, holder: number, cause?: ReleaseCause): void;
  onQuestion(request: number, queueId: number, question: QueueQuestion, flags: number): void;
  /** Asks the leader of a stream, or asks a queue for room. `question` is JSON. */
  onAsk(request: number, queueId: number, holder: number, question: string): void;
  /**
   * Asks whether this node leads the queue. For a queue with replicas, the answer is `leading` as soon as
   * this node leads it in that epoch and accepts the publishes and settles that the asking node repeats. It is `moved`
   * if the node does not and will not lead it. For queue 0, it is `leading` if this node serves clients, else `moved`.
   */
  onLead(request: number, queueId: number, epoch: number): void;
}

/** Implemented by the clients' node, and by the writer of the frames that carry the calls there. */
export interface QueueAnswerHandler {
  /**
   * Handles a delivery. `item` belongs to no local queue. It carries the message's identity, redelivered flag and
   * delivery count.
   */
  onDelivery(holder: number, item: QueuedMessage, message: Message): void;
  onPublished(queueId: number, outcome: number, firstSequence: number, count: number): void;
  /** Handles a reply. `body` is JSON, and `got` is the entry of a `got` reply, with its message. */
  onReply(request: number, body: string, got: QueuedMessage | null): void;
  onFlow(queueId: number, isOpen: boolean): void;
  onCancelled(holder: number, reason: string): void;
  onCreditAnswer(holder: number, token: number, available: number): void;
  onCheckpoint(holder: number, checkpoint: number): void;
  onAckTimeout(holder: number, timeoutMs: number): void;
  /** Reports that all settles up to this number are safe. */
  onSettled(queueId: number, through: number): void;
  /** Asks for the question `present`, which follows the node's earlier settles. */
  onRollCall(queueId: number): void;
}

/** Receives finished frames and, in the same order, bodies that have to be sent in parts. */
export interface FrameSink {
  onFrame(frame: Buffer): void;
  onBody(body: BodyFrames): void;
}

/** The body of a large message. It is split into frames one by one, as they can be sent. */
export interface BodyFrames {
  /** Size of the complete body. */
  readonly bytes: number;
  /** Returns the next frame, or null after the last one. */
  next(): SplitFrame | null;
}
