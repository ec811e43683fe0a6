/** Decides which returns of a message count as attempts, and how long a returned message is delayed. Pure. */
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import type { Modification, ReleaseCause } from '../queue.ts';
import type { QueueSettings } from '../settings/arguments.ts';
import type { RetrySettings } from '../settings/work-settings.ts';

/**
 * Why a delivered message comes back. Only `requeued` can move it to the tail, and `restored` is never delayed.
 * - requeued: the client has asked for it. This is a failure if its `Modification` says so
 * - a `ReleaseCause`: `abandoned` and `closed` are failures. `Dispatcher.countedReturnsOf` decides which messages are
 *   spared instead
 * - restored: the delivery did not arrive
 */
export type ReturnCause = 'requeued' | 'restored' | ReleaseCause;

/** The largest random addition to an exponential delay. It spreads the retries of messages that failed together. */
const JITTER_SHARE = 0.2;

/** Returns whether these settings delay a failure, or a return that is not a failure. */
export function isReturnDelayed(retry: RetrySettings | null, isFailure: boolean): boolean {
  return retry !== null && retry.type !== (isFailure ? 'returned' : 'failed');
}

/**
 * Returns the delay of a message whose counts include this return, or 0 if it is not delayed.
 * @param random a number from 0 to 1
 */
export function retryDelayMs(retry: RetrySettings, item: QueuedMessage, isFailure: boolean, random: number): number {
  const { minMs, maxMs, backoff } = retry;
  if (!isReturnDelayed(retry, isFailure)) return 0;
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
