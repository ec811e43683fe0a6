/**
 * The policy for damage that a start finds. Normally, the start fails with a message that names the damage. If the
 * operator has accepted the loss, the same message is reported and the start continues.
 */
import { DamageError, type Remedy } from './key-value.ts';

export interface DamagePolicy {
  /** Continue although synced data is missing (--accept-damage). */
  readonly acceptDamage: boolean;
  /**
   * Called for each accepted loss.
   * @param queueId the queue that has lost something; null if it is unknown
   */
  onLoss(text: string, queueId: number | null): void;
}

/**
 * Reports damage.
 * @throws DamageError unless damage is accepted
 */
export function reportDamage(policy: DamagePolicy, text: string, remedy: Remedy = 'accept'): void {
  if (!policy.acceptDamage || remedy === 'restore') throw new DamageError(text, { remedy });
  policy.onLoss(text, null);
}

/** Returns what lost writes of a database mean for users. @param database its name or path */
export function lossEffect(database: string): string {
  return database.endsWith('raft')
    ? 'changes of users, queues and other definitions may be lost'
    : 'confirmed messages may be lost';
}

/** Returns the error for damage that can't be accepted, because a node can't start without the data. */
export function fatalDamage(text: string): DamageError {
  return new DamageError(text, { remedy: 'restore' });
}
