/**
 * Deletes tables that no MANIFEST names. A compaction leaves them when the disk becomes full. LevelDB deletes
 * them after it has opened the database, but opening needs space for the write-ahead log, which a full disk
 * does not have. So they are deleted here, between closing and opening.
 *
 * While the database is open, these tables may still become live. They must not be deleted then, and are only measured.
 */
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { scanLog } from './log-scan.ts';
import { readManifest } from './manifest.ts';

/**
 * Returns how many bytes reopening the database in `path` would free. That is the size of the orphaned tables minus the
 * size of the write-ahead log, which LevelDB first copies to a table. 0 if this is unknown.
 */
export async function bytesFreedByOpening(path: string): Promise<number> {
  let bytes = 0;
  for (const file of await orphanTables(path)) bytes += await bytesOf(file);
  if (bytes === 0) return 0;
  for (const name of await readdir(path)) if (name.endsWith('.log')) bytes -= await bytesOf(join(path, name));
  return Math.max(0, bytes);
}

/** Deletes the orphaned tables. Call it only while no process has the database open. */
export async function removeOrphans(path: string): Promise<void> {
  for (const file of await orphanTables(path)) await rm(file, { force: true });
}

/**
 * Returns the tables that no MANIFEST names. The list is empty if the MANIFEST is damaged, because no table is then
 * safe to delete.
 */
async function orphanTables(path: string): Promise<string[]> {
  try {
    const current = await readFile(join(path, 'CURRENT'), 'latin1');
    const { records, bad } = scanLog(await readFile(join(path, current.trim())), Infinity);
    if (bad.length > 0 || records.length === 0) return [];
    const { tables } = readManifest(records);
    const names = (await readdir(path)).filter((name) => /^\d+\.ldb$/.test(name));
    return names.filter((name) => !tables.has(Number.parseInt(name, 10))).map((name) => join(path, name));
  } catch {
    return []; // fault: opening the database reports it
  }
}

async function bytesOf(file: string): Promise<number> {
  const found = await stat(file).catch(() => null); // expected: deleted meanwhile
  return found?.size ?? 0;
}
