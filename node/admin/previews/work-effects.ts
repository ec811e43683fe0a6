/** Describes how changed retries, message groups and limits on deliveries affect one queue. Pure. */

import { isDeepStrictEqual } from 'node:util';
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { isObject } from '../../../proto/base/text/json.ts';
import { count, duration } from '../../base/words.ts';
import type { QueueSettings } from '../../broker/queue/settings/arguments.ts';
import type { GroupSettings } from '../../broker/queue/settings/work-settings.ts';
import type { Fields } from '../objects/cluster-survey.ts';
import { effect, type Settings } from './outcome.ts';
import type { Effect } from './preview.ts';

const RETRIED = {
  all: 'Returned messages',
  failed: 'Failed messages',
  returned: 'Messages that are returned without a failure',
};

/** Returns the values in force, by policy key. */
export function workValues({ retry, groups, rate, maxUnacked }: QueueSettings): Settings {
  return {
    'delayed-retry-type': retry?.type,
    'delayed-retry-min': retry?.minMs,
    'delayed-retry-max': retry?.maxMs,
    'delayed-retry-backoff': retry?.backoff,
    'delayed-retry-rejected': retry?.retriesRejected || undefined,
    'message-group-by': groups && keyOf(groups),
    'message-group-concurrency': Number.isFinite(groups?.concurrency) ? groups?.concurrency : undefined,
    'message-group-max-length': Number.isFinite(groups?.maxLength) ? groups?.maxLength : undefined,
    'message-group-order': groups?.isFair ? 'fair' : undefined,
    'message-group-rate': groups?.rate?.count,
    'delivery-rate': rate?.count,
    'delivery-rate-period': (rate ?? groups?.rate)?.periodMs,
    'max-unacked': maxUnacked,
  };
}

/** Returns the part of `messages_delayed` that waits for its delivery time, and not for a retry. */
export function scheduledOf({ work }: Fields): number {
  return isObject(work) ? Number(work['scheduled'] ?? 0) : 0;
}

/** @param hasTarget dead letters of the queue reach an exchange */
export function workEffects(
  { type }: QueueDefinition,
  { before, after }: Record<'before' | 'after', QueueSettings>,
  contents: Fields,
  hasTarget: boolean,
): Effect[] {
  const effects: Effect[] = [];
  const add = (...given: Parameters<typeof effect>): void => void effects.push(effect(...given));
  const isChanged = (key: keyof QueueSettings): boolean => !isDeepStrictEqual(before[key], after[key]);
  const ready = Number(contents['messages_ready']);
  const delayed = Number(contents['messages_delayed']) - scheduledOf(contents);
  const { retry, groups, rate, maxUnacked, deliveryLimit } = after;
  if (isChanged('retry') && retry !== null) {
    const range = duration(retry.minMs) + (retry.maxMs > retry.minMs ? ` to ${duration(retry.maxMs)}` : '');
    const kept = delayed > 0 ? ' Those that already wait keep their due time.' : '';
    add('note', 'retry', `${RETRIED[retry.type]} wait ${range} for their retry.${kept}`);
  } else if (isChanged('retry') && delayed > 0) {
    add('warning', 'retry-released', `Makes ${count(delayed, 'delayed message')} ready at once.`);
  }
  if (deliveryLimit !== null && deliveryLimit < (before.deliveryLimit ?? Infinity)) {
    const counted = after.behaviour.countsOnlyFailures ? 'fails' : 'is returned';
    const fate = `${hasTarget ? 'dead-letters' : 'drops'} a message that ${counted} more than ${count(deliveryLimit, 'time')}`;
    const isNew = type === 'classic' && before.deliveryLimit === null;
    const subject = isNew ? 'Begins to honour delivery-limit, although it is a classic queue: it' : 'It';
    add('warning', 'delivery-limit', `${subject} ${fate}.`);
  }
  const waiting = Number(contents['messages_dlx']);
  if (isChanged('deadLetterStrategy') && after.deadLetterStrategy === 'at-most-once') {
    const also =
      waiting > 0 ? ` That includes those of the ${waiting} waiting ones that have no route or a full target.` : '';
    if (waiting > 0 || before.deadLetterExchange !== null)
      add(waiting > 0 ? 'problem' : 'warning', 'at-most-once', `Drops the dead letters that no queue takes.${also}`);
  } else if (waiting > 0 && isChanged('deadLetterExchange') && after.deadLetterExchange === null) {
    add(
      'warning',
      'letters-stay',
      `Keeps ${count(waiting, 'waiting dead letter')} until it has a dead-letter exchange again.`,
    );
  } else if (before.deadLetterStrategy === 'at-least-once' && after.deadLetterStrategy === null) {
    const kept = waiting > 0 ? ` It keeps the ${waiting} that already wait.` : '';
    add('warning', 'while-room', `Keeps new dead letters that no queue takes only while there is room.${kept}`);
  }
  if (isChanged('groups') && groups !== null) {
    add('note', 'groups', groupsText(groups));
  } else if (isChanged('groups')) {
    add('warning', 'ungrouped', 'Messages with the same key can be processed at the same time.');
  }
  if (groups?.concurrency === 1 && deliveryLimit === null && (isChanged('groups') || isChanged('deliveryLimit'))) {
    add('warning', 'endless-group', 'Without delivery-limit, a message that always fails keeps its slot for ever.');
  }
  if (isChanged('rate') && rate !== null) {
    const backlog = ready > 0 ? `: ${duration((ready * rate.periodMs) / rate.count)} for its ready messages` : '';
    add('note', 'rate', `Delivers at most ${count(rate.count, 'message')} in ${duration(rate.periodMs)}${backlog}.`);
  }
  if (isChanged('maxUnacked') && maxUnacked !== null) {
    const unsettled = Number(contents['messages_unacknowledged']);
    const excess = unsettled > maxUnacked ? ` It has ${unsettled}, and takes none back.` : '';
    add('note', 'max-unacked', `Stops delivering at ${count(maxUnacked, 'unacknowledged message')}.${excess}`);
  }
  return effects;
}

function groupsText(groups: GroupSettings): string {
  const { concurrency, isFair, rate, maxLength } = groups;
  const each = `for each value of ${keyOf(groups)}`;
  return [
    isFair && `The values of ${keyOf(groups)} take turns.`,
    Number.isFinite(concurrency) &&
      `Delivers ${count(concurrency, 'message')} at a time ${each} to consumers that acknowledge.`,
    rate && `Delivers at most ${count(rate.count, 'message')} in ${duration(rate.periodMs)} ${each}.`,
    Number.isFinite(maxLength) && `Refuses more than ${count(maxLength, 'waiting message')} ${each}.`,
  ]
    .filter(Boolean)
    .join(' ');
}

function keyOf({ by, header }: GroupSettings): string {
  return header === null ? by : `${by}:${header}`;
}
