/**
 * The most serious problem of a queue as one word, for lists. The leader computes it from its own state, so it is cheap
 * enough for all queues. `explain queue` gives the reasons, and uses the same thresholds.
 */
import { isSubscriptionQueue } from '../../../cluster/metadata/subscription-queue.ts';
import type { QueueCounters } from '../../broker/meters/queue-counters.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import type { ConsumerStatus, QueueStatus } from '../../broker/queue/queue.ts';
import { effectiveSettings, type StreamSettings, streamSettings } from '../../broker/queue/settings/arguments.ts';
import { ledQueueOf } from '../../broker/stored/internal-queues.ts';
import { queueProblem } from '../../broker/topology/definition-problems.ts';
import type { State } from '../states.ts';
import type { QueueRow } from './queue-row.ts';
import { awaitedReplicas, isMinority, unservedState } from './replica-rows.ts';

/** The time that a consumer may need for one message. It is stuck if it takes no further one for this long. */
export const SLOW_MS = 60_000;
/** A queue is nearly full when it has reached this fraction of a limit. */
export const NEARLY_FULL = 0.9;
/** A consumer of a stream is far behind from this number of messages on. */
export const FAR_BEHIND = 100_000;

/** Returns the word for the most serious problem, or null if the queue has no problem. */
export function conditionOf(row: QueueRow): State | null {
  const { definition, status, replicas, queue } = row;
  if (queueProblem(definition) !== null) return 'invalid';
  if (status === null || status.state === 'down') return unservedState(definition, replicas);
  if (replicas !== null && isMinority(replicas)) return 'minority';
  if (awaitedReplicas(replicas?.rows ?? []).length > 0) return 'stuck';
  if (status.requeueLoop !== undefined) return 'requeue loop';
  if (definition.type === 'stream') {
    if (queue?.consumers().some(({ isActive, stream }) => isActive && (stream?.lag ?? 0) >= FAR_BEHIND))
      return 'lagging';
  } else if (status.ready + (status.work?.delayed ?? 0) > 0) {
    const used = usedShare(row, status);
    if (used >= 1) return 'full';
    if (definition.isPaused) return 'paused';
    if (heldUpMs(queue, status) >= SLOW_MS) return 'stuck';
    if (used >= NEARLY_FULL) return 'nearly full';
    if (status.work?.heldBy === 'set-aside') return 'held back';
    if (status.consumers === 0 && queue !== null && needsConsumers(queue) && !isAllHeld(status)) return 'no consumers';
  }
  if (definition.isPaused) return 'paused';
  if (status.state === 'flow') return 'flow';
  if (definition.type !== 'stream' && isSlow(row, status)) return 'slow';
  if (replicas?.rows.some(({ isRunning, isInSync }) => !isRunning || !isInSync)) {
    return replicas.rows.every(({ isRunning }) => isRunning) ? 'unsynchronised' : 'replica down';
  }
  return definition.type === 'stream' && keepsAll(streamSettings(definition, row.policies.definition))
    ? 'no retention'
    : null;
}

export function keepsAll({ maxAgeMs, maxBytes }: StreamSettings): boolean {
  return maxAgeMs === null && maxBytes === null;
}

/** Returns how full the queue is: the largest fraction of a length limit that ready and delayed messages use. */
function usedShare({ definition, policies }: QueueRow, { ready, readyBytes, work }: QueueStatus): number {
  const { maxLength, maxBytes } = effectiveSettings(definition, policies.definition);
  const [length, bytes] = [ready + (work?.delayed ?? 0), readyBytes + (work?.delayedBytes ?? 0)];
  return Math.max(maxLength ? length / maxLength : 0, maxBytes ? bytes / maxBytes : 0);
}

/** Returns false for the queue of a session, and if messages leave the queue only as dead letters, when their TTL ends. */
function needsConsumers({ definition, settings, counters }: LiveQueue): boolean {
  const isDelaying = settings.messageTtlMs !== null && settings.deadLetterExchange !== null;
  return !isSubscriptionQueue(definition) && !(isDelaying && acknowledged(counters) === 0);
}

/** Counts the messages that clients have acknowledged, or have received without acknowledgements. */
export function acknowledged({ ack, deliverNoAck, getNoAck }: QueueCounters): number {
  return ack + deliverNoAck + getNoAck;
}

/** Counts the messages that a further consumer would get at once. */
export function deliverableOf(status: Pick<QueueStatus, 'ready' | 'work'> | null): number {
  if (status === null || status.work?.heldBy) return 0;
  return Math.max(0, status.ready - (status.work?.queued ?? status.work?.blocked ?? 0));
}

/** Returns whether messages are ready, but a pause or a limit keeps all of them from a further consumer. */
export function isAllHeld(status: Pick<QueueStatus, 'ready' | 'work'> | null): boolean {
  return status !== null && status.ready > 0 && deliverableOf(status) === 0;
}

function isSlow({ queue }: QueueRow, status: QueueStatus): boolean {
  if (queue === null || status.unsettled === 0) return false;
  if ((ledQueueOf(queue)?.taken()?.oldestMs ?? 0) >= SLOW_MS) return true;
  return queue.consumers().some((consumer) => isLate(consumer, consumer.oldestUnsettledMs));
}

/**
 * Returns whether a consumer has held its oldest message for too long. If it is at its limit and keeps taking messages,
 * each one waits in the client for all earlier ones, so the allowed time grows with their number. A consumer that
 * acknowledges in order has begun that message only at its last acknowledgement.
 */
export function isLate(
  { stalledMs, progressMs, unsettled }: Pick<ConsumerStatus, 'stalledMs' | 'progressMs' | 'unsettled'>,
  oldestMs: number | null,
): boolean {
  if ((progressMs ?? SLOW_MS) < SLOW_MS) return false;
  const isWorking = (stalledMs ?? SLOW_MS) < SLOW_MS;
  return oldestMs !== null && oldestMs >= SLOW_MS * (isWorking ? unsettled : 1);
}

/** Returns the age of the oldest unsettled delivery, or 0. */
function longestHeldMs(queue: LiveQueue | null, { unsettled }: QueueStatus): number {
  if (queue === null || unsettled === 0) return 0;
  const takenMs = ledQueueOf(queue)?.taken()?.oldestMs ?? 0;
  return queue.consumers().reduce((most, { oldestUnsettledMs }) => Math.max(most, oldestUnsettledMs ?? 0), takenMs);
}

/** Returns for how long messages have waited for consumers of which none could take one, or 0. */
function heldUpMs(queue: LiveQueue | null, status: QueueStatus): number {
  const isAtLimit = status.work?.heldBy === 'max-unacked';
  if (queue === null || (!isAtLimit && deliverableOf(status) === 0)) return 0;
  return shortestStallMs(queue.consumers().filter(({ isActive, unsettled }) => (isAtLimit ? unsettled > 0 : isActive)));
}

/** Returns for how long none of these consumers could take a message. It is 0 without consumers. */
export function shortestStallMs(consumers: readonly Pick<ConsumerStatus, 'stalledMs'>[]): number {
  return consumers.reduce((least, { stalledMs }) => Math.min(least, stalledMs ?? 0), consumers[0]?.stalledMs ?? 0);
}

/**
 * Returns for how long clients have failed to take or to settle a message. A pause, a rate and a retry do not count.
 * @param oldestMs the age of the oldest message
 * @param isStore tells whether the queue only collects dead letters
 */
export function standstillMs(
  queue: LiveQueue,
  status: QueueStatus,
  oldestMs: number,
  isStore: () => boolean,
  messageTimeMs: number,
): number {
  if (status.requeueLoop !== undefined) return oldestMs;
  const isDeserted = status.consumers === 0 && deliverableOf(status) > 0 && needsConsumers(queue) && !isStore();
  const unservedMs = isDeserted ? oldestMs : heldUpMs(queue, status);
  const startableMs = (unservedMs > 0 ? ledQueueOf(queue)?.inspector.oldestStartableMs(messageTimeMs) : 0) ?? Infinity;
  return Math.max(Math.min(unservedMs, status.oldestReadyMs ?? Infinity, startableMs), longestHeldMs(queue, status));
}

/** Returns `stuck` if a consumer cannot take the messages that wait for it, and `slow` if it only holds an old one. */
export function consumerConditionOf(consumer: ConsumerStatus, readyCount: number): 'stuck' | 'slow' | null {
  if (readyCount > 0 && consumer.isActive && (consumer.stalledMs ?? 0) >= SLOW_MS) return 'stuck';
  return isLate(consumer, consumer.oldestUnsettledMs) ? 'slow' : null;
}
