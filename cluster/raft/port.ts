/**
 * The only file that imports @coaty/consensus.raft. This folder calls that library "the port", because it is a port of
 * etcd raft 3.5. All other code uses `RaftGroup`, which avoids the known problems of the port.
 */
import './port-prefill.ts';
import { type Logger, setLogger } from '@coaty/consensus.raft/ported/logger.js';
import type { Entry } from '@coaty/consensus.raft/ported/raftpb/raft.pb.js';
import util from '@coaty/consensus.raft/ported/util.js';

export type { Logger } from '@coaty/consensus.raft/ported/logger.js';
export type { Ready } from '@coaty/consensus.raft/ported/node.js';
export { SnapshotStatus } from '@coaty/consensus.raft/ported/node.js';
export { RaftConfig, StateType } from '@coaty/consensus.raft/ported/raft.js';
export {
  ConfChange,
  ConfChangeSingle,
  ConfChangeType,
  ConfChangeV2,
  ConfState,
  Entry,
  EntryType,
  HardState,
  Message,
  MessageType,
  Snapshot,
  SnapshotMetadata,
} from '@coaty/consensus.raft/ported/raftpb/raft.pb.js';
export { RawNode } from '@coaty/consensus.raft/ported/rawnode.js';
export { ErrCompacted, ErrUnavailable, type Storage } from '@coaty/consensus.raft/ported/storage.js';

/** Thrown when the port finds an invalid state. Its own logger would end the process, or throw without a message. */
export class RaftPanic extends Error {
  constructor(text: string) {
    super(`raft: ${text}`);
    this.name = 'RaftPanic';
  }
}

/** The default logger, for the few places in the port that log before they receive ours. */
const panicsOnly: Logger = {
  infof() {},
  warningf() {},
  errorf() {},
  debugf() {},
  fatalf(format, ...values) {
    throw new RaftPanic(formatText(format, values));
  },
  panicf(format, ...values) {
    throw new RaftPanic(formatText(format, values));
  },
};

setLogger(panicsOnly);

/**
 * Returns the size of an entry's data, for the limit of uncommitted data. The port would convert each entry
 * to JSON twice to measure it, but all entries except membership changes are already text.
 */
function payloadSize({ data }: Entry): number {
  if (typeof data === 'string') return data.length;
  return data === null ? 0 : JSON.stringify(data).length;
}

/** Approximate size of an entry without its data. */
const ENTRY_BYTES = 64;

/** Returns the size of an entry in a message. */
function entryBytes({ data }: Entry): number {
  if (data === null) return ENTRY_BYTES;
  return ENTRY_BYTES + Buffer.byteLength(typeof data === 'string' ? data : JSON.stringify(data));
}

/**
 * Returns the entries from `first` to before `end` that together have at most `bytesMax` bytes, but at least
 * one. The original function converts each entry to JSON and counts characters.
 */
export function limitSize(
  entries: readonly Entry[],
  bytesMax: number,
  first = 0,
  end: number = entries.length,
): Entry[] {
  let bytes = 0;
  let next = first;
  for (; next < end; next++) {
    bytes += entryBytes(entries[next]!);
    if (bytes > bytesMax && next > first) break;
  }
  return entries.slice(first, next);
}

/** The port asks its storage for this multiple of the message size limit, unlike etcd's raft. */
export const STORAGE_SIZE_FACTOR = 8;

Object.assign(util, { payloadSize, limitSize });

/** Formats a message of the port, like printf: replaces %s, %d, %x, %o and %t by the value as text. */
export function formatText(format: string, values: readonly unknown[]): string {
  let next = 0;
  return format.replace(/%[a-z]/g, (place) => {
    if (next === values.length) return place;
    const value = values[next++];
    return typeof value === 'object' && value !== null && !(value instanceof Error) ? '(...)' : String(value);
  });
}
