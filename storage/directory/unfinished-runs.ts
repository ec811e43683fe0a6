/**
 * Detects a process that ends again and again without a stop. This happens if the disk cannot read a part of a table:
 * LevelDB maps its tables into memory, so the process ends with SIGBUS and cannot report anything (decision 0039).
 *
 * The file `unfinished-runs` has the Unix times, in milliseconds, of the latest starts since the last normal stop. It
 * is not synced, and the node works without it.
 */
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

const FILE = 'unfinished-runs';
/** A crash loop is this number of runs without a stop, within `LOOP_MS`. */
const LOOP_RUNS = 3;
const LOOP_MS = 10 * 60_000;

/** Returns whether the latest runs were a crash loop. */
export async function isCrashLoop(dataDir: string, wallMs: number): Promise<boolean> {
  return (await recentStarts(dataDir, wallMs)).length >= LOOP_RUNS;
}

/** Records a start. After a crash loop, whose start has checked all files, the count begins again. */
export async function beginRun(dataDir: string, wallMs: number): Promise<void> {
  const before = await recentStarts(dataDir, wallMs);
  const starts = before.length >= LOOP_RUNS ? [wallMs] : [...before, wallMs];
  await writeFile(join(dataDir, FILE), `${starts.join(' ')}\n`, { mode: 0o600 }).catch(() => {}); // a full disk
}

export async function endRun(dataDir: string): Promise<void> {
  await rm(join(dataDir, FILE), { force: true }).catch(() => {}); // a fault, which must not prevent the stop
}

async function recentStarts(dataDir: string, wallMs: number): Promise<number[]> {
  const text = await readFile(join(dataDir, FILE), 'utf8').catch(() => ''); // expected after a normal stop
  return (text.match(/\d+/g) ?? []).map(Number).filter((startMs) => Math.abs(wallMs - startMs) < LOOP_MS);
}
