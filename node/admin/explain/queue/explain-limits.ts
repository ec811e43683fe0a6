/**
 * Explains what limits, expiry and dead-lettering do to the messages of a queue. Pure.
 */

import { count, duration, names, shellWord } from '../../../base/words.ts';
import { DELETED, ROUTE_PREFIX, TOO_SMALL } from '../../../broker/queue/context.ts';
import { NEARLY_FULL } from '../../objects/queue-condition.ts';
import { DISK_REMEDY } from '../explain-alarms.ts';
import { type Finding, note, problem, warning } from '../finding.ts';
import { raiseLimit } from '../fixes.ts';
import { remedyOf } from './explain-work.ts';
import { originOf, type QueueState } from './queue-state.ts';

/** A queue counts as full at this fraction of a limit. */
const FULL = 1;
/** Dead letters that have waited for this long are a problem. The alert WarrenDeadLettersWait has the same time. */
const OVERDUE_MS = 3_600_000;
const DROP_REMEDY =
  'If the letters are not needed, add "dead-letter-strategy": "at-most-once" to the policy of this queue, which drops them.';
const OPERATOR_STEPS = [
  [TOO_SMALL, 'raise the length limit of that queue with set_policy'],
  [DELETED, 'declare that queue again'],
] as const;

export function explainLimits(queue: QueueState): (Finding | null)[] {
  return [length(queue), messageTtl(queue), expiry(queue), heldDeadLetters(queue), ...deadLettering(queue)];
}

function length(queue: QueueState): Finding | null {
  const { numbers, settings } = queue;
  if (numbers === null) return null;
  const { delayed = 0, delayedBytes = 0 } = numbers.work ?? {};
  const limits = [
    { name: 'x-max-length', used: numbers.ready + delayed, max: settings.maxLength, unit: 'messages' },
    { name: 'x-max-length-bytes', used: numbers.readyBytes + delayedBytes, max: settings.maxBytes, unit: 'bytes' },
  ];
  const reached = limits.filter(({ used, max }) => max !== null && used >= max * FULL);
  for (const { name, used, max, unit } of reached.length > 0 ? reached : limits) {
    if (max === null || used < max * NEARLY_FULL) continue;
    const isFull = used >= max * FULL;
    const origin = originOf(queue, name);
    const text = `The queue is ${isFull ? 'full' : 'nearly full'}: ${used} of ${max} ${unit}. ${fate(queue, isFull)}`;
    const advice = `${remedyOf(queue)}, or raise the limit (${origin}).`;
    const fixes = queue.limitPolicies.filter(({ key }) => `x-${key}` === name).map((limit) => raiseLimit(limit, unit));
    return (isFull ? problem : warning)('full', text, [`limit set by ${origin}`], advice, fixes);
  }
  return null;
}

/** Says what happens to messages when the queue is full. */
function fate({ settings, deadLetter }: QueueState, isFull: boolean): string {
  const when = isFull ? 'With each new message' : 'When it is full';
  const target = deadLetter === null ? 'is deleted' : `goes to exchange '${deadLetter.exchange}'`;
  switch (settings.overflow) {
    case 'drop-head':
      return `${when}, the oldest one ${target}.`;
    case 'reject-publish':
      return `${isFull ? 'New messages' : 'When it is full, new messages'} are rejected: publishers with confirms get basic.nack, others lose them.`;
    case 'reject-publish-dlx':
      return `${isFull ? 'New messages' : 'When it is full, new messages'} are rejected with basic.nack${deadLetter === null ? '' : ` and go to exchange '${deadLetter.exchange}'`}.`;
  }
}

function messageTtl(queue: QueueState): Finding | null {
  const { settings, deadLetter, consumers, numbers } = queue;
  const { messageTtlMs } = settings;
  if (messageTtlMs === null) return null;
  const fate = deadLetter === null ? 'deleted' : `dead-lettered to exchange '${deadLetter.exchange}'`;
  const text = `Messages that wait longer than ${duration(messageTtlMs)} are ${fate}.`;
  const expired = numbers?.totals?.expired ?? 0;
  const evidence = [
    `set by ${originOf(queue, 'x-message-ttl')}`,
    ...(expired > 0 ? [`${expired} expired so far`] : []),
  ];
  if (messageTtlMs === 0 && consumers.length === 0) {
    return warning(
      'message-ttl',
      `${text} Without a free consumer, every message expires at once.`,
      evidence,
      'Start a consumer first, or raise the limit.',
    );
  }
  return note('message-ttl', text, evidence);
}

function expiry(queue: QueueState): Finding | null {
  const { expiresMs } = queue.settings;
  if (expiresMs === null || queue.isPaused) return null;
  const evidence = [`set by ${originOf(queue, 'x-expires')}`];
  const isUnused = queue.consumers.length === 0 && queue.numbers !== null;
  const text = `The queue is deleted with its messages after ${duration(expiresMs)} without consumers, declarations and basic.get.`;
  return isUnused
    ? warning('expires', text, evidence, 'Start a consumer if the queue is still needed.')
    : note('expires', text, evidence);
}

function heldDeadLetters({ numbers, settings, vhost, name }: QueueState): Finding | null {
  if (numbers?.deadLettersWaitFor === undefined) return null;
  const { deadLettersWaitFor: awaited, deadLettersWaitedMs: waitedMs = 0, strandedLetters, unsettled } = numbers;
  const isLimited = (settings.maxLength ?? settings.maxBytes) !== null;
  const step = awaited.startsWith(ROUTE_PREFIX)
    ? 'give them a route to a queue, with set_policy or a binding'
    : OPERATOR_STEPS.find(([ending]) => awaited.endsWith(ending))?.[1];
  const remedy =
    step !== undefined
      ? `Only an operator can end this wait: ${step}.`
      : awaited.includes('(low on disk')
        ? DISK_REMEDY
        : 'They follow when that queue takes messages again. Use explain queue for it.';
  const purge = `warrenctl purge_queue -p ${shellWord(vhost)} ${shellWord(name)}`;
  const [evidence, dropping] =
    strandedLetters === undefined
      ? [
          [
            `they stay in this queue, among its ${unsettled} unacknowledged messages`,
            ...(isLimited && settings.deadLetterStrategy === 'at-least-once'
              ? ['they count towards the length limit']
              : []),
          ],
          `To drop them and the ready messages: ${purge}`,
        ]
      : [
          [
            `this queue keeps ${count(strandedLetters, 'dead letter')} beside its messages`,
            `low disk space drops them, and ${isLimited ? 'the length limit bounds' : 'memory bounds'} their number`,
          ],
          DROP_REMEDY,
        ];
  const advice = `${remedy} ${dropping}`;
  if (waitedMs >= OVERDUE_MS)
    return problem(
      'dead-letters-overdue',
      `Dead letters have waited ${duration(waitedMs)} for ${awaited}.`,
      evidence,
      advice,
    );
  // Stranded letters stop no client, and a deployment or a consumer usually ends their wait.
  const finding = strandedLetters === undefined ? warning : note;
  return finding('dead-letters-held', `Dead letters wait for ${awaited}.`, evidence, advice);
}

function deadLettering(queue: QueueState): (Finding | null)[] {
  const { deadLetter, vhost, settings } = queue;
  if (deadLetter === null) return [];
  const { exchange, routingKey, exists, isFilter, queues, cycle } = deadLetter;
  const { deadLetterStrategy: strategy } = settings;
  const isKept = strategy === 'at-least-once';
  const evidence = [`set by ${originOf(queue, 'x-dead-letter-exchange')}`];
  const noRoute = (code: string, why: string, facts: readonly string[], advice: string): Finding => {
    if (isKept) return problem('dead-letters-stuck', `Dead letters stay in this queue: ${why}.`, facts, advice);
    if (strategy !== null || isFilter === true) return problem(code, `Dead letters are lost: ${why}.`, facts, advice);
    return warning(
      code,
      `Dead letters wait in this queue while there is room: ${why}.`,
      facts,
      `${advice} ${DROP_REMEDY}`,
    );
  };
  if (!exists) {
    const why = `the dead-letter exchange '${exchange}' does not exist in vhost '${vhost}'`;
    return [noRoute('dead-letter-exchange-missing', why, evidence, 'Declare the exchange and bind a queue to it.')];
  }
  const key = routingKey === null ? 'the routing key of the message' : `routing key '${routingKey}'`;
  const kept = isKept ? ' at-least-once' : '';
  return [
    queues !== null && queues.length === 0
      ? noRoute(
          'dead-letters-unroutable',
          `exchange '${exchange}' has no queue for them`,
          [...evidence, `published with ${key}`],
          exchange === '' ? `Declare the queue '${routingKey}'.` : `Bind a queue to exchange '${exchange}'.`,
        )
      : note(
          'dead-lettering',
          `Dead letters go${kept} to exchange '${exchange}' with ${key}${queues === null ? '' : `, and from there to ${names(queues)}`}.`,
          evidence,
        ),
    cycle === null
      ? null
      : warning(
          'dead-letter-cycle',
          `Dead letters come back to this queue: ${cycle.map((name) => `'${name}'`).join(' -> ')}.`,
          evidence,
          `This is intended for retries with a delay. A message that comes back without a rejection in between is ${isKept ? 'held back' : 'deleted'}, so that it does not circle for ever.`,
        ),
  ];
}
