/**
 * Computes how a change of the effective policy affects one queue and its messages. Pure.
 * The settings come from `effectiveSettings`, which the queue itself uses, so declared arguments are respected.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { count, duration } from '../../base/words.ts';
import { effectiveSettings, type QueueSettings } from '../../broker/queue/arguments.ts';
import type { Fields } from '../objects/cluster-survey.ts';
import { differences, effect, type Settings } from './outcome.ts';
import type { Effect, PreviewedObject } from './preview.ts';

export const CONTENT_COLUMNS = ['state', 'messages', 'messages_ready', 'message_bytes_ready', 'consumers'];

export type ObjectOutcome = Omit<PreviewedObject, 'kind' | 'name'>;

/** @param contents the `CONTENT_COLUMNS` of the queue */
export function queueOutcome(
  queue: QueueDefinition,
  policy: { readonly before: Settings; readonly after: Settings },
  contents: Fields,
): ObjectOutcome {
  const before = effectiveSettings(queue, policy.before);
  const after = effectiveSettings(queue, policy.after);
  const values = byPolicyKey(queue, policy.after, after);
  const changes = differences(byPolicyKey(queue, policy.before, before), values);
  const isChanged = (...keys: string[]): boolean => changes.some(({ setting }) => keys.includes(setting));
  const hasLimit = after.maxLength !== null || after.maxBytes !== null;
  const hasNewLimit = hasLimit && isChanged('max-length', 'max-length-bytes', 'overflow');
  const expiresMs = lowered(before.expiresMs, after.expiresMs);
  const ttlMs = lowered(before.messageTtlMs, after.messageTtlMs);
  const effects: Effect[] = [];
  let dropped = 0;

  if (contents['state'] === 'down') {
    if (hasNewLimit || expiresMs !== null)
      effects.push(effect('problem', 'unknown', 'The queue is down. It may lose messages when it returns.'));
  } else {
    const overflow = hasNewLimit ? overflowOf(after, contents) : null;
    effects.push(...(overflow?.effects ?? []));
    dropped = overflow?.dropped ?? 0;
    if (expiresMs !== null && contents['consumers'] === 0) {
      const messages = count(Number(contents['messages']), 'message');
      effects.push(effect('problem', 'expires', `Deleted with ${messages} once unused for ${duration(expiresMs)}.`));
    }
  }
  if (ttlMs === 0 && contents['state'] !== 'down') dropped = Number(contents['messages_ready']);
  if (ttlMs !== null) effects.push(ttlEffect(ttlMs, contents));
  if (isChanged('ha-mode') && values['ha-mode'] === undefined)
    effects.push(effect('warning', 'unmirrored', 'Loses its mirrors.'));
  const declared = Object.keys(policy.after).filter((key) => key in values && values[key] !== policy.after[key]);
  if (declared.length > 0) effects.push(effect('note', 'argument', `Keeps its declared ${declared.join(', ')}.`));
  return { changes, effects, dropped_messages: dropped };
}

function ttlEffect(ttlMs: number, contents: Fields): Effect {
  const sentence = `Messages expire after ${duration(ttlMs)}`;
  const waiting = Number(contents['messages']);
  if (!(waiting > 0)) return effect('note', 'ttl', `${sentence}.`);
  return effect('problem', 'ttl', `${sentence}, including ${count(waiting, 'waiting message')}.`);
}

/** Returns the values that apply to the queue. */
function byPolicyKey({ type }: QueueDefinition, policy: Settings, settings: QueueSettings): Settings {
  const applies = (key: string): boolean =>
    key !== 'alternate-exchange' && (type === 'classic' || !key.startsWith('ha-'));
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
  };
}

/** Returns the new limit if it is stricter than the old one, otherwise null. */
function lowered(before: number | null, after: number | null): number | null {
  return after !== null && after < (before ?? Infinity) ? after : null;
}

/**
 * Returns the effect of the length limits. The excess over a limit in bytes is estimated from the average size, because
 * the sizes may be on disk.
 */
function overflowOf(settings: QueueSettings, contents: Fields): { dropped: number; effects: Effect[] } | null {
  const ready = Number(contents['messages_ready']);
  const bytes = Number(contents['message_bytes_ready']);
  const excessCount = ready - (settings.maxLength ?? Infinity);
  const excessBytes = bytes - (settings.maxBytes ?? Infinity);
  if (excessCount < 0 && excessBytes < 0) return null;
  if (settings.overflow !== 'drop-head') {
    const sentence = `Is full with ${count(ready, 'ready message')}, and refuses new ones.`;
    return { dropped: 0, effects: [effect('warning', 'refuses', sentence)] };
  }
  const isEstimate = excessBytes > 0;
  const dropped = Math.max(excessCount, isEstimate ? Math.ceil((excessBytes * ready) / bytes) : 0);
  if (dropped === 0) return null;
  const share = `${isEstimate ? 'about ' : ''}${dropped} of ${count(ready, 'ready message')}`;
  const exchange = settings.deadLetterExchange;
  const sentence = exchange === null ? `Drops ${share}.` : `Dead-letters ${share} to exchange '${exchange}'.`;
  return { dropped, effects: [effect('problem', isEstimate ? 'drops-estimated' : 'drops', sentence)] };
}
