/**
 * Reads the free space of a file system, for the disk alarm and the reserve.
 *
 * statfs(2) counts blocks in units of `frsize`. `bsize` is the preferred size of a transfer, which is usually the same,
 * but 1 MiB instead of 4 KiB on virtiofs. Older versions of Node.js report only `bsize`, so on Linux the program `stat`
 * is asked once.
 */
import { statfs } from 'node:fs/promises';

/** Up to this `bsize`, it is also the unit of the counts. */
const USUAL_UNIT_BYTES = 4096;
const STAT_TIMEOUT_MS = 5000;

export interface FileSystemFacts {
  readonly platform: string;
  statfs(path: string): Promise<{ readonly bavail: number; readonly bsize: number; readonly frsize?: number }>;
  /** Returns `frsize` as text. Rejects if it can't be found out. */
  askUnit(path: string): Promise<string>;
}

/** Returns a function that reads the bytes that this process may still write in `path`. */
export function freeSpaceReader(path: string, system: FileSystemFacts = thisSystem): () => Promise<number> {
  let asked: Promise<number> | null = null;
  return async () => {
    const { bavail, bsize, frsize = 0 } = await system.statfs(path);
    if (frsize > 0) return bavail * frsize;
    // The usual size needs no process, which would delay each start.
    if (system.platform !== 'linux' || bsize <= USUAL_UNIT_BYTES) return bavail * bsize;
    asked ??= system.askUnit(path).then(Number, () => 0); // a fault: there is no such program
    const unitBytes = await asked;
    // Without an answer, use `bsize`. A smaller guess would block all publishers on ZFS or NFS, which count in it.
    return bavail * (unitBytes > 0 ? unitBytes : bsize);
  };
}

const thisSystem: FileSystemFacts = {
  platform: process.platform,
  statfs,
  askUnit: async (path) => {
    const [{ execFile }, { promisify }] = await Promise.all([import('node:child_process'), import('node:util')]);
    // The coreutils and BusyBox both have these options.
    const words = ['-f', '-c', '%S', '--', path];
    return (await promisify(execFile)('stat', words, { timeout: STAT_TIMEOUT_MS })).stdout;
  },
};
