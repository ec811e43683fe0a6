/**
 * Checks conditions that our own code guarantees. If one does not hold, that is a bug: the process must stop
 * and restart, and never log the error and continue.
 */

/** Thrown when a condition that our own code guarantees does not hold. */
export class InvariantViolation extends Error {
  constructor(text: string) {
    super(`invariant violated: ${text}`);
    this.name = 'InvariantViolation';
  }
}

/**
 * @throws InvariantViolation if `condition` is false. On hot paths, pass a constant `text`, because it is
 *   evaluated before the call.
 */
export function invariant(condition: boolean, text: string): asserts condition {
  if (!condition) throw new InvariantViolation(text);
}
