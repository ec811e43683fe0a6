/**
 * Finds the binding that a routing key misses by a likely mistake: a typing error or different case in one word, or a
 * final `*` where `#` is needed. The rules are narrow, because many keys differ on purpose: `eu` and `us`, `created`
 * and `updated`, `shard1` and `shard2`. Pure.
 */
import type { BindingDefinition } from '../../../../cluster/metadata/definitions.ts';
import type { Exchange } from '../../../broker/exchange/exchange.ts';

/** Maximum number of bindings that are compared with a key. */
const COMPARED_MAX = 1000;
/** In shorter words, a different letter is usually intended. */
const WORD_LENGTH_MIN = 4;

export interface NearBinding {
  readonly binding: BindingDefinition;
  /** The binding key that would match. */
  readonly correctedKey: string;
}

export function nearBinding(exchange: Exchange, routingKey: string): NearBinding | null {
  const { type } = exchange.definition;
  if (type !== 'direct' && type !== 'topic') return null;
  let compared = 0;
  for (const { definition: binding } of exchange.bindingsFrom) {
    const correctedKey = correctKey(binding.routingKey, routingKey, type);
    if (correctedKey !== null) return { binding, correctedKey };
    if (++compared === COMPARED_MAX) break;
  }
  return null;
}

export function describeNear({ binding, correctedKey }: NearBinding): string {
  return `${binding.destinationKind} '${binding.destination}' is bound with '${binding.routingKey}', but '${correctedKey}' would match`;
}

/** Returns the binding key with one word changed so that it matches, or null if there is no likely mistake. */
export function correctKey(bindingKey: string, routingKey: string, type: 'direct' | 'topic'): string | null {
  const pattern = bindingKey.split('.');
  const words = routingKey.split('.');
  const isTopic = type === 'topic';
  // Align the words with the pattern: a `#` matches the extra words.
  const hashAt = isTopic ? pattern.indexOf('#') : -1;
  if (hashAt >= 0) words.splice(hashAt, words.length - pattern.length + 1, '#');
  const wrong = [...pattern.keys()].filter((at) => pattern[at] !== words[at] && !(isTopic && pattern[at] === '*'));
  if (isTopic && wrong.length === 0 && words.length > pattern.length && pattern.at(-1) === '*') {
    return `${bindingKey.slice(0, -1)}#`;
  }
  if (wrong.length !== 1 || words.length !== pattern.length) return null;
  const at = wrong[0]!;
  if (!isTypingError(pattern[at]!.toLowerCase(), words[at]!.toLowerCase())) return null;
  pattern[at] = words[at]!;
  return pattern.join('.');
}

/** Returns true if at most one letter is added, missing or replaced, or two neighbours are swapped. */
function isTypingError(a: string, b: string): boolean {
  if (a === b) return true;
  const shorter = Math.min(a.length, b.length);
  if (shorter < WORD_LENGTH_MIN) return false;
  let start = 0;
  while (start < shorter && a[start] === b[start]) start++;
  let end = 0;
  while (start + end < shorter && a.at(-1 - end) === b.at(-1 - end)) end++;
  const x = a.slice(start, a.length - end);
  const y = b.slice(start, b.length - end);
  if (/\d/.test(x + y)) return false;
  return (x.length <= 1 && y.length <= 1) || (x.length === 2 && y === `${x[1]}${x[0]}`);
}
