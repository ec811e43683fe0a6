/**
 * Computes how a change of the effective policy affects one queue and its messages. Pure.
 * The settings come from `effectiveSettings`, which the queue itself uses, so declared arguments are respected.
 */

import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { isKeyForType } from '../../../cluster/metadata/policy-rules.ts';
import { isSubscriptionQueue } from '../../../cluster/metadata/subscription-queue.ts';
import { findField } from '../../../proto/amqp091/field-table.ts';
import { plainTable } from '../../../proto/amqp091/plain-table.ts';
import { count, duration } from '../../base/words.ts';
import { effectiveSettings, type QueueSettings, streamSettings } from '../../broker/queue/settings/arguments.ts';
import { ineffectiveSettings } from '../../broker/queue/settings/ineffective-settings.ts';
import type { Fields } from '../objects/cluster-survey.ts';
import { differences, effect, note, problem, type Settings, warning } from './outcome.ts';
import type { Effect, PreviewedObject } from './preview.ts';
import { scheduledOf, workEffects, workValues } from './work-effects.ts';

export const CONTENT_COLUMNS = [
  ...['state', 'consumers', 'messages', 'messages_ready', 'messages_unacknowledged', 'messages_delayed'],
  ...['messages_dlx', 'message_bytes_ready', 'message_bytes_delayed', 'work'],
];

const UNKNOWN = problem('unknown', 'The queue is down. It may lose messages when it returns.');

export type ObjectOutcome = Omit<PreviewedObject, 'kind' | 'name'>;

/** The settings that become stricter. Null: this one does not. */
interface Stricter {
  readonly hasNewLimit: boolean;
  readonly expiresMs: number | null;
  readonly ttlMs: number | null;
}

/** @param contents the `CONTENT_COLUMNS` of the queue */
export function queueOutcome(
  queue: QueueDefinition,
  policy: { readonly before: Settings; readonly after: Settings },
  contents: Fields,
  hasExchange: (name: string) => boolean,
): ObjectOutcome {
  if (queue.type === 'stream') return streamOutcome(queue, policy, contents);
  const before = effectiveSettings(queue, policy.before);
  const after = effectiveSettings(queue, policy.after);
  const values = byPolicyKey(queue, policy.after, after);
  const changes = differences(byPolicyKey(queue, policy.before, before), values);
  const isChanged = (...keys: string[]): boolean => changes.some(({ setting }) => keys.includes(setting));
  const hasLimit = after.maxLength !== null || after.maxBytes !== null;
  const stricter = {
    hasNewLimit: hasLimit && isChanged('max-length', 'max-length-bytes', 'overflow'),
    expiresMs: lowered(before.expiresMs, after.expiresMs),
    ttlMs: lowered(before.messageTtlMs, after.messageTtlMs),
  };
  const { effects, ...counts } = lossOf(stricter, after, contents, hasExchange);
  if (isChanged('message-ttl') && stricter.ttlMs === null && Number(contents['messages_ready']) > 0)
    effects.push(note('ttl-kept', 'Messages that arrived under the old TTL keep their deadline.'));
  const hasMirrors = (queue.replication?.replicas.length ?? 1) > 1;
  if (hasMirrors && isChanged('ha-mode') && values['ha-mode'] === undefined) {
    const text = isSubscriptionQueue(queue)
      ? 'Returns to the default replicas of MQTT sessions.'
      : 'Loses its mirrors.';
    effects.push(warning('unmirrored', text));
  }
  const hasTarget = after.deadLetterExchange !== null && hasExchange(after.deadLetterExchange);
  effects.push(...workEffects(queue, { before, after }, contents, hasTarget));
  const declared = Object.keys(policy.after).filter(
    (key) =>
      (values[key] ?? policy.after[key]) !== policy.after[key] && findField(queue.arguments, `x-${key}`) !== null,
  );
  if (declared.length > 0) effects.push(note('argument', `Keeps its declared ${declared.join(', ')}.`));
  return { changes, effects, ...counts };
}

/** Retention deletes whole chunks, so the number of messages that a stream loses is an estimate. */
function streamOutcome(
  queue: QueueDefinition,
  policy: Record<'before' | 'after', Settings>,
  contents: Fields,
): ObjectOutcome {
  const [before, after] = [streamSettings(queue, policy.before), streamSettings(queue, policy.after)];
  const [ageMs, maxBytes] = [lowered(before.maxAgeMs, after.maxAgeMs), lowered(before.maxBytes, after.maxBytes)];
  const [kept, bytes] = [Number(contents['messages']), Number(contents['message_bytes_ready'])];
  const dropped = maxBytes !== null && bytes > maxBytes ? Math.ceil(kept * (1 - maxBytes / bytes)) : 0;
  const expiring = ageMs === null ? 0 : kept - dropped;
  const effects: Effect[] = [];
  if (contents['state'] === 'down' && (ageMs ?? maxBytes) !== null) effects.push(UNKNOWN);
  if (dropped > 0) {
    effects.push(problem('drops-estimated', `Drops about ${dropped} of ${count(kept, 'message')}.`));
  }
  if (ageMs !== null) {
    const stored = expiring === 0 ? '' : `, including ${count(expiring, 'stored message')}`;
    effects.push(
      effect(expiring === 0 ? 'note' : 'problem', 'ttl', `Messages expire after ${duration(ageMs)}${stored}.`),
    );
  }
  const declared = Object.entries(plainTable(queue.arguments)).map(([name, value]) => [name.slice(2), value] as const);
  const valuesOf = (settings: Settings): Settings =>
    Object.fromEntries([...declared, ...Object.entries(settings)].filter(([key]) => isKeyForType(key, 'stream')));
  const changes = differences(valuesOf(policy.before), valuesOf(policy.after));
  return { changes, effects, dropped_messages: dropped, expiring_messages: expiring };
}

/** Returns which messages the stricter settings remove. Each message is counted once. */
function lossOf(
  { hasNewLimit, expiresMs, ttlMs }: Stricter,
  settings: QueueSettings,
  contents: Fields,
  hasExchange: (name: string) => boolean,
): { effects: Effect[]; dropped_messages: number; expiring_messages: number } {
  const effects: Effect[] = [];
  if (contents['state'] === 'down') {
    if (hasNewLimit || expiresMs !== null || ttlMs !== null) effects.push(UNKNOWN);
    return { effects, dropped_messages: 0, expiring_messages: 0 };
  }
  const ready = Number(contents['messages_ready']);
  const scheduled = scheduledOf(contents);
  const droppable = count(ready + scheduled, scheduled > 0 ? 'ready or scheduled message' : 'ready message');
  const isDropping = settings.overflow === 'drop-head';
  let excess = hasNewLimit ? excessOf(settings, contents) : null;
  if (ttlMs === 0 && !(isDropping && (excess?.count ?? 0) > ready)) excess = { count: ready, isEstimate: false };
  const isRefusing = excess !== null && ttlMs !== 0 && !isDropping;
  const dropped = isRefusing ? 0 : (excess?.count ?? 0);
  if (isRefusing) {
    effects.push(warning('refuses', `Is full with ${droppable}, and refuses new ones.`));
  } else if (excess !== null && dropped > 0) {
    const share = `${excess.isEstimate ? 'about ' : ''}${dropped} of ${droppable}`;
    const exchange = settings.deadLetterExchange;
    const isKept = exchange !== null && hasExchange(exchange);
    const sentence = isKept ? `Dead-letters ${share} to exchange '${exchange}'.` : `Drops ${share}.`;
    effects.push(problem(excess.isEstimate ? 'drops-estimated' : 'drops', sentence));
  }
  let expiring = ttlMs === null ? 0 : ready + Number(contents['messages_delayed']) - dropped;
  if (ttlMs !== null) {
    const waiting = expiring === 0 ? '' : `, including ${count(expiring, 'waiting message')}`;
    effects.push(
      effect(expiring === 0 ? 'note' : 'problem', 'ttl', `Messages expire after ${duration(ttlMs)}${waiting}.`),
    );
  }
  if (expiresMs !== null && contents['consumers'] === 0) {
    expiring = Number(contents['messages']) - dropped;
    const sentence = `Deleted with ${count(expiring, 'message')} once unused for ${duration(expiresMs)}.`;
    effects.push(problem('expires', sentence));
  }
  return { effects, dropped_messages: dropped, expiring_messages: expiring };
}

/** Returns the values that apply to the queue. */
function byPolicyKey(queue: QueueDefinition, policy: Settings, settings: QueueSettings): Settings {
  const ineffective = ineffectiveSettings(queue, policy, null);
  const applies = (key: string): boolean => !ineffective.some(({ name, isArgument }) => name === key && !isArgument);
  return {
    ...Object.fromEntries(Object.entries(policy).filter(([key]) => applies(key))),
    'max-length': settings.maxLength,
    'max-length-bytes': settings.maxBytes,
    overflow: settings.overflow,
    'message-ttl': settings.messageTtlMs,
    expires: settings.expiresMs,
    'dead-letter-exchange': settings.deadLetterExchange,
    'dead-letter-routing-key': settings.deadLetterRoutingKey,
    'delivery-limit': settings.deliveryLimit,
    'consumer-timeout': settings.consumerTimeoutMs,
    ...workValues(settings),
  };
}

/** Returns the new limit if it is stricter than the old one, otherwise null. */
function lowered(before: number | null, after: number | null): number | null {
  return after !== null && after < (before ?? Infinity) ? after : null;
}

/**
 * Returns how many ready and scheduled messages exceed the length limits, or null if the queue has room. The excess over a
 * limit in bytes is estimated from average sizes, because the sizes may be on disk. Retries count, but stay.
 */
function excessOf(settings: QueueSettings, contents: Fields): { count: number; isEstimate: boolean } | null {
  const [ready, delayed] = [Number(contents['messages_ready']), Number(contents['messages_delayed'])];
  const [bytes, delayedBytes] = [Number(contents['message_bytes_ready']), Number(contents['message_bytes_delayed'])];
  const excessCount = ready + delayed - (settings.maxLength ?? Infinity);
  const excessBytes = bytes + delayedBytes - (settings.maxBytes ?? Infinity);
  if (excessCount < 0 && excessBytes < 0) return null;
  const isEstimate = excessBytes > 0;
  // Ready messages are dropped first.
  const byBytes =
    excessBytes <= bytes
      ? (excessBytes * ready) / Math.max(1, bytes)
      : ready + ((excessBytes - bytes) * delayed) / delayedBytes;
  const excess = Math.max(excessCount, isEstimate ? Math.ceil(byBytes) : 0);
  return { count: Math.min(excess, ready + scheduledOf(contents)), isEstimate };
}
