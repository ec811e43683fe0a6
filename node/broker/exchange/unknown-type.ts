/**
 * A placeholder for an exchange type that this node lacks: its plugin is disabled or has failed, or an earlier release
 * imported the exchange without a check. Such an exchange keeps its bindings, is listed, and can be deleted. New
 * bindings are refused, and so is every message that reaches it.
 *
 * Source: RabbitMQ's rabbit_exchange_type_invalid.
 */
import { preconditionFailed, type Refusal } from '../base/refusal.ts';
import { type BindingTable, cannotRoute, type Exchange, type ExchangeType, type TableContext } from './exchange.ts';

export class UnknownExchangeType implements ExchangeType {
  readonly name: string;

  constructor(name: string) {
    this.name = name;
  }

  createTable({ exchange }: TableContext): BindingTable {
    const fault = cannotRoute(exchange, 'not found');
    return { add: () => {}, remove: () => {}, match: (_routingKey, matches) => matches.fail(fault) };
  }

  checkBinding(): void {
    throw preconditionFailed(`exchange type '${this.name}' not found`);
  }
}

/** Returns the refusal for publishing to an exchange of an unknown type, or null if the type is known. */
export function unknownTypeRefusal({ type, definition }: Exchange): Refusal | null {
  return type instanceof UnknownExchangeType ? preconditionFailed(cannotRoute(definition, 'not found')) : null;
}
