/**
 * The type of a habit, and the steps that habits share. A habit plans queues and programs, with sizes from the seed. It has
 * no checks of its own: the ledger judges all lives by the same rules.
 */
import type { Random } from '../../fuzz/core/random.ts';
import type { JobQueue } from './job-ledger.ts';
import type { LimitName } from './sizes.ts';
import { Worker } from './tenants.ts';
import type { Replicas, WaitWorld } from './wait-world.ts';

export interface Habit {
  /** The resource that it fills. Null: it needs few bytes, so it may be added to a life with another habit. */
  readonly fills: 'disk' | 'memory' | null;
  /** The limits that it reaches. Its lives always shrink them. */
  readonly limits?: readonly LimitName[];
  /** The limits whose proportion to its jobs matters. No life shrinks them further. */
  readonly sizes?: Partial<Record<LimitName, number>>;
  /** The deliveries or groups that a queue of the bystander needs at once. Absent: one. */
  readonly bystanderCount?: number;
  /** Absent: 1 or 3. */
  readonly nodeCount?: number;
  /** Absent: any. */
  readonly replicas?: readonly Replicas[];
  /** @param isShort false in a life without a shortage. A habit then leaves out the one that it causes itself */
  plan(world: WaitWorld, random: Random, isShort: boolean): void;
}

export const times = <T>(count: number, make: () => T): T[] => Array.from({ length: count }, make);

/** Sends the dead letters of `source` to `targets`. With several, a job keeps its routing key. */
export function link(source: JobQueue, ...targets: JobQueue[]): void {
  const key = targets.length === 1 && { 'dead-letter-routing-key': targets[0]!.name };
  source.policy = { ...source.policy, 'dead-letter-exchange': '', ...key };
  source.targets.push(...targets);
}

/** Plans a queue with a worker that acknowledges everything. */
export function served(world: WaitWorld, name: string, policy = {}, vhost = '/'): JobQueue {
  const queue = world.addQueue(name, policy, vhost);
  new Worker(world, queue);
  return queue;
}
