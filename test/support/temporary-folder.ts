/**
 * Temporary folders for tests that start brokers or other processes in them.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const folders: string[] = [];
// This listener comes first, because another one may end the process at once.
process.prependOnceListener('exit', () => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});

/**
 * Creates a folder that is removed when the process ends. Removing it at the end of a test would be too early: clean-up
 * functions run in the order of their registration, so the broker that uses the folder may still be running. A
 * helper that starts many nodes also removes each folder after its node has stopped, because a node reserves 64 MiB.
 */
export function temporaryFolder(name: string): string {
  const folder = mkdtempSync(join(tmpdir(), `warren-${name}-`));
  folders.push(folder);
  return folder;
}
