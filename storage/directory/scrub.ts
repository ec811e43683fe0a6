/**
 * Reads a whole database while it is in use, and reports damage. It changes nothing. There are two passes:
 *
 *   files     the blocks of every table, with ordinary system calls. These report an unreadable disk as an error,
 *             whereas LevelDB would end the process
 *   records   every value, through LevelDB. A compaction gives a damaged block a new, correct checksum, so only the
 *             checksum of the value still shows the damage
 */
import { isSealed } from '../database/checksum.ts';
import { DamageError, type KeyValue, type KeyValueDatabase } from '../database/key-value.ts';
import { Prefix } from '../database/message-keys.ts';
import { keyAfter, readSlice } from '../database/read-all.ts';
import type { LiveTable } from '../database/table-sizes.ts';
import { checkTable } from '../level-files/table-check.ts';

const AFTER_ALL = Buffer.alloc(32, 0xff);
/** Size of one read. Its checksums are calculated on the event loop. */
const SLICE_BYTES = 256 * 1024;
/** Ends the text of `checkTable` for a file that can be read, but has a wrong checksum in a data block. */
const WRONG_BLOCK = /the block of \d+ bytes at \d+$/;

export interface ScrubbedDatabase extends Pick<KeyValueDatabase, 'read'> {
  readonly path: string;
  tables(): readonly LiveTable[];
}

export interface Finding {
  /** Names the file or the record. */
  readonly text: string;
  /** The queue whose messages are damaged. Null for other data, and for files. */
  readonly queueId: number | null;
  /** Returns false if the damaged data has been deleted or replaced since. */
  isPresent(): Promise<boolean>;
}

export interface ScrubListener {
  /** Called after each read. The scrub continues when the promise resolves, and ends with its error. */
  onRead(bytes: number): Promise<void>;
  onFinding(finding: Finding): void;
}

/** @throws the error of `onRead`, or of a database that was closed */
export async function scrub(database: ScrubbedDatabase, listener: ScrubListener): Promise<void> {
  if (await scrubFiles(database, listener)) await scrubRecords(database, listener);
}

/** @returns whether LevelDB can read all files */
async function scrubFiles(database: ScrubbedDatabase, listener: ScrubListener): Promise<boolean> {
  let isReadable = true;
  for (const { path, bytes } of database.tables()) {
    const isLive = (): boolean => database.tables().some((table) => table.path === path);
    const text = await checkTable(path, bytes, () => true);
    if (text !== null && isLive()) {
      if (text.includes('EMFILE')) throw new Error(text); // a fault, but not of the file
      listener.onFinding({ text, queueId: null, isPresent: async () => isLive() });
      isReadable &&= WRONG_BLOCK.test(text);
    }
    await listener.onRead(bytes);
  }
  return isReadable;
}

async function scrubRecords(database: ScrubbedDatabase, listener: ScrubListener): Promise<void> {
  let from: Buffer = Buffer.alloc(1);
  try {
    for (;;) {
      const { pairs, isEnd } = await readSlice(database, from, AFTER_ALL, SLICE_BYTES);
      let bytes = 0;
      for (const pair of pairs) {
        bytes += pair.key.length + pair.value.length;
        if (isDamaged(pair)) listener.onFinding(recordFinding(database, pair.key));
      }
      await listener.onRead(bytes);
      if (isEnd) return;
      const next = keyAfter(pairs.at(-1)!.key);
      if (next.compare(from) <= 0) throw new DamageError(`${database.path} has keys that are out of order`);
      from = next;
    }
  } catch (error) {
    if (!(error instanceof DamageError)) throw error;
    // A fault: LevelDB cannot continue after such a block. Only the next scrub shows whether it is gone.
    listener.onFinding({ text: error.message, queueId: null, isPresent: async () => true });
  }
}

function isDamaged({ key, value }: KeyValue): boolean {
  return !isSealed(key, value);
}

function recordFinding(database: ScrubbedDatabase, key: Buffer): Finding {
  return {
    text: `record ${key.toString('hex')} of ${database.path} is damaged`,
    queueId: database.path.endsWith('messages') ? queueOfRecord(key) : null,
    isPresent: async () => (await readSlice(database, key, keyAfter(key))).pairs.some(isDamaged),
  };
}

/** See message-keys for the formats. */
function queueOfRecord(key: Buffer): number | null {
  const isTransient = key[0] === Prefix.transientRecords || key[0] === Prefix.transientParts;
  if (!isTransient && key[0] !== Prefix.records && key[0] !== Prefix.parts) return null;
  const at = isTransient ? 5 : 1;
  return key.length < at + 6 ? null : key.readUIntBE(at, 6);
}
