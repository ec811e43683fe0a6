/**
 * The calls that a queue accepts. They are the same whether its leader is on this node or on another one.
 *
 * Implementations:
 *   LocalQueue      contains the messages of a classic or quorum queue, on the leader's node
 *   QueueClient     sends each call to the leader; there, LeaderSidePeer makes the same call on the LocalQueue
 *   StreamClient    a stream, on every node. It reaches its StreamLeader directly or through a QueueClient
 *   UnusableQueue   refuses calls, because this release does not support the queue's type
 *
 * Rules:
 *   - Results arrive at the sink that was passed, with the caller's token. Only `publish` can return its result.
 *   - A reply can arrive before the call returns, so record the token first.
 *   - Every call can be answered with `moved`. Look up the queue again, and repeat the calls in their order.
 *     `PublishLine` does that for publishes, and `LeaderAsker` for questions.
 *   - Deliveries and settles identify a message by (epoch, position).
 *
 * "Rule N" refers to docs/internals/replication.md, and "behaviour N" to test/conformance/behaviours.md.
 */

import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { SILENCE_MS_MAX } from '../../../cluster/replication/silence.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { CreditQuestion, Modification, ReleaseCause } from '../../../proto/peer/queue-frames.ts';
import type { TiedLog } from '../../../storage/messages/message-store.ts';
import type { Refusal } from '../base/refusal.ts';
import type { QueueCounters } from '../meters/queue-counters.ts';
import type { AsideLimit } from './queue-share.ts';
import type { Behaviour } from './settings/behaviour.ts';
import type { StreamConsumerStatus, StreamConsuming, StreamStatus } from './stream-types.ts';

export type { CreditQuestion, Modification, ReleaseCause };

/**
 * The result of a publish to one queue.
 * - pending: the sink gets the result later
 * - accepted: the message is as safe as its delivery mode and the queue require (confirm)
 * - rejected: the queue is full (nack)
 * - moved: the message was not kept; publish it to the new leader
 * - gone: the queue was deleted. The message counts as routed, as in RabbitMQ
 * - unavailable: all possible leaders have ended. A pending message may still have been stored
 */
export const PublishOutcome = { pending: 0, accepted: 1, rejected: 2, moved: 3, gone: 4, unavailable: 5 } as const;
export type PublishOutcome = (typeof PublishOutcome)[keyof typeof PublishOutcome];

export interface PublishSink {
  /** True if the client was disconnected so that it repeats its publishes on another node. This node repeats none. */
  readonly isSentAway?: boolean;
  /** Returns true if the message must wait for a queue whose nodes have ended, instead of getting `unavailable`. */
  mayWait?(message: Message, token: number): boolean;
  /** See `LetterSink`. */
  mayBeOvertaken?(token: number): boolean;
  /** Receives the result of a publish that was `pending`. */
  onPublished(queue: Queue, token: number, outcome: PublishOutcome): void;
  /**
   * Back-pressure: asks the publisher to pause, or lets it continue. Messages in flight are still accepted. A sink
   * that publishes to a full queue gets false once, and true when the queue has room or is deleted.
   */
  onFlow(queue: Queue, isOpen: boolean): void;
  /**
   * Called while the queue does not answer, and when it has caught up. Meanwhile, `onFlow` limits the sink's memory. The
   * stall also ends for a sink that has all its answers.
   */
  onStalled?(queue: Queue, isStalled: boolean): void;
}

/** Identifies a consumer, or a channel that uses basic.get. Unique on this node and never reused. */
export type HolderId = number;

export interface SubscribeRequest {
  readonly holder: HolderId;
  /** Cancels the consumer when the leader changes. Otherwise, the subscription continues with the new leader. */
  readonly isCancelledOnFailover: boolean;
  readonly consumerTag: string;
  /**
   * Messages are settled when they are delivered, or when they have reached the consumer's node (rule kept-delivery).
   */
  readonly isAutoAck: boolean;
  readonly isExclusive: boolean;
  /** Consumers with a higher priority are served first, as long as they can take messages. Default 0. */
  readonly priority: number;
  /** Maximum number of unsettled deliveries, 0 to leave the limit to the queue. Ignored with `isAutoAck`. */
  readonly prefetch: number;
  /**
   * The consumer gets only the deliveries that `setCredit` allows. It may be set during the subscription,
   * and then applies from the first `setCredit`.
   */
  hasCredit?: boolean;
  /**
   * The consumer had deliveries from the previous leader. A single active consumer then keeps its role (rule
   * silent-node).
   */
  readonly wasActive?: boolean;
  /** Longest time that a delivery may stay unsettled, 0 for no limit. See `ackTimeoutOf` and `onAckTimeout`. */
  readonly ackTimeoutMs: number;
  /** Only for a stream. Absent: the consumer gets all new messages. */
  readonly stream?: StreamConsuming;
  /** Shown to operators: connection and channel, user, consumer arguments. */
  readonly description: ConsumerDescription;
}

export interface ConsumerDescription {
  readonly connectionName: string;
  readonly channelNumber: number;
  readonly user: string;
  /** The consumer works for a task, which another node takes over if this one is down. */
  readonly isTask?: boolean;
  readonly arguments: Readonly<Record<string, unknown>>;
}

export type CancelReason = 'queue-deleted' | 'failover' | 'unavailable';

export interface ConsumerSink {
  /** True if a durable queue without a leader may accept the subscription, and begin it when it has one. */
  readonly waitsForLeader?: boolean;
  /**
   * If true, the sink or the node behind it settles deliveries with `isAutoAck` (rule kept-delivery). Only a sink that has
   * this field may set it later.
   */
  readonly settlesOnArrival?: boolean;
  /** True if the client takes no more deliveries, although the queue may not know it yet. */
  readonly isEnded?: boolean;
  /**
   * Receives one message. Its content is valid as long as the sink keeps the Message object.
   * @param deliveryCount how often the message was requeued; 0 if the queue does not show x-delivery-count
   * @param failedCount how many of these requeues had `isFailed`
   */
  onDelivery(
    holder: HolderId,
    epoch: number,
    position: number,
    message: Message,
    isRedelivered: boolean,
    deliveryCount: number,
    failedCount?: number,
  ): void;
  /**
   * Called when the broker has ended the subscription. Later settles of its deliveries have no effect.
   * @param refusal the error for the client, if a stream cannot deliver its next message
   */
  onCancelled(holder: HolderId, reason: CancelReason, refusal?: Refusal): void;
  /** Called when a delivery has exceeded the ack timeout. All unsettled messages of the holder were requeued. */
  onAckTimeout(holder: HolderId, timeoutMs: number): void;
  /** Returns for how long the client's node has had no link since this time. That does not count for the ack timeout. */
  unlinkedMsSince?(monotonicMs: number): number;
  /**
   * Called before the subscription is repeated on a new link or to a new leader (rule paused-subscription). The sink may
   * still settle deliveries as `unsent`.
   */
  onResubscribing?(holder: HolderId): void;
  /** Called when the leader has accepted the repeated subscription. */
  onResubscribed?(holder: HolderId): void;
  /**
   * Replaces `onDelivery` for a message that a client already has (rule silent-node). The delivery has used up credit.
   */
  onAbsorbed?(holder: HolderId): void;
  /** Answers the question of `setCredit`. @param available ready messages; 0 unless the consumer is active */
  onCreditAnswer?(holder: HolderId, token: number, available: number): void;
}

/**
 * accept: remove the message. requeue: make it ready again. reject: dead-letter or drop it. restore: make it ready at its
 * original position, also in a quorum queue. Only the leader's node uses `restore`, for a delivery that the client no
 * longer has. unsent: like `restore`, but no consumer has seen the message, so the delivery does not count. lost: like
 * `unsent`, for a delivery that did not reach the client's node. Only the leader's node uses it.
 */
export const SettleOutcome = { accept: 0, requeue: 1, reject: 2, restore: 3, unsent: 4, lost: 5 } as const;
export type SettleOutcome = (typeof SettleOutcome)[keyof typeof SettleOutcome];

/** Returns true for an acknowledgement, and for a reject without requeue. */
export function isRemoval(outcome: number): boolean {
  return outcome === SettleOutcome.accept || outcome === SettleOutcome.reject;
}

/** Makes a requeue a failure. A requeue without it is a plain return. */
export const FAILURE: Modification = { isFailed: true, annotations: null };

/**
 * Maximum size of the annotations that wait for the leader of one queue, or for its disk or dead-letter exchange.
 * Further messages are settled without their annotations.
 */
export const WAITING_ANNOTATIONS_BYTES_MAX = 16 * 1024 * 1024;

/** Longer than the minute after which a silent node has ended. Only a node without a majority waits this long. */
export const UNREACHABLE_MS_MAX = SILENCE_MS_MAX + 10_000;

export interface QueueCounts {
  readonly ready: number;
  readonly unsettled: number;
  readonly consumers: number;
  /** The dead letters that wait for a target or a route. They are part of `unsettled`. Absent: none. */
  readonly deadLetters?: number;
}

/** Returns the number of messages that clients are told. A queue whose dead letters wait must not look empty. */
export function declaredCount({ ready, deadLetters = 0 }: Omit<QueueCounts, 'unsettled'>): number {
  return ready + deadLetters;
}

/** The dead letters of one source that wait for a full queue. */
export interface RoomRequest {
  readonly topic: 'room';
  readonly sourceId: number;
  /** 0 ends the reservation. */
  readonly count: number;
  /** The size of the next letter. */
  readonly bodyBytes: number;
  /** By how many messages the source is over its own length limit, see `LengthLimits.excess`. */
  readonly excess: number;
}

/** The `count` of the reply `room` if the letter would not even fit into the empty queue. */
export const NEVER_ROOM = -1;

export type QueueReply =
  | { readonly type: 'subscribed' }
  | { readonly type: 'cancelled' }
  | { readonly type: 'empty' }
  | {
      readonly type: 'got';
      readonly epoch: number;
      readonly position: number;
      readonly message: Message;
      readonly isRedelivered: boolean;
      readonly deliveryCount: number;
      readonly failedCount: number;
      /** Number of ready messages that remain in the queue. */
      readonly ready: number;
    }
  | { readonly type: 'counts'; readonly counts: QueueCounts }
  | { readonly type: 'purged'; readonly count: number }
  /** The number of dead letters that the queue takes now. It is 0 if the request was replaced or has lapsed. */
  | { readonly type: 'room'; readonly count: number }
  /** If the queue was down, its messages could not be counted, and `count` is 0. */
  | { readonly type: 'removed'; readonly count: number; readonly isCountUnknown?: true }
  | { readonly type: 'stored' }
  /** Only from the leader of a stream, see stream/questions.ts. */
  | { readonly type: 'answer'; readonly answer: object; readonly message: Message | null }
  | { readonly type: 'refused'; readonly refusal: Refusal }
  /** Only between nodes: this node leads the replicated queue in the requested epoch. */
  | { readonly type: 'leading' }
  /** Ask the new leader. */
  | { readonly type: 'moved' }
  /** The queue no longer exists. */
  | { readonly type: 'gone' };

export interface QueueReplySink {
  /** For `get`, see `ConsumerSink`. */
  readonly settlesOnArrival?: boolean;
  /** True if the caller has lost its link and will ask again. Its waiting requests are then dropped. */
  readonly hasLostLink?: boolean;
  /** True if no client waits for the answer. A barrier then does not end the delay of a replicated commit. */
  readonly allowsDelay?: boolean;
  onQueueReply(queue: Queue, token: number, reply: QueueReply): void;
}

/** Decides in the step of a purge or a deletion whether it may destroy this number of messages. */
export type LossCheck = (count: number) => Refusal | null;

export interface RemoveConditions {
  readonly ifUnused: boolean;
  readonly ifEmpty: boolean;
  /** Pass it only to the leader's own object. A `QueueClient` does not carry it. */
  readonly check?: LossCheck;
}

/** What operators see of a queue; read by list_queues and the HTTP API. Counts are exact at the time of the call. */
export interface QueueStatus extends QueueCounts {
  readonly readyBytes: number;
  readonly unsettledBytes: number;
  readonly persistent: number;
  readonly persistentBytes: number;
  /** Messages whose content is in memory, and about how many bytes they take. */
  readonly inMemory: number;
  readonly memoryBytes: number;
  readonly exclusiveConsumerTag: string | null;
  readonly singleActiveConsumerTag: string | null;
  /** Share of time in which the consumers could take more, 0 to 1. */
  readonly consumerCapacity: number;
  /** The property `timestamp` of the first ready message, in seconds; null if it has none. */
  readonly headTimestamp: number | string | null;
  /** Time since the oldest ready message arrived; null if there is none, or it has not been read from disk. */
  readonly oldestReadyMs: number | null;
  readonly state: 'running' | 'idle' | 'flow' | 'paused' | 'down';
  /** Monotonic time of the last activity; null unless the queue is idle. */
  readonly idleSinceMs: number | null;
  /** Only for a stream, on the node of its leader. */
  readonly stream?: StreamStatus;
  /** Only while a message is requeued again and again, and no delivery limit ends that. */
  readonly requeueLoop?: RequeueLoop;
  /** Only while dead letters wait for a queue that does not take them. Names that queue and its node. */
  readonly deadLettersWaitFor?: string;
  readonly deadLettersWaitedMs?: number;
  /** See `DeadLetterFlow.stranded`. They are part of neither `unsettled` nor `deadLetters`. Absent: none. */
  readonly strandedLetters?: number;
  /** Only for a queue with delayed messages, groups or a limit on its deliveries. */
  readonly work?: WorkStatus;
}

/** Why messages wait although a consumer could take them. */
export type WorkStatus = {
  /** Messages that wait for their retry or their delivery time. They are neither ready nor unsettled. */
  readonly delayed: number;
  /** Those that wait for their delivery time. Absent if there are none. */
  readonly scheduled?: number;
  readonly delayedBytes: number;
  /** The earliest and the latest due time, in Unix milliseconds. */
  readonly nextDelayedAtMs: number | null;
  readonly lastDelayedAtMs: number | null;
  /** Messages that wait for a slot, the rate or the pause of their group. They are part of `ready`. */
  readonly blocked: number;
  /** The part of `blocked` that waits only for the rate. Absent without groups, like `groupsInTurn`. */
  readonly blockedByRate?: number;
  /** The part of `blocked` whose groups are paused. */
  readonly blockedByPause?: number;
  /** Ready messages that no further consumer could start now, because of any limit. It is at least `blocked`. */
  readonly queued?: number;
  /** The longest wait before a recent first delivery of a group with a small backlog. */
  readonly smallGroupWaitMs?: number | null;
  /** Groups whose messages wait only for their turn. */
  readonly groupsInTurn?: number;
  /** Groups that occupy a slot. */
  readonly groups: number;
  readonly hotGroup: HotGroup | null;
  /** What stops or slows the deliveries of the whole queue. */
  readonly heldBy: 'paused' | 'rate' | 'max-unacked' | 'set-aside' | 'regrouping' | 'crashes' | null;
  readonly asideLimit?: AsideLimit;
  /** Only while consumers get less than their prefetch or credit, because the account has no room. */
  readonly consumerShare?: AsideLimit & StoppedConsumers;
};

export type StoppedConsumers = {
  readonly consumerCount: number;
  /** The one that has waited longest. */
  readonly first: { readonly tag: string; readonly connection: string; readonly unsettled: number };
};

/** The group with the most messages that wait for a slot. */
export type HotGroup = {
  /** Part of a message, so only users who may read the queue may see it. Null if no such message is in memory. */
  readonly key: string | null;
  readonly blocked: number;
  /** Null if the message in the slot waits for its retry, or was taken by basic.get. */
  readonly consumer: RequeueLoop['consumer'];
};

/** Counts the messages that further consumers could start now. */
export function startableOf({ ready, work, singleActiveConsumerTag }: QueueStatus): number {
  return singleActiveConsumerTag !== null ? 0 : Math.max(0, ready - (work?.queued ?? work?.blocked ?? 0));
}

/** Counts all messages of a queue. */
export function messageCountOf({ ready, unsettled, work }: QueueStatus): number {
  return ready + unsettled + (work?.delayed ?? 0);
}

/** Adds up the bodies of all messages of a queue. */
export function messageBytesOf({ readyBytes, unsettledBytes, work }: QueueStatus): number {
  return readyBytes + unsettledBytes + (work?.delayedBytes ?? 0);
}

export type RequeueLoop = {
  /** The highest number of requeues of one message. */
  readonly count: number;
  /** The age of the last requeue, and its consumer if that is known. */
  readonly agoMs: number;
  readonly consumer: { readonly tag: string; readonly connection: string } | null;
};

export interface ConsumerStatus {
  readonly holder: HolderId;
  readonly consumerTag: string;
  readonly isAutoAck: boolean;
  readonly isExclusive: boolean;
  readonly isActive: boolean;
  readonly priority: number;
  /** That of the request, or the implicit one of the queue's type while that stops the consumer. */
  readonly prefetch: number;
  /** The remaining credit; null if the client does not use credit. */
  readonly credit: number | null;
  /** For how long `credit` has been 0; otherwise null. */
  readonly noCreditMs: number | null;
  /** For how long it has been unable to take a message. Null if it can take one, and absent for a stream. */
  readonly stalledMs?: number | null;
  /** The time since its last acknowledgement. Null if there is none, or if that has overtaken an unsettled delivery. */
  readonly progressMs?: number | null;
  readonly unsettled: number;
  /** Age of the oldest unsettled delivery; null if there is none. */
  readonly oldestUnsettledMs: number | null;
  /** Longest time that a delivery may stay unsettled; 0 for no limit. */
  readonly ackTimeoutMs: number;
  /** Whether the client can take more deliveries: its socket and its channel have room. */
  readonly isOpen: boolean;
  readonly description: ConsumerDescription;
  readonly stream?: StreamConsumerStatus;
}

export interface Queue {
  /** The index of the metadata command that declared the queue. It is the same on every node and is never reused. */
  readonly id: number;
  /** The current definition in the metadata. */
  readonly definition: QueueDefinition;
  readonly counters: QueueCounters;
  /** Read it with `behaviourOf`. */
  readonly settings?: {
    readonly behaviour: Behaviour;
    readonly consumerTimeoutMs?: number | null;
    readonly isDeduplicated?: boolean;
  };

  /** True if this node leads the queue. */
  readonly isLed?: boolean;
  /** For operators. Null while the queue has no leader; absent if only this node can lead it. */
  readonly leaderName?: string | null | undefined;
  /**
   * True while the leader's node has no link. Callers then repeat a call for `UNREACHABLE_MS_MAX` (rule silent-node).
   */
  readonly isUnreachable?: boolean;
  /** True if the leader's node is known to have ended, and no other node has taken over. */
  readonly hasLeaderEnded?: boolean;
  /** On a node without a majority: true if consumers get nothing here, but might on other nodes. */
  readonly waitsForNodes?: boolean;
  /** Set while the queue does not answer this node's publishes (rule stalled-queue). It is `slow` if nothing has failed. */
  readonly stall?: 'slow' | 'stalled' | null;
  /** The size of the publishes that this node has sent to the leader, and that have no answer. */
  readonly unansweredBytes?: number;
  /** If the queue takes every publish and passes it on: the `stall` of the queue that gets it. */
  readonly relayStall?: 'slow' | 'stalled' | null;
  /** For `storeTogether`. Null or absent unless every publish so far is in this log, and a settle reaches it at once. */
  readonly localLog?: TiedLog | null;

  /** Adds a message. Hot path. @param token the publisher's sequence number, which increases for each sink */
  publish(message: Message, sink: PublishSink, token: number): PublishOutcome;
  /** Asks for a commit without delay, for a waiting publisher or a closed channel. Only QueueClient needs this call. */
  hurry?(): void;
  /** Says that a sink with unanswered publishes has closed, which can change its `mayWait`. */
  onSinkClosed?(): void;
  /** Reserves room for a few seconds, and answers when there is some. The request may get lost, so repeat it every second. */
  reserve?(request: RoomRequest, sink: QueueReplySink, token: number): void;

  subscribe(request: SubscribeRequest, consumer: ConsumerSink, sink: QueueReplySink, token: number): void;
  /** Ends a subscription. The holder keeps its unsettled messages and can still settle them. */
  cancel(holder: HolderId, sink: QueueReplySink, token: number): void;
  /** Pauses or resumes deliveries to a consumer. Deliveries in flight still arrive. */
  setFlow(holder: HolderId, isOpen: boolean): void;
  /**
   * Replaces the credit and the unanswered question of a consumer with `hasCredit`. A new or repeated subscription has
   * neither (rule link-credit). Hot path.
   * @param limit the total number of deliveries that is allowed since `subscribe` or `onResubscribing`
   */
  setCredit(holder: HolderId, limit: number, question: CreditQuestion | null): void;
  /** A sink that cannot pass on a large message at once pauses the holder inside the answer, until it has done so. */
  get(holder: HolderId, isAutoAck: boolean, sink: QueueReplySink, token: number): void;

  /**
   * Settles one message. Ignored if the holder does not have it (rule message-identity). Hot path.
   * @param change only for `requeue` and `reject`. Only a quorum queue takes annotations
   */
  settle(holder: HolderId, epoch: number, position: number, outcome: SettleOutcome, change?: Modification): void;
  /**
   * Says that the client has acknowledged or rejected a message, although `settle` has to wait. With deduplication, its
   * key is free from now on, unless the message returns (rule acknowledged-keys).
   */
  announceAck?(holder: HolderId, epoch: number, position: number): void;
  /**
   * Ends the holder's subscription and requeues its messages in order. Called when its channel closes.
   * @param cause by default `abandoned`
   */
  release(holder: HolderId, cause?: ReleaseCause): void;

  /** @param isUse the counts answer a declaration, which must renew x-expires even if its `touch` was lost */
  counts(sink: QueueReplySink, token: number, isUse?: boolean): void;
  purge(sink: QueueReplySink, token: number): void;
  /** Deletes the queue if the conditions are met. Answers when the metadata has applied the deletion. */
  remove(conditions: RemoveConditions, sink: QueueReplySink, token: number): void;
  /** Answers `stored` when all earlier publishes and settles are safe. tx.commit uses it. */
  barrier(sink: QueueReplySink, token: number): void;

  status(): QueueStatus;
  consumers(): readonly ConsumerStatus[];
}
