/**
 * A live binding, and the unordered collection (`Bucket`) in which the exchange types of AMQP store bindings.
 *
 * Removal takes constant time: each binding stores its index in the bucket, and the last binding fills the gap.
 */
import type { BindingDefinition } from '../../../cluster/metadata/definitions.ts';
import { invariant } from '../../../proto/base/invariant.ts';
import type { QueueDestination } from '../topology/vhost.ts';
import type { Exchange } from './exchange.ts';

/** The target of a binding. */
export type Destination = QueueDestination | Exchange;

export class Binding {
  readonly definition: BindingDefinition;
  readonly source: Exchange;
  readonly destination: Destination;
  /** Index in its bucket, or -1 if it is in none. */
  bucketIndex: number;

  constructor(definition: BindingDefinition, source: Exchange, destination: Destination) {
    this.definition = definition;
    this.source = source;
    this.destination = destination;
    this.bucketIndex = -1;
  }
}

export class Bucket {
  readonly bindings: Binding[] = [];

  get size(): number {
    return this.bindings.length;
  }

  add(binding: Binding): void {
    invariant(binding.bucketIndex === -1, 'a binding is added to one bucket only');
    binding.bucketIndex = this.bindings.push(binding) - 1;
  }

  remove(binding: Binding): void {
    const index = binding.bucketIndex;
    invariant(this.bindings[index] === binding, 'a binding is removed from the bucket that holds it');
    const last = this.bindings.pop()!;
    if (last !== binding) {
      this.bindings[index] = last;
      last.bucketIndex = index;
    }
    binding.bucketIndex = -1;
  }
}
