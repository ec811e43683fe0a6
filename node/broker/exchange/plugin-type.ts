/**
 * Adapts the exchange type of a plugin (`plugin-api/exchange.ts`) to the broker, and contains its faults.
 *
 *   a check throws                       the declaration or binding is refused
 *   match throws                         that message is refused
 *   createTable, add or remove throws    the table refuses all messages, and the fault is reported
 *
 * Plugins get frozen copies of exchanges and bindings, never the objects of the broker.
 */
import { compareBindings } from '../../../cluster/metadata/binding-order.ts';
import type { BindingDefinition, ExchangeDefinition } from '../../../cluster/metadata/definitions.ts';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import { preconditionFailed } from '../base/refusal.ts';
import type { EffectivePolicy } from '../queue/settings/arguments.ts';
import type { Binding } from './binding.ts';
import { createIndex, type IndexOwner } from './binding-index.ts';
import {
  type BindingTable,
  cannotRoute,
  type DestinationType,
  type ExchangeType,
  type TableContext,
} from './exchange.ts';
import type { Matches, TopicRights } from './matches.ts';
import { fieldsOf, PluginRoute } from './plugin-route.ts';
import { UnknownExchangeType } from './unknown-type.ts';

interface KnownTypes {
  get(name: string): ExchangeType | null;
  policyOf(exchange: ExchangeDefinition): EffectivePolicy;
}

import type * as api from '../../plugin-api/exchange.ts';

const NO_POLICY = Object.freeze({});

export class PluginExchangeType implements ExchangeType {
  readonly name: string;
  readonly hasBase: boolean;
  readonly run: ExchangeType['run'];
  readonly type: api.ExchangeType;
  private readonly types: KnownTypes;
  private readonly onFault: (error: Error) => void;

  constructor(type: api.ExchangeType, types: KnownTypes, onFault: (error: Error) => void) {
    this.name = type.name;
    this.hasBase = type.baseType !== undefined;
    this.run = type.run?.bind(type);
    this.types = types;
    this.type = type;
    this.onFault = onFault;
  }

  createTable(context: TableContext): BindingTable {
    return new PluginTable(this, context, this.onFault);
  }

  checkExchange(exchange: ExchangeDefinition): void {
    this.check(() => this.type.checkExchange?.(this.copyOf(exchange)));
    const base = this.checkedBaseOf(exchange);
    if (base instanceof UnknownExchangeType) {
      const isKnown = this.types.get(base.name) !== null;
      throw preconditionFailed(
        isKnown ? `'${base.name}' can't be used inside '${this.name}'` : `unknown exchange type '${base.name}'`,
      );
    }
    base?.checkExchange?.(exchange);
  }

  checkBinding(binding: BindingDefinition, source: ExchangeDefinition, destinationType: DestinationType): void {
    this.check(() => this.type.checkBinding?.(publicBinding(binding, destinationType), this.copyOf(source)));
    this.checkedBaseOf(source)?.checkBinding?.(binding, source, destinationType);
  }

  copyOf(exchange: ExchangeDefinition): api.Exchange {
    return publicExchange(exchange, () => this.types.policyOf(exchange));
  }

  /** Returns the type that serves `takeBase`. @throws the fault of the plugin */
  baseOf(exchange: ExchangeDefinition): ExchangeType | null {
    if (this.type.baseType === undefined) return null;
    const name = String(synchronous(this.type.baseType(this.copyOf(exchange))));
    const base = this.types.get(name);
    return base === null || base.hasBase === true || base.run !== undefined ? new UnknownExchangeType(name) : base;
  }

  private checkedBaseOf(exchange: ExchangeDefinition): ExchangeType | null {
    let base: ExchangeType | null = null;
    this.check(() => {
      base = this.baseOf(exchange);
    });
    return base;
  }

  private check(run: () => unknown): void {
    let problem: unknown;
    try {
      problem = synchronous(run()) ?? null;
    } catch (error) {
      // A fault of the plugin.
      problem = `the check of exchange type '${this.name}' failed: ${faultText(error)}`;
    }
    if (problem === null) return;
    const expected = `the check of exchange type '${this.name}' returned a ${typeof problem}, expected a text or null`;
    throw preconditionFailed(typeof problem === 'string' ? problem : expected);
  }
}

class PluginTable implements BindingTable, IndexOwner {
  readonly readsExtraKeys = true;
  rights: TopicRights | null = null;
  private readonly plugin: PluginExchangeType;
  private readonly context: TableContext;
  private readonly onFault: (error: Error) => void;
  private readonly copies = new Map<Binding, api.Binding>();
  private readonly originals = new Map<api.Binding, Binding>();
  private readonly route: PluginRoute;
  /**
   * Null after a fault, and after a binding has arrived out of order, as the rows of a snapshot or of the disk do. The
   * next message then builds the table again.
   */
  private table: api.BindingTable | null = null;
  private base: BindingTable | null = null;
  private newest: BindingDefinition | null = null;
  private fault: string | null = null;
  private hasTopicIndex = false;

  constructor(plugin: PluginExchangeType, context: TableContext, onFault: (error: Error) => void) {
    this.plugin = plugin;
    this.context = context;
    this.onFault = onFault;
    this.route = new PluginRoute(this.originalOf, context);
    this.build();
    this.change('baseType', () => {
      const base = plugin.baseOf(context.exchange);
      this.base = base?.createTable({ ...context, exchange: { ...context.exchange, type: base.name } }) ?? null;
    });
  }

  get routesByTopics(): boolean {
    return this.hasTopicIndex || this.base?.routesByTopics === true;
  }

  add(binding: Binding): void {
    const { definition } = binding;
    const copy = copyOfBinding(binding);
    binding.bucketIndex = -1; // it may have been in the base of a table that this one replaces
    this.base?.add(binding);
    this.copies.set(binding, copy);
    this.originals.set(copy, binding);
    if (this.newest === null || compareBindings(this.newest, definition) < 0) this.newest = definition;
    else this.table = null;
    this.change('add', () => this.table?.add(copy));
  }

  remove(binding: Binding): void {
    const copy = this.copies.get(binding)!;
    this.base?.remove(binding);
    this.copies.delete(binding);
    this.originals.delete(copy);
    this.change('remove', () => this.table?.remove(copy));
  }

  match(routingKey: string, matches: Matches): void {
    if (this.table === null && this.fault === null) this.build();
    const { table, route } = this;
    if (table === null) {
      matches.fail(this.fault!);
      return;
    }
    this.rights = matches.rights;
    route.begin(matches, routingKey, this.base);
    try {
      const isCacheable = table.isCacheable === true;
      if (!isCacheable) matches.isPerMessage = true;
      if (isCacheable || !matches.isPreparing) synchronous(table.match(routingKey, route));
    } catch (error) {
      // A fault of the plugin.
      matches.fail(cannotRoute(this.context.exchange, `failed: ${faultText(error)}`));
    }
    route.end();
  }

  readonly originalOf = (copy: api.Binding): Binding => {
    const original = this.originals.get(copy);
    if (original === undefined) throw new Error('expected a binding that was added to this table and not removed');
    return original;
  };

  private build(): void {
    const { exchange, seed } = this.context;
    this.change('createTable', () => {
      const indexOf = (type: string) => {
        this.hasTopicIndex ||= type === 'topic';
        return createIndex(type, seed, this);
      };
      const table = synchronous(this.plugin.type.createTable(this.plugin.copyOf(exchange), indexOf));
      if (![table?.add, table?.remove, table?.match].every((member) => typeof member === 'function')) {
        throw new Error('expected an object with the functions add, remove and match');
      }
      this.table = table;
    });
    const sorted = [...this.copies].sort(([a], [b]) => compareBindings(a.definition, b.definition));
    for (const [, copy] of sorted) this.change('add', () => this.table?.add(copy));
  }

  private change(step: string, run: () => unknown): void {
    try {
      synchronous(run());
    } catch (error) {
      // A fault of the plugin. Its table may lack a binding, so it must not route again.
      const { exchange } = this.context;
      const where = resourceText('exchange', exchange.name, exchange.vhost);
      this.table = null;
      this.fault = cannotRoute(exchange, `failed in ${step}: ${faultText(error)}`);
      const text = `exchange type '${exchange.type}' failed in ${step} for ${where}: ${faultText(error)}`;
      this.onFault(new Error(text, { cause: error }));
    }
  }
}

export function publicExchange(
  exchange: Pick<ExchangeDefinition, 'vhost' | 'name' | 'arguments'>,
  policyOf: () => EffectivePolicy,
): api.Exchange {
  return Object.freeze({
    vhost: exchange.vhost,
    name: exchange.name,
    arguments: fieldsOf(exchange.arguments),
    get policy() {
      return (policyOf() ?? NO_POLICY) as api.Exchange['policy']; // the metadata holds only JSON
    },
  });
}

export function copyOfBinding({ definition, destination }: Binding): api.Binding {
  return publicBinding(definition, destination.kind === 'queue' ? destination.queue.definition.type : 'exchange');
}

function publicBinding(binding: BindingDefinition, destinationType: DestinationType): api.Binding {
  const { destination, routingKey } = binding;
  return Object.freeze({ destination, destinationType, routingKey, arguments: fieldsOf(binding.arguments) });
}

/** Refuses the result of an async function. A `match` that takes its bindings later would lose the message. */
function synchronous<Result>(result: Result): Result {
  if (!(result instanceof Promise)) return result;
  result.catch(() => {}); // an unhandled rejection would end the process
  throw new Error('expected a synchronous function, but it returned a promise');
}

function faultText(error: unknown): string {
  if (error instanceof Error) return error.message;
  return typeof error === 'object' && error !== null ? 'it threw an object that is not an Error' : String(error);
}
