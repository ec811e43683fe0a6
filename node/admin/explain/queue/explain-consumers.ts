/**
 * Explains why the consumers of a queue do not get its messages. Pure.
 */

import { isSubscriptionQueue } from '../../../../cluster/metadata/subscription-queue.ts';
import { count, duration, names } from '../../../base/words.ts';
import { deliverableOf, isAllHeld, isLate, SLOW_MS, shortestStallMs } from '../../objects/queue-condition.ts';
import { unaffectedConsumers } from '../../vhosts/work-warnings.ts';
import { type Finding, note, problem, warning } from '../finding.ts';
import { closeConnection } from '../fixes.ts';
import { explainLoan } from './explain-loan.ts';
import { sessionOffline } from './explain-session.ts';
import { retriesOf } from './explain-work.ts';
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
  taken,
  noConsumers,
  explainLoan,
  stalled,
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

function taken({ numbers }: QueueState): Finding | null {
  if (numbers?.taken === undefined) return null;
  const { count: held, oldestMs } = numbers.taken;
  const text = `Clients hold ${count(held, 'unacknowledged message')} from basic.get or from a cancelled consumer; the oldest for ${duration(oldestMs)}.`;
  const advice =
    'They return to the queue when their channel closes. list_channels shows the channels with unacknowledged messages.';
  return (oldestMs < SLOW_MS ? note : warning)('taken', text, [], advice);
}

function noConsumers(queue: QueueState): Finding | null {
  const { name, numbers, consumers, settings, isDeadLetterStore, isPaused } = queue;
  if (consumers.length > 0) return null;
  const ready = numbers?.ready ?? 0;
  if (isSubscriptionQueue({ name })) return sessionOffline(queue, ready);
  if (isPaused || (ready === 0 && numbers?.taken)) return note('no-consumers', 'The queue has no consumers.');
  if (ready === 0 && retriesOf(numbers?.work) > 0) {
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
  if (isAllHeld(numbers)) return note('no-consumers', text, ['a paused group or a limit holds all of them']);
  // Consumers are absent for a moment whenever their application restarts.
  const finding = (numbers?.oldestReadyMs ?? SLOW_MS) < SLOW_MS ? warning : problem;
  return finding('no-consumers', text, [], START_CONSUMER);
}

function isAtPrefetch({ isAutoAck, prefetch, unsettled }: ConsumerState): boolean {
  return !isAutoAck && prefetch > 0 && unsettled >= prefetch;
}

function canTake(consumer: ConsumerState): boolean {
  return consumer.isOpen && consumer.noCreditMs === null && !isAtPrefetch(consumer);
}

/** Returns whether messages wait, and no consumer has taken one for longer than a job may need. */
function isHeldUp(numbers: QueueState['numbers'], active: readonly ConsumerState[]): boolean {
  return deliverableOf(numbers) > 0 && shortestStallMs(active) >= SLOW_MS;
}

/**
 * Explains that consumers cannot take the messages that wait. Busy ones are in this state most of the time, whatever
 * limits them. So the consumer that was served last decides the severity.
 */
function stalled({ numbers }: QueueState, active: readonly ConsumerState[]): Finding | null {
  const limited = active.filter((one) => !canTake(one)).sort((a, b) => (b.stalledMs ?? 0) - (a.stalledMs ?? 0));
  if (deliverableOf(numbers) === 0 || limited.length === 0) return null;
  if (limited.length < active.length && limited.every(isAtPrefetch)) return null;
  const [code, text, remedy] = limitOf(limited, active.length);
  const evidence = limited.slice(0, 5).map(describe);
  const stalledMs = shortestStallMs(active);
  if (!isHeldUp(numbers, active)) {
    return note(code, text, evidence, `This is normal for busy consumers. If the queue grows, ${remedy}.`);
  }
  const advice = `Check why the application takes no more messages. If it only needs more time, ${remedy}. Closing its connection returns the messages to the queue.`;
  const facts = [`no consumer has taken a message for ${duration(stalledMs)}`, ...evidence];
  return problem(code, text, facts, advice, [closeConnection(limited[0]!, active)]);
}

/** Says what limits these consumers. */
function limitOf(limited: readonly ConsumerState[], activeCount: number): [code: string, text: string, remedy: string] {
  const receiver = limited.find(({ noCreditMs }) => noCreditMs !== null);
  if (receiver !== undefined) {
    const text = `The receiver of connection ${receiver.connection} has given no credit for ${duration(receiver.noCreditMs!)}.`;
    return ['no-credit', text, 'add consumers or give more credit'];
  }
  const closed = limited.filter((one) => !isAtPrefetch(one)).length;
  if (closed > 0) {
    const who = closed === activeCount ? 'No consumer can' : `${closed} of ${count(activeCount, 'consumer')} cannot`;
    const text = `${who} take more messages now: the channel has reached its global prefetch, or the client has not read its socket.`;
    return ['consumer-paused', text, 'add consumers'];
  }
  const first = limited[0]!;
  const state = limited.every(({ prefetch, unsettled }) => prefetch === first.prefetch && unsettled === first.unsettled)
    ? `${limited.length > 1 ? 'each with ' : 'with '}${first.unsettled} of ${first.prefetch} messages unacknowledged`
    : 'each with as many unacknowledged messages as its prefetch allows';
  const text = `${count(limited.length, 'consumer')}, ${state}${oldestText(limited)}.`;
  return ['prefetch', text, 'add consumers or raise the prefetch'];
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
  if (isHeldUp(numbers, active)) return null; // `stalled` reports this
  const late = active.filter((consumer) => isLate(consumer, consumer.oldestMs));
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
  const free = active.filter(canTake);
  if (free.length === 0 || numbers === null || numbers.loanWait !== undefined) return null;
  if (isAllHeld(numbers)) return null; // `explainWork` gives the reason
  if (numbers.work?.consumerShare !== undefined && deliverableOf(numbers) > 0) return null; // the same
  const text = `${count(free.length, 'consumer')} can take messages; ${numbers.ready} ${numbers.ready === 1 ? 'is' : 'are'} ready.`;
  return note('delivering', text);
}
