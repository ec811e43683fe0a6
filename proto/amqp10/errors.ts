/**
 * Errors as AMQP 1.0 reports them: a condition and a description.
 *
 * Source: AMQP 1.0, 2.8.14 to 2.8.18.
 */

/** A condition without the prefix `amqp:`. */
export type Condition =
  | 'decode-error'
  | 'frame-size-too-small'
  | 'illegal-state'
  | 'internal-error'
  | 'invalid-field'
  | 'not-allowed'
  | 'not-found'
  | 'not-implemented'
  | 'precondition-failed'
  | 'resource-deleted'
  | 'resource-limit-exceeded'
  | 'resource-locked'
  | 'unauthorized-access'
  | 'connection:forced'
  | 'connection:framing-error'
  | 'link:detach-forced'
  | 'link:message-size-exceeded'
  | 'link:transfer-limit-exceeded'
  | 'session:handle-in-use'
  | 'session:unattached-handle'
  | 'session:window-violation';

/** A mistake of the client, or a refusal. It ends the link, session or connection that catches it. */
export class Amqp10Error extends Error {
  readonly condition: Condition;

  constructor(condition: Condition, description: string) {
    super(description);
    this.name = 'Amqp10Error';
    this.condition = condition;
  }
}

export function decodeError(description: string): Amqp10Error {
  return new Amqp10Error('decode-error', description);
}
