/**
 * Derives the state of the spool from its values, after the operator has accepted damage. It reads all messages.
 *
 * One table can have the references to gigabytes of messages, so lost references are restored. A reference without an
 * intact value is a damaged record, which the repair of the queues reports and deletes afterwards (storage/loss).
 *
 * The repair takes many writes, and only the last one has the new counts. With the old counts, an ordinary start could
 * take restored values for orphans and delete them. So the first write adds a row that makes such a start fail, and the
 * last write deletes it.
 */
import { isSealed, VALUE_VERSION } from '../database/checksum.ts';
import type { JournaledDatabase } from '../database/journaled-database.ts';
import { type KeyValue, WriteBatch } from '../database/key-value.ts';
import type { LevelDatabase } from '../database/level-database.ts';
import { keysEnd, Prefix, persistentHead, queueIdOf } from '../database/message-keys.ts';
import { unpackValue } from '../database/packed-values.ts';
import { firstKey, readAll, slicesOf } from '../database/read-all.ts';
import { writeNow } from '../database/write-now.ts';
import {
  canBeSpooled,
  copyKey,
  NEXT_KEY,
  numberOf,
  ownerOf,
  REPAIR_KEY,
  readNext,
  readReference,
  readSection,
  referenceValue,
  SECTION_PLACES,
  SPOOL_START,
} from './spool-rows.ts';
import { SpoolSpace } from './spool-space.ts';

type Rows = JournaledDatabase<LevelDatabase>;

export async function repairSpool(rows: Rows): Promise<SpoolSpace> {
  await markRepair(rows);
  const space = new SpoolSpace();
  const counts = new WriteBatch();
  for (const { key, value } of await readAll(rows, NEXT_KEY, keysEnd(NEXT_KEY))) {
    counts.delete(key);
    if (!isSealed(key, value)) continue;
    if (key.equals(NEXT_KEY)) space.nextPlace = readNext(value);
    else space.addDead(numberOf(key) * SECTION_PLACES, readSection(value).deadBytes);
  }
  const intact = await restoreReferences(rows, space.nextPlace);
  const referenced = new Set<number>();
  await revise(rows, Prefix.spoolCopies, ({ key }, batch) => batch.delete(key));
  for (const prefix of [Prefix.records, Prefix.parts]) {
    await revise(rows, prefix, ({ key, value }, batch) => {
      const reference = readReference(key, value);
      if (reference !== null && intact.has(reference.place)) {
        referenced.add(reference.place);
        space.add(key, reference);
        batch.put(copyKey(key), referenceValue(reference));
      } else if (prefix === Prefix.parts && (reference !== null || !isSealed(key, value))) {
        batch.delete(key); // the repair of the queues drops its message, but deletes no parts
      }
    });
  }
  await revise(rows, Prefix.spool, ({ key, value }, batch) => {
    if (referenced.has(numberOf(key))) return;
    batch.delete(key);
    space.addDead(Math.max(0, numberOf(key)), value.length);
  });
  space.writeInto(counts);
  await writeRepair(rows, counts);
  return space;
}

/** An empty spool has no values to lose, and may belong to a format that does not know these rows. */
async function markRepair(rows: Rows): Promise<void> {
  if ((await firstKey(rows, SPOOL_START, keysEnd(SPOOL_START))) === null) return;
  const batch = new WriteBatch();
  batch.add(REPAIR_KEY, Buffer.of(VALUE_VERSION));
  await writeRepair(rows, batch);
}

/** Returns the places of the intact values. @param nextPlace that of the last commit that is left */
async function restoreReferences(rows: Rows, nextPlace: number): Promise<ReadonlySet<number>> {
  const intact = new Set<number>();
  const has = async (key: Buffer): Promise<boolean> => {
    const [stored] = await rows.get([key]);
    return stored !== null && isSealed(key, unpackValue(key, stored!));
  };
  await revise(rows, Prefix.spool, async (pair, batch) => {
    const [place, key] = [numberOf(pair.key), ownerOf(pair.key)];
    const value = unpackValue(key, pair.value);
    if (!canBeSpooled(key) || !isSealed(key, value)) return;
    intact.add(place);
    if (await has(key)) return;
    // The log of a replica must end where its head says.
    if (place >= nextPlace && (await has(persistentHead(Prefix.replica, queueIdOf(key))))) return;
    batch.put(key, referenceValue({ place, storedBytes: pair.value.length, originalBytes: value.length }));
  });
  return intact;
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
    await writeRepair(rows, batch);
  }
}

/** Bypasses the journal, where a deletion would hide a later value that gets the same key. */
async function writeRepair(rows: Rows, batch: WriteBatch): Promise<void> {
  batch.skipsJournal = true;
  if (batch.length > 0) await writeNow(rows, batch);
}
