/**
 * The differences between classic and quorum queues on their leader.
 *
 * A classic queue requeues a message at its original position (behaviour 118). A quorum queue stores every message,
 * counts and limits its requeues, and appends it at the tail if a client requeues it (behaviours 137 and 138).
 */
import type { QueueSettings } from './arguments.ts';
import { IMPLICIT_PREFETCH } from './delivery-budget.ts';

export interface ReturnRule {
  readonly showsDeliveryCount: boolean;
  /** Stores transient messages like persistent ones. */
  readonly persistsAll: boolean;
  /** A replicated queue delivers only committed messages. */
  readonly waitsForCommit: boolean;
  /** Whether nack, reject and recover requeue a message at the tail, with a new position. */
  readonly requeuesToTail: boolean;
  /** The prefetch of a consumer that has set none; 0 for no limit. */
  readonly implicitPrefetch: number;
  /**
   * Returns whether a message has exceeded the delivery limit.
   * @param deliveryCount how often the message has been returned, including this time
   */
  isOverLimit(deliveryCount: number, settings: QueueSettings): boolean;
}

export const classicReturns: ReturnRule = {
  showsDeliveryCount: false,
  persistsAll: false,
  waitsForCommit: false,
  requeuesToTail: false,
  implicitPrefetch: 0,
  isOverLimit: () => false,
};

export const quorumReturns: ReturnRule = {
  showsDeliveryCount: true,
  persistsAll: true,
  waitsForCommit: true,
  requeuesToTail: true,
  implicitPrefetch: IMPLICIT_PREFETCH,
  isOverLimit: (deliveryCount, settings) => settings.deliveryLimit !== null && deliveryCount > settings.deliveryLimit,
};
