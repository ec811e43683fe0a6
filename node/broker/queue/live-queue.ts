/**
 * A queue as the topology sees it: the calls of `Queue`, and its life cycle. The topology creates and starts it,
 * passes on each new definition or policy, and calls `onDeleted` when the deletion is applied.
 *
 * A queue knows no bindings, exchanges or permissions.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { LogBarrier } from '../../../storage/messages/message-store.ts';
import type { Queue } from './queue.ts';
import type { EffectivePolicy, QueueSettings } from './settings/arguments.ts';

export interface LiveQueue extends Queue {
  /** True if this node leads the queue. */
  readonly isLed: boolean;
  /** The current result of arguments and policy. */
  readonly settings: QueueSettings;
  /** The number of ready messages. This count and the next two are exact on the leader's node, and 0 on other nodes. */
  readonly readyCount: number;
  readonly unsettledCount: number;
  readonly consumerCount: number;
  /** Messages that wait for their retry or their delivery time. Absent for a stream. */
  readonly delayedCount?: number;

  /** Makes recovered messages ready and starts the deadlines. Called once, before any other call. */
  start(): void;
  /** Applies a changed definition or policy immediately (behaviour 151). */
  onDefinition(definition: QueueDefinition, policy: EffectivePolicy): void;
  /** Informs consumers, publishers and waiting requests, and removes the log. Later calls have no effect. */
  onDeleted(): void;
  /**
   * Records a redeclaration, which counts as use for x-expires.
   * @param isDeclared the declaration is not passive, so it would have created the queue
   */
  touch(isDeclared?: boolean): void;
  /** Returns null if no dead letters are on their way. The promise resolves after them, or after a time limit. */
  whenDeadLettersSent?(): Promise<void> | null;
}

/** What the clients' side of a replicated queue may ask of its leader directly, if both are on this node. */
export interface LedQueue extends LiveQueue {
  /**
   * False during a hand-over, and while this node may have been replaced (rule leader-witnesses). Absent for a stream.
   */
  readonly mayDeliver?: boolean;
  /** Returns true while the leader itself deletes the queue. Absent for a stream. */
  isDeleting?(): boolean;
  /** Calls `barrier` when all required replicas have stored a new operation, so they still follow this leader. */
  probe?(barrier: LogBarrier): void;
}
