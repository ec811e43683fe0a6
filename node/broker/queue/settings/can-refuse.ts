/**
 * Says whether a queue can refuse a publish. Every reason for a refusal must be named here.
 *
 * A log records only accepted publishes. So the next leader of such a queue must not conclude from a later sequence that
 * an earlier publish was accepted: it would confirm a message that no replica has. Source: replication rules 20 and 60.
 */
import type { QueueSettings } from './arguments.ts';

/** The length limits are not asked, because internal queues set only the overflow and then refuse by `admit`. */
export function canRefusePublishes({ overflow, isDeduplicated }: QueueSettings): boolean {
  return overflow !== 'drop-head' || isDeduplicated;
}
