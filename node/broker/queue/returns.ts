/**
 * The differences between classic and quorum queues on their leader, and how long a returned message is delayed.
 *
 * A classic queue requeues a message at its original position (behaviour 118). A quorum queue stores every message and
 * counts its returns. It appends a requeued message at the tail, unless it has a delivery limit, retries or groups
 * (behaviours 137 and 138). With retries or groups, a classic queue counts returns too. `Behaviour` has the changes
 * of RabbitMQ 4.
 */
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import type { QueueSettings } from './arguments.ts';
import { IMPLICIT_PREFETCH } from './delivery-budget.ts';
import type { Modification, ReleaseCause } from './queue.ts';
import type { RetrySettings } from './work-settings.ts';

/**
 * Why a delivered message comes back. Only `requeued` can move it to the tail, and `restored` is never delayed.
 * - requeued: the client has asked for it. This is a failure if its `Modification` says so
 * - a `ReleaseCause`: `abandoned` and `closed` are failures. `Dispatcher.blame` decides which messages are spared instead
 * - restored: the delivery did not arrive
 */
export type ReturnCause = 'requeued' | 'restored' | ReleaseCause;

export interface ReturnRule {
  /** Stores transient messages like persistent ones. */
  readonly persistsAll: boolean;
  /** A replicated queue delivers only committed messages. */
  readonly waitsForCommit: boolean;
  /** Applies drop-head to returned messages before consumers are served. */
  readonly limitsReturned: boolean;
  /** Can replace a requeued message by a copy at the tail, which may have the consumer's annotations. */
  readonly canCopy: boolean;
  /** The prefetch of a consumer that has set none; 0 for no limit. */
  readonly implicitPrefetch: number;
  /** Returns whether the queue stores the counts of returns and failures, and shows them to consumers. */
  countsReturns(settings: QueueSettings): boolean;
  /** Returns whether nack, reject and recover requeue a message at the tail, with a new position. */
  requeuesToTail(settings: QueueSettings): boolean;
}

export const classicReturns: ReturnRule = {
  persistsAll: false,
  waitsForCommit: false,
  limitsReturned: true,
  canCopy: false,
  implicitPrefetch: 0,
  countsReturns: hasRetriesOrGroups,
  requeuesToTail: () => false,
};

export const quorumReturns: ReturnRule = {
  persistsAll: true,
  waitsForCommit: true,
  limitsReturned: false,
  canCopy: true,
  implicitPrefetch: IMPLICIT_PREFETCH,
  countsReturns: () => true,
  requeuesToTail: (settings) =>
    settings.deliveryLimit === null && !settings.behaviour.returnsInPlace && !hasRetriesOrGroups(settings),
};

/** The largest random addition to an exponential delay. It spreads the retries of messages that failed together. */
const JITTER_SHARE = 0.2;

/**
 * Returns the delay of a message whose counts include this return, or 0 if it is not delayed.
 * @param random a number from 0 to 1
 */
export function retryDelayMs(retry: RetrySettings, item: QueuedMessage, isFailure: boolean, random: number): number {
  const { type, minMs, maxMs, backoff } = retry;
  if (type === (isFailure ? 'returned' : 'failed')) return 0;
  const factor =
    backoff === 'linear' ? Math.max(1, item.failedCount) : 2 ** (item.deliveryCount - 1) * (1 + JITTER_SHARE * random);
  return Math.min(Math.floor(minMs * factor), maxMs);
}

/** Returns the count to which the delivery limit applies. */
export function attemptsOf(item: QueuedMessage, { behaviour }: QueueSettings): number {
  return behaviour.countsOnlyFailures ? item.failedCount : item.deliveryCount;
}

/** A reject with a change is final: it is an operator's, or AMQP 1.0's `modified` with `undeliverable-here`. */
export function isRejectRetried({ retry }: QueueSettings, change: Modification | undefined): boolean {
  return retry?.retriesRejected === true && change === undefined;
}

export function hasRetriesOrGroups({ retry, groups }: QueueSettings): boolean {
  return retry !== null || groups !== null;
}
