/** Translates the broker's refusals into the error conditions of AMQP 1.0. */
import { Amqp10Error, type Condition } from '../../../proto/amqp10/errors.ts';
import { Refusal, type RefusalKind } from '../../broker/base/refusal.ts';

const CONDITIONS: Readonly<Record<RefusalKind, Condition>> = {
  'not-found': 'not-found',
  'access-refused': 'unauthorized-access',
  'precondition-failed': 'precondition-failed',
  'resource-locked': 'resource-locked',
  'not-allowed': 'not-allowed',
  'not-implemented': 'not-implemented',
  'command-invalid': 'invalid-field',
  'limit-reached': 'resource-limit-exceeded',
  unavailable: 'internal-error',
  'internal-error': 'internal-error',
};

/** Returns a mistake of the client or a refusal as an Amqp10Error. Any other error is a bug and is thrown again. */
export function expectedError(error: unknown): Amqp10Error {
  if (error instanceof Amqp10Error) return error;
  if (error instanceof Refusal) return new Amqp10Error(CONDITIONS[error.kind], error.message);
  throw error;
}
