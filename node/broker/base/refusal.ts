/**
 * The reason why the broker refused a request, independent of the protocol.
 *
 * Each protocol translates the kind: `access-refused` is 403 in AMQP 0-9-1, for example. The message is RabbitMQ's text
 * without its prefix ("PRECONDITION_FAILED - ").
 */
import { UNANSWERED_TEXT } from '../../access/access.ts';

const REFUSAL_KINDS = [
  'not-found',
  'access-refused',
  'precondition-failed',
  'resource-locked',
  'not-allowed',
  'not-implemented',
  'command-invalid',
  'limit-reached',
  'unavailable',
  'internal-error',
] as const;

export type RefusalKind = (typeof REFUSAL_KINDS)[number];

/** An expected answer to a client, not a fault of the node. The publish path returns it instead of throwing it. */
export class Refusal extends Error {
  readonly kind: RefusalKind;

  constructor(kind: RefusalKind, reason: string) {
    super(reason);
    this.name = 'Refusal';
    this.kind = kind;
  }
}

/** Refuses to delete a queue with `if-unused` or `if-empty`. */
export class UnmetCondition extends Refusal {
  readonly state: 'in use' | 'not empty';

  constructor(subject: string, state: UnmetCondition['state']) {
    super('precondition-failed', `${subject} ${state}`);
    this.state = state;
  }
}

/** Call it directly after the check of `rights` that has denied the permission. */
export function accessRefused(rights: { readonly isUnanswered?: boolean }, reason: string): Refusal {
  if (rights.isUnanswered === true) return new Refusal('unavailable', UNANSWERED_TEXT);
  return new Refusal('access-refused', reason);
}

export function preconditionFailed(reason: string): Refusal {
  return new Refusal('precondition-failed', reason);
}

/** Reads a kind that another node has sent. A later release may have more kinds; these fail only the request. */
export function refusalKindOf(value: unknown): RefusalKind {
  return REFUSAL_KINDS.find((kind) => kind === value) ?? 'precondition-failed';
}
