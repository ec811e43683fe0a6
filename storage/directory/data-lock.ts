/**
 * Reserves a data directory for one node. It uses the locks of two empty LevelDBs, which end with the process in
 * every case:
 *
 *   lock/guard/   excludes other nodes of this process, also those in worker threads
 *   lock/         excludes other processes
 *
 * If a process opens a LevelDB twice, LevelDB refuses that and closes the lock file again. POSIX then releases the lock
 * that the process already had. The guard is opened first, so this never happens to `lock/`.
 */
import { mkdir, readdir, realpath, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { DamageError, type KeyValueDatabase } from '../database/key-value.ts';
import { DatabaseLocked, LevelDatabase } from '../database/level-database.ts';
import { Reserve } from './reserve.ts';

const GUARD = 'guard';

export type Closable = Pick<KeyValueDatabase, 'close'>;

/** An empty database. Closing it releases the directory. */
export type DataLock = Pick<KeyValueDatabase, 'close' | 'compact'>;

/**
 * Locks the directory, and creates it if necessary. LevelDB takes a lock before it writes, so a full disk releases the
 * reserve only if no other node uses the directory.
 *
 * @throws DatabaseLocked if another node uses it
 */
export function lockDataDir(dataDir: string, reserve = new Reserve(dataDir)): Promise<DataLock> {
  return reserve.lendTo(() => tryLock(dataDir));
}

async function tryLock(dataDir: string): Promise<DataLock> {
  const path = join(dataDir, 'lock');
  await mkdir(join(path, GUARD), { recursive: true, mode: 0o700 });
  let guard: LevelDatabase | null = null;
  try {
    // LevelDB recognises the databases of its own process by their paths.
    guard = await openEmpty(await realpath(join(path, GUARD)));
    return lockOf(await openEmpty(path), guard);
  } catch (error) {
    // refusal: locked; fault: disk
    if (guard !== null) await closeDatabase(guard);
    throw error instanceof DatabaseLocked ? new DatabaseLocked(path, error) : error;
  }
}

export function closeDatabase(database: Closable): Promise<void> {
  return new Promise((resolve) => database.close(() => resolve()));
}

function lockOf(database: LevelDatabase, guard: LevelDatabase): DataLock {
  return {
    close: (done) => database.close(() => guard.close(done)),
    compact: (first, last, done) => database.compact(first, last, done),
  };
}

/** Replaces a damaged database, because it contains no data. */
async function openEmpty(path: string): Promise<LevelDatabase> {
  const options = { writeBufferBytes: 64 * 1024, isSmall: true, createIfMissing: true };
  try {
    return await LevelDatabase.open(path, options);
  } catch (error) {
    if (!(error instanceof DamageError)) throw error; // refusal: locked; fault: disk
    for (const name of await readdir(path)) if (name !== GUARD) await rm(join(path, name), { recursive: true });
    return LevelDatabase.open(path, options);
  }
}
