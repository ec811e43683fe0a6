/**
 * The trace of a commit. Every commit writes one as the first key of its batch (`c | commit number`), so that
 * a lost commit is noticed.
 *
 *   value   [version u8][crc32 u32][after a sync u1, synced through u47][oldest kept u48][counted u32]
 *
 * - *synced through*: every commit up to this number was on disk when this commit began. If one of them is
 *   missing, the database is damaged.
 * - *oldest kept*: the traces from this number on were not deleted.
 * - *after a sync*: the previous commit was synced, and with it everything before it in the same write-ahead
 *   log.
 * - *counted*: the number of rows that the owner of the database expects after this commit (see `Census`). Traces of
 *   earlier releases end before this field, which means 0. Those releases ignore the field.
 */
import { VALUE_HEADER_BYTES, VALUE_VERSION } from './checksum.ts';

export const COMMIT_PREFIX = 0x63; // 'c'
export const COMMIT_KEY_BYTES = 7;
/** Offset of *counted*, and so the size of a trace without it. */
export const COMMIT_VALUE_BYTES_MIN = VALUE_HEADER_BYTES + 12;
export const COMMIT_VALUE_BYTES = COMMIT_VALUE_BYTES_MIN + 4;

export interface CommitRecord {
  readonly number: number;
  readonly syncedThrough: number;
  readonly oldestKept: number;
  readonly isAfterSync: boolean;
}

const AFTER_SYNC = 2 ** 47;

export function writeCommitKey(key: Buffer, number: number): void {
  key[0] = COMMIT_PREFIX;
  key.writeUIntBE(number, 1, 6);
}

export function writeCommitValue(
  value: Buffer,
  { syncedThrough, oldestKept, isAfterSync }: Omit<CommitRecord, 'number'>,
  counted: number,
): void {
  value[0] = VALUE_VERSION;
  value.writeUIntLE(syncedThrough + (isAfterSync ? AFTER_SYNC : 0), VALUE_HEADER_BYTES, 6);
  value.writeUIntLE(oldestKept, VALUE_HEADER_BYTES + 6, 6);
  value.writeUInt32LE(counted, COMMIT_VALUE_BYTES_MIN);
}

export function commitNumber(key: Buffer): number {
  return key.readUIntBE(1, 6);
}

/**
 * Decodes a trace.
 * @param value a value whose checksum was verified
 */
export function readCommit(key: Buffer, value: Buffer): CommitRecord {
  const synced = value.readUIntLE(VALUE_HEADER_BYTES, 6);
  return {
    number: commitNumber(key),
    syncedThrough: synced % AFTER_SYNC,
    oldestKept: value.readUIntLE(VALUE_HEADER_BYTES + 6, 6),
    isAfterSync: synced >= AFTER_SYNC,
  };
}

/** @param value a value whose checksum was verified */
export function readCounted(value: Buffer): number {
  return value.length < COMMIT_VALUE_BYTES ? 0 : value.readUInt32LE(COMMIT_VALUE_BYTES_MIN);
}

/** A range of commit numbers. */
export type CommitRun = readonly [first: number, last: number];

/** Returns the commits that must exist but are missing. `records` must be in order of their numbers. */
export function missingCommits(records: readonly CommitRecord[]): CommitRun[] {
  const last = records.at(-1);
  if (last === undefined) return [];
  let syncedThrough = 0;
  let oldestKept = 0;
  for (const record of records) {
    syncedThrough = Math.max(syncedThrough, record.syncedThrough);
    oldestKept = Math.max(oldestKept, record.oldestKept);
  }
  const missing: CommitRun[] = [];
  let expected = oldestKept;
  for (const { number, isAfterSync } of records) {
    if (number < oldestKept) continue;
    const end = Math.min(number - 1, syncedThrough);
    if (expected <= end) missing.push([expected, end]);
    else if (isAfterSync && expected < number) missing.push([number - 1, number - 1]);
    expected = number + 1;
  }
  if (expected <= syncedThrough) missing.push([expected, syncedThrough]);
  return missing;
}

/** Returns a text such as `the synced commits 3 to 5, 9 are missing`. */
export function missingText(runs: readonly CommitRun[]): string {
  const isOne = runs.length === 1 && runs[0]![0] === runs[0]![1];
  const shown = runs.slice(0, 8).map(([first, last]) => (first === last ? String(first) : `${first} to ${last}`));
  const list = runs.length > 8 ? `${shown.join(', ')} and more` : shown.join(', ');
  return isOne ? `the synced commit ${list} is missing` : `the synced commits ${list} are missing`;
}
