/**
 * Lowers the priority of LevelDB's background thread, which writes full buffers as tables and merges them. Otherwise,
 * when all processors are busy, this thread can block the event loop until the system's next timer tick (several
 * milliseconds). That also delays deliveries that need no disk.
 *
 * The process has one such thread. LevelDB starts it on first use and does not provide its id. So this file starts the
 * thread with an empty compaction, and then looks for the only new thread. Nothing is changed if there are several new
 * threads, if the thread was running before (two nodes in one process), or if the system does not list threads (only
 * Linux does).
 */
import { readdir } from 'node:fs/promises';
import type { KeyValueDatabase } from './key-value.ts';
import { lowerThread } from './thread-priority.ts';

/**
 * Increase of the thread's nice value. The thread gets a third of the share of a competing thread. A higher
 * value does not help the event loop, but delays confirms: writers wait for this thread when both buffers are
 * full.
 */
const NICE_MORE = 5;
const ANY_KEY = Buffer.alloc(1);

/**
 * Finds the thread. Call it before any other LevelDB of this process has work to do.
 *
 * @param database must be small or empty, because the compaction writes its buffer to disk
 * @returns the thread's id, or null if it is unknown
 */
export async function findBackgroundThread(database: Pick<KeyValueDatabase, 'compact'>): Promise<number | null> {
  const before = await threadsOfProcess();
  if (before.length === 0) return null;
  // An error is ignored here, because the database's next write reports it.
  await new Promise<void>((resolve) => database.compact(ANY_KEY, ANY_KEY, () => resolve()));
  const started = (await threadsOfProcess()).filter((id) => !before.includes(id));
  return started.length === 1 ? started[0]! : null;
}

/** A process without privileges cannot raise the priority again. */
export function lowerBackgroundThread(thread: number | null): void {
  if (thread !== null) lowerThread(thread, NICE_MORE);
}

async function threadsOfProcess(): Promise<number[]> {
  const names = await readdir('/proc/self/task').catch(() => []); // fails on systems other than Linux
  return names.map(Number);
}
