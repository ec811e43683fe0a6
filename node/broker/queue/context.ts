/** The services that the broker gives to a queue, which has no socket, timer or metadata log of its own. */

import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { FeatureName } from '../../../cluster/metadata/features.ts';
import type { DeliveryBound } from '../../../cluster/replication/delivery-bound.ts';
import type { Clock, MessageTime } from '../../../proto/base/time/clock.ts';
import type { TurnQueue } from '../../../proto/base/time/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { MessageStore } from '../../../storage/messages/message-store.ts';
import type { SegmentStore } from '../../../storage/segments/segment-store.ts';
import type { Deadlines } from '../base/deadlines.ts';
import type { Loans } from '../base/loans.ts';
import type { BrokerMeters } from '../meters/broker-meters.ts';
import type { DeathReason } from '../meters/drops.ts';
import type { FirstReads } from './pager/first-reads.ts';
import type { PagerContext } from './pager/pager.ts';
import type { HolderId, PublishSink, Queue } from './queue.ts';
import type { ShareContext } from './queue-share.ts';

export interface DeadLetterSink {
  /** False while another replica of the source may lead (rule leader-witnesses). */
  readonly isWitnessed: boolean;
  /** True while the source holds dead letters. */
  readonly hasHeld: boolean;
  /** See `RoomRequest`. */
  readonly excess: number;
  /** Returns why the source has no room for this many stranded letters, or null. */
  shortageFor(count: number, bytes: number): 'length' | 'memory' | null;
  /** Called when the source queue may remove the message: all targets have it, or it was dropped. */
  onDeadLettered(token: number): void;
  /** Called instead if the dead letter must wait. The source sends it again when the hold has room. */
  onDeadLetterHeld(token: number, hold: Hold, mayHaveArrived: boolean): void;
  /** Returns false if the source was deleted or has another leader. */
  isWaitingFor(token: number): boolean;
  /** Called when there is room again, in general or for a hold, and when a target stalls. */
  onDeadLetterRoom(hold?: Hold): void;
}

/** Something that dead letters wait for: some of their targets, or a route. */
export interface Hold {
  /** The number of its letters that may be sent now. */
  readonly room: number;
  /** Of the holds that have room, the one with the lowest rank comes first. */
  readonly rank: number;
  /** True if its letters have no route. */
  readonly isUnrouted?: true;
  /** The monotonic time since which its first letter waits. The source resets it when that letter leaves. */
  sinceMs: number;
}

export interface LetterSums {
  readonly count: number;
  /** The size of the bodies. */
  readonly bytes: number;
}

export const NO_LETTERS: LetterSums = { count: 0, bytes: 0 };

export interface DeadLetter {
  readonly queue: Queue;
  readonly message: Message;
  readonly reason: DeathReason;
  /** The message may have been dead-lettered from this queue before, and is marked as repeated. */
  readonly isSecond: boolean;
  /** Null if the message is not in the queue, which has refused it. */
  readonly sink: DeadLetterSink | null;
  readonly token: number;
  /** The count that the dead letter takes to its next queue. */
  readonly deliveryCount: number;
  /** The hold that the letter has left. Null at its first attempt. */
  readonly hold: Hold | null;
  /** The monotonic time since which it has waited. Null at its first attempt. */
  readonly sinceMs: number | null;
}

/** Begins `DeadLetterFlow.waitsFor` if a route is missing. */
export const ROUTE_PREFIX = 'a route';
/** Ends it if the next letter would not even fit into its empty target. */
export const TOO_SMALL = '(too small)';
/** Ends it if the letters wait until their target is declared again. */
export const DELETED = '(deleted)';

/** The back-pressure on the dead letters of one queue. */
export interface DeadLetterFlow {
  /** True while a target asks for a pause. */
  readonly isPaused: boolean;
  /** False while the source should wait for such a target. That never lasts long, because it holds letters otherwise. */
  readonly isOpen: boolean;
  /** True while a target does not answer, or has an alarm. The letters that it has got must not count as in flight then. */
  readonly isStalled: boolean;
  /** True while dead letters wait for a target or a route. */
  readonly isHolding: boolean;
  /**
   * The held letters that have no route or only full targets, unless the strategy at-least-once keeps them. They wait only
   * while there is room, and clients do not see them.
   */
  readonly stranded: LetterSums;
  /** True if no other letters wait. */
  readonly holdsOnlyStranded: boolean;
  /** The longest time for which a letter has been the first to wait for a target or a route. */
  readonly waitedMs: number;
  /** Names a target that does not take its dead letters, or a missing route (`ROUTE_PREFIX`), for operators. */
  readonly waitsFor: string | null;
  /** Notifies the sink when there is room again. */
  waitForRoom(sink: DeadLetterSink): void;
  /** Called when the source has forgotten its letters. */
  clear(): void;
}

export interface DeadLetters {
  /** Publishes a message to the dead-letter exchange of its queue. The answer to the sink may come inside this call. */
  publish(dead: DeadLetter): void;
  /** Returns the state of a queue's dead letters, or null if it has had none. */
  flowOf(queue: Queue): DeadLetterFlow | null;
  /** Returns true if `sink` publishes dead letters. */
  isOwn(sink: PublishSink): boolean;
}

export interface QueueOwner {
  /**
   * Proposes the deletion of the queue. The queue gets `onDeleted` when this node applies it.
   * @param reason `removed` is unconditional. The other reasons apply only while this node leads the queue
   * @param onEnd receives null when all running nodes have applied it, or the reason why the queue was not deleted
   */
  requestDelete(queue: Queue, reason: 'removed' | 'unused' | 'expired', onEnd: (failure: string | null) => void): void;
  /**
   * Returns until when the queue may only look unused, because its consumers wait beyond a partition (rule
   * silent-node).
   */
  keptUntilMs(queue: Queue): number;
  /** Returns whether the connection that owns an exclusive queue has ended. The queue is then about to be deleted. */
  hasEnded(owner: QueueDefinition['owner']): boolean;
  /** Logs a text for operators. Never call it per message. */
  note(queue: Queue, text: string): void;
  /** Reports a violation of `queueInvariant`. The queue may be reopened in a later turn. */
  onViolation(queue: Queue, text: string): void;
}

export interface ClusterFacts {
  readonly nodeTimeoutMs: number;
  hasFeature(name: FeatureName): boolean;
  /**
   * Returns whether this node would know of a change of leader that is older than half the node time-out (rule
   * leader-lease).
   */
  isLeaseCurrent(): boolean;
  /** Returns the ids of all members, including those that are down. */
  nodeIds(): readonly string[];
}

/** Says whether the acknowledgements that a holder's node had at some time have all reached the queue. */
export type RollCallState = 'present' | 'awaited' | 'missing';

export interface ClientNodes {
  /**
   * Asks the node of a holder, unless it was asked since `sinceMs`. The holders of this node are always present.
   * @param waiter woken when the state is no longer `awaited`
   */
  rollCall(queueId: number, holder: HolderId, sinceMs: number, waiter: { wake(): void }): RollCallState;
}

export interface QueueContext extends PagerContext, ShareContext {
  readonly cluster: ClusterFacts;
  readonly clock: Clock;
  /** The clock that decides when messages expire. */
  readonly messageTime: MessageTime;
  readonly turn: TurnQueue;
  readonly store: Pick<MessageStore, 'open' | 'unwrittenBytes' | 'isInMemory'>;
  readonly streams: Pick<SegmentStore, 'unwrittenBytes' | 'recycle'>;
  /** Limits the deliveries and dead letters of a replicated queue. */
  readonly deliveryBound?: DeliveryBound;
  /** The rests that leaders of level 20 have left in a replicated log. */
  readonly oldNotes?: readonly { readonly key: number; readonly untilMs: number }[];
  readonly deadLetters: DeadLetters;
  /** Absent if no other node can have clients. */
  readonly clientNodes?: ClientNodes | null;
  readonly owner: QueueOwner;
  readonly deadlines: Deadlines;
  readonly firstReads: FirstReads;
  /** The queues whose due messages wait for the disk, in order. */
  readonly dueLine: Set<{ wake(): void }>;
  readonly output: Loans;
  /** A random number for hashing what clients choose. */
  readonly hashSeed: number;
  readonly meters: BrokerMeters;
}
