/**
 * The identity of a data directory: 128 random bits, in a file and in both databases. This reveals a directory whose
 * parts come from two different nodes.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { isSealed, VALUE_HEADER_BYTES, VALUE_VERSION } from '../database/checksum.ts';
import { type DamagePolicy, fatalDamage, reportDamage } from '../database/damage.ts';
import { type KeyValueDatabase, WriteBatch } from '../database/key-value.ts';
import type { LevelDatabase } from '../database/level-database.ts';
import { keysEnd } from '../database/message-keys.ts';
import { readAll } from '../database/read-all.ts';
import { readText, writeFileSynced } from '../database/synced-file.ts';
import { writeNow } from '../database/write-now.ts';

/** The only key that a first start writes. */
export const DISK_ID_KEY = Buffer.from('i\0disk-id');

/**
 * Returns the disk id, which the file and both databases must contain. If one of them has lost it and damage
 * is accepted, it is written again.
 */
export async function settleDiskId(
  path: string,
  isNewDirectory: boolean,
  hasNoMessages: boolean,
  raft: LevelDatabase,
  messages: LevelDatabase,
  policy: DamagePolicy,
): Promise<string> {
  const file = join(path, 'disk-id');
  const inFile = diskIdIn(await readText(file));
  const inRaft = await diskIdOf(raft);
  const inMessages = await diskIdOf(messages);
  const diskId = inFile ?? inRaft ?? inMessages ?? (isNewDirectory ? randomBytes(16).toString('hex') : null);
  if (diskId === null) throw fatalDamage(`the disk id is missing in ${file} and in both databases`);
  requireSame(path, diskId, inFile === null ? join(path, 'raft') : 'the directory', [
    [raft, inRaft],
    [messages, inMessages],
  ]);
  if (inFile === null) {
    if (!isNewDirectory)
      reportDamage(policy, `${file} is missing or damaged; the databases have the disk id ${diskId}`);
    await writeFileSynced(file, `${diskId}\n`);
  }
  for (const { database, known, isNew } of [
    { database: raft, known: inRaft, isNew: isNewDirectory },
    { database: messages, known: inMessages, isNew: hasNoMessages },
  ]) {
    if (known !== null) continue;
    if (!isNew) reportDamage(policy, `${database.path} has no valid disk id`);
    await writeDiskId(database, diskId);
  }
  return diskId;
}

/**
 * Checks that a database has the directory's disk id.
 * @throws Error if a database belongs to another disk. This is not damage, and can't be accepted
 */
function requireSame(
  path: string,
  diskId: string,
  whoSays: string,
  databases: readonly (readonly [LevelDatabase, string | null])[],
): void {
  for (const [database, known] of databases) {
    if (known === null || known === diskId) continue;
    const text = `${database.path} belongs to disk ${known}, but ${whoSays} belongs to disk ${diskId}`;
    throw new Error(`${text}: directories were mixed up in ${path}`);
  }
}

function diskIdIn(text: string | null): string | null {
  return text !== null && /^[0-9a-f]{32}$/.test(text) ? text : null;
}

/** Returns null if the id is missing or damaged. */
async function diskIdOf(database: LevelDatabase): Promise<string | null> {
  const [pair] = await readAll(database, DISK_ID_KEY, keysEnd(DISK_ID_KEY));
  if (pair === undefined || !isSealed(pair.key, pair.value)) return null;
  return diskIdIn(pair.value.toString('latin1', VALUE_HEADER_BYTES));
}

function writeDiskId(database: KeyValueDatabase, diskId: string): Promise<void> {
  const value = Buffer.alloc(VALUE_HEADER_BYTES + diskId.length);
  value[0] = VALUE_VERSION;
  value.write(diskId, VALUE_HEADER_BYTES, 'latin1');
  const batch = new WriteBatch();
  batch.put(DISK_ID_KEY, value);
  return writeNow(database, batch);
}
