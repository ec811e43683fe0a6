/**
 * Remembers which commits still have a trace in the database (see commit-record.ts). The history is checked when the
 * database is opened, and updated by every commit.
 *
 *   numbers   [ oldestKept .................... next )
 *   weights     bytes written before each commit. A trace is deleted after two write buffers were written since
 */

import { isSealed } from './checksum.ts';
import {
  COMMIT_KEY_BYTES,
  COMMIT_PREFIX,
  type CommitRecord,
  commitNumber,
  missingCommits,
  missingText,
  readCommit,
  readCounted,
  writeCommitKey,
} from './commit-record.ts';
import { type DamagePolicy, lossEffect, reportDamage } from './damage.ts';
import { type KeyValueDatabase, WriteBatch } from './key-value.ts';
import { readAll } from './read-all.ts';
import { writeNow } from './write-now.ts';

/**
 * Maximum number of traces. Beyond it, the oldest ones are deleted early, because opening the database reads
 * all of them.
 */
const TRACES_MAX = 8192;
/** Maximum number of traces that one commit deletes. A commit adds only one trace, so any number above 1 is enough. */
const FORGOTTEN_PER_COMMIT_MAX = 64;

/** Keeps the number of the latest synced commit outside of the database, which reveals the loss of its end. */
export interface CommitWitness {
  /** The number from the previous run. */
  readonly lastSynced: number;
  /** Names the files whose damage removes the latest commits. */
  readonly cause: string;
  onSynced(number: number): void;
}

export interface CommitHistoryOptions extends DamagePolicy {
  readonly witness?: CommitWitness;
  readonly name: string;
  readonly writeBufferBytes: number;
}

export class CommitHistory {
  next: number;
  oldestKept: number;
  /** All commits up to this number are certainly on disk. */
  syncedThrough: number;
  /** True if the newest commit was synced. */
  isAfterSync = false;
  /** The result of the census in the newest commit. */
  counted = 0;
  /** Unsynced commits that no later sync is known to include, the oldest first. */
  private readonly unsure: number[] = [];
  private readonly weightBytesMax: number;
  /** There is no trace below this number on disk. */
  private deletedTo: number;
  private writtenBytes = 0;
  /** At index `number % length`: the bytes that were written before that commit. */
  private readonly weights = new Float64Array(TRACES_MAX * 2);

  constructor(oldest: number, oldestKept: number, next: number, writeBufferBytes: number) {
    this.deletedTo = oldest;
    this.oldestKept = oldestKept;
    this.next = next;
    this.syncedThrough = next - 1;
    this.weightBytesMax = 2 * writeBufferBytes;
  }

  /** Decides which traces are not needed any more. */
  forget(): void {
    for (let i = 0; i < FORGOTTEN_PER_COMMIT_MAX && this.oldestKept < this.next - 1; i++) {
      const since = this.writtenBytes - this.weights[this.oldestKept % this.weights.length]!;
      if (since <= this.weightBytesMax && this.next - this.oldestKept <= TRACES_MAX) return;
      this.oldestKept++;
    }
  }

  /** Deletes, in `batch`, the traces below the oldest kept one. */
  deleteForgotten(batch: WriteBatch): void {
    for (let i = 0; i < FORGOTTEN_PER_COMMIT_MAX && this.deletedTo < this.oldestKept; i++) {
      const key = batch.alloc(COMMIT_KEY_BYTES);
      writeCommitKey(key, this.deletedTo++);
      batch.delete(key);
    }
  }

  /** Assigns the next number to a commit. */
  add(): void {
    this.weights[this.next % this.weights.length] = this.writtenBytes;
    this.next++;
  }

  /**
   * Records that the latest commit was written.
   *
   * A sync covers only LevelDB's newest write-ahead log, and an earlier unsynced commit may be in the previous log.
   * That commit is safe only when LevelDB has written it to a table, which is certain after two more write buffers.
   *
   * @param bytes what the commit has added to the write buffer
   */
  written(isSync: boolean, bytes: number): void {
    this.writtenBytes += bytes;
    const own = this.next - 1;
    this.isAfterSync = isSync;
    if (!isSync) this.unsure.push(own);
    while (this.unsure.length > 0 && this.isSureOf(this.unsure[0]!)) this.unsure.shift();
    if (isSync) this.syncedThrough = (this.unsure[0] ?? this.next) - 1;
  }

  /** Returns true if the commit is certainly in a LevelDB table, or if its trace is too old to be checked. */
  private isSureOf(number: number): boolean {
    if (number < this.oldestKept) return true;
    if (number === this.next - 1) return false;
    return this.writtenBytes - this.weights[(number + 1) % this.weights.length]! > this.weightBytesMax;
  }
}

/**
 * Reads and checks the traces in `kv`. A power failure may have lost unsynced commits. The history then starts after
 * the missing commits.
 *
 * @throws DamageError that names missing synced commits, unless the loss is accepted
 */
export async function loadCommits(kv: KeyValueDatabase, options: CommitHistoryOptions): Promise<CommitHistory> {
  const { name, writeBufferBytes, witness } = options;
  const pairs = await readAll(kv, Buffer.from([COMMIT_PREFIX]), Buffer.from([COMMIT_PREFIX + 1]));
  const records: CommitRecord[] = [];
  /** Also contains commits whose trace is damaged. */
  const known: CommitRecord[] = [];
  const damaged = new WriteBatch();
  let counted = 0;
  for (const { key, value } of pairs) {
    if (key.length === COMMIT_KEY_BYTES && isSealed(key, value)) {
      records.push(readCommit(key, value));
      known.push(records.at(-1)!);
      counted = readCounted(value);
      continue;
    }
    if (key.length === COMMIT_KEY_BYTES)
      known.push({ number: commitNumber(key), syncedThrough: 0, oldestKept: 0, isAfterSync: false });
    reportDamage(options, `${name}: the record of commit ${key.toString('hex')} is damaged`);
    damaged.delete(key);
  }
  if (damaged.length > 0) await writeNow(kv, damaged);
  const missing = missingCommits(known);
  if (missing.length > 0) reportDamage(options, `${name}: ${missingText(missing)}; ${lossEffect(name)}`);
  const next = (records.at(-1)?.number ?? 0) + 1;
  if (witness !== undefined && witness.lastSynced > (known.at(-1)?.number ?? 0)) {
    const lost = missingText([[next, witness.lastSynced]]);
    reportDamage(options, `${name}: ${lost}: ${witness.cause}; ${lossEffect(name)}`);
  }
  const oldestKept = continuousFrom(records, next);
  const history = new CommitHistory(records[0]?.number ?? oldestKept, oldestKept, next, writeBufferBytes);
  history.counted = counted;
  return history;
}

/** Returns the oldest commit from which the history has no gap. The next commits delete the traces before it. */
function continuousFrom(records: readonly CommitRecord[], next: number): number {
  let from = next;
  for (let i = records.length - 1; i >= 0 && records[i]!.number === from - 1; i--) from--;
  return Math.max(1, from);
}
