/**
 * Explains a queue: why its messages are not delivered, not stored, or gone. Each rule looks at one situation.
 * In: the state of the queue. Out: findings. Pure.
 */

import { queueText } from '../../../../proto/base/text/resource-text.ts';
import { count, names } from '../../../base/words.ts';
import { awaitedReplicas } from '../../objects/replica-rows.ts';
import { explainAlarms } from '../explain-alarms.ts';
import { type Explanation, explanationOf, type Finding, problem, warning } from '../finding.ts';
import { synchronise } from '../fixes.ts';
import { explainConsumers } from './explain-consumers.ts';
import { describeReplica } from './explain-copies.ts';
import { explainDrops, totals } from './explain-drops.ts';
import { explainLimits } from './explain-limits.ts';
import { explainPermission, explainPolicies } from './explain-policies.ts';
import { sessionDown } from './explain-session.ts';
import { explainStream } from './explain-stream.ts';
import { explainWork } from './explain-work.ts';
import type { QueueState } from './queue-state.ts';

export function explainQueue(queue: QueueState): Explanation {
  const { retention, missingCopies } = queue;
  // A new leader does not answer before it has enough replicas.
  const isWaiting = missingCopies.some(({ code }) => code === 'minority');
  const isFrozen = isWaiting && queue.type === 'quorum';
  const findings = [
    definition(queue),
    queue.numbers === null && !isWaiting ? availability(queue) : null,
    ...missingCopies,
    confirmsWaiting(queue),
    ...(retention === undefined
      ? [
          ...explainWork(queue),
          ...(isFrozen ? [] : explainConsumers(queue)),
          ...explainLimits(queue),
          ...explainDrops(queue),
        ]
      : explainStream(queue, retention)),
    throttled(queue),
    ...replicas(queue),
    explainAlarms(queue.alarms, isFrozen),
    explainPermission(queue),
    retention === undefined ? totals(queue) : null,
    explainPolicies(queue.policies),
  ];
  return explanationOf(queueText(queue), findings);
}

function definition({ definitionProblem }: QueueState): Finding | null {
  if (definitionProblem === null) return null;
  const text = 'The definition of the queue is invalid. Clients cannot declare it again with the same arguments.';
  const advice = 'Delete the queue and declare it with valid arguments.';
  return problem('invalid-definition', text, [definitionProblem], advice);
}

/** Explains a queue whose leader is missing or does not answer. */
export function availability({
  name,
  type,
  leader,
  replicas,
}: Pick<QueueState, 'name' | 'type' | 'leader' | 'replicas'>): Finding {
  const holders = replicas.length === 0 ? [] : [`replicas on ${names(replicas.map(({ nodeName }) => nodeName))}`];
  if (leader === null) {
    const synced = replicas.filter(({ isInSync }) => isInSync).map(({ nodeName }) => nodeName);
    const text = 'The queue has no leader: it cannot take or deliver messages.';
    const advice =
      synced.length === 0
        ? 'Bring back the nodes that have replicas of it.'
        : `Bring back one of the nodes that have all of its messages: ${names(synced)}.`;
    return problem('no-leader', text, holders, advice);
  }
  const ofSession = replicas.length > 1 ? null : sessionDown(name, leader);
  if (ofSession !== null) return ofSession;
  const text = `The node that leads the queue, '${leader}', does not answer: the queue cannot take or deliver messages.`;
  const remedy = type === 'stream' ? 'add_replica' : 'the policy key ha-mode or the type quorum';
  const advice =
    replicas.length > 1
      ? 'Another replica takes over within seconds if it has all messages. Otherwise, bring the node back.'
      : `Bring the node back. To survive the loss of a node, give the queue replicas with ${remedy}.`;
  return problem('leader-down', text, holders, advice);
}

function confirmsWaiting({ replicas: all, numbers }: QueueState): Finding | null {
  const awaited = awaitedReplicas(all);
  if (awaited.length === 0 || numbers === null || numbers.state === 'minority') return null;
  return problem(
    'confirms-waiting',
    `The queue takes messages but does not confirm them: it waits for ${names(awaited)}.`,
    all.map(describeReplica),
    `Bring back ${names(awaited)}, or repair the network.`,
  );
}

function replicas({ vhost, name, replicas: all, numbers, isSyncStopped }: QueueState): (Finding | null)[] {
  const evidence = all.map(describeReplica);
  const missing = all.filter(({ isRunning }) => !isRunning).map(({ nodeName }) => nodeName);
  const filling = all.filter(({ isInSync, isRunning }) => !isInSync && isRunning).map(({ nodeName }) => nodeName);
  const isSingle = all.length > 1 && all.filter(({ isInSync }) => isInSync).length === 1;
  return [
    !isSingle || numbers === null || numbers.state === 'minority'
      ? null
      : warning(
          'one-copy',
          'Only the copy of the leader counts: the queue confirms messages that no other replica has.',
          evidence,
          'Do not stop the leader until another replica has all messages.',
        ),
    missing.length === 0 || numbers === null
      ? null
      : warning(
          'replicas-missing',
          `${missing.length} of ${count(all.length, 'replica')} of the queue ${missing.length === 1 ? 'is on a node that does' : 'are on nodes that do'} not run: ${names(missing)}.`,
          evidence,
          'Bring back these nodes, or remove them with forget_cluster_node if they are lost.',
        ),
    filling.length === 0
      ? null
      : warning(
          'replicas-filling',
          isSyncStopped
            ? `The replicas on ${names(filling)} lack messages, and their synchronisation was cancelled.`
            : `The replicas on ${names(filling)} do not have all messages yet.`,
          numbers === null ? evidence : [`state ${numbers.state}`, ...evidence],
          isSyncStopped
            ? 'Run sync_queue.'
            : 'Do not stop the leader until they are synchronised. Check with list_queues name state.',
          isSyncStopped || numbers?.state === 'unsynchronised' ? [synchronise(vhost, name)] : [],
        ),
  ];
}

function throttled({ numbers }: QueueState): Finding | null {
  if (numbers?.state !== 'flow') return null;
  const text = 'Publishers of the queue are throttled: messages arrive faster than they are stored.';
  return warning('publishers-paused', text, [], 'Check the disk of the leader. Publishers continue by themselves.');
}
