/**
 * Derives the references and the counts from the values in the body files and in the spool, after the operator has
 * accepted damage. It reads all messages.
 *
 * One table can have the references to gigabytes of messages, so lost references are restored. A reference without an
 * intact value is a damaged record, which the repair of the queues reports and deletes afterwards (storage/loss).
 *
 * The repair takes many writes, and only the last one has the new counts. With the old counts, an ordinary start could
 * take restored values for orphans and delete them. So the first write adds a row that makes such a start fail, and the
 * last write deletes it.
 */
import { checksumOf, isSealed, VALUE_VERSION } from '../database/checksum.ts';
import type { DamagePolicy } from '../database/damage.ts';
import { type KeyValue, WriteBatch } from '../database/key-value.ts';
import { keysEnd, Prefix, persistentHead, queueIdOf } from '../database/message-keys.ts';
import { unpackValue } from '../database/packed-values.ts';
import { firstKey, readAll, slicesOf } from '../database/read-all.ts';
import { writeNow } from '../database/write-now.ts';
import type { BodyFiles } from './body-files.ts';
import { getValues, type Rows } from './body-reads.ts';
import { type BodyState, checkSizes, REPAIR_KEY, readFileRows } from './body-start.ts';
import { FileSpace, SUMMARY_KEY } from './file-space.ts';
import { numberOf } from './number-rows.ts';
import { pieceKey, putCount, readShare, shareCopyKey } from './piece-rows.ts';
import {
  canHaveReference,
  copyKey,
  type FileReference,
  ReferenceBounds,
  readReference,
  referenceValue,
} from './references.ts';
import { NEXT_KEY, nextPlaceIn, ownerOf, placeIn, SPOOL_END, SPOOL_START, spoolReference } from './spool-rows.ts';

/** Stands for a value that is lost. It has no checksum, so its reader reports the damage. */
const LOST = Buffer.of(VALUE_VERSION);

export async function repairBodies(rows: Rows, files: BodyFiles, policy: DamagePolicy): Promise<BodyState> {
  const sizes = await files.sizes();
  // Without values, nothing can be lost, and the directory may have a format that does not know the mark.
  if (sizes.size > 0 || (await firstKey(rows, SPOOL_START, SPOOL_END)) !== null) await markRepair(rows);
  const state = { space: new FileSpace(), bounds: new ReferenceBounds() };
  const { space } = state;
  const counts = new WriteBatch();
  for (const { key } of await readAll(rows, SUMMARY_KEY, keysEnd(SUMMARY_KEY))) counts.delete(key);
  counts.delete(REPAIR_KEY);
  const known = await readFileRows(rows);
  checkSizes(files, sizes, known.space, policy);
  await restoreFromCopies(rows);
  for (const file of [...sizes.keys()].reverse()) {
    const isDead = known.isComplete && file < known.space.nextFile;
    const knownBytes = known.space.uses.get(file)?.bytes ?? (isDead ? Infinity : 0);
    if (knownBytes < sizes.get(file)!) await restoreFromFile(rows, files, file, knownBytes);
  }
  await recountShares(rows, files);
  await recount(rows, files, state, await restoreFromSpool(rows));
  space.nextFile = known.space.nextFile;
  for (const [file, size] of sizes) {
    space.change(file).bytes = size;
    space.nextFile = Math.max(space.nextFile, file + 1);
  }
  space.writeInto(counts, []);
  await writePastJournal(rows, counts);
  return state;
}

async function markRepair(rows: Rows): Promise<void> {
  const batch = new WriteBatch();
  batch.add(REPAIR_KEY, Buffer.of(VALUE_VERSION));
  await writePastJournal(rows, batch);
}

function restoreFromCopies(rows: Rows): Promise<void> {
  return revise(rows, Prefix.referenceCopies, async (copy, batch) => {
    const [key, reference] = [copy.key.subarray(1), readReference(copy.key, copy.value)];
    if (reference !== null && (await intactRow(rows, key)) === null) batch.put(key, referenceValue(reference));
  });
}

/** Restores the values of lost commits. Earlier values without a reference were deleted. */
async function restoreFromFile(rows: Rows, files: BodyFiles, file: number, knownBytes: number): Promise<void> {
  const batch = new WriteBatch();
  for (const { key, value: stored, offset } of await files.entriesOf(file)) {
    if (offset < knownBytes || !canHaveReference(key)) continue;
    const value = unpackValue(key, stored);
    if (!isSealed(key, value)) continue;
    const checksum = checksumOf(value);
    const row = await intactRow(rows, key);
    const old = readReference(key, row);
    const isOldLost = old !== null && !(await isIntact(files, key, old));
    const wasMoved = isOldLost && old.checksum === checksum;
    if (!wasMoved && ((row !== null && !isOldLost) || (await isOfReplica(rows, key)))) continue;
    const sizes = { storedBytes: stored.length, originalBytes: value.length };
    batch.put(key, referenceValue({ file, offset, ...sizes, checksum }));
  }
  await writePastJournal(rows, batch);
}

/** Returns the places of the intact values. */
async function restoreFromSpool(rows: Rows): Promise<ReadonlySet<number>> {
  const nextPlace = nextPlaceIn((await rows.get([NEXT_KEY]))[0]!); // that of the last commit that is left
  const intact = new Set<number>();
  await revise(rows, Prefix.spool, async (pair, batch) => {
    const [place, key] = [numberOf(pair.key), ownerOf(pair.key)];
    const value = unpackValue(key, pair.value);
    if (!canHaveReference(key) || !isSealed(key, value)) return;
    intact.add(place);
    if ((await intactRow(rows, key)) !== null || (place >= nextPlace && (await isOfReplica(rows, key)))) return;
    batch.put(key, spoolReference(place, pair.value.length, value.length));
  });
  return intact;
}

/** Restores lost shares from their copies, counts all shares, and deletes the pieces without one. */
async function recountShares(rows: Rows, files: BodyFiles): Promise<void> {
  await revise(rows, Prefix.shareCopies, async (copy, batch) => {
    const [key, share] = [copy.key.subarray(1), readShare(copy.key, copy.value)];
    if (share !== null && (await intactRow(rows, key)) === null) batch.put(key, Buffer.from(copy.value));
    batch.delete(copy.key);
  });
  await revise(rows, Prefix.pieceCounts, ({ key }, batch) => batch.delete(key));
  const counts = new Map<string, number>();
  for (const prefix of [Prefix.parts, Prefix.records]) {
    await revise(rows, prefix, async ({ key, value }, batch) => {
      const id = readShare(key, value)?.id;
      if (id === undefined) return;
      if (prefix === Prefix.parts && !counts.has(id)) {
        const [piece] = await getValues(rows, files, [pieceKey(id)]);
        if (!piece || !isSealed(pieceKey(id), piece)) return batch.delete(key); // like any damaged part
      }
      counts.set(id, (counts.get(id) ?? 0) + 1);
      putCount(batch, id, counts.get(id)!);
      batch.put(shareCopyKey(key), Buffer.from(value));
    });
  }
  await revise(
    rows,
    Prefix.pieces,
    ({ key }, batch) => counts.has(key.subarray(8).toString('hex')) || batch.delete(key),
  );
}

/** Counts and copies the references that have an intact value. @param places those of the intact values in a spool */
async function recount(rows: Rows, files: BodyFiles, state: BodyState, places: ReadonlySet<number>): Promise<void> {
  await revise(rows, Prefix.referenceCopies, ({ key }, batch) => batch.delete(key));
  for (const prefix of [Prefix.pieces, Prefix.records, Prefix.parts]) {
    await revise(rows, prefix, async ({ key, value }, batch) => {
      const [reference, place] = [readReference(key, value), placeIn(key, value)];
      if (reference !== null && (await isIntact(files, key, reference))) state.space.add(key, reference);
      else if (place === null || !places.has(place)) {
        // The repair of the queues drops the message of a damaged part, but deletes no parts.
        const isDamaged = reference !== null || place !== null || !isSealed(key, value);
        if (isDamaged && prefix !== Prefix.records) batch.delete(key);
        else if (place !== null) batch.add(key, LOST);
        return;
      }
      state.bounds.add(key);
      batch.put(copyKey(key), Buffer.from(value));
    });
  }
}

async function isIntact(files: BodyFiles, key: Buffer, reference: FileReference): Promise<boolean> {
  const [stored] = await files.read([reference]);
  return stored !== null && isSealed(key, unpackValue(key, stored!));
}

export async function intactRow(rows: Rows, key: Buffer): Promise<Buffer | null> {
  const [stored] = await rows.get([key]);
  return stored !== null && isSealed(key, unpackValue(key, stored!)) ? stored! : null;
}

/** A replica gets no values of lost commits, because its log must end where its head says. */
async function isOfReplica(rows: Rows, key: Buffer): Promise<boolean> {
  return (await intactRow(rows, persistentHead(Prefix.replica, queueIdOf(key)))) !== null;
}

/** Visits all rows of one kind, and writes the changes of `visit`. */
async function revise(
  rows: Rows,
  prefix: Prefix,
  visit: (pair: KeyValue, batch: WriteBatch) => unknown,
): Promise<void> {
  const batch = new WriteBatch();
  for await (const pairs of slicesOf(rows, Buffer.of(prefix), Buffer.of(prefix + 1))) {
    for (const pair of pairs) await visit(pair, batch);
    await writePastJournal(rows, batch);
  }
}

/** In the journal, a deletion would hide a later value that gets the same key. */
export async function writePastJournal(rows: Rows, batch: WriteBatch): Promise<void> {
  batch.skipsJournal = true;
  if (batch.length > 0) await writeNow(rows, batch);
}
