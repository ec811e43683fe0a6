/** The path of a message, as part of an explanation. Types only; `route/` computes it. */
import type { BindingDefinition } from '../../../cluster/metadata/definitions.ts';

export interface StepBinding {
  readonly kind: 'queue' | 'exchange';
  readonly destination: string;
  readonly routingKey: string;
}

/** A queue that a message reaches through the bindings, but that does not take it. */
export type ClosedQueue = { readonly name: string; readonly state: 'full' | 'down' };

export interface RouteStep {
  readonly exchange: string;
  readonly type: string;
  /** The first bindings that match. */
  readonly bindings: readonly StepBinding[];
  readonly matchCount: number;
  /** The bindings that would match, if they were not suspended. */
  readonly suspended: readonly BindingDefinition[];
  /** The bindings that match, but whose user loses the key to `owner`, who has a longer name. */
  readonly separated: readonly { readonly binding: BindingDefinition; readonly owner: string }[];
  /** Bindings of the exchange, whether they match or not. */
  readonly boundCount: number;
  /** The alternate exchange, if no binding matches and there is one. */
  readonly alternate: string | null;
  readonly isAlternateMissing: boolean;
  /**
   * What the exchange stores for its task. With `message`, the step shows where the task would publish it. It is
   * `unless-mandatory` if that leads to no queue, so that a mandatory message is returned instead.
   */
  readonly stored: 'message' | 'unless-mandatory' | 'copy' | null;
  /** True if the task chooses among the bindings without the table, so that the further route is not known. */
  readonly isLeftToTask: boolean;
}

export interface RouteWalk {
  readonly steps: readonly RouteStep[];
  /** Names of the queues that get the message, each once. */
  readonly queues: readonly string[];
  /** True if an exchange chooses at random. `queues` then has all candidates. */
  readonly isRandom: boolean;
  /** Why an exchange cannot route the message, or null. With a fault, no queue gets it. */
  readonly fault: string | null;
  /** True if `fault` is a mistake of the publisher. */
  readonly isRefused: boolean;
}

export interface DeadLetterWalk {
  readonly queue: string;
  readonly exchange: string;
  readonly routingKey: string;
  /** It has no steps if the exchange does not exist. */
  readonly walk: RouteWalk;
}
