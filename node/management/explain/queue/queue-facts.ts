/**
 * Collects the state of a queue for `explain queue`: from the metadata, from its leader, and from the cluster.
 */
import type { PolicyDefinition, QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import type { EffectivePolicy, PolicySubject } from '../../../../cluster/metadata/policy-match.ts';
import type { Cell } from '../../../admin/operations.ts';
import { lookup, queueArguments } from '../../../broker/queue/arguments.ts';
import { ExaminedPolicy } from '../policy/policy-verdict.ts';
import type { ConsumerState, PolicyVerdict, QueueNumbers } from './queue-state.ts';

export const numberColumns = [
  'messages_ready',
  'messages_unacknowledged',
  'message_bytes_ready',
  'state',
  'total_published',
  'total_acknowledged',
  'total_expired',
  'total_dropped',
  'total_dead_lettered',
  'total_dead_letters_lost',
] as const;

export const consumerStateColumns = [
  'consumer_tag',
  'connection',
  'user',
  'ack_required',
  'active',
  'prefetch_count',
  'messages_unacknowledged',
  'oldest_unacknowledged_ms',
  'consumer_timeout',
  'accepts_messages',
] as const;

/** @param cells in the order of `numberColumns`. Columns that an older release does not know are null. */
export function numbersOf(cells: readonly Cell[]): QueueNumbers {
  const [ready, unsettled, readyBytes, state, published, ...rest] = cells;
  const [acknowledged, expired, dropped, deadLettered, deadLettersLost] = rest.map(numberOf);
  const totals = {
    published: numberOf(published),
    acknowledged: acknowledged ?? 0,
    expired: expired ?? 0,
    dropped: dropped ?? 0,
    deadLettered: deadLettered ?? 0,
    deadLettersLost: deadLettersLost ?? 0,
  };
  return {
    ready: numberOf(ready),
    unsettled: numberOf(unsettled),
    readyBytes: numberOf(readyBytes),
    state: String(state),
    totals: typeof published === 'number' ? totals : null,
  };
}

/** @param cells in the order of `consumerStateColumns` */
export function consumerOf(cells: readonly Cell[]): ConsumerState {
  const [consumerTag, connection, user, isAckRequired, isActive, prefetch, unsettled, oldestMs, timeoutMs, isOpen] =
    cells;
  return {
    consumerTag: String(consumerTag),
    connection: typeof connection === 'string' ? connection : 'unknown',
    user: typeof user === 'string' ? user : '',
    isAutoAck: isAckRequired === false,
    isActive: isActive !== false,
    prefetch: numberOf(prefetch),
    unsettled: numberOf(unsettled),
    oldestMs: typeof oldestMs === 'number' ? oldestMs : null,
    timeoutMs: numberOf(timeoutMs),
    isOpen: isOpen !== false,
  };
}

function numberOf(cell: Cell | undefined): number {
  return typeof cell === 'number' ? cell : 0;
}

/** Returns for each argument that has a value where the value in force comes from. */
export function originsOf(queue: QueueDefinition, policies: EffectivePolicy): Readonly<Record<string, string>> {
  const origins: Record<string, string> = {};
  for (const { name, policyKey, kind } of queueArguments) {
    const argument = lookup(queue.arguments, name);
    const fromPolicy = policyKey === null ? undefined : policies.definition[policyKey];
    const own = argument !== null && 'v' in argument ? argument.v : undefined;
    if (own === undefined && fromPolicy === undefined) continue;
    const isOwn =
      fromPolicy === undefined || (own !== undefined && (kind !== 'number' || Number(own) <= Number(fromPolicy)));
    origins[name] = isOwn ? `argument ${name}` : policyText(policies, policyKey ?? '', fromPolicy);
  }
  return origins;
}

function policyText({ policy, operatorPolicy }: EffectivePolicy, key: string, value: unknown): string {
  const isOperators = operatorPolicy !== null && operatorPolicy.definition[key] === value;
  const isUsers = policy !== null && policy.definition[key] === value;
  if (isOperators && !isUsers) return `${key} of operator policy '${operatorPolicy.name}'`;
  return `${key} of policy '${policy?.name ?? ''}'`;
}

/** Says of each policy of a vhost whether it applies to the object, and if not, why. */
export function verdictsOf(
  subject: PolicySubject,
  effective: EffectivePolicy,
  policies: Iterable<PolicyDefinition>,
  operatorPolicies: Iterable<PolicyDefinition>,
): readonly PolicyVerdict[] {
  const judge = (policy: PolicyDefinition, winner: PolicyDefinition | null, isOperator: boolean): PolicyVerdict => {
    const examined = new ExaminedPolicy(policy);
    const miss = examined.missOf(subject, winner);
    return { name: policy.name, isOperator, whyNot: miss === null ? null : examined.describe(miss, winner) };
  };
  return [
    ...[...policies].map((policy) => judge(policy, effective.policy, false)),
    ...[...operatorPolicies].map((policy) => judge(policy, effective.operatorPolicy, true)),
  ];
}
