/**
 * Finds commits that were synced but are missing in the write-ahead logs. LevelDB silently skips what it
 * can't read there, and up to 32 KiB after it.
 *
 *   log   [5][6] damage [8][9s]     9 records that 8 was synced, and with it everything before it in this log. So 7 existed
 *   log   [5][6] damage, log [8]    nothing proves that 7 was ever on disk: the machine may have lost power
 *   log   [5][9] damage             6 to 8 went to the journal, and are in the batch of 9
 */
import { readFile } from 'node:fs/promises';
import {
  COMMIT_KEY_BYTES,
  COMMIT_PREFIX,
  COMMIT_VALUE_BYTES,
  COMMIT_VALUE_BYTES_MIN,
  type CommitRecord,
  missingCommits,
  missingText,
  readCommit,
} from '../database/commit-record.ts';
import { VarintReader } from '../database/varint.ts';
import { type LogRecord, type LogScan, scanLog } from './log-scan.ts';

/** Header of a write batch: sequence number u64, count u32. */
const BATCH_HEADER_BYTES = 12;
const HEAD_BYTES = BATCH_HEADER_BYTES + COMMIT_KEY_BYTES + COMMIT_VALUE_BYTES + 16;

interface LoggedCommit extends CommitRecord {
  /** Offset in its log. */
  readonly at: number;
  /** True if something unreadable lies between the previous commit and this one. */
  readonly isAfterDamage: boolean;
}

/**
 * Checks the write-ahead logs for missing commits.
 * @param paths the live logs, the oldest first
 * @returns one sentence that describes the damage, or nothing
 */
export async function checkLostCommits(paths: readonly string[]): Promise<string[]> {
  const commits: LoggedCommit[] = [];
  const bad: string[] = [];
  let endsInDamage = false;
  for (const path of paths) {
    const file = await readFile(path);
    const scan = scanLog(file, HEAD_BYTES);
    for (const { start, end } of scan.bad) bad.push(`${path} is damaged at bytes ${start} to ${end} of ${file.length}`);
    const found = commitsIn(scan, endsInDamage);
    if (found.length > 0) endsInDamage = false;
    endsInDamage ||= scan.bad.some(({ start }) => start >= (found.at(-1)?.at ?? 0));
    commits.push(...found);
  }
  const oldest = commits[0]?.number ?? 0;
  if (bad.length === 0 || oldest === 0) return [];
  // Commits before the oldest one in the logs are in tables, so they are not expected here. If the log is damaged
  // before its first commit, the preceding commit is checked too.
  const from = commits[0]!.isAfterDamage ? oldest - 1 : oldest;
  const gaps = missingCommits(commits.map((commit) => ({ ...commit, oldestKept: from })));
  const missing = gaps.filter(([, last]) => commits.find(({ number }) => number > last)?.isAfterDamage);
  return missing.length === 0 ? [] : [`${bad.join('; ')}: ${missingText(missing)}`];
}

/**
 * Returns the commits of one log. A sync covers all earlier commits in the same log, including commits that did not ask
 * for a sync.
 * @param followsDamage true if the previous log ends in damage
 */
function commitsIn({ records, bad }: LogScan, followsDamage: boolean): readonly LoggedCommit[] {
  const commits: Omit<LoggedCommit, 'isAfterDamage'>[] = [];
  for (const record of records) {
    const commit = commitOf(record);
    if (commit !== null) commits.push({ ...commit, at: record.at });
  }
  const lastSync = commits.findLastIndex(({ isAfterSync }) => isAfterSync);
  return commits.map((commit, i) => {
    const after = commits[i - 1]?.at ?? 0;
    const isAfterDamage = bad.some(({ start }) => start >= after && start < commit.at);
    const isAfterSync = commit.isAfterSync || (i < lastSync && isAfterDamage);
    return { ...commit, isAfterSync, isAfterDamage: isAfterDamage || (i === 0 && followsDamage) };
  });
}

/** Returns the commit number, which is the first key of every batch that the node writes. Null for other batches. */
function commitOf({ bytes, isWhole }: LogRecord): CommitRecord | null {
  const keyAt = BATCH_HEADER_BYTES + 2;
  if (!isWhole || bytes.length < keyAt + COMMIT_KEY_BYTES + 1 + COMMIT_VALUE_BYTES_MIN) return null;
  if (bytes[BATCH_HEADER_BYTES] !== 1 || bytes[BATCH_HEADER_BYTES + 1] !== COMMIT_KEY_BYTES) return null;
  if (bytes[keyAt] !== COMMIT_PREFIX) return null;
  const valueAt = new VarintReader(bytes, keyAt + COMMIT_KEY_BYTES);
  const length = valueAt.number();
  if (length !== COMMIT_VALUE_BYTES && length !== COMMIT_VALUE_BYTES_MIN) return null;
  const value = bytes.subarray(valueAt.offset, valueAt.offset + length);
  return readCommit(bytes.subarray(keyAt, keyAt + COMMIT_KEY_BYTES), value);
}
