/**
 * The state of a queue as the rules of `explain queue` need it: plain values from the metadata, from the
 * queue's leader and from the nodes of the cluster.
 */
import type { LoanWait } from '../../../broker/base/loans.ts';
import type { DropName } from '../../../broker/meters/drops.ts';
import type { TakenStatus } from '../../../broker/queue/inspection/backlog-figures.ts';
import type { RequeueLoop, WorkStatus } from '../../../broker/queue/queue.ts';
import type { QueueSettings, StreamSettings } from '../../../broker/queue/settings/arguments.ts';
import type { Finding } from '../finding-types.ts';
import type { LimitPolicy } from '../fixes.ts';

export interface ConsumerState {
  readonly consumerTag: string;
  readonly connection: string;
  readonly user: string;
  readonly isAutoAck: boolean;
  /** False: another consumer is the single active one. */
  readonly isActive: boolean;
  /** 0 for no limit. */
  readonly prefetch: number;
  readonly unsettled: number;
  /** Age of the oldest unacknowledged delivery; null if there is none, or its age is unknown. */
  readonly oldestMs: number | null;
  /** 0 for none. */
  readonly timeoutMs: number;
  /** False: the client's socket or its channel cannot take more. */
  readonly isOpen: boolean;
  /** Time since the credit of an AMQP 1.0 receiver ran out. Null if it has credit, and for other protocols. */
  readonly noCreditMs: number | null;
  /** For how long it has been unable to take a message; null if it can take one. */
  readonly stalledMs: number | null;
  /** See `ConsumerStatus`. */
  readonly progressMs?: number | null;
  /** Only for a stream: the next offset to read, and the number of messages from there on. */
  readonly stream?: { readonly offset: number; readonly lag: number };
}

/** Numbers that only the queue's leader knows. */
export interface QueueNumbers {
  readonly ready: number;
  readonly unsettled: number;
  readonly readyBytes: number;
  /** Age of the oldest ready message; absent if it is unknown. */
  readonly oldestReadyMs?: number;
  readonly stream?: { readonly firstOffset: number; readonly diskBytes: number };
  readonly requeueLoop?: RequeueLoop;
  readonly taken?: TakenStatus;
  readonly deadLettersWaitFor?: string;
  readonly deadLettersWaitedMs?: number;
  /** The dead letters that wait only while there is room. They are not part of `unsettled`. */
  readonly strandedLetters?: number;
  /** Why a large message of this queue waits for memory. */
  readonly loanWait?: LoanWait;
  readonly work?: WorkStatus;
  /** running, flow, paused, minority, {syncing, N} or unsynchronised, as in `list_queues`. */
  readonly state: string;
  /** Totals since the current leader took over. Null if the leader has not reported them. */
  readonly totals: {
    readonly published: number;
    readonly acknowledged: number;
    readonly expired: number;
    readonly deadLettered: number;
    readonly deadLettersLost: number;
    /** These two are absent if the release of the leader does not count them. */
    readonly recovered?: number;
    readonly drops?: Readonly<Partial<Record<DropName, number>>>;
  } | null;
}

export interface ReplicaState {
  readonly nodeName: string;
  readonly isInSync: boolean;
  readonly isRunning: boolean;
}

/** Where dead letters of the queue go. */
export interface DeadLetterTarget {
  readonly exchange: string;
  /** Null: each message keeps its own key. */
  readonly routingKey: string | null;
  readonly exists: boolean;
  /** True if the exchange drops the letters that its bindings do not match. */
  readonly isFilter?: boolean;
  /** Queues that get the dead letters. Null if that depends on the key or the headers of each message. */
  readonly queues: readonly string[] | null;
  /** The cycle of queues through which dead letters return, from this queue to this queue. Null if there is none. */
  readonly cycle: readonly string[] | null;
}

/** A policy of the queue's vhost, and why it does not apply to the queue. The reason is null if it applies. */
export interface PolicyVerdict {
  readonly name: string;
  readonly isOperator: boolean;
  readonly whyNot: string | null;
}

export interface PermissionState {
  readonly user: string;
  /** Null: the user has no permissions in the vhost. */
  readonly patterns: { readonly configure: string; readonly write: string; readonly read: string } | null;
  readonly configure: boolean;
  readonly write: boolean;
  readonly read: boolean;
}

export interface QueueState {
  readonly vhost: string;
  readonly name: string;
  readonly type: 'classic' | 'quorum' | 'stream';
  /** The error in its definition, or null. */
  readonly definitionProblem: string | null;
  readonly isPaused: boolean;
  /** For the queue of a stale MQTT session, the time for which its client has been offline. */
  readonly staleForMs?: number | null;
  /** The asking user may read the messages of the queue, and so the keys of its groups. */
  readonly seesContent: boolean;
  readonly wallMs: number;
  /** Name of the leader's node, or null if there is no leader. */
  readonly leader: string | null;
  /** Null: the leader does not answer. */
  readonly numbers: QueueNumbers | null;
  readonly consumers: readonly ConsumerState[];
  readonly settings: QueueSettings;
  /** Only for a stream. It replaces `settings`. */
  readonly retention?: StreamSettings;
  /** Where each setting comes from, by the name of its queue argument: `argument x-max-length`, `policy 'p'`. */
  readonly origins: Readonly<Record<string, string>>;
  readonly limitPolicies: readonly LimitPolicy[];
  readonly deadLetter: DeadLetterTarget | null;
  /** The queue only collects the dead letters of other queues. */
  readonly isDeadLetterStore: boolean;
  /** Empty: it has one copy, on its leader. */
  readonly replicas: readonly ReplicaState[];
  readonly isSyncStopped: boolean;
  /** The findings of `explain-copies`. */
  readonly missingCopies: readonly Finding[];
  readonly policies: readonly PolicyVerdict[];
  /** Nodes with a memory or disk alarm. */
  readonly alarms: readonly { readonly nodeName: string; readonly alarms: readonly string[] }[];
  readonly permission: PermissionState | null;
}

export function originOf({ origins }: QueueState, argument: string): string {
  return Object.hasOwn(origins, argument) ? origins[argument]! : `argument ${argument}`;
}
