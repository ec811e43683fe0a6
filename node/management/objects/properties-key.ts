/**
 * The `properties_key` of a binding, which tells the bindings between two objects apart in a path: the form-encoded
 * routing key, then `~` and a hash if there are arguments. Without both, it is `~`.
 *
 * RabbitMQ hashes with a function of the Erlang runtime, so its hashes differ. Clients read the key from a list.
 */
import { createHash } from 'node:crypto';
import { unescape as percentDecoded } from 'node:querystring';
import { canonicalArguments } from '../../../cluster/metadata/keys.ts';
import type { BindingRequest } from '../../broker/session.ts';

type Properties = Pick<BindingRequest, 'routingKey' | 'arguments'>;

const HASH_CHARACTERS = 11;

export function propertiesKey(binding: Properties): string {
  const key = formEncoded(binding.routingKey);
  const hash = hashOf(binding);
  return hash === '' && key !== '' ? key : `${key}~${hash}`;
}

/** Compares the decoded routing key, because clients differ in which characters they encode. */
export function hasPropertiesKey(binding: Properties, text: string): boolean {
  const [key = '', ...hash] = text.split('~');
  return percentDecoded(key.replaceAll('+', ' ')) === binding.routingKey && hash.join('~') === hashOf(binding);
}

function formEncoded(text: string): string {
  return new URLSearchParams({ '': text }).toString().slice(1).replaceAll('*', '%2A');
}

function hashOf(binding: Properties): string {
  if (binding.arguments.length === 0) return '';
  return createHash('sha256')
    .update(canonicalArguments(binding.arguments))
    .digest('base64url')
    .slice(0, HASH_CHARACTERS);
}
