/** Builds the status of a queue for operators. Cold path. */
import { decodeProperties } from '../../../../proto/amqp091/properties.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import type { Scheduler } from '../consumers/scheduler.ts';
import type { Unsettled } from '../consumers/unsettled.ts';
import type { Contents } from '../contents/contents.ts';
import { isUnacknowledged } from '../contents/lists.ts';
import type { Dispatcher } from '../delivery/dispatcher.ts';
import type { ConsumerStatus, QueueStatus, WorkStatus } from '../queue.ts';
import { groupStatus } from './group-figures.ts';

/** A queue in which nothing moved for this long counts as idle. */
const IDLE_AFTER_MS = 10_000;

/** The values of a queue in which no message is held back. */
export const NO_WORK: WorkStatus = {
  delayed: 0,
  delayedBytes: 0,
  nextDelayedAtMs: null,
  lastDelayedAtMs: null,
  blocked: 0,
  groups: 0,
  hotGroup: null,
  heldBy: null,
};

export interface QueueParts {
  readonly contents: Contents;
  readonly unsettled: Unsettled;
  readonly scheduler: Scheduler;
  readonly dispatcher: Dispatcher;
  readonly lastActiveMs: number;
  readonly isDeleted: boolean;
  /** Share of time in which consumers could take more. */
  readonly consumerCapacity: number;
}

export function statusOf(queue: QueueParts, nowMs: number, messageTimeMs: number, wallMs: number): QueueStatus {
  const { contents, unsettled, scheduler } = queue;
  const { totals } = contents.lanes;
  const isIdle = nowMs - queue.lastActiveMs >= IDLE_AFTER_MS;
  const state = contents.flow.isFull ? 'flow' : isIdle ? 'idle' : 'running';
  const requeueLoop = contents.requeuer.requeueLoop(messageTimeMs);
  const { flow, stranded, waitingCount: deadLetters } = contents.pendingDeadLetters;
  const deadLettersWaitFor = flow?.waitsFor;
  const work = workOf(queue, messageTimeMs, wallMs);
  return {
    ready: contents.total((row) => row.shownAs === 'ready'),
    unsettled: contents.total(isUnacknowledged),
    readyBytes: contents.waitingBytes - (work?.delayedBytes ?? 0),
    unsettledBytes: unsettled.bytes + contents.inTransit.bytes - stranded.bytes,
    persistent: contents.persistent.count,
    persistentBytes: contents.persistent.bytes - contents.lanes.overcountedBytes,
    inMemory: totals.memoryCount + contents.pager.memoryCount,
    memoryBytes: totals.memoryBytes + contents.pager.memoryBytes,
    consumers: scheduler.count,
    exclusiveConsumerTag: scheduler.exclusiveConsumer?.request.consumerTag ?? null,
    singleActiveConsumerTag: scheduler.activeConsumer?.request.consumerTag ?? null,
    consumerCapacity: scheduler.count === 0 ? 0 : queue.consumerCapacity,
    headTimestamp: timestampOf(contents.lanes.peek()?.message ?? null),
    oldestReadyMs: oldestReadyMs(contents, messageTimeMs),
    state: queue.isDeleted ? 'down' : work?.heldBy === 'paused' ? 'paused' : state,
    idleSinceMs: isIdle ? queue.lastActiveMs : null,
    ...(requeueLoop && { requeueLoop }),
    ...(deadLettersWaitFor && { deadLettersWaitFor, deadLettersWaitedMs: flow.waitedMs }),
    ...(stranded.count > 0 && { strandedLetters: stranded.count }),
    ...(deadLetters > 0 && { deadLetters }),
    ...(work && { work }),
  };
}

function workOf(
  { contents, unsettled, dispatcher: { throttle, crashSuspects, shareWait } }: QueueParts,
  messageTimeMs: number,
  wallMs: number,
): WorkStatus | null {
  const toUnixMs = wallMs - messageTimeMs;
  const { settings, share, delayed, schedule, groups, eviction } = contents;
  const stopped = shareWait?.status ?? null;
  if ((settings.retry ?? delayed ?? schedule ?? groups ?? throttle ?? stopped) === null) return null;
  const heldBy = groups?.isRegrouping === true ? 'regrouping' : eviction.isStoppedBySetAside ? 'set-aside' : null;
  const ofGroups = groups && groupStatus(groups, unsettled);
  const hasReady = contents.lanes.count > (ofGroups?.blocked ?? 0);
  const isShort = delayed?.isFull === true || groups?.backlog.sorter.isAtLimit === true;
  const asideLimit = isShort && (delayed?.hasRowsFor() === false ? { culprit: null } : share.limitStatus());
  const room = heldBy !== null ? 0 : (throttle?.room ?? Number.POSITIVE_INFINITY);
  const span = delayed?.span ?? null;
  const firstMs = Math.min((span?.firstMs ?? Infinity) + toUnixMs, schedule?.firstMs ?? Infinity);
  const lastMs = Math.max(span === null ? 0 : span.lastMs + toUnixMs, schedule?.latestMs ?? 0);
  return {
    ...NO_WORK,
    delayed: contents.total(({ shownAs }) => shownAs === 'retry' || shownAs === 'scheduled'),
    delayedBytes: contents.waitingBytes - contents.lanes.bytes,
    nextDelayedAtMs: firstMs === Infinity ? null : firstMs,
    lastDelayedAtMs: firstMs === Infinity ? null : lastMs,
    ...(schedule?.count && { scheduled: schedule.count }),
    ...ofGroups,
    ...(groups && { smallGroupWaitMs: groups.backlog.smallWaits.at(messageTimeMs) }),
    queued: Math.max(ofGroups?.queued ?? 0, contents.lanes.count - room),
    ...(asideLimit && { asideLimit }),
    ...(stopped && { consumerShare: { ...stopped, ...share.limitStatus() } }),
    heldBy: throttle?.heldBy(hasReady) ?? heldBy ?? (hasReady && crashSuspects?.isHolding === true ? 'crashes' : null),
  };
}

/** Returns a status without counts, which only the leader knows. */
export function unknownStatus(isDown: boolean): QueueStatus {
  return {
    ready: 0,
    unsettled: 0,
    readyBytes: 0,
    unsettledBytes: 0,
    persistent: 0,
    persistentBytes: 0,
    inMemory: 0,
    memoryBytes: 0,
    consumers: 0,
    exclusiveConsumerTag: null,
    singleActiveConsumerTag: null,
    consumerCapacity: 0,
    headTimestamp: null,
    oldestReadyMs: null,
    state: isDown ? 'down' : 'running',
    idleSinceMs: null,
  };
}

function oldestReadyMs({ lanes }: Contents, messageTimeMs: number): number | null {
  let oldestMs: number | null = null;
  for (const lane of lanes.all()) {
    const { gap } = lane.arrivals;
    const first = (lane.passed?.count ? lane.passed : null) ?? lane.first ?? (gap.count > 0 ? gap : null);
    const arrivedAtMs = first?.arrivedAtMs ?? null;
    if (arrivedAtMs !== null) oldestMs = Math.max(oldestMs ?? 0, Math.round(messageTimeMs - arrivedAtMs));
  }
  return oldestMs;
}

function timestampOf(message: Message | null): number | string | null {
  if (message === null) return null;
  return decodeProperties(message.bytes, message.propertiesStart, message.propertiesEnd).timestamp;
}

export function consumersOf(queue: QueueParts, nowMs: number, messageTimeMs: number): readonly ConsumerStatus[] {
  const waitedMs = oldestReadyMs(queue.contents, messageTimeMs) ?? Infinity;
  const statuses: ConsumerStatus[] = [];
  for (const consumer of queue.scheduler.all()) {
    const { holder, consumerTag, isAutoAck, isExclusive, priority, prefetch, description } = consumer.request;
    const held = queue.unsettled.holder(holder);
    const heldSinceMs = held === null ? 0 : held.heldSinceMs;
    const credit = consumer.watch === null ? consumer.credit : null;
    const isChannelFull = consumer.watch !== null && consumer.credit === 0;
    const isStalled = !consumer.canTake || (consumer.unsettledCount > 0 && queue.dispatcher.throttle?.isFull === true);
    const sinceRoomMs = Math.max(0, Math.round(nowMs - consumer.hadRoomAtMs));
    const isInOrder = consumer.acceptedAtMs > 0 && consumer.acceptedSinceMs <= heldSinceMs;
    statuses.push({
      holder,
      consumerTag,
      isAutoAck,
      isExclusive,
      isActive: queue.scheduler.isActive(consumer),
      priority,
      prefetch: consumer.unsettledCount >= consumer.prefetchMax ? consumer.prefetchMax : prefetch,
      credit,
      noCreditMs: credit === 0 ? sinceRoomMs : null,
      // Under a global prefetch, a consumer gets no credit until a message waits for it.
      stalledMs: isStalled ? Math.min(sinceRoomMs, isChannelFull ? waitedMs : Infinity) : null,
      progressMs: isInOrder ? messageTimeMs - consumer.acceptedAtMs : null,
      unsettled: consumer.unsettledCount,
      oldestUnsettledMs: heldSinceMs === 0 ? null : Math.max(0, Math.round(nowMs - heldSinceMs)),
      ackTimeoutMs: held?.timeoutMs ?? 0,
      isOpen: consumer.isOpen && !isChannelFull,
      description,
    });
  }
  return statuses;
}
