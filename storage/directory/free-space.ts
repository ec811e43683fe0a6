/** Reads the free space of a file system, for the disk alarm and the reserve. */
import { statfs } from 'node:fs/promises';

/**
 * Returns the bytes that this process may still write in `path`. Blocks are counted in `frsize`, where a file system reports
 * it. `bsize` is usually the same, but 1 MiB instead of 4 KiB on virtiofs.
 */
export async function freeSpace(path: string): Promise<number> {
  const { bavail, frsize, bsize } = await statfs(path);
  return bavail * (frsize || bsize);
}
