/**
 * Explains why the consumers of a queue do not get its messages. Pure.
 */

import { isSubscriptionQueue } from '../../../../cluster/metadata/subscription-queue.ts';
import { count, duration, names } from '../../../base/words.ts';
import { QUICK_MS, SLOW_MS } from '../../objects/queue-condition.ts';
import { unaffectedConsumers } from '../../vhosts/work-warnings.ts';
import { type Finding, note, problem, warning } from '../finding.ts';
import { closeConnection } from '../fixes.ts';
import { sessionOffline } from './explain-session.ts';
import { deliverableOf } from './explain-work.ts';
import type { ConsumerState, QueueState } from './queue-state.ts';

/** A warning is given when a delivery has reached this fraction of the consumer timeout. */
const NEAR_TIMEOUT = 0.75;
/** A warning is given if a consumer without a prefetch limit has more unacknowledged messages than this. */
const UNLIMITED_MAX = 10_000;

const START_CONSUMER = 'Start the application that consumes from this queue, and check its log for errors.';
const RETRY_POLICY = { 'delayed-retry-type': 'all', 'delayed-retry-min': 1000, 'delivery-limit': 10 };
const DEAD_LETTERS = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'failed' };

type Rule = (queue: QueueState, active: readonly ConsumerState[]) => Finding | null;

export function explainConsumers(queue: QueueState): (Finding | null)[] {
  if (queue.numbers === null) return [];
  const active = queue.consumers.filter(({ isActive }) => isActive);
  return rules.map((rule) => rule(queue, active));
}

const rules: readonly Rule[] = [
  requeueLoop,
  unaffected,
  noConsumers,
  blocked,
  noCredit,
  unread,
  nearTimeout,
  slow,
  unlimited,
  singleActive,
  delivering,
];

function unaffected(queue: QueueState): Finding | null {
  const isSet = (key: string): boolean => `x-${key}` in queue.origins;
  const text = unaffectedConsumers(queue, queue.settings, isSet, queue.consumers);
  if (text === null) return null;
  const advice = isSubscriptionQueue(queue)
    ? 'Consume with AMQP or STOMP from a queue that is bound to the topic.'
    : 'Let the application acknowledge each message after its work. NestJS needs noAck: false.';
  return warning('unaffected-consumers', text, [], advice);
}

function requeueLoop({ numbers, settings }: QueueState): Finding | null {
  if (numbers?.requeueLoop === undefined) return null;
  const { count: times, agoMs, consumer } = numbers.requeueLoop;
  const by = consumer === null ? '' : `, last by consumer '${consumer.tag}' of connection ${consumer.connection}`;
  const isKept = settings.deadLetterExchange !== null;
  const keys = JSON.stringify(isKept ? RETRY_POLICY : { ...RETRY_POLICY, ...DEAD_LETTERS });
  const limit =
    settings.retry === null
      ? `Or retry it later, and only a few times: add ${keys} to the policy of the queue${isKept ? '' : ", and declare the queue 'failed'"}.`
      : 'Or end its retries with the policy key delivery-limit.';
  const uncounted = settings.behaviour.countsOnlyFailures
    ? ' With quorum_queue_behaviour 4.3, that limit does not count basic.nack.'
    : '';
  return problem(
    'requeue-loop',
    `A message is requeued without end: ${times} times so far${by}.`,
    [`last requeued ${duration(agoMs)} ago`],
    `The application rejects the message with requeue, or closes its channel without acknowledging it. Make it reject such a message without requeue. ${limit}${uncounted} In both cases, only a dead-letter exchange keeps the message.`,
  );
}

function noConsumers(queue: QueueState): Finding | null {
  const { name, numbers, consumers, settings, isDeadLetterStore, isPaused } = queue;
  if (consumers.length > 0) return null;
  const ready = numbers?.ready ?? 0;
  if (isSubscriptionQueue({ name })) return sessionOffline(ready);
  if (isPaused) return note('no-consumers', 'The queue has no consumers.');
  if (ready === 0 && numbers?.work?.delayed) {
    return warning('no-consumers', 'The queue has no consumers for its retries.', [], START_CONSUMER);
  }
  if (ready === 0) return note('no-consumers', 'The queue has no consumers and no messages to deliver.');
  if (isDeadLetterStore) {
    const advice = 'Look at them, and return them to their queues when the cause is fixed.';
    return note('dead-letters-waiting', `The queue holds ${count(ready, 'dead letter')}.`, [], advice);
  }
  const text = `${count(ready, 'message')} ${ready === 1 ? 'waits' : 'wait'}, and the queue has no consumers.`;
  if (settings.messageTtlMs !== null && settings.deadLetterExchange !== null && numbers?.totals?.acknowledged === 0) {
    return note('delayed', text, [], 'This is normal for a queue that delays messages. Otherwise, start a consumer.');
  }
  // Consumers are absent for a moment whenever their application restarts.
  const finding = (numbers?.oldestReadyMs ?? SLOW_MS) < SLOW_MS ? warning : problem;
  return finding('no-consumers', text, [], START_CONSUMER);
}

function isAtPrefetch({ isAutoAck, prefetch, unsettled }: ConsumerState): boolean {
  return !isAutoAck && prefetch > 0 && unsettled >= prefetch;
}

/**
 * Explains that all consumers have reached their prefetch limit. That is normal for a busy queue, unless they keep the
 * messages for long.
 */
function blocked({ numbers }: QueueState, active: readonly ConsumerState[]): Finding | null {
  const full = active.filter(isAtPrefetch);
  if (deliverableOf(numbers) === 0 || full.length === 0 || full.length < active.length) return null;
  const first = full[0]!;
  const isSame = full.every(({ prefetch, unsettled }) => prefetch === first.prefetch && unsettled === first.unsettled);
  const state = isSame
    ? `${full.length > 1 ? 'each with ' : 'with '}${first.unsettled} of ${first.prefetch} messages unacknowledged`
    : 'each with as many unacknowledged messages as its prefetch allows';
  const text = `${count(full.length, 'consumer')}, ${state}${oldestText(full)}.`;
  const evidence = full.slice(0, 5).map(describe);
  const areYoungerThan = (ms: number): boolean => full.every(({ oldestMs }) => oldestMs !== null && oldestMs < ms);
  if (areYoungerThan(QUICK_MS)) {
    return note(
      'prefetch',
      text,
      evidence,
      'This is normal for busy consumers. If the queue grows, add consumers or raise the prefetch.',
    );
  }
  const advice =
    'Check why the application does not acknowledge. If it only needs more time, add consumers or raise the prefetch. Closing its connection returns the messages to the queue.';
  const finding = areYoungerThan(SLOW_MS) ? warning : problem;
  return finding('prefetch', text, evidence, advice, [closeConnection(oldestOf(full) ?? first, active)]);
}

/** Explains that receivers of AMQP 1.0 ask for no messages. The consumer that was served last decides the severity. */
function noCredit({ numbers }: QueueState, active: readonly ConsumerState[]): Finding | null {
  const empty = active.filter(({ noCreditMs }) => noCreditMs !== null).sort((a, b) => limitedMs(b) - limitedMs(a));
  const [longest] = empty;
  if (deliverableOf(numbers) === 0 || longest === undefined) return null;
  const text = `The receiver of connection ${longest.connection} has given no credit for ${duration(limitedMs(longest))}.`;
  const evidence = empty.slice(0, 5).map((each) => `${describe(each)}, no credit for ${duration(limitedMs(each))}`);
  if (active.some((each) => limitedMs(each) < QUICK_MS)) {
    return note('no-credit', text, evidence, 'If the queue grows, add consumers or give more credit.');
  }
  const advice =
    'A receiver gets only as many messages as it asks for. Check whether the application is busy or has paused it.';
  const finding = active.some((each) => limitedMs(each) < SLOW_MS) ? warning : problem;
  return finding('no-credit', text, evidence, advice, [closeConnection(longest, active)]);
}

/** Returns true if the consumer has used up its credit or its prefetch. */
function isLimited(consumer: ConsumerState): boolean {
  return consumer.noCreditMs !== null || isAtPrefetch(consumer);
}

/** Estimates for how long `isLimited` has been true. */
function limitedMs(consumer: ConsumerState): number {
  return isLimited(consumer) ? (consumer.noCreditMs ?? consumer.oldestMs ?? 0) : 0;
}

function oldestText(consumers: readonly ConsumerState[]): string {
  const oldest = oldestOf(consumers);
  return oldest === null ? '' : `; the oldest for ${duration(oldest.oldestMs ?? 0)} by connection ${oldest.connection}`;
}

function oldestOf(consumers: readonly ConsumerState[]): ConsumerState | null {
  let oldest: ConsumerState | null = null;
  for (const consumer of consumers) {
    if (consumer.oldestMs !== null && consumer.oldestMs > (oldest?.oldestMs ?? -1)) oldest = consumer;
  }
  return oldest;
}

function describe({ consumerTag, connection, unsettled, prefetch, oldestMs }: ConsumerState): string {
  const limit = prefetch === 0 ? '' : ` of ${prefetch}`;
  const age = oldestMs === null ? '' : `, the oldest for ${duration(oldestMs)}`;
  return `consumer '${consumerTag}' of connection ${connection}: ${unsettled}${limit} unacknowledged${age}`;
}

/**
 * Explains that the clients do not read their sockets, or that other consumers have used up the prefetch limit of the
 * channel.
 */
function unread({ numbers }: QueueState, active: readonly ConsumerState[]): Finding | null {
  const closed = active.filter((consumer) => !consumer.isOpen && !isLimited(consumer));
  if (deliverableOf(numbers) === 0 || closed.length === 0) return null;
  const who =
    closed.length === active.length ? 'No consumer' : `${closed.length} of ${count(active.length, 'consumer')}`;
  const rest = closed.length === active.length ? 'can take more messages' : 'cannot take more messages';
  const text = `${who} ${rest}: the client does not read from its socket, or the channel has reached its global prefetch.`;
  const advice = `Check the application and its network. explain connection shows how much it has not read, and closed session windows of AMQP 1.0.`;
  const finding = closed.length === active.length ? problem : warning;
  return finding('consumer-paused', text, closed.slice(0, 5).map(describe), advice, [
    closeConnection(closed[0]!, active),
  ]);
}

function nearTimeout({ settings }: QueueState, active: readonly ConsumerState[]): Finding | null {
  const near = active.filter(
    ({ timeoutMs, oldestMs }) => timeoutMs > 0 && oldestMs !== null && oldestMs >= timeoutMs * NEAR_TIMEOUT,
  );
  const oldest = oldestOf(near);
  if (oldest === null) return null;
  const leftMs = Math.max(0, oldest.timeoutMs - (oldest.oldestMs ?? 0));
  const who = `consumer '${oldest.consumerTag}'`;
  const end = settings.behaviour.cancelsOnTimeout ? `${who} is cancelled` : `the channel of ${who} is closed`;
  const text = `In ${duration(leftMs)}, ${end}, because it has kept a message for too long.`;
  const advice =
    'Acknowledge sooner, or raise consumer_timeout, x-consumer-timeout or the policy key consumer-timeout.';
  return warning('consumer-timeout', text, [`timeout ${duration(oldest.timeoutMs)}`, describe(oldest)], advice);
}

function slow({ numbers }: QueueState, active: readonly ConsumerState[]): Finding | null {
  // `blocked` reports this
  if (deliverableOf(numbers) > 0 && active.length > 0 && active.every(isAtPrefetch)) return null;
  const late = active.filter(({ oldestMs }) => oldestMs !== null && oldestMs >= SLOW_MS);
  const oldest = oldestOf(late);
  if (oldest === null) return null;
  const text = `${count(late.length, 'consumer')} ${late.length === 1 ? 'has' : 'have'} kept a message without acknowledging it${oldestText(late)}.`;
  const advice = 'This is normal for long tasks. Otherwise, check whether the application forgets to acknowledge.';
  return warning('slow-acknowledgement', text, late.slice(0, 5).map(describe), advice, [
    closeConnection(oldest, active),
  ]);
}

function unlimited(_queue: QueueState, active: readonly ConsumerState[]): Finding | null {
  const greedy = active.filter(
    ({ isAutoAck, prefetch, unsettled }) => !isAutoAck && prefetch === 0 && unsettled > UNLIMITED_MAX,
  );
  if (greedy.length === 0) return null;
  const text = 'A consumer without a prefetch limit has taken most messages: other consumers cannot share the work.';
  return warning(
    'no-prefetch',
    text,
    greedy.slice(0, 5).map(describe),
    'Set a prefetch (basic.qos) in the application. With AMQP 1.0, give less credit.',
  );
}

function singleActive({ settings, consumers }: QueueState, active: readonly ConsumerState[]): Finding | null {
  if (!settings.isSingleActive || consumers.length < 2 || active.length === 0) return null;
  const { consumerTag, connection } = active[0]!;
  const text = `Only consumer '${consumerTag}' of connection ${connection} gets messages: the queue has a single active consumer.`;
  const waiting = consumers.filter(({ isActive }) => !isActive).map((consumer) => consumer.consumerTag);
  return note(
    'single-active-consumer',
    text,
    [`waiting: ${names(waiting)}`],
    'Another consumer takes over when this one ends.',
  );
}

function delivering({ numbers }: QueueState, active: readonly ConsumerState[]): Finding | null {
  const free = active.filter((consumer) => consumer.isOpen && !isLimited(consumer));
  if (free.length === 0 || numbers === null) return null;
  if (numbers.ready > 0 && deliverableOf(numbers) === 0) return null; // `explainWork` gives the reason
  const text = `${count(free.length, 'consumer')} can take messages; ${numbers.ready} ${numbers.ready === 1 ? 'is' : 'are'} ready.`;
  return note('delivering', text);
}
