/**
 * The reason why the broker refused a request, independent of the protocol.
 *
 * Each protocol translates the kind: `access-refused` is 403 in AMQP 0-9-1, for example. The message is RabbitMQ's text
 * without its prefix ("PRECONDITION_FAILED - ").
 */
export type RefusalKind =
  | 'not-found'
  | 'access-refused'
  | 'precondition-failed'
  | 'resource-locked'
  | 'not-allowed'
  | 'not-implemented'
  | 'command-invalid'
  | 'limit-reached'
  | 'unavailable'
  | 'internal-error';

/** An expected answer to a client, not a fault of the node. The publish path returns it instead of throwing it. */
export class Refusal extends Error {
  readonly kind: RefusalKind;

  constructor(kind: RefusalKind, reason: string) {
    super(reason);
    this.name = 'Refusal';
    this.kind = kind;
  }
}

export function preconditionFailed(reason: string): Refusal {
  return new Refusal('precondition-failed', reason);
}
