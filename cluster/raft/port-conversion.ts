/** Converts hard states, snapshots and membership changes between the raft port's classes and plain data. */
import type { RaftEntry } from '../../storage/raft/raft-store-api.ts';
import type { MembershipChange } from './membership.ts';
import { ConfChange, ConfChangeType, Entry, EntryType, type Ready } from './port.ts';
import type { ReceivedSnapshot } from './raft-group-api.ts';
import { type HardStateText, toStoredEntry } from './raft-log.ts';

export function hardStateOf(hardState: HardStateText): HardStateText {
  return { term: hardState.term, vote: hardState.vote, commit: hardState.commit };
}

/** Returns the snapshot in `ready`, or null if it has none. */
export function receivedSnapshot(ready: Ready): ReceivedSnapshot | null {
  if (ready.snapshot.isEmptySnap()) return null;
  const { index, term, confState } = ready.snapshot.metadata;
  return {
    index,
    term,
    text: ready.snapshot.data,
    membership: { voters: confState.voters, learners: confState.learners },
  };
}

export function toPortChange(change: MembershipChange): ConfChange {
  return new ConfChange({ type: PORT_CHANGES[change.type], nodeId: change.nodeId });
}

const PORT_CHANGES: { readonly [T in MembershipChange['type']]: ConfChangeType } = {
  'add-learner': ConfChangeType.ConfChangeAddLearnerNode,
  'add-voter': ConfChangeType.ConfChangeAddNode,
  remove: ConfChangeType.ConfChangeRemoveNode,
};

/** Returns null for a kind of change that Warren never proposes. */
export function fromPortChange(change: ConfChange): MembershipChange | null {
  const { nodeId } = change;
  switch (change.type) {
    case ConfChangeType.ConfChangeAddLearnerNode:
      return { type: 'add-learner', nodeId };
    case ConfChangeType.ConfChangeAddNode:
      return { type: 'add-voter', nodeId };
    case ConfChangeType.ConfChangeRemoveNode:
      return { type: 'remove', nodeId };
    default:
      return null;
  }
}

/**
 * Returns the first entry of a new cluster, which makes its founder the only voter. It is committed when it
 * is written, because there are no other members. A node that joins later learns the founder from the log,
 * like every other member.
 */
export function foundingEntry(nodeId: string): { readonly hardState: HardStateText; readonly entry: RaftEntry } {
  const change = new ConfChange({ type: ConfChangeType.ConfChangeAddNode, nodeId });
  const entry = new Entry({ index: 1, term: 1, type: EntryType.EntryConfChange, data: change });
  return { hardState: { term: 1, vote: '', commit: 1 }, entry: toStoredEntry(entry) };
}
