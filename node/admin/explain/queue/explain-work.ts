/**
 * Explains why a queue keeps messages from consumers that could take them: a pause, a limit on its deliveries, message
 * groups, or retries. Pure.
 */

import { count, duration } from '../../../base/words.ts';
import type { WorkStatus } from '../../../broker/queue/queue.ts';
import type { AsideLimit } from '../../../broker/queue/queue-share.ts';
import { deliverableOf, isLate, SLOW_MS, shortestStallMs } from '../../objects/queue-condition.ts';
import { type Finding, note, problem, warning } from '../finding.ts';
import { closeConnection, resume, resumeGroup } from '../fixes.ts';
import { originOf, type QueueState } from './queue-state.ts';

const ACCOUNT = "the node's memory for deliveries, delayed messages and groups";
/** Maximum number of paused groups that get a fix. */
const RESUMED_GROUPS_MAX = 5;

export function explainWork(queue: QueueState): (Finding | null)[] {
  return [
    paused,
    setAside,
    consumerShare,
    regrouping,
    crashes,
    maxUnacked,
    rate,
    groups,
    groupRate,
    pausedGroups,
    turns,
    retries,
  ].map((rule) => rule(queue));
}

/** Returns the beginning of an advice: what makes the queue shorter. */
export function remedyOf({ numbers, isPaused }: QueueState): string {
  const work = numbers?.work;
  if (isPaused) return 'Resume the queue';
  if (work?.heldBy === 'rate') return 'Raise delivery-rate';
  if (work?.heldBy === 'max-unacked') return 'Raise max-unacked';
  if (2 * (work?.blockedByPause ?? 0) > (numbers?.ready ?? 0)) return 'Resume its paused groups';
  if (2 * (work?.blockedByRate ?? 0) > (numbers?.ready ?? 0)) return 'Raise message-group-rate';
  if (work === undefined || deliverableOf(numbers) >= retriesOf(work) + work.blocked) return 'Add consumers';
  return retriesOf(work) >= work.blocked ? 'Find out why its messages fail' : 'Speed up its largest groups';
}

export function retriesOf(work: WorkStatus | undefined): number {
  return (work?.delayed ?? 0) - (work?.scheduled ?? 0);
}

function paused({ vhost, name, isPaused, numbers, settings }: QueueState): Finding | null {
  if (!isPaused) return null;
  const evidence = [
    ...(numbers === null ? [] : [`${count(numbers.ready, 'message')} ready`]),
    ...(settings.messageTtlMs === null ? [] : ['messages still expire']),
    ...((settings.maxLength ?? settings.maxBytes) === null ? [] : ['the length limit still applies']),
  ];
  const text = 'The queue is paused: it accepts messages, but delivers none.';
  return warning('paused', text, evidence, 'Run resume_queue when the consumers are ready.', [resume(vhost, name)]);
}

function setAside({ numbers }: QueueState): Finding | null {
  const work = numbers?.work;
  if (!work || (work.heldBy !== 'set-aside' && !work.asideLimit)) return null;
  const [delayed, blocked] = [retriesOf(work), work.blocked];
  const evidence = [`${delayed} delayed, ${blocked} blocked`];
  const stop = 'No further message gets its first delivery';
  const others = work.asideLimit && otherHolders(work.asideLimit);
  if (others)
    return warning('set-aside-share', `${stop}: ${others.text}`, [...evidence, ...others.evidence], others.advice);
  const text = `${stop}: this queue has reached the limit of delayed messages or groups. Other queues of its node may have only a small share left.`;
  const cause =
    delayed >= blocked ? 'Find out why the messages fail.' : 'Speed up its groups, or choose a key with fewer values.';
  const advice = `${cause} Deliveries continue when these messages leave; more consumers do not help.`;
  return warning('set-aside-limit', text, evidence, advice);
}

function consumerShare({ numbers }: QueueState): Finding | null {
  const share = numbers?.work?.consumerShare;
  if (share === undefined || deliverableOf(numbers) === 0) return null;
  const { consumerCount, first } = share;
  const others = otherHolders(share);
  const stop = `${count(consumerCount, 'consumer')} ${consumerCount === 1 ? 'gets' : 'get'} no further message without acknowledging one`;
  const text = `${stop}: ${others?.text ?? `this queue has filled its share of ${ACCOUNT}.`}`;
  const evidence = [`consumer '${first.tag}' of connection ${first.connection}: ${first.unsettled} unacknowledged`];
  const advice = `${others?.advice ?? 'Check why its messages are not acknowledged.'} A higher prefetch does not help.`;
  return warning('consumer-share', text, [...evidence, ...(others?.evidence ?? [])], advice);
}

/** Says who holds the room that a queue lacks. Returns null if the queue has most of it itself. */
function otherHolders({ culprit, crowd }: AsideLimit): { text: string; evidence: string[]; advice: string } | null {
  const other = culprit?.name == null ? 'a queue of another vhost' : `queue '${culprit.name}'`;
  const filled = `filled ${ACCOUNT}, and this queue has used its share.`;
  if (crowd !== undefined) {
    const queues = count(crowd.queueCount, 'queue');
    const evidence = [
      `${crowd.queueBytes} bytes in ${queues}, ${crowd.connectionBytes} in connections`,
      ...(culprit === null ? [] : [`the largest is ${other}, with ${culprit.count}`]),
    ];
    if (crowd.connectionBytes > crowd.queueBytes) {
      const advice = 'Look for open transactions, unread direct replies, and publishers that wait for a queue.';
      return { text: `connections have ${filled}`, evidence, advice };
    }
    const advice =
      'Find them with list_queues name messages_unacknowledged messages_delayed, and check their consumers. Or give the node more memory.';
    return { text: `${queues} have ${filled}`, evidence, advice };
  }
  if (culprit === null) return null;
  const advice =
    culprit.name === null
      ? 'An operator finds it with list_queues in the other vhosts.'
      : 'Use explain for that queue.';
  return { text: `${other} has ${filled}`, evidence: [`${culprit.count} in the other queue`], advice };
}

function regrouping({ numbers }: QueueState): Finding | null {
  if (numbers?.work?.heldBy !== 'regrouping') return null;
  const text =
    'The key of the message groups has changed. Deliveries continue when the held and delayed messages have been read.';
  return note('regrouping', text, [`${numbers.unsettled} unacknowledged`]);
}

function crashes({ numbers }: QueueState): Finding | null {
  if (numbers?.work?.heldBy !== 'crashes') return null;
  const text =
    'Workers have crashed repeatedly. To find the message that causes it, those that they held are delivered one by one.';
  const advice =
    'This ends by itself. The logs of the workers may say why they crashed; a higher prefetch does not help.';
  return warning('crash-trials', text, [`${count(numbers.ready, 'message')} ready`], advice);
}

function maxUnacked(queue: QueueState): Finding | null {
  const { numbers, settings, consumers } = queue;
  if (numbers?.work?.heldBy !== 'max-unacked') return null;
  const text = `The queue has reached its limit of ${count(settings.maxUnacked ?? 0, 'unacknowledged message')}.`;
  const evidence = [`set by ${originOf(queue, 'x-max-unacked')}`];
  if (shortestStallMs(consumers.filter(({ unsettled }) => unsettled > 0)) < SLOW_MS) {
    return note('max-unacked', text, evidence, 'If the queue grows, raise max-unacked; more consumers do not help.');
  }
  const holder = consumers.reduce((most, one) => (one.unsettled > most.unsettled ? one : most));
  const held = `${holder.unsettled} by connection ${holder.connection}, the oldest for ${duration(holder.oldestMs ?? 0)}`;
  const advice = 'Check why the application does not acknowledge. If it only needs more time, raise max-unacked.';
  return problem('max-unacked', text, [...evidence, held], advice, [closeConnection(holder, consumers)]);
}

function rate(queue: QueueState): Finding | null {
  const { numbers, settings } = queue;
  if (numbers?.work?.heldBy !== 'rate' || settings.rate === null) return null;
  const { count: allowed, periodMs } = settings.rate;
  const evidence = [
    `set by ${originOf(queue, 'x-delivery-rate')}`,
    `${count(numbers.ready, 'ready message')}, enough for ${duration((numbers.ready * periodMs) / allowed)}`,
  ];
  const text = `The queue delivers at most ${count(allowed, 'message')} in ${duration(periodMs)}.`;
  return note('delivery-rate', text, evidence, 'If the queue grows, raise delivery-rate; more consumers do not help.');
}

function groups(queue: QueueState): Finding | null {
  const work = queue.numbers?.work;
  if (!work?.hotGroup || work.blocked === 0) return null;
  const { key, blocked, consumer } = work.hotGroup;
  const waiting = work.blocked - (work.blockedByRate ?? 0) - (work.blockedByPause ?? 0);
  const group = key !== null && queue.seesContent ? `group '${key}'` : 'one group';
  const text = `${count(waiting, 'message')} ${waiting === 1 ? 'waits' : 'wait'} for earlier messages with the same key, ${blocked} of them in ${group}.`;
  const holder = queue.consumers.find(
    ({ consumerTag, connection }) => consumerTag === consumer?.tag && connection === consumer.connection,
  );
  const evidence = [
    consumer === null
      ? 'no consumer has the current message of this group: it may wait for a retry, or basic.get has taken it'
      : `consumer '${consumer.tag}' of connection ${consumer.connection} has the current message of this group`,
    `${count(work.groups, 'group')} in progress, by ${originOf(queue, 'x-message-group-by')}`,
  ];
  if (holder !== undefined && isLate(holder, holder.oldestMs)) {
    const advice = `That consumer has kept a message for ${duration(holder.oldestMs ?? 0)}. Check why it does not acknowledge.`;
    return warning('group-blocked', text, evidence, advice, [closeConnection(holder, queue.consumers)]);
  }
  const advice =
    'More consumers do not speed up a group. Choose a key with more values, or raise message-group-concurrency if order does not matter.';
  return note('group-blocked', text, evidence, advice);
}

function pausedGroups({ vhost, name, numbers, settings, seesContent }: QueueState): Finding | null {
  const waiting = numbers?.work?.blockedByPause;
  if (!waiting) return null;
  const text = `${count(waiting, 'message')} ${waiting === 1 ? 'waits' : 'wait'} in paused groups.`;
  const fixes = [...((seesContent && settings.groups?.own) || [])]
    .filter(([, { concurrency }]) => concurrency === 0)
    .slice(0, RESUMED_GROUPS_MAX)
    .map(([key]) => resumeGroup(vhost, name, key));
  const advice =
    'The page of the queue and list_message_groups show them. Only the button Resume or resume_message_group ends this wait.';
  return { ...note('group-paused', text, [], advice), fixes };
}

function groupRate(queue: QueueState): Finding | null {
  const waiting = queue.numbers?.work?.blockedByRate;
  const rate = queue.settings.groups?.rate;
  if (!waiting) return null;
  const subject = `${count(waiting, 'message')} ${waiting === 1 ? 'waits' : 'wait'}`;
  if (!rate || queue.settings.groups?.own.size) {
    const advice =
      'The page of the queue and list_message_groups show the groups and their settings. Raise a rate with the button Limits or set_message_group.';
    return note('group-rate', `${subject} for the rate of a group.`, [], advice);
  }
  const text = `${subject} because each group gets at most ${count(rate.count, 'message')} in ${duration(rate.periodMs)}.`;
  const advice =
    'list_message_groups shows the groups. If they grow, raise message-group-rate; more consumers do not help.';
  return note('group-rate', text, [`set by ${originOf(queue, 'x-message-group-rate')}`], advice);
}

function turns(queue: QueueState): Finding | null {
  const groups = queue.numbers?.work?.groupsInTurn ?? 0;
  if (groups < 2 || queue.settings.groups?.isFair !== true) return null;
  const text = `${count(groups, 'group')} take turns, so a message waits for the earlier ones of its group and for its turn.`;
  const evidence = [`set by ${originOf(queue, 'x-message-group-order')}`];
  return note('group-turns', text, evidence, 'list_message_groups shows the largest groups.');
}

function retries({ numbers, settings, wallMs }: QueueState): Finding | null {
  if (!numbers?.work?.delayed) return null;
  const { delayed, nextDelayedAtMs, lastDelayedAtMs } = numbers.work;
  const within = (atMs: number | null): string => duration(Math.max(0, (atMs ?? 0) - wallMs));
  const retryCount = retriesOf(numbers.work);
  const cause =
    retryCount === delayed
      ? 'a retry'
      : retryCount === 0
        ? 'a delivery time'
        : `a delivery time, or a retry (${retryCount})`;
  const text = `${count(delayed, 'message')} ${delayed === 1 ? 'waits' : 'wait'} for ${cause}; the next one is due in ${within(nextDelayedAtMs)}.`;
  const { deliveryLimit } = settings;
  const evidence = delayed > 1 ? [`the last one is due in ${within(lastDelayedAtMs)}`] : [];
  if (retryCount === 0) return note('scheduled', text, evidence, 'Their publishers have set x-opt-delivery-time.');
  evidence.push(
    deliveryLimit === null ? 'no delivery-limit ends the retries' : `the delivery limit is ${deliveryLimit}`,
  );
  return note('retry-waiting', text, evidence, 'Consumers have returned these messages. Their logs may say why.');
}
