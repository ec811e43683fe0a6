/**
 * Restores a lost CURRENT file. That file contains only the name of the MANIFEST. If the MANIFEST still exists, no data
 * is lost. LevelDB's own repair would read all tables, and restore deleted data from tables that a crash has left.
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { readText, writeFileSynced } from '../database/synced-file.ts';
import { checkLevelFiles } from './check-files.ts';
import { tidyManifest } from './tidy-manifest.ts';

/**
 * Writes CURRENT again if it is lost. Call it only when no process has the database open and its damage was accepted.
 *
 * @returns whether CURRENT was lost, and now names a MANIFEST with which the database is intact
 */
export async function restoreCurrent(path: string): Promise<boolean> {
  const file = join(path, 'CURRENT');
  const names = await readdir(path);
  if (names.includes((await readText(file)) ?? '')) return false;
  const manifests = names.filter((name) => /^MANIFEST-\d{6,}$/.test(name));
  const numberOf = (name: string): number => Number(name.slice('MANIFEST-'.length));
  // Two MANIFESTs exist if a process ended while it opened the database. The newer one may be incomplete.
  for (const manifest of manifests.sort((a, b) => numberOf(b) - numberOf(a))) {
    await writeFileSynced(file, `${manifest}\n`);
    if ((await checkLevelFiles(path, true)).length > 0) continue;
    await tidyManifest(path);
    return true;
  }
  await rm(file, { force: true });
  return false;
}
