/**
 * Records since when the `message-ttl` of a policy applies. Messages that were in a queue before expire one TTL after
 * that moment, whichever node leads the queue then.
 *
 * The node that proposes a policy adds the time to it. Earlier releases store the field and ignore it, so it needs no
 * feature. Pure.
 */
import type { Command } from './commands.ts';
import { type PolicyDefinition, rowKey } from './definitions.ts';
import type { EffectivePolicy } from './policy-match.ts';

/** The key under which a queue finds the time among the settings of its policy. */
export const TTL_SINCE_KEY = 'message-ttl-since';

interface Policies {
  get(table: 'policies' | 'operatorPolicies', key: string): PolicyDefinition | null;
}

/** Returns the command with the time in all its policies that have a TTL. @param nowMs message time */
export function withTtlTimes(command: Command, stored: Policies, nowMs: number): Command {
  if (command.type === 'batch' || command.type === 'batch-part') {
    return { ...command, commands: command.commands.map((inner) => withTtlTimes(inner, stored, nowMs)) };
  }
  if (command.type !== 'put-policy' || ttlOf(command.policy) === undefined) return command;
  const { policy, isOperator } = command;
  const before = stored.get(isOperator ? 'operatorPolicies' : 'policies', rowKey(policy.vhost, policy.name));
  // Definitions are often imported at every start, which must not postpone the expiry.
  const ttlSinceMs = before !== null && hasSameEffect(before, policy) ? before.ttlSinceMs : nowMs;
  return ttlSinceMs === undefined ? command : { ...command, policy: { ...policy, ttlSinceMs } };
}

/** Returns the merged settings, with the time of the policy that provides the TTL. */
export function settingsWithTtlTime(matched: EffectivePolicy): EffectivePolicy['definition'] {
  const { policy, operatorPolicy, definition } = matched;
  const ttlMs = definition['message-ttl'];
  if (ttlMs === undefined) return definition;
  const times = [policy, operatorPolicy].flatMap((one) =>
    one !== null && ttlOf(one) === ttlMs ? (one.ttlSinceMs ?? []) : [],
  );
  return times.length === 0 ? definition : { ...definition, [TTL_SINCE_KEY]: Math.min(...times) };
}

/** Returns whether both give the same TTL to the same queues. */
function hasSameEffect(a: PolicyDefinition, b: PolicyDefinition): boolean {
  return ttlOf(a) === ttlOf(b) && a.pattern === b.pattern && a.applyTo === b.applyTo && a.priority === b.priority;
}

function ttlOf(policy: PolicyDefinition): unknown {
  return policy.definition['message-ttl'];
}
