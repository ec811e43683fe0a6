/** Reads the free space of a file system, for the disk alarm and the reserve. */
import { statfs } from 'node:fs/promises';

/** 1 PiB. Elastic volumes report up to 8 EiB, which is no exact number, and which no frame can carry. */
const FREE_BYTES_MAX = 2 ** 50;

/**
 * Returns the bytes that this process may still write in `path`. Blocks are counted in `frsize`, where a file system reports
 * it. `bsize` is usually the same, but 1 MiB instead of 4 KiB on virtiofs.
 *
 * A file system that reports no size, such as ramfs, counts as the largest one. Only a failed write shows that it is full.
 */
export async function freeSpace(path: string): Promise<number> {
  const sizes = await statfs(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOSYS') throw error; // a fault
  });
  if (sizes === undefined) return FREE_BYTES_MAX;
  const { blocks, bavail, frsize, bsize } = sizes;
  const unitBytes = frsize || bsize;
  if (unitBytes === 0 || (blocks === 0 && bavail === 0)) return FREE_BYTES_MAX;
  // BSD reports a negative count when root has used its part of the disk. Node.js reads that as unsigned.
  if (bavail > blocks && bavail >= 2 ** 63) return 0;
  return Math.min(bavail * unitBytes, FREE_BYTES_MAX);
}
