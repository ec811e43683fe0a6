/**
 * What must hold for every change of a roster, whichever command causes it.
 *
 * These checks run only in tests. Every node applies the same commands, so a violation would end all nodes at once, and
 * again after each restart.
 *
 * Source: replication rules 10, 14, 15, 19, 37 and 62.
 */
import { invariant } from '../../proto/base/invariant.ts';
import type { QueueDefinition, QueueReplication } from './definitions.ts';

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
