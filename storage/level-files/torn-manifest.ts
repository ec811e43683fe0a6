/**
 * Cuts an incomplete write off the end of a MANIFEST. A power failure may leave any part of a write. LevelDB accepts a
 * write that is too short, but refuses the database if the write has its full length and wrong bytes.
 *
 * The loss of a synced edit would show in the other files. A table or log is deleted only
 * after the edit that replaced it was synced. If that edit were lost, the MANIFEST would name a file that
 * does not exist, which `check-files` reports.
 *
 * Source: LevelDB db/version_set.cc (LogAndApply), db/log_reader.cc.
 */
import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type LogScan, scanLog } from './log-scan.ts';

/** Returns whether only the end is damaged, with nothing intact after it. */
export function isTornAtEnd({ bad }: LogScan, fileBytes: number): boolean {
  let tail = fileBytes;
  for (const { start, end } of bad.toReversed()) {
    if (end !== tail) return false;
    tail = start;
  }
  return true;
}

/**
 * Cuts off an incomplete last write. Call it only while no process has the database open, and after `check-files` has
 * found no damage.
 */
export async function cutTornManifest(path: string): Promise<void> {
  const name = (await readFile(join(path, 'CURRENT'), 'latin1')).trim();
  const file = await readFile(join(path, name));
  const scan = scanLog(file, Infinity);
  const last = scan.records.findLast((record) => record.isWhole);
  if (last === undefined || last.end === file.length || scan.bad.length === 0) return;
  if (!isTornAtEnd(scan, file.length)) return;
  const handle = await open(join(path, name), 'r+');
  try {
    await handle.truncate(last.end);
    await handle.sync();
  } finally {
    await handle.close();
  }
}
