/**
 * Changes a data directory into the state after a power failure. Every file is cut to its synced size, plus
 * some of the bytes after that. The last changes of file names may be undone.
 *
 * In: the folder of a killed process, its journal, and the file sizes before its start. Out: how much
 * unsynced data there was.
 */
import { randomBytes } from 'node:crypto';
import {
  closeSync,
  existsSync,
  ftruncateSync,
  linkSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { NameChange, SyncJournal } from './journal.ts';

/**
 * What remains of unsynced bytes: nothing; the first part; the first part and zeros up to the former length;
 * the first part and random bytes; or some of the pages (4 KiB), with zeros in place of the others.
 */
export const TEARS = ['nothing', 'prefix', 'zeros', 'garbage', 'pages'] as const;
export type Tear = (typeof TEARS)[number];

export interface PowerCut {
  readonly journal: SyncJournal;
  /** File sizes before the process started, by inode. */
  readonly bytesBefore: ReadonlyMap<number, number>;
  /** Returns whether the journal is complete for a file. */
  readonly knows: (fileName: string) => boolean;
  readonly tear: Tear;
  /** A copy of messages/journal with only its synced writes. */
  readonly syncedCopy: string;
}

const PAGE_BYTES = 4096;
/** Files that the databases need. LevelDB's own text log is not one of them. */
const DATABASE_FILE = /(\.log|\.ldb|\.bodies|MANIFEST-\d+|CURRENT|journal)$/;

/** Returns the size of every file below `folder`, by inode. */
export function fileBytes(folder: string): ReadonlyMap<number, number> {
  const found = new Map<number, number>();
  for (const path of filesBelow(folder)) {
    const { ino, size } = statSync(path);
    found.set(ino, size);
  }
  return found;
}

export interface Cut {
  /** Number of unsynced bytes in the files of the databases. */
  readonly looseBytes: number;
  /** True if a write-ahead log lost data although a newer log exists. */
  readonly isOlderLogCut: boolean;
}

export function cutPower(folder: string, cut: PowerCut): Cut {
  const looseChanges = cut.journal.looseChanges.filter((change) => pathOf(change).startsWith(folder));
  const undone = Math.floor(Math.random() * (looseChanges.length + 1));
  for (const change of looseChanges.slice(looseChanges.length - undone).reverse()) undo(change);
  let looseBytes = 0;
  const cutLogs: string[] = [];
  for (const path of filesBelow(folder)) {
    if (!cut.knows(path)) continue;
    const bytes = basename(path) === 'journal' ? restorePages(path, cut) : cutFile(path, cut);
    if (DATABASE_FILE.test(path)) looseBytes += bytes;
    if (bytes > 0 && path.endsWith('.log')) cutLogs.push(path);
  }
  return { looseBytes, isOlderLogCut: cutLogs.some(hasNewerLog) };
}

function pathOf(change: NameChange): string {
  return change.type === 'renamed' ? change.to : change.path;
}

function undo(change: NameChange): void {
  if (change.type === 'made') rmSync(change.path, { force: true });
  else if (change.type === 'renamed') {
    renameSync(change.to, change.from);
    if (change.link !== null) linkSync(change.link, change.to);
  } else if (change.link !== null) linkSync(change.link, change.path);
}

function hasNewerLog(log: string): boolean {
  const number = (name: string): number => Number.parseInt(name, 10);
  const others = readdirSync(dirname(log)).filter((name) => name.endsWith('.log'));
  return others.some((name) => number(name) > number(basename(log)));
}

/**
 * Cuts one file. A MANIFEST is only truncated, because LevelDB does not open one that ends in zeros or garbage. This is
 * realistic: a MANIFEST grows by less than a page at a time, and file systems such as ext4 and XFS write the data
 * before they update the file size.
 */
function cutFile(path: string, { journal, bytesBefore, tear }: PowerCut): number {
  const { ino, size } = statSync(path);
  const synced = Math.max(journal.syncedBytes.get(ino) ?? 0, bytesBefore.get(ino) ?? 0);
  if (size <= synced) return 0;
  const isKeptInOrder = tear !== 'nothing' && basename(path).startsWith('MANIFEST-');
  const file = openSync(path, 'r+');
  try {
    tearFile(file, synced, size, isKeptInOrder ? 'prefix' : tear);
  } finally {
    closeSync(file);
  }
  return size - synced;
}

/** Gives pages of a file that is overwritten in place their synced contents: all of them, or about half. */
function restorePages(path: string, { syncedCopy, tear }: PowerCut): number {
  const [written, synced] = [readFileSync(path), readFileSync(syncedCopy)];
  let looseBytes = 0;
  for (let at = 0; at < written.length; at += PAGE_BYTES) {
    const page = written.subarray(at, at + PAGE_BYTES);
    const former = Buffer.concat([synced.subarray(at, at + PAGE_BYTES)], page.length);
    if (page.equals(former)) continue;
    looseBytes += page.length;
    if (tear === 'nothing' || Math.random() < 0.5) former.copy(page);
  }
  writeFileSync(path, written);
  return looseBytes;
}

function tearFile(file: number, synced: number, size: number, tear: Tear): void {
  const kept = tear === 'nothing' ? synced : between(synced, size);
  if (tear === 'pages') {
    tearPages(file, synced, size);
    return;
  }
  ftruncateSync(file, kept);
  if (tear === 'zeros') ftruncateSync(file, size);
  if (tear === 'garbage') writeSync(file, randomBytes(between(0, size - kept)), 0, null, kept);
}

/**
 * Keeps or clears each page at random, because pages reach the disk in any order. The first page also
 * contains synced bytes.
 */
function tearPages(file: number, synced: number, size: number): void {
  for (let at = synced; at < size;) {
    const end = Math.min(size, at - (at % PAGE_BYTES) + PAGE_BYTES);
    if (Math.random() < 0.5) writeSync(file, Buffer.alloc(end - at), 0, end - at, at);
    at = end;
  }
  ftruncateSync(file, between(synced, size));
}

/** Returns a random integer from `least` to `most`, inclusive. */
function between(least: number, most: number): number {
  return least + Math.floor(Math.random() * (most - least + 1));
}

/** Returns all files below a folder. Returns none if the folder does not exist yet. */
function filesBelow(folder: string): string[] {
  if (!existsSync(folder)) return [];
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
}
