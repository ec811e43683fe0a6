/**
 * Replaces the references and shares in the result of a read by their values.
 *
 * The checksum of a value covers the key of its reference. So the reader of a record notices a wrong or missing value
 * like any other damage.
 */
import type { JournaledDatabase } from '../database/journaled-database.ts';
import type { KeyRange, KeyValue } from '../database/key-value.ts';
import type { LevelDatabase } from '../database/level-database.ts';
import { unpackValue } from '../database/packed-values.ts';
import { readRange, type Slice } from '../database/read-all.ts';
import type { Steps } from '../database/steps.ts';
import type { BodyFiles } from './body-files.ts';
import { joinShare, pieceKey, readShare, type Share } from './piece-rows.ts';
import { canHaveReference, type FileReference, readReference } from './references.ts';

const NO_VALUE = Buffer.alloc(0);

export type Rows = JournaledDatabase<LevelDatabase>;

export async function readValues(kv: Rows, files: BodyFiles, writes: Steps, range: KeyRange): Promise<Slice> {
  for (let missedBefore: readonly Buffer[] = []; ;) {
    const stored = await readRange(kv, range);
    const { pairs, missing } = await resolveReferences(kv, files, stored.pairs, range.bytesMax);
    const isEnd = stored.isEnd && pairs.length === stored.pairs.length;
    if (missing.every((reference) => missedBefore.some((it) => it.equals(reference)))) return { pairs, isEnd };
    // A commit may have deleted or moved the value meanwhile. The reference has changed too when that commit has ended.
    await writes.afterAll();
    missedBefore = missing;
  }
}

/** A `Lookup`. No write may run meanwhile. */
export async function getValues(kv: Rows, files: BodyFiles, keys: readonly Buffer[]): Promise<(Buffer | null)[]> {
  const rows = await kv.get(keys);
  const stored = keys.map((key, i) => ({ key, value: unpackValue(key, rows[i] ?? NO_VALUE) }));
  const { pairs } = await resolveReferences(kv, files, stored, Infinity);
  return pairs.map(({ value }, i) => (rows[i] === null ? null : value));
}

/** `pairs` ends with the pair that exceeds the limit. `missing` has the references without a value. Their pairs are empty. */
async function resolveReferences(kv: Rows, files: BodyFiles, stored: readonly KeyValue[], bytesMax: number) {
  const pairs: KeyValue[] = [];
  const inFiles = new Map<number, FileReference>();
  const shares = new Map<number, Share>();
  let bytes = 0;
  for (const pair of stored) {
    const reference = canHaveReference(pair.key) ? readReference(pair.key, pair.value) : null;
    const share = canHaveReference(pair.key) ? readShare(pair.key, pair.value) : null;
    if (reference !== null) inFiles.set(pairs.length, reference);
    if (share !== null) shares.set(pairs.length, share);
    pairs.push(pair);
    bytes += pair.key.length + (reference?.originalBytes ?? pair.value.length) + (share?.pieceBytes ?? 0);
    if (bytes > bytesMax) break;
  }
  const missing: Buffer[] = [];
  const pieceKeys = [...shares.values()].map(({ id }) => pieceKey(id));
  const pieceRows = await kv.get(pieceKeys);
  for (const [i, index] of [...shares.keys()].entries()) {
    const reference = readReference(pieceKeys[i]!, pieceRows[i]!);
    if (reference !== null) inFiles.set(index, reference);
    if (pieceRows[i] === null) missing.push(pairs[index]!.value);
    pairs[index] = { key: pairs[index]!.key, value: pieceRows[i] ?? NO_VALUE };
  }
  const values = await files.read([...inFiles.values()]);
  for (const [i, index] of [...inFiles.keys()].entries()) {
    const { key, value } = pairs[index]!;
    if (values[i] === null) missing.push(value);
    pairs[index] = { key, value: unpackValue(key, values[i] ?? NO_VALUE) };
  }
  for (const [index, share] of shares) pairs[index] = joinShare(share, pairs[index]!);
  return { pairs, missing };
}
