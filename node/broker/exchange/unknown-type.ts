/**
 * A placeholder for an exchange type that this node does not know. Definitions imported by an earlier release may
 * contain any type, for example `x-delayed-message`. Such an exchange is listed and can be deleted. It routes nothing,
 * and clients that publish to it or bind it are refused.
 *
 * Source: RabbitMQ's rabbit_exchange_type_invalid.
 */
import type { ExchangeDefinition } from '../../../cluster/metadata/definitions.ts';
import { Refusal } from '../refusal.ts';
import type { BindingTable, Exchange, ExchangeType } from './exchange.ts';

const NO_ROUTES: BindingTable = { add: () => {}, remove: () => {}, match: () => {} };

export class UnknownExchangeType implements ExchangeType {
  readonly name: string;
  readonly hasTopicPermissions = false;

  constructor(name: string) {
    this.name = name;
  }

  createTable(): BindingTable {
    return NO_ROUTES;
  }

  checkBinding(): void {
    throw new Refusal('precondition-failed', `exchange type '${this.name}' not found`);
  }
}

/** Returns the refusal for publishing to an exchange of an unknown type, or null if the type is known. */
export function unknownTypeRefusal({ type, definition }: Exchange): Refusal | null {
  if (!(type instanceof UnknownExchangeType)) return null;
  const { name, vhost }: ExchangeDefinition = definition;
  const text = `cannot route message through exchange '${name}' in vhost '${vhost}': exchange type '${type.name}' not found`;
  return new Refusal('precondition-failed', text);
}
