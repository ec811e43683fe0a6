/**
 * Finds out which parts of a data directory exist, before anything is opened. A directory with only some of
 * the parts is damaged, not new. The exception is an interrupted first start, which leaves some parts without
 * any data to lose.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isLogOfOnly } from '../level-files/log-keys.ts';
import { LIST_NAME } from '../segments/stream-list.ts';
import { TIME_FILE } from './time-notes.ts';

export const DATABASE_NAMES = ['raft', 'messages'] as const;
/** The parts that a first start writes, in this order. */
export const PARTS = [...DATABASE_NAMES, 'disk-id', 'incarnation', 'version'] as const;
export const STREAMS_FOLDER = 'streams';
/** The copy of another site, on one node of a standby. */
export const STANDBY_FOLDER = 'standby';
/** The events that waited for a queue when the node stopped. It is not part of the data, but a reset deletes it. */
export const EVENTS_FILE = 'waiting-events';
/** Parts that are written after a complete first start. The list of streams alone is no data. */
export const LATER_PARTS = ['node-name', 'reserve', TIME_FILE, STREAMS_FOLDER, STANDBY_FOLDER];

export type Part = (typeof PARTS)[number];

export type DataLayout =
  /** The directory is empty, or contains only what an interrupted first start has left. */
  | { readonly type: 'new'; readonly leftOvers: readonly Part[] }
  | { readonly type: 'whole' }
  | { readonly type: 'damaged'; readonly found: readonly string[]; readonly missing: readonly Part[] };

/**
 * Returns the state of the data directory at `path`.
 * @param diskIdKey the only key in a database of a first start
 */
export async function readLayout(path: string, diskIdKey: Buffer): Promise<DataLayout> {
  const names = await readdir(path);
  const found: Part[] = [];
  for (const part of PARTS) if (names.includes(part) && (await isThere(path, part))) found.push(part);
  if (found.length === PARTS.length) return { type: 'whole' };
  const streams = names.includes(STREAMS_FOLDER) ? await readdir(join(path, STREAMS_FOLDER)) : [];
  const hasStreams = streams.some((name) => !name.startsWith(LIST_NAME));
  const later = LATER_PARTS.filter((name) => (name === STREAMS_FOLDER ? hasStreams : names.includes(name)));
  if (later.length === 0 && !found.includes('version') && (await isFirstStart(path, found, diskIdKey))) {
    return { type: 'new', leftOvers: found };
  }
  const missing = PARTS.filter((part) => !found.includes(part));
  return { type: 'damaged', found: [...found, ...later], missing };
}

async function isThere(path: string, part: Part): Promise<boolean> {
  return !isDatabase(part) || (await databaseFiles(join(path, part))).length > 0;
}

function isDatabase(part: Part): boolean {
  return part === 'raft' || part === 'messages';
}

/** Returns the names of files that contain data. */
async function databaseFiles(path: string): Promise<string[]> {
  const names = await readdir(path);
  return names.filter((name) => /^(CURRENT|MANIFEST-\d+|\d+\.(log|ldb|sst))$/.test(name));
}

/**
 * Returns whether a first start was interrupted. Nothing else is written before the version file exists, so
 * its databases contain at most the disk id.
 */
async function isFirstStart(path: string, found: readonly Part[], diskIdKey: Buffer): Promise<boolean> {
  for (const part of found) {
    if (!isDatabase(part)) continue;
    for (const name of await databaseFiles(join(path, part))) {
      if (/\.(ldb|sst)$/.test(name)) return false;
      if (name.endsWith('.log') && !isLogOfOnly(await readFile(join(path, part, name)), diskIdKey)) return false;
    }
  }
  return true;
}
