/**
 * Deletes the data of a node, at an operator's request only. Files that are not part of the data, for example
 * the cookie, stay.
 *
 *   reset        marks that the reset was requested. From then on the data is invalid, and the next process that opens
 *                the directory finishes the deletion
 *   membership   a text that survives the reset: how the node continues. Its meaning is defined by its owner
 *
 * The mark contains the text of `membership`, so that both take effect together.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { readText, writeFileSynced } from '../database/synced-file.ts';
import { EVENTS_FILE, LATER_PARTS, PARTS } from './data-layout.ts';
import { closeDatabase, lockDataDir } from './data-lock.ts';
import { LAST_COMMITS_FILE } from './last-commits.ts';

const MARK = 'reset';
const MEMBERSHIP = 'membership';

/**
 * Deletes the node's data.
 * @param membership '' for none
 * @throws DatabaseLocked if a process uses the directory
 */
export async function resetDataDir(path: string, membership: string): Promise<void> {
  const lock = await lockDataDir(path);
  try {
    await writeFileSynced(join(path, MARK), `${membership}\n`);
    await finishReset(path);
  } finally {
    await closeDatabase(lock);
  }
}

/** Finishes a reset that another process has begun. Call it only with the lock. */
export async function finishReset(path: string): Promise<void> {
  const membership = await readText(join(path, MARK));
  if (membership === null) return;
  for (const part of [...PARTS, ...LATER_PARTS, LAST_COMMITS_FILE, EVENTS_FILE]) {
    await rm(join(path, part), { recursive: true, force: true });
  }
  await writeMembership(path, membership);
  await rm(join(path, MARK));
}

/** Returns the text of the file `membership`, or '' if there is none. */
export async function readMembership(path: string): Promise<string> {
  return (await readText(join(path, MARK))) ?? (await readText(join(path, MEMBERSHIP))) ?? '';
}

export async function writeMembership(path: string, text: string): Promise<void> {
  if (text === '') await rm(join(path, MEMBERSHIP), { force: true });
  else await writeFileSynced(join(path, MEMBERSHIP), `${text}\n`);
}
