/**
 * What the `match` of a plugin sees of a message, and how it reports its choices. Each table reuses one object.
 *
 * Reading the message or choosing at random marks the result as not cacheable. `isLocal` need not: a change of a
 * leader expires all routes. The fields are private at run time too, because plugins may be written in JavaScript.
 */
import { withPlainBody } from '../../../proto/amqp10/plain-body.ts';
import { EMPTY_TABLE, type FieldTable, type FieldValue } from '../../../proto/amqp091/field-table.ts';
import { plainValue } from '../../../proto/amqp091/plain-table.ts';
import { decodeProperties, headersOf, NO_PROPERTIES } from '../../../proto/amqp091/properties.ts';
import { SeededRandom } from '../../../proto/base/random/seeded-random.ts';
import { type Message, NO_KEYS } from '../../../proto/entry/message.ts';
import type * as api from '../../plugin-api/exchange.ts';
import type { Binding } from './binding.ts';
import type { BindingTable, TableContext } from './exchange.ts';
import type { Matches } from './matches.ts';

export class PluginRoute implements api.Route {
  readonly #originalOf: (copy: api.Binding) => Binding;
  readonly #nodeId: string;
  readonly #random: SeededRandom;
  #matches: Matches | null = null;
  #base: BindingTable | null = null;
  #routingKey = '';
  #headers: api.Fields | null = null;
  #properties: api.Properties | null = null;
  #body: Buffer | null = null;

  /** @param originalOf returns the binding of which the plugin has a copy */
  constructor(originalOf: (copy: api.Binding) => Binding, { nodeId, seed }: TableContext) {
    this.#originalOf = originalOf;
    this.#nodeId = nodeId;
    this.#random = new SeededRandom(seed);
  }

  begin(matches: Matches, routingKey: string, base: BindingTable | null): void {
    this.#routingKey = routingKey;
    this.#base = base;
    this.#matches = matches;
  }

  end(): void {
    this.#matches = null;
    this.#headers = null;
    this.#properties = null;
    this.#body = null;
  }

  /** A message with such keys is never routed from the cache. */
  get extraRoutingKeys(): readonly string[] {
    return this.#current().message?.extraRoutingKeys ?? NO_KEYS;
  }

  get headers(): api.Fields {
    if (this.#headers !== null) return this.#headers;
    const message = this.#readMessage();
    const table = message === null ? null : headersOf(message.bytes, message.propertiesStart, message.propertiesEnd);
    this.#headers = fieldsOf(table ?? EMPTY_TABLE);
    return this.#headers;
  }

  get properties(): api.Properties {
    if (this.#properties !== null) return this.#properties;
    const message = this.#readContent();
    this.#properties =
      message === null
        ? { ...NO_PROPERTIES }
        : decodeProperties(message.bytes, message.propertiesStart, message.propertiesEnd);
    return this.#properties;
  }

  get body(): Buffer {
    if (this.#body !== null) return this.#body;
    this.#current().hasReadBody = true;
    const message = this.#readContent();
    const parts = message === null ? [] : message.bodyParts();
    this.#body = Buffer.concat(parts);
    return this.#body;
  }

  take(binding: api.Binding): void {
    this.#current().take(this.#originalOf(binding));
  }

  takeRandom(bindings: readonly api.Binding[]): void {
    if (bindings.length === 0) return;
    const matches = this.#current();
    matches.isPerMessage = true;
    matches.isRandom ||= bindings.length > 1;
    if (matches.isExplaining) for (const binding of bindings) this.take(binding);
    else this.take(bindings[this.#random.below(bindings.length)]!);
  }

  isLocal(binding: api.Binding): boolean {
    const { destination } = this.#originalOf(binding);
    return destination.kind === 'queue' && destination.queue.definition.leader === this.#nodeId;
  }

  takeBase(): void {
    if (this.#base === null) throw new Error('takeBase needs the function baseType');
    this.#current().askTable(this.#base, this.#routingKey, this.extraRoutingKeys);
  }

  get isFromTask(): boolean {
    return this.#current().isFromTask;
  }

  store(queue: string, options: api.StoreOptions): void {
    if (this.#current().isLookingAhead && options?.purpose !== undefined) this.takeBase();
    else this.#current().store(queue, options);
  }

  refuse(reason: string): void {
    this.#current().refuse(String(reason));
  }

  #readMessage(): Message | null {
    const matches = this.#current();
    matches.isPerMessage = true;
    return matches.message;
  }

  #readContent(): Message | null {
    const message = this.#readMessage();
    return message === null ? null : withPlainBody(message);
  }

  #current(): Matches {
    if (this.#matches === null) throw new Error('a route is valid only until match returns');
    return this.#matches;
  }
}

/** Converts headers or arguments. Unlike `plainTable`, it tells bytes from text, and large integers from digits. */
export function fieldsOf(table: FieldTable): api.Fields {
  const fields: Record<string, api.FieldValue> = Object.create(null);
  for (const [name, value] of table) fields[name] = publicValue(value);
  return fields;
}

function publicValue(value: FieldValue): api.FieldValue {
  switch (value.t) {
    case 'S':
      return value.isBinary === true ? Buffer.from(value.v, 'latin1') : value.v;
    case 'x':
      return Buffer.from(value.v, 'latin1');
    case 'l':
    case 'T':
      return typeof value.v === 'string' ? BigInt(value.v) : value.v;
    case 'A':
      return value.v.map(publicValue);
    case 'F':
      return fieldsOf(value.v);
    default:
      return plainValue(value);
  }
}
