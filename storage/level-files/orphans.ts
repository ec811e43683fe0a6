/**
 * Deletes what a full disk has interrupted: tables that no MANIFEST names, and the beginning of a large write. LevelDB
 * deletes them after it has opened the database, but opening needs space for the write-ahead log, which a full disk
 * does not have. So they are deleted here, between closing and opening.
 *
 * While the database is open, these tables may still become live. They must not be deleted then, and are only measured.
 */
import { readdir, readFile, rm, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { isTornAtEnd, scanLog } from './log-scan.ts';
import { readManifest } from './manifest.ts';

/** Only a write-ahead log above this size, one and a half write buffers, is searched for an incomplete write. */
const USUAL_LOG_BYTES = 12 * 1024 * 1024;

export interface OpeningSpace {
  /** What `removeOrphans` would delete. */
  readonly freedBytes: number;
  /** The size of the write-ahead logs, which LevelDB copies to tables. */
  readonly neededBytes: number;
}

/** Returns what reopening the database in `path` does to the free space. Unreadable files count as empty. */
export async function openingSpace(path: string): Promise<OpeningSpace> {
  let [freedBytes, neededBytes] = [0, 0];
  for (const file of await orphanTables(path)) freedBytes += await bytesOf(file);
  for (const { bytes, wholeBytes } of await logsOf(path)) {
    freedBytes += bytes - wholeBytes;
    neededBytes += wholeBytes;
  }
  return { freedBytes, neededBytes };
}

/** Call it only while no process has the database open, and its files have no damage. */
export async function removeOrphans(path: string): Promise<void> {
  for (const file of await orphanTables(path)) await rm(file, { force: true });
  for (const { file, bytes, wholeBytes } of await logsOf(path))
    if (wholeBytes < bytes) await truncate(file, wholeBytes);
}

/** Returns the write-ahead logs, with their sizes with and without an incomplete last write. */
async function logsOf(path: string): Promise<{ file: string; bytes: number; wholeBytes: number }[]> {
  const measure = async (file: string) => {
    const bytes = await bytesOf(file);
    const scan = bytes > USUAL_LOG_BYTES ? scanLog(await readFile(file), 0) : null;
    const isTorn = scan !== null && scan.bad.length > 0 && isTornAtEnd(scan.bad, bytes);
    return { file, bytes, wholeBytes: isTorn ? (scan.records.findLast(({ isWhole }) => isWhole)?.end ?? 0) : bytes };
  };
  try {
    const names = (await readdir(path)).filter((name) => /^\d+\.log$/.test(name));
    return await Promise.all(names.map((name) => measure(join(path, name))));
  } catch {
    return []; // fault: opening the database reports it
  }
}

/**
 * Returns the tables that no MANIFEST names. The list is empty if the MANIFEST is damaged, because no table is then
 * safe to delete.
 */
async function orphanTables(path: string): Promise<string[]> {
  try {
    const current = await readFile(join(path, 'CURRENT'), 'latin1');
    const { state, bad, wholeBytes } = await readManifest(join(path, current.trim()));
    if (bad.length > 0 || wholeBytes === 0) return [];
    const tables = state.tables();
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
