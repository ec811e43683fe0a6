/**
 * Converts messages between the raft port and `proto/peer/raft-frames`. Entries are sent as they are stored
 * on disk. Empty snapshots are left out, and the text of other ones is sent separately.
 * Input that the port can't handle throws a RangeError.
 */
import { bytesOf, type RaftMessageShape, type RaftSnapshotShape } from '../../proto/peer/raft-frames.ts';
import { ConfState, Message, Snapshot, SnapshotMetadata } from './port.ts';
import { toPortEntry, toStoredEntry } from './raft-log.ts';

export function toShape(message: Message): RaftMessageShape {
  const { type, to, from, term, logTerm, index, commit, reject, rejectHint, context } = message;
  if (context !== null && typeof context !== 'string') throw new TypeError('raft messages carry texts as context only');
  const entries = message.entries.map(toStoredEntry);
  const snapshot = message.snapshot.isEmptySnap() ? null : snapshotShape(message.snapshot);
  return { type, to, from, term, logTerm, index, commit, reject, rejectHint, context, entries, snapshot };
}

/**
 * Converts a decoded message to a message of the port.
 * @param text the text of its snapshot
 * @throws RangeError if the data of an entry does not match its type
 */
export function fromShape(shape: RaftMessageShape, text: readonly Uint8Array[] = []): Message {
  const { type, to, from, term, logTerm, index, commit, reject, rejectHint, context, snapshot } = shape;
  const message = new Message({ type, to, from, term, logTerm, index, commit, reject, rejectHint, context });
  try {
    message.entries = shape.entries.map(toPortEntry);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error; // refusal: not JSON
    throw new RangeError(`raft message: a change of the members is not JSON: ${error.message}`);
  }
  if (snapshot !== null) message.snapshot = portSnapshot(snapshot, text);
  return message;
}

function snapshotShape({ data, metadata }: Snapshot): RaftSnapshotShape {
  const { index, term, confState } = metadata;
  return { index, term, voters: confState.voters, learners: confState.learners, textBytes: bytesOf(data) };
}

function portSnapshot({ index, term, voters, learners }: RaftSnapshotShape, text: readonly Uint8Array[]): Snapshot {
  const confState = new ConfState({ voters: [...voters], learners: [...learners] });
  return new Snapshot({ data: text, metadata: new SnapshotMetadata({ index, term, confState }) });
}
