/**
 * Checks conditions that our own code guarantees. If one does not hold, that is a bug. Never use these functions for
 * input from a client, another node or the disk.
 *
 *   invariant(...)                    going on could lose data: the process ends, and recovers from its disk
 *   queueInvariant(queue, ...)        only one queue is affected: it is reported, and the node goes on
 *   if (isChecking) invariant(...)    the check is costly, so it runs only in tests
 *
 * In tests, every violation throws. A text is evaluated before the call, so it must be a constant on hot paths.
 *
 * Source: docs/internals/hacking.md, "Assertions".
 */

/** True in the tests, the simulator, the fuzzer and chaos runs, and in the nodes that they start. */
export const isChecking = process.env['WARREN_TEST_CHECKS'] === '1';

/** Begins the message of every violation. */
export const VIOLATION_PREFIX = 'invariant violated: ';

/** Thrown when a condition that our own code guarantees does not hold. */
export class InvariantViolation extends Error {
  constructor(text: string) {
    super(VIOLATION_PREFIX + text);
    this.name = 'InvariantViolation';
  }
}

/** A queue, or a part that works for one. */
export interface CheckedQueue {
  /** Reports a violation. It must not change the queue inside this call. */
  onViolation(text: string): void;
}

/** @throws InvariantViolation if `condition` is false */
export function invariant(condition: boolean, text: string): asserts condition {
  if (!condition) throw new InvariantViolation(text);
}

/** Returns in production even if `condition` is false, so the caller must be able to go on. */
export function queueInvariant(queue: CheckedQueue, condition: boolean, text: string): void {
  if (condition) return;
  if (isChecking) throw new InvariantViolation(text);
  queue.onViolation(text);
}
