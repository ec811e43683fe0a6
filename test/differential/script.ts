/**
 * A differential script: a list of steps that two connections with two channels each execute one after the
 * other.
 *
 * Scripts use short names (q1 to q4, x1 to x4). The player adds a prefix to them, so that scripts on the same
 * broker do not affect each other, and removes it from the answers.
 */
import type { FieldInputs, PropertyInputs } from '../support/raw-client/method-codec.ts';

/** The connection (0 or 1) and its channel (1 or 2). Both are opened if necessary. */
export interface Place {
  readonly connection: number;
  readonly channel: number;
}

export type SettleMethod = 'basic.ack' | 'basic.nack' | 'basic.reject';

export type Step =
  | { readonly kind: 'method'; readonly at: Place; readonly name: string; readonly fields: FieldInputs }
  | PublishStep
  | SettleStep
  /** Acknowledges the deliveries of a channel one by one, until no more arrive. It is the last step. */
  | { readonly kind: 'work'; readonly at: Place }
  /** Sends malformed frames, see malformed.ts. */
  | { readonly kind: 'malformed'; readonly at: Place; readonly name: string }
  /** Closes the socket without connection.close. */
  | { readonly kind: 'drop'; readonly connection: number }
  /** Closes the connection with connection.close. */
  | { readonly kind: 'goodbye'; readonly connection: number };

export interface PublishStep {
  readonly kind: 'publish';
  readonly at: Place;
  readonly exchange: string;
  readonly routingKey: string;
  readonly mandatory: boolean;
  readonly immediate: boolean;
  readonly properties: PropertyInputs;
  /** The body is the number of the message, padded to this length. */
  readonly bodyBytes: number;
  /** Number of times that the message is published in a row. */
  readonly times: number;
}

export interface SettleStep {
  readonly kind: 'settle';
  readonly at: Place;
  readonly method: SettleMethod;
  /** Index of the unsettled delivery on the channel, from the oldest; null for a tag that was never used. */
  readonly pick: number | null;
  readonly multiple: boolean;
  readonly requeue: boolean;
}

export type Script = readonly Step[];

/** All short times to live have this value, so that scripts with one can be recognised. */
export const SHORT_TTL_MS = 13;

/**
 * A consumer starves if its message waits for this many deliveries to the other consumers of its channel. RabbitMQ lets
 * the queues race for a free slot, so the exact order cannot be compared.
 */
export const STARVED_AFTER = 50;

const SHORT_NAME = /^[qx][1-4]$/;

/** Adds `prefix` to every short name in the strings of a step, at any depth. */
export function withPrefix<T>(value: T, prefix: string): T;
export function withPrefix(value: unknown, prefix: string): unknown {
  if (typeof value === 'string') return SHORT_NAME.test(value) ? prefix + value : value;
  if (Array.isArray(value)) return value.map((item: unknown) => withPrefix(item, prefix));
  if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return value;
  const copy: unknown = Object.create(Object.getPrototypeOf(value));
  return Object.assign(
    copy ?? {},
    ...Object.entries(value).map(([key, item]) => ({ [key]: withPrefix(item, prefix) })),
  );
}
