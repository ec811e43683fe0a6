/**
 * Writes small files atomically, also if the power fails: it writes and syncs a temporary file, renames it,
 * and syncs the directory.
 */
import { open, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { renameOver, syncFolder } from './file-names.ts';

/**
 * Replaces a file atomically.
 * @throws the error of the system
 */
export async function writeFileSynced(path: string, content: string | Buffer): Promise<void> {
  const beside = `${path}.new`;
  const file = await open(beside, 'w', 0o600);
  try {
    await file.writeFile(content);
    await file.sync();
  } finally {
    await file.close();
  }
  await renameOver(beside, path);
  await syncFolder(dirname(path));
}

/** Returns null if the file does not exist. */
export async function readText(path: string): Promise<string | null> {
  return (await readOrNull(path))?.toString().trim() ?? null;
}

/** Returns null if the file does not exist. */
export async function readOrNull(path: string): Promise<Buffer | null> {
  try {
    return await readFile(path);
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return null; // expected: not written yet
    throw error;
  }
}
