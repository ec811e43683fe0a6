/**
 * Collects the state of a queue for `explain queue`: from the metadata, from its leader, and from the cluster.
 */

import type { PolicyDefinition, QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import { nodeNameOf } from '../../../../cluster/metadata/node-names.ts';
import type { EffectivePolicy, PolicySubject } from '../../../../cluster/metadata/policy-match.ts';
import type { MetadataView } from '../../../../cluster/metadata-client.ts';
import { findField } from '../../../../proto/amqp091/field-table.ts';
import { isObject } from '../../../../proto/base/text/json.ts';
import type { LoanWait } from '../../../broker/base/loans.ts';
import type { TakenStatus } from '../../../broker/queue/inspection/backlog-figures.ts';
import type { LiveQueue } from '../../../broker/queue/live-queue.ts';
import type { RequeueLoop, WorkStatus } from '../../../broker/queue/queue.ts';
import { queueArguments, streamSettings } from '../../../broker/queue/settings/arguments.ts';
import { queueProblem } from '../../../broker/topology/definition-problems.ts';
import type { Vhost } from '../../../broker/topology/vhost.ts';
import { staleForMs } from '../../mqtt-sessions.ts';
import type { Fields } from '../../objects/cluster-survey.ts';
import { ExaminedPolicy } from '../../objects/policy-verdict.ts';
import { overridesArgument } from '../../objects/queue-settings.ts';
import { isMinority } from '../../objects/replica-rows.ts';
import type { Cell } from '../../table.ts';
import type { ExplainParts } from '../explain-parts.ts';
import type { Finding } from '../finding.ts';
import type { LimitPolicy } from '../fixes.ts';
import { deadLetterTarget } from './dead-letter-facts.ts';
import type { DeadLetterStores } from './dead-letter-stores.ts';
import { possibleLoss, tooFewCopies } from './explain-copies.ts';
import { explainZones } from './explain-zones.ts';
import type { ConsumerState, PolicyVerdict, QueueNumbers, QueueState } from './queue-state.ts';

export const numberColumns = [
  'messages_ready',
  'messages_unacknowledged',
  'message_bytes_ready',
  'oldest_ready_ms',
  'state',
  'total_published',
  'total_acknowledged',
  'total_expired',
  'total_dead_lettered',
  'total_dead_letters_lost',
  'total_recovered',
  'drops',
  'first_offset',
  'disk_bytes',
  'requeue_loop',
  'taken',
  'work',
  'dead_letters_wait_for',
  'dead_letters_waited_ms',
  'messages_dlx_stranded',
  'large_message_waits_for',
] as const;

export const consumerStateColumns = [
  'no_credit_ms',
  'stalled_ms',
  'progress_ms',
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
  'offset',
  'offset_lag',
] as const;

type NumberRow = Fields<(typeof numberColumns)[number]>;
type ConsumerRow = Fields<(typeof consumerStateColumns)[number]>;

/** The answers of a queue's leader. If there was none, `numbers` has no totals. */
export interface LeaderRows {
  readonly numbers: NumberRow;
  readonly consumers: readonly ConsumerRow[];
}

/** Returns the state of a queue without policy verdicts, alarms and permissions. */
export function queueStateOf(
  { view, policies, replicas, clock, time }: Pick<ExplainParts, 'view' | 'policies' | 'replicas' | 'clock' | 'time'>,
  vhost: Vhost,
  queue: LiveQueue,
  { numbers, consumers }: LeaderRows,
  stores: DeadLetterStores,
): QueueState {
  const { definition } = queue;
  const effective = policies.namesOfQueue(definition);
  const copies = replicas?.of(definition) ?? null;
  return {
    vhost: vhost.name,
    name: definition.name,
    type: definition.type,
    definitionProblem: queueProblem(definition),
    isPaused: definition.isPaused === true,
    staleForMs: staleForMs(view, definition, time.nowMs()),
    seesContent: false,
    wallMs: clock.wallMs(),
    leader: leaderNameOf(view, definition),
    numbers: numbers.total_published === null ? null : numbersOf(numbers),
    consumers: consumers.map(consumerOf),
    settings: queue.settings,
    ...(definition.type === 'stream' && { retention: streamSettings(definition, effective.definition) }),
    origins: originsOf(definition, effective),
    limitPolicies: ['max-length', 'max-length-bytes'].flatMap((key) => limitPolicyOf(definition, effective, key) ?? []),
    deadLetter: deadLetterTarget(vhost, queue),
    isDeadLetterStore: stores.has(queue),
    replicas: copies?.rows ?? [],
    isSyncStopped: copies?.isSyncStopped ?? false,
    missingCopies: missingCopiesOf({ view, policies, replicas }, definition),
    policies: [],
    alarms: [],
    permission: null,
  };
}

export function missingCopiesOf(
  parts: Pick<ExplainParts, 'view' | 'policies' | 'replicas'>,
  queue: QueueDefinition,
): Finding[] {
  const replicas = parts.replicas?.of(queue) ?? null;
  const isStopped = replicas !== null && isMinority(replicas);
  const tooFew = isStopped ? tooFewCopies(queue, replicas, parts.policies.namesOfQueue(queue)) : null;
  const zones = explainZones(queue, () => parts.policies.namesOfQueue(queue).definition, [...parts.view.rows('nodes')]);
  return [tooFew, possibleLoss(queue), zones].filter((finding) => finding !== null);
}

export function leaderNameOf(view: MetadataView, { leader }: QueueDefinition): string | null {
  return leader === '' ? null : nodeNameOf(view, leader);
}

/**
 * Proposes to double a limit. The proposal is capped, because the lowest limit of argument, policy and operator policy
 * applies.
 */
function limitPolicyOf(queue: QueueDefinition, policies: EffectivePolicy, key: string): LimitPolicy | null {
  const argument = findField(queue.arguments, `x-${key}`);
  const declared = argument !== null && 'v' in argument ? Number(argument.v) : Infinity;
  const users = Number(policies.policy?.definition[key] ?? Infinity);
  const operators = Number(policies.operatorPolicy?.definition[key] ?? Infinity);
  const isOperator = operators < users;
  const policy = isOperator ? policies.operatorPolicy : policies.policy;
  const current = Math.min(users, operators);
  const raised = Math.min(2 * current, Math.max(users, operators), declared);
  return policy !== null && raised > current ? { policy, isOperator, key, raised } : null;
}

function numbersOf(row: NumberRow): QueueNumbers {
  const { drops, taken, work, requeue_loop: loop, dead_letters_wait_for: deadLettersWaitFor } = row;
  const { oldest_ready_ms: oldestReadyMs, first_offset: firstOffset, large_message_waits_for: loan } = row;
  const totals = {
    published: Number(row.total_published),
    acknowledged: Number(row.total_acknowledged),
    expired: Number(row.total_expired),
    deadLettered: Number(row.total_dead_lettered),
    deadLettersLost: Number(row.total_dead_letters_lost),
    ...(isObject(drops) && { recovered: Number(row.total_recovered), drops }),
  };
  return {
    ready: Number(row.messages_ready),
    unsettled: Number(row.messages_unacknowledged),
    readyBytes: Number(row.message_bytes_ready),
    ...(typeof oldestReadyMs === 'number' && { oldestReadyMs }),
    ...(typeof firstOffset === 'number' && { stream: { firstOffset, diskBytes: Number(row.disk_bytes) } }),
    ...(isObject(loop) && { requeueLoop: loop as RequeueLoop }), // the leader has written it with this type
    ...(isObject(taken) && { taken: taken as TakenStatus }), // the same
    ...(isObject(work) && { work: work as WorkStatus }), // the same
    ...(typeof deadLettersWaitFor === 'string' && { deadLettersWaitFor }),
    ...(typeof row.dead_letters_waited_ms === 'number' && { deadLettersWaitedMs: row.dead_letters_waited_ms }),
    ...(Number(row.messages_dlx_stranded) > 0 && { strandedLetters: Number(row.messages_dlx_stranded) }),
    ...(isObject(loan) && { loanWait: loan as LoanWait }), // the same
    state: String(row.state),
    totals,
  };
}

function consumerOf(row: ConsumerRow): ConsumerState {
  return {
    consumerTag: String(row.consumer_tag),
    connection: String(row.connection ?? 'unknown'),
    user: String(row.user ?? ''),
    isAutoAck: row.ack_required === false,
    isActive: row.active !== false,
    prefetch: Number(row.prefetch_count),
    unsettled: Number(row.messages_unacknowledged),
    oldestMs: numberOf(row.oldest_unacknowledged_ms),
    timeoutMs: Number(row.consumer_timeout),
    isOpen: row.accepts_messages !== false,
    noCreditMs: numberOf(row.no_credit_ms),
    progressMs: numberOf(row.progress_ms),
    stalledMs: numberOf(row.stalled_ms),
    ...(typeof row.offset === 'number' && { stream: { offset: row.offset, lag: Number(row.offset_lag) } }),
  };
}

function numberOf(cell: Cell): number | null {
  return typeof cell === 'number' ? cell : null;
}

/** Returns the source of the effective value of each argument that is set. */
export function originsOf(queue: QueueDefinition, policies: EffectivePolicy): Readonly<Record<string, string>> {
  const origins: Record<string, string> = {};
  for (const { name, policyKey } of queueArguments) {
    const argument = findField(queue.arguments, name);
    const fromPolicy = policyKey === null ? undefined : policies.definition[policyKey];
    const own = argument !== null && 'v' in argument ? argument.v : undefined;
    if (own === undefined && fromPolicy === undefined) continue;
    const isOwn =
      fromPolicy === undefined || (own !== undefined && !overridesArgument(queue, policyKey ?? '', own, policies));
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

/** Returns a verdict for each policy of a vhost: whether it applies to the object, and if not, why. */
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
