/**
 * What must hold for every change of a roster, whichever command causes it, and after the commands that concern one node.
 *
 * These checks run only in tests. Every node applies the same commands, so a violation would end all nodes at once, and
 * again after each restart.
 *
 * Source: replication rules 10, 12, 14, 15, 18, 19, 37, 44, 53 and 62.
 */
import { invariant } from '../../proto/base/invariant.ts';
import { type QueueDefinition, type QueueReplication, rowKey } from './definitions.ts';
import { isUp, type MetadataState } from './state.ts';

export function checkRosterChange(before: QueueDefinition, after: QueueDefinition): void {
  const { replication: former } = before;
  const { replication: roster, leader, epoch } = after;
  invariant(roster !== null, 'a queue keeps its roster');
  checkMembers(after, roster);
  invariant(epoch === before.epoch || epoch === before.epoch + 1, 'an election increases the epoch by one');
  invariant(leader === before.leader || epoch > before.epoch, 'an epoch has one leader (rules 19 and 37)');
  if (former === null) return;
  invariant(roster.version === former.version + 1, 'each change of a roster has a new version (rule 10)');
  for (const { nodeId, assignment } of roster.replicas) {
    const expected = former.replicas.find((replica) => replica.nodeId === nodeId)?.assignment ?? roster.version;
    invariant(assignment === expected, 'an assignment is the version that added the replica (rule 15)');
  }
  const isPromoted = before.leader === '' || former.inSync.includes(leader);
  invariant(leader === '' || isPromoted, 'a replica that is not in sync leads only after a vacancy (rule 37)');
  const isNoted = former.loneBound === undefined || (roster.loneBound?.epoch ?? 0) >= former.loneBound.epoch;
  invariant(isNoted, 'the note of a lone bound is never removed (rule 62)');
}

function checkMembers({ leader }: QueueDefinition, { replicas, inSync, marked }: QueueReplication): void {
  const nodeIds = new Set(replicas.map(({ nodeId }) => nodeId));
  invariant(nodeIds.size === replicas.length, 'a node has one replica of a queue');
  invariant(new Set(inSync).size === inSync.length, 'a member counts once (rule 11)');
  for (const nodeId of inSync) invariant(nodeIds.has(nodeId), 'a member has a replica (rule 14)');
  for (const nodeId of marked) invariant(inSync.includes(nodeId), 'only members are marked (rule 19)');
  if (leader === '') return;
  invariant(inSync.includes(leader), 'the leader is a member (rules 14 and 19)');
  invariant(!marked.includes(leader), 'a leader that has restarted leads only after an election (rule 19)');
}

/** Call it when a node has registered again, has ended, or was removed. */
export function checkNodeInRosters(
  state: MetadataState,
  nodeId: string,
  event: 'registered' | 'ended' | 'removed',
): void {
  for (const { leader, isDurable, replication } of state.rows('queues')) {
    if (replication?.replicas.some((replica) => replica.nodeId === nodeId) !== true) continue;
    invariant(event !== 'removed', 'no roster names a disk that was removed (rule 18)');
    if (!replication.inSync.includes(nodeId)) continue;
    invariant(isDurable, 'the replica of a queue that is not durable leaves the set with its process (rule 53)');
    const isMarked = replication.marked.includes(nodeId) || leader === nodeId;
    invariant(event !== 'registered' || isMarked, 'a member that has restarted is marked, or leads (rule 12)');
  }
}

/** Call it when the report of a damaged replica was accepted. */
export function checkDamageReport(state: MetadataState, before: QueueDefinition, nodeId: string): void {
  const { epoch, leader, replication } = state.get('queues', rowKey(before.vhost, before.name))!;
  const { inSync, marked } = replication!;
  invariant(epoch > before.epoch, 'a report of damage begins an epoch (rule 44)');
  invariant(!inSync.includes(nodeId) || marked.includes(nodeId), 'a damaged replica cannot be elected (rule 44)');
  const isComplete = isUp(state, leader) && !before.replication!.marked.includes(leader);
  invariant(isComplete, 'a complete replica leads after a report of damage (rule 44)');
}
