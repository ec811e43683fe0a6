/**
 * Reads and checks the state of the body files when their database is opened. It reads the counts, the
 * sizes of the files, and one reference for each lane, so a large backlog hardly delays the start.
 */
import { isSealed } from '../database/checksum.ts';
import { type DamagePolicy, reportDamage } from '../database/damage.ts';
import { DamageError, type KeyValue, type KeyValueDatabase } from '../database/key-value.ts';
import { keysEnd, Prefix } from '../database/message-keys.ts';
import { firstKey, keyAfter, readAll, readRange } from '../database/read-all.ts';
import type { BodyFiles } from './body-files.ts';
import { FileSpace, readSummary, readUse, SUMMARY_KEY } from './file-space.ts';
import { numberOf } from './number-rows.ts';
import { COPY_HEAD_BYTES, ReferenceBounds, readReference } from './references.ts';

/** Exists during a repair. Its value has no checksum, so older releases also refuse to start, and their repair deletes it. */
export const REPAIR_KEY = Buffer.of(Prefix.spoolSections, 0);

export interface BodyState {
  readonly space: FileSpace;
  readonly bounds: ReferenceBounds;
}

/** @throws DamageError */
export async function loadBodies(kv: KeyValueDatabase, path: string): Promise<BodyState> {
  if ((await firstKey(kv, REPAIR_KEY, keyAfter(REPAIR_KEY))) !== null) {
    throw new DamageError(`${path}: the repair of its backlogs was interrupted`);
  }
  const { space, isComplete } = await readFileRows(kv);
  if (!isComplete) throw new DamageError(`${path}: the counters of its body files are damaged`);
  const bounds = new ReferenceBounds();
  for await (const { key, value } of lastCopies(kv, Prefix.referenceCopies)) {
    bounds.add(key.subarray(1));
    const reference = readReference(key, value);
    // A file without counts would be deleted.
    if (reference !== null && !space.uses.has(reference.file)) {
      throw new DamageError(`${path}: the counters of the stored backlogs are missing or outdated`);
    }
  }
  return { space, bounds };
}

export async function loadShareBounds(kv: KeyValueDatabase): Promise<ReferenceBounds> {
  const bounds = new ReferenceBounds();
  for await (const { key } of lastCopies(kv, Prefix.shareCopies)) bounds.add(key.subarray(1));
  return bounds;
}

/** Returns the intact counts of the body files, and whether that is all of them. */
export async function readFileRows(kv: KeyValueDatabase): Promise<{ space: FileSpace; isComplete: boolean }> {
  const space = new FileSpace();
  let [expectedCount, isIntact] = [0, true];
  for (const { key, value } of await readAll(kv, SUMMARY_KEY, keysEnd(SUMMARY_KEY))) {
    if (!isSealed(key, value)) isIntact = false;
    else if (key.equals(SUMMARY_KEY)) ({ nextFile: space.nextFile, fileCount: expectedCount } = readSummary(value));
    else space.uses.set(numberOf(key), readUse(value));
  }
  for (const { liveBytes } of space.uses.values()) space.liveBytes += liveBytes;
  return { space, isComplete: isIntact && space.uses.size === expectedCount };
}

/** Reports the files with live values that are missing or too short. @throws DamageError unless it is accepted */
export function checkSizes(
  files: BodyFiles,
  sizes: ReadonlyMap<number, number>,
  space: FileSpace,
  policy: DamagePolicy,
): void {
  for (const [file, { liveCount, bytes }] of space.uses) {
    const size = sizes.get(file);
    if (liveCount === 0 || (size ?? 0) >= bytes) continue;
    const problem = size === undefined ? 'is missing' : `has ${size} bytes, expected ${bytes}`;
    reportDamage(policy, `${files.pathOf(file)} ${problem}: confirmed messages may be lost`);
  }
}

/** Makes the first commit account for what a crash has left: files without live values, and entries without a commit. */
export function addLeftOvers(space: FileSpace, sizes: ReadonlyMap<number, number>): void {
  for (const [file, { liveCount }] of space.uses) if (liveCount === 0) space.change(file);
  for (const [file, size] of sizes) {
    if (space.uses.get(file)?.bytes !== size) space.change(file).bytes = size;
    space.nextFile = Math.max(space.nextFile, file + 1);
  }
}

/** Yields the copy of the last reference or share in each lane. */
async function* lastCopies(kv: KeyValueDatabase, prefix: Prefix): AsyncGenerator<KeyValue> {
  const range = { from: Buffer.of(prefix), isReverse: true, isKeysOnly: false, countMax: 1, bytesMax: 1 };
  for (let until = keysEnd(range.from); ;) {
    const [pair] = (await readRange(kv, { ...range, until })).pairs;
    if (pair === undefined) return;
    yield pair;
    until = pair.key.subarray(0, COPY_HEAD_BYTES);
  }
}
