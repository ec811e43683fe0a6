/**
 * Reads and checks the state of the spool when its database is opened. If the operator accepts damage, the state is
 * derived from the references instead, because any row may be missing or outdated.
 *
 * A reference without its value is a damaged record, which the repair of the queues reports and deletes.
 */
import { isSealed } from '../database/checksum.ts';
import { DamageError, type KeyValue, type KeyValueDatabase, WriteBatch } from '../database/key-value.ts';
import { keysEnd, Prefix } from '../database/message-keys.ts';
import { keyAfter, lastKey, readAll, readSlice } from '../database/read-all.ts';
import { writeNow } from '../database/write-now.ts';
import {
  COPY_HEAD_BYTES,
  copyKey,
  NEXT_KEY,
  numberOf,
  placeKey,
  readNext,
  readReference,
  readSection,
  referenceValue,
  SECTION_PLACES,
  SPOOL_START,
  sectionRange,
} from './spool-rows.ts';
import { SpoolSpace } from './spool-space.ts';

/** The newest sections, which cover LevelDB's write-ahead logs. LevelDB silently skips damaged parts of these logs. */
const CHECKED_SECTIONS = 4;
const COPIES_START = Buffer.of(Prefix.spoolCopies);

/** @throws DamageError */
export async function loadSpool(kv: KeyValueDatabase, path: string): Promise<SpoolSpace> {
  const space = new SpoolSpace();
  for (const { key, value } of await readAll(kv, NEXT_KEY, keysEnd(NEXT_KEY))) {
    if (!isSealed(key, value)) throw new DamageError(`${path}: the row ${key.toString('hex')} of the spool is damaged`);
    if (key.equals(NEXT_KEY)) space.nextPlace = readNext(value);
    else space.sections.set(numberOf(key), readSection(value));
  }
  const end = placeKey(space.nextPlace);
  for (const [number, { liveCount }] of [...space.sections].slice(-CHECKED_SECTIONS)) {
    const found = await keysIn(kv, ...sectionRange(number));
    const gone = liveCount - found.filter((key) => key.compare(end) < 0).length;
    if (gone > 0) throw new DamageError(`${path}: ${gone} of the latest records of backlogs were synced and are gone`);
  }
  for (let key = await lastKey(kv, COPIES_START, keysEnd(COPIES_START)); key !== null; ) {
    space.notePosition(key.subarray(1));
    key = await lastKey(kv, COPIES_START, key.subarray(0, COPY_HEAD_BYTES));
  }
  return space;
}

/** Returns the values of a commit that a crash has interrupted before its references were written. */
export function findOrphans(kv: KeyValueDatabase, space: SpoolSpace): Promise<Buffer[]> {
  return keysIn(kv, placeKey(space.nextPlace), keysEnd(SPOOL_START));
}

/** Writes all copies and counts again, and deletes the values without a reference. It reads all messages. */
export async function rebuildSpool(kv: KeyValueDatabase): Promise<SpoolSpace> {
  const space = new SpoolSpace();
  const present = new Set((await keysIn(kv, SPOOL_START, keysEnd(SPOOL_START))).map(numberOf));
  const referenced = new Set<number>();
  for (const prefix of [Prefix.records, Prefix.parts]) {
    await revise(kv, prefix, ({ key, value }, batch) => {
      const reference = readReference(key, value);
      if (reference === null) return;
      space.nextPlace = Math.max(space.nextPlace, reference.place + 1);
      if (!present.has(reference.place)) return;
      referenced.add(reference.place);
      space.add(key, reference);
      batch.put(copyKey(key), referenceValue(reference));
    });
  }
  await revise(kv, Prefix.spoolCopies, ({ key, value }, batch) => {
    if (!referenced.has(readReference(key, value)?.place ?? -1)) batch.delete(key);
  });
  await revise(kv, Prefix.spool, ({ key, value }, batch) => {
    if (referenced.has(numberOf(key))) return;
    batch.delete(key);
    space.addDead(Math.max(0, numberOf(key)), value.length);
  });
  const batch = new WriteBatch();
  for (const { key, value } of await readAll(kv, NEXT_KEY, keysEnd(NEXT_KEY))) {
    batch.delete(key);
    if (!isSealed(key, value)) continue;
    if (key.equals(NEXT_KEY)) space.nextPlace = Math.max(space.nextPlace, readNext(value));
    else space.addDead(numberOf(key) * SECTION_PLACES, readSection(value).deadBytes);
  }
  space.writeInto(batch);
  await writeRepair(kv, batch);
  return space;
}

/** Visits all rows of one kind, and writes the changes of `visit`. */
async function revise(kv: KeyValueDatabase, prefix: Prefix, visit: (pair: KeyValue, batch: WriteBatch) => void) {
  const batch = new WriteBatch();
  for (let from: Buffer = Buffer.of(prefix); ; ) {
    const { pairs, isEnd } = await readSlice(kv, from, Buffer.of(prefix + 1));
    for (const pair of pairs) visit(pair, batch);
    await writeRepair(kv, batch);
    if (isEnd) return;
    from = keyAfter(pairs.at(-1)!.key);
  }
}

/** Bypasses the journal, where a deletion would hide a later value that gets the same place. */
async function writeRepair(kv: KeyValueDatabase, batch: WriteBatch): Promise<void> {
  batch.skipsJournal = true;
  if (batch.length > 0) await writeNow(kv, batch);
}

async function keysIn(kv: KeyValueDatabase, from: Buffer, until: Buffer): Promise<Buffer[]> {
  return (await readAll(kv, from, until, true)).map(({ key }) => key);
}
