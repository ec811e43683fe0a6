/**
 * Explains the copies that a queue lacks: too few replicas for a confirm, and a promotion that may have lost messages.
 * Both follow from the metadata, so they need no answer of the queue's leader. Pure.
 */
import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import type { EffectivePolicy } from '../../../../cluster/metadata/policy-match.ts';
import { names, shellWord } from '../../../base/words.ts';
import { hiddenMembers } from '../../hidden-values.ts';
import type { QueueReplicas, ReplicaRow } from '../../objects/replica-rows.ts';
import { type Finding, problem } from '../finding.ts';
import type { ReplicaState } from './queue-state.ts';

type Queue = Pick<QueueDefinition, 'vhost' | 'name' | 'type'>;
type Policies = Pick<EffectivePolicy, 'policy' | 'definition'>;

/** Explains a queue in the state `minority`. */
export function tooFewCopies(queue: Queue, { rows }: Pick<QueueReplicas, 'rows'>, policies: Policies): Finding {
  const down = rows.filter(({ isRunning }) => !isRunning).map(({ nodeName }) => nodeName);
  const filling = rows.filter((row) => row.isRunning && !row.isInSync).map(({ nodeName }) => nodeName);
  const lack = filling.length === 0 ? 'running' : 'complete';
  const mayBePair = queue.type === 'classic' && rows.length === 2 && down.length === 1;
  const catchingUp = `It continues by itself when the replicas on ${names(filling)} have caught up, which needs room on their disks.`;
  const advice = [
    ...(filling.length === 0 ? [] : [catchingUp]),
    ...(down.length === 0 ? [] : [`Bring back ${names(down)}.`]),
    ...(mayBePair ? ['If the consumers get no messages, they wait for that node too.'] : []),
    `To confirm with fewer copies, which another failure may destroy: ${forcing(queue, rows, policies)}`,
  ];
  const effect = queue.type === 'quorum' ? 'cannot confirm, deliver or purge them' : 'does not confirm them';
  const text = `Too few replicas are ${lack}: the queue takes messages but ${effect}.`;
  return problem('minority', text, rows.map(describeReplica), advice.join(' '));
}

/** Returns the commands after which the complete replicas are enough for a confirm. */
function forcing({ vhost, name, type }: Queue, rows: readonly ReplicaRow[], { policy, definition }: Policies): string {
  const spare = rows.filter((row) => !row.isLeader && !(row.isRunning && row.isInSync));
  if (type !== 'classic') {
    const command = type === 'stream' ? 'delete_replica' : 'delete_member';
    // Members go last, because the in-sync set may shrink only when the majority has become smaller.
    const ordered = spare.sort((a, b) => Number(isMember(a)) - Number(isMember(b)));
    return ordered.map(({ nodeName }) => commandLine(command, '-p', vhost, name, nodeName)).join(' && ');
  }
  // Only one policy applies to a queue, so the new one repeats the present keys. Sessions have replicas without any.
  const replicas = definition['ha-mode'] === undefined ? { 'ha-mode': 'exactly', 'ha-params': rows.length } : {};
  const keys = JSON.stringify({
    ...hiddenMembers(definition),
    ...replicas,
    'ha-min-in-sync': rows.length - spare.length,
  });
  const options = ['-p', vhost, '--priority', String((policy?.priority ?? 0) + 1), '--apply-to', 'queues'];
  const pattern = `^${name.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')}$`;
  return commandLine('set_policy', ...options, `force-${name}`, pattern, keys);
}

/** Returns the finding about a promotion that no operator has dismissed, or null. */
export function possibleLoss({ vhost, name, replication }: QueueDefinition): Finding | null {
  if (replication?.loss === undefined) return null;
  const { nodeName, epoch } = replication.loss;
  const dismissal = commandLine('dismiss_message_loss', '-p', vhost, '--queue', name);
  return problem(
    'messages-lost',
    `Confirmed messages may be lost: the replica on '${nodeName}' became the leader without being known to have them all.`,
    [`promoted in epoch ${epoch}`],
    `Have the applications publish missing messages again. To remove this finding: ${dismissal}`,
  );
}

export function describeReplica({ nodeName, isInSync, isRunning }: ReplicaState): string {
  return `${nodeName}: ${isRunning ? 'running' : 'not running'}, ${isInSync ? 'has all messages' : 'lacks messages'}`;
}

function isMember({ isInSync, isMarked }: ReplicaRow): boolean {
  return isInSync || isMarked;
}

export function commandLine(...words: readonly string[]): string {
  return ['warrenctl', ...words.map(shellWord)].join(' ');
}
