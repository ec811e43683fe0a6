/** Compares paths without reading the file system. */
import { join, resolve, sep } from 'node:path';

/** Returns whether `path` is the folder or lies below it. */
export function isWithin(path: string, folder: string): boolean {
  return join(resolve(path), sep).startsWith(join(resolve(folder), sep));
}
