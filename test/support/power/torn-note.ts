/** Simulates the effect of a power failure on `last-commits`, which is written without syncs while a node runs. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { LAST_COMMITS_FILE } from '../../../storage/directory/last-commits.ts';

/** Afterwards, the node knows only the commits from before its last start, and cannot notice the loss of later ones. */
export function tearCommitNote(dataDir: string): void {
  writeFileSync(join(dataDir, LAST_COMMITS_FILE), Buffer.alloc(512), { flag: 'r+' });
}
