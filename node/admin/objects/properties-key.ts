/**
 * Computes the `properties_key`, which identifies one of the bindings between two objects in a path. It is the
 * form-encoded routing key, followed by `~` and a hash if there are arguments. With neither key nor arguments, it is
 * `~`.
 *
 * RabbitMQ hashes with a function of the Erlang runtime, so its hashes differ. Clients read the key from a list.
 */
import { createHash } from 'node:crypto';
import { unescape as percentDecoded } from 'node:querystring';
import { canonicalArguments } from '../../../cluster/metadata/keys.ts';
import type { BindingRequest } from '../../broker/front-end/session.ts';

type Properties = Pick<BindingRequest, 'routingKey' | 'arguments'>;

const HASH_CHARACTERS = 11;

export function propertiesKey(binding: Properties): string {
  const key = formEncoded(binding.routingKey);
  const hash = argumentsHash(binding);
  return hash === '' && key !== '' ? key : `${key}~${hash}`;
}

/** Compares the decoded routing key, because clients differ in which characters they encode. */
export function hasPropertiesKey(binding: Properties, text: string): boolean {
  const [key = '', ...hash] = text.split('~');
  return percentDecoded(key.replaceAll('+', ' ')) === binding.routingKey && hash.join('~') === argumentsHash(binding);
}

function formEncoded(text: string): string {
  return new URLSearchParams({ '': text }).toString().slice(1).replaceAll('*', '%2A');
}

/** Returns '' for a binding without arguments. */
export function argumentsHash(binding: Properties): string {
  if (binding.arguments.length === 0) return '';
  return createHash('sha256')
    .update(canonicalArguments(binding.arguments))
    .digest('base64url')
    .slice(0, HASH_CHARACTERS);
}
